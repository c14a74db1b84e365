//! Accounts that activate validators without running them, on real nodes and with the commands that users have.

use std::fs;

use bizra_test_support::HANG_TIMEOUT;

use crate::common::devnet::Devnet;
use crate::common::process::{Process, command, json, run};
use crate::common::waiting::wait;

/// Starts four validators with short epochs, and a load that makes the epochs pass quickly.
fn start(admission: &str) -> (Devnet, Process) {
    start_with(&["--epoch-blocks", "32", "--admission", admission])
}

fn start_with(arguments: &[&str]) -> (Devnet, Process) {
    let mut devnet = Devnet::make(4, &[&["--accounts", "20"], arguments].concat());
    (0..4).for_each(|node| devnet.run(node));
    (0..4).for_each(|node| devnet.wait_ready(node));
    let load = Process::quiet(&mut devnet.load(4, &["--count", "20000", "--rate", "40", "--accounts", "20"]));
    (devnet, load)
}

/// Runs a command that signs with a key file of the devnet, and waits for its receipt.
pub(super) fn submit(devnet: &Devnet, key: &str, arguments: &[&str]) {
    let (key, node, timeout) = (devnet.path(key), devnet.url(0), HANG_TIMEOUT.as_secs().to_string());
    run(&[arguments, &["--key", &key, "--node", &node, "--wait", &timeout]].concat()).unwrap();
}

/// Funds a new account with the price of one unit of power and three fees, and activates a validator for it.
/// Returns its address.
fn activate_dead_validator(devnet: &Devnet, name: &str) -> String {
    let (key, volume, proof) = (format!("{name}.key"), devnet.path(name), devnet.path(&format!("{name}.proof")));
    let owner = json(&["keygen", "--out", &devnet.path(&key)])["address"].as_str().unwrap().to_owned();
    submit(devnet, "account.key", &["tx", "send", "--to", &devnet.path(&key), "--amount", "1003"]);
    let volume = ["--data-dir", &volume, "--volume-id", name];
    let mut init = command(&[&["init-key", "--chain-id", "devnet", "--node-name", name], &volume[..]].concat());
    assert!(init.env("BIZRA_TERMINATION_LOG", devnet.path(&format!("{name}.json"))).output().unwrap().status.success());
    let prove = ["validator", "prove-key", "--owner", &owner, "--genesis", &devnet.path("genesis.json")];
    fs::write(&proof, run(&[&prove[..], &volume].concat()).unwrap()).unwrap();
    submit(devnet, &key, &["stake", "reserve", "1000"]);
    submit(devnet, &key, &["validator", "register", name]);
    submit(devnet, &key, &["validator", "activate", "--proof", &proof]);
    owner
}

/// Returns the epoch and the size of a validator set.
fn set(devnet: &Devnet, epoch: &str) -> Option<(u64, usize)> {
    let set = devnet.json(0, &format!("/v1/validator-sets/{epoch}"))?;
    Some((set["epoch"].as_u64()?, set["members"].as_array()?.len()))
}

/// Returns all events of one type so far.
pub(super) fn events(devnet: &Devnet, kind: &str) -> Vec<serde_json::Value> {
    let (_, stream) = devnet.get(0, &format!("/v1/events?from=1:0&follow=false&types={kind}")).unwrap();
    let events = stream.lines().filter_map(|line| serde_json::from_str(line.strip_prefix("data: ")?).ok());
    events.filter(|event: &serde_json::Value| event["type"] == kind).collect()
}

#[test]
fn dead_validators_that_join_by_stake_are_removed_and_never_halt_the_chain() {
    let (devnet, _load) = start("stake");
    let owners = ["customer-a", "customer-b"].map(|name| activate_dead_validator(&devnet, name));
    for owner in &owners {
        wait("a failed probation", || {
            devnet.json(0, &format!("/v1/validators/{owner}"))?["probationFailed"].as_bool()?.then_some(())
        });
    }
    let (last, _) = wait("the four original members", || set(&devnet, "latest").filter(|(_, members)| *members == 4));
    let largest = (0..last).filter_map(|epoch| set(&devnet, &epoch.to_string())).map(|(_, members)| members).max();
    assert_eq!(largest, Some(5));
    let failed: Vec<_> = events(&devnet, "ProbationFailed").iter().map(|event| event["account"].clone()).collect();
    assert_eq!(failed, owners);
}

