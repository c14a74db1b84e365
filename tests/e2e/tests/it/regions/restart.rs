//! The loss of two of the four clusters, after which the members restart the chain together.

use std::time::{Duration, Instant};

use anyhow::Result;

use super::{check_limit, consortium::Consortium, member::Member};

const RECOVERY_MAX: Duration = Duration::from_mins(15);

/// Copies the restart document from the directory of `sender` into the member's own.
fn receive_document(member: &mut Member, sender: &str) {
    if sender != member.name {
        member.shell.run(&format!("cp ../{sender}/bizra-recover-{sender}/restart.json bizra-recover-$NETWORK/"));
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "creates six clusters; make test-all runs it"]
async fn the_members_restart_a_chain_that_has_lost_two_clusters() -> Result<()> {
    let mut chain = Consortium::found().await?;
    let (from, first) = (chain.begin().await?, &chain.members[0]);
    first.scenario.wait_height(&first.pod(), from + 100, 120).await?;
    chain.check_progress(from, "before the loss").await?;

    let started = Instant::now();
    for mut member in chain.replace_clusters(2).await? {
        member.run(&chain.page.rebuild);
        chain.members.push(member);
    }
    let Consortium { members, page, .. } = &mut chain;
    let names: Vec<&str> = members.iter().map(|member| member.name).collect();
    for member in members.iter_mut() {
        member.shell.run("NETWORK=$MEMBER");
        let printed = member.run(&page.survey);
        assert!(!printed.contains("recover draft --genesis"), "one member's draft would omit the others: {printed}");
    }
    for name in &names {
        members[0].receive(&format!("bizra-recover-{name}"), name);
    }
    members[0].run(&page.draft);
    let shown = members[0].shell.run(&format!("{} -o json", page.sign[0]));
    let hash = &shown.split_once(r#""hash": ""#).unwrap().1[..64];
    // Three of the four owners sign, one after the other.
    let mut holder = names[0];
    for member in &mut members[..3] {
        receive_document(member, holder);
        holder = member.name;
        member.shell.run(&format!("HASH={hash}"));
        member.run(&page.sign);
    }
    for member in members.iter_mut() {
        receive_document(member, holder);
        member.run(&page.resume);
    }
    for member in members.iter_mut() {
        member.run(&page.check);
    }
    let rebuilt = &mut members[3];
    rebuilt.wait_vote_above(from).await?;
    rebuilt.select_node().await?;
    rebuilt.shell.run(&format!("OWNER={}", bizra_test_support::RECIPIENT));
    rebuilt.run(&page.fund);
    check_limit("from the loss of two clusters until a payment is finalized", started.elapsed(), RECOVERY_MAX);
    chain.wait_all_voting().await?;
    chain.finish().await
}
