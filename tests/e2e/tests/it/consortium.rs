//! Runs `docs/consortium.md` with one Network for each member. The members share this cluster and its operator, but
//! each has its own namespace, CAs and owners' seed, and reaches the others only through node ports.

use std::{fs, time::Duration};

use bizra_e2e::{
    scenario::{Scenario, ScenarioError, from_root, sample, small_network},
    shell::{Shell, commands},
    traffic::{self, Traffic},
};
use bizra_operator::api::{Network, NetworkStatus};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;
use serde_json::{Value, json};

const CHAIN: &str = "trade-1";
const FOUNDERS: [&str; 4] = ["bank-a", "bank-b", "bank-c", "bank-d"];

/// A member's namespace, and its administrator's terminal.
struct Member {
    name: &'static str,
    scenario: Scenario,
    shell: Shell,
    manifest: std::path::PathBuf,
    network: Value,
}

impl Member {
    /// All terminals use one directory, through which the members exchange files.
    async fn new(name: &'static str, directory: &std::path::Path) -> Result<Self, ScenarioError> {
        let scenario = Scenario::start(name).await?;
        let (mut network, small) = (sample("network-member")?, small_network(CHAIN)?);
        network["metadata"]["name"] = json!(name);
        for field in ["storage", "resources"] {
            network["spec"][field] = small["spec"][field].clone();
        }
        network["spec"]["peering"] = json!({"type": "NodePort"});
        network["spec"]["service"] = json!({"type": "NodePort"});
        network["spec"]["genesis"]["parameters"] = json!({"epochBlocks": 32});
        let mut accounts = traffic::accounts();
        accounts
            .as_array_mut()
            .unwrap()
            .extend(sample("network-demo")?["spec"]["genesis"]["accounts"].as_array().unwrap().clone());
        network["spec"]["genesis"]["accounts"] = accounts;
        let mut shell = Shell::open(directory, &format!("{name}.log"));
        let programs = bizra_test_support::named("BIZRA_NODE_BINARY").with_file_name("");
        shell.run(&format!(
            "export PATH={}:$PATH ROOT=$PWD MEMBER={name}; cd {}",
            programs.display(),
            directory.display()
        ));
        shell.run(&format!("cp {} $MEMBER.kubeconfig", std::env::var("KUBECONFIG").unwrap()));
        shell.run(
            "export KUBECONFIG=$PWD/$MEMBER.kubeconfig; kubectl config set-context --current --namespace e2e-$MEMBER",
        );
        Ok(Self { name, scenario, shell, manifest: directory.join("network.yaml"), network })
    }

    /// Runs a block of the page, with this member's manifest in `network.yaml`.
    fn run(&mut self, block: &[String]) -> String {
        fs::write(&self.manifest, self.network.to_string()).unwrap();
        block.iter().map(|command| self.shell.run(command)).collect()
    }

    fn apply(&mut self) {
        self.run(&["kubectl apply -f network.yaml".to_owned()]);
    }

    fn pod(&self) -> String {
        format!("{}-v0", self.name)
    }

    async fn status(&self) -> Result<NetworkStatus, ScenarioError> {
        Ok(self.scenario.api::<Network>().get(self.name).await?.status.unwrap_or_default())
    }

    async fn wait_status(
        &self,
        what: &str,
        test: impl Fn(&NetworkStatus) -> bool,
    ) -> Result<NetworkStatus, ScenarioError> {
        let check = || async {
            self.status().await.map(|status| if test(&status) { Ok(()) } else { Err(format!("{status:?}")) })
        };
        self.scenario.wait(&format!("{} {what}", self.name), 240, check).await?;
        self.status().await
    }

    async fn wait_power(&self, power: &str) -> Result<(), ScenarioError> {
        let is_reached =
            |status: &NetworkStatus| status.quorum.ready_power == power && status.quorum.total_power == power;
        self.wait_status(&format!("sees power {power} in sync"), is_reached).await.map(drop)
    }
}

/// Changes every member's pod template at once, and checks that at most one validator is down at a time.
async fn update_all(members: &mut [Member], round: u32) -> Result<(), ScenarioError> {
    for member in members.iter_mut() {
        member.network["spec"]["pod"] = json!({"annotations": {"round": round.to_string()}});
    }
    futures::future::try_join_all(members.iter().map(|member| member.scenario.apply(&member.network))).await?;
    let everywhere = kube::Api::<Pod>::all(members[0].scenario.client.clone());
    let updated = || async {
        let mut pods = everywhere.list(&kube::api::ListParams::default()).await?.items;
        pods.retain(|pod| members.iter().any(|member| pod.name_any() == member.pod()));
        let runs = |pod: &&Pod| {
            pod.metadata.deletion_timestamp.is_none() && bizra_operator::domain::quorum::container_runs(pod)
        };
        let running: Vec<&Pod> = pods.iter().filter(runs).collect();
        assert!(running.len() + 1 >= members.len(), "only {} validators run", running.len());
        let count = running.iter().filter(|pod| pod.annotations().get("round") == Some(&round.to_string())).count();
        Ok(if count == members.len() { Ok(()) } else { Err(format!("{count} are updated")) })
    };
    members[0].scenario.wait("every member is updated", 300, updated).await?;
    members[0].wait_power("4").await
}