#[test]
fn a_validator_joins_only_by_approval_and_owners_can_remove_it() {
    let (devnet, _load) = start("approval");
    let owner = activate_dead_validator(&devnet, "customer");
    let approve = |voters: std::ops::Range<usize>, power: &str| {
        for voter in voters {
            submit(&devnet, &format!("v{voter}/owner.key"), &["validator", "approve", &owner, "--power", power]);
        }
    };
    approve(0..2, "1");
    let (voted, _) = set(&devnet, "latest").unwrap();
    assert_eq!(wait("a cut-off", || set(&devnet, "latest").filter(|(epoch, _)| *epoch > voted)).1, 4);
    approve(2..3, "1");
    wait("a fifth member", || set(&devnet, "latest").filter(|(_, members)| *members == 5));
    assert_eq!(json(&["validator", "show", &owner, "--node", &devnet.url(0)])["powerLimit"], "1");
    approve(0..4, "0");
    wait("the four original members", || set(&devnet, "latest").filter(|(_, members)| *members == 4));

    // Owners have no balance, so their votes must stay free under a minimum fee.
    for minimum in ["5", "0"] {
        for voter in 0..3 {
            submit(&devnet, &format!("v{voter}/owner.key"), &["validator", "approve-policy", "--minimum-fee", minimum]);
        }
        let policy = serde_json::json!({"admission": "Approval", "minimumFee": minimum});
        wait("the new minimum fee", || (devnet.json(0, "/v1/chain")?["policy"] == policy).then_some(()));
    }
    let kinds = ["PowerLimitApproved", "PowerLimitUpdated", "PolicyApproved", "PolicyUpdated"];
    assert_eq!(kinds.map(|kind| events(&devnet, kind).len()), [7, 2, 6, 2]);
    assert_eq!(
        events(&devnet, "PowerLimitUpdated")[0]["powerLimit"],
        serde_json::json!({"owner": owner, "powerMax": "1"})
    );
    assert_eq!(events(&devnet, "PolicyUpdated")[0]["policy"]["minimumFee"], "5");
}

fn vote(devnet: &Devnet, voters: usize, owner: &str, power: &str) {
    for voter in 0..voters {
        submit(devnet, &format!("v{voter}/owner.key"), &["validator", "approve", owner, "--power", power]);
    }
}

#[test]
fn a_second_approved_candidate_waits_until_the_first_has_led_a_block() {
    let (devnet, _load) = start_with(&["--admission", "approval"]);
    let owners = ["bank-e", "bank-f"].map(|name| activate_dead_validator(&devnet, name));
    for owner in &owners {
        vote(&devnet, 4, owner, "1");
    }

    // Without probation, the second would join within two early cut-offs, and the four would be no quorum.
    devnet.wait_height(0, devnet.wait_height(0, 1) + 150);
    assert_eq!(set(&devnet, "latest").unwrap().1, 5);

    let second = devnet.json(0, &format!("/v1/validators/{}", owners[1])).unwrap();
    assert_eq!(second["powerLimit"], "1");
}

#[test]
fn three_of_four_members_expel_the_fourth_long_before_the_era_ends() {
    let (devnet, _load) = start_with(&["--admission", "approval"]);
    vote(&devnet, 3, devnet.genesis().genesis.validators[3].owner.as_ref().unwrap(), "0");

    let voted = devnet.wait_height(0, 1);
    devnet.wait_height(0, voted + 100);
    assert_eq!(set(&devnet, "latest").unwrap().1, 3);
}