/// Prints the longest time between two blocks since a height.
async fn print_longest_gap(member: &Member, from: u64, what: &str) -> Result<(), ScenarioError> {
    let blocks = member.scenario.blocks(&member.pod(), from, member.scenario.height(&member.pod()).await?).await?;
    let gap = blocks.windows(2).map(|pair| pair[1].time.saturating_sub(pair[0].time)).max().unwrap_or(Duration::ZERO);
    println!("{what}: the longest gap between {} blocks was {gap:.1?}", blocks.len());
    Ok(())
}

#[tokio::test]
#[ignore = "takes about ten minutes; make test-all runs it"]
async fn members_found_a_chain_update_at_once_rebuild_one_and_admit_and_expel_another() -> Result<(), ScenarioError> {
    let page = commands(&fs::read_to_string(from_root("docs/consortium.md")).unwrap());
    let [export, genesis, join, check, join_later, fund, save_seed, rebuild] = &page[..] else { panic!("{page:?}") };
    let (directory, started) = (tempfile::tempdir().unwrap(), std::time::Instant::now());
    let mut members = Vec::new();
    for name in FOUNDERS {
        members.push(Member::new(name, directory.path()).await?);
        members.last_mut().unwrap().apply();
    }
    for member in &mut members {
        member.run(export);
    }
    members[0].run(genesis);
    let has_address =
        |status: &NetworkStatus| status.peering.as_ref().is_some_and(|peering| !peering.addresses.is_empty());
    let seeds = members[0].wait_status("has an address", has_address).await?.peering.unwrap().addresses;
    for member in &mut members {
        member.network["spec"]["peering"]["seeds"] = json!(seeds);
        let printed = member.run(join);
        member.network["spec"]["genesisHash"] = json!(printed.split("genesisHash: ").nth(1).unwrap()[..64]);
        member.apply();
    }
    for member in &mut members {
        member.wait_power("4").await?;
        assert_eq!(member.run(check).matches("Available").count(), 3);
    }
    println!("all founders were ready {:.0?} after the start of the ceremony", started.elapsed());

    let pool = json!({"networkRef": {"name": "bank-a"}, "replicas": 1});
    members[0].scenario.apply_readers(pool).await?;
    members[0].scenario.wait_node_ready("readers-0", 120).await?;
    let mut targets = Vec::new();
    for member in &members {
        targets.push(member.scenario.service_url(member.name, "grpc").await?);
    }
    let traffic = Traffic::start(&targets);
    let from = members[0].scenario.height("bank-a-v0").await?;
    for round in 0..std::env::var("BIZRA_ROUNDS").map_or(2, |rounds| rounds.parse().unwrap()) {
        update_all(&mut members, round).await?;
    }
    print_longest_gap(&members[0], from, "simultaneous updates").await?;

    let mut lost = members.pop().unwrap();
    lost.run(save_seed);
    let from = members[0].scenario.height("bank-a-v0").await?;
    lost.shell.run("kubectl delete secret --namespace bizra-system --selector bizra.io/network=$MEMBER");
    lost.scenario = Scenario::start(lost.name).await?;
    let started = std::time::Instant::now();
    lost.run(rebuild);
    lost.wait_power("4").await?;
    members[0].wait_power("4").await?;
    println!("the lost member voted again {:.0?} after its rebuild began", started.elapsed());
    print_longest_gap(&members[0], from, "loss of a member").await?;
    members.push(lost);

    let mut newcomer = Member::new("bank-e", directory.path()).await?;
    newcomer.network["spec"]["peering"]["seeds"] = json!(seeds);
    newcomer.run(join_later);
    let is_rejected =
        |status: &NetworkStatus| status.conditions.iter().any(|condition| condition.reason == "NotAuthorized");
    let owner = newcomer.wait_status("is rejected", is_rejected).await?.peering.unwrap().owners.remove(0);
    let vote = |members: &mut [Member], power: u64| {
        for member in members {
            member.network["spec"]["members"] = json!([{"owner": owner, "powerMax": power}]);
            member.apply();
        }
    };
    vote(&mut members, 1);
    let node = members[0].scenario.service_url("bank-a", "grpc").await?;
    members[0].shell.run(&format!(
        "export OWNER={owner} BIZRA_NODE={node}; install -m 600 $ROOT/config/samples/demo-account.key account.key"
    ));
    members[0].run(fund);
    members[0].wait_power("5").await?;
    newcomer.scenario.wait_ready(newcomer.name, 120).await?;
    vote(&mut members, 0);
    members[0].wait_power("4").await?;

    traffic.stop();
    traffic.check_receipts(&members[0].scenario, "bank-a-v0").await?;
    futures::future::try_join_all(members.iter().chain([&newcomer]).map(|member| member.scenario.remove()))
        .await
        .map(drop)
}
