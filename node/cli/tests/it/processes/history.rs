//! Archives keep the history while a validator prunes it, and a node that no peer can serve says so.

use std::fs;

use bizra_node::configuration::Configuration;
use bizra_test_support::wait_for_count;

use crate::common::devnet::Devnet;
use crate::common::process::Process;
use crate::common::waiting::wait;

const VALIDATOR: usize = 0;

/// A validator that keeps as few blocks as it may, which is 256, and stopped full nodes.
fn pruning_devnet(full_nodes: u16) -> Devnet {
    let devnet = Devnet::with_full_nodes_and(1, full_nodes, &["--epoch-blocks", "32"]);
    configure(&devnet, VALIDATOR, |node| (node.retention.archive, node.retention.blocks) = (false, 1));
    devnet
}

pub(super) fn configure(devnet: &Devnet, node: usize, change: impl FnOnce(&mut Configuration)) {
    let mut configuration = devnet.configuration(node);
    change(&mut configuration);
    fs::write(devnet.configuration_file(node), toml::to_string(&configuration).unwrap()).unwrap();
}

/// Starts the validator with a load, which makes it produce blocks quickly.
fn run_under_load(devnet: &mut Devnet) -> Process {
    devnet.run(VALIDATOR);
    devnet.wait_ready(VALIDATOR);
    Process::quiet(&mut devnet.load(1, &["--rate", "100", "--duration", "600", "--accounts", "20"]))
}

fn wait_pruned_below(devnet: &Devnet, height: u64) {
    devnet.wait_height(VALIDATOR, height + 256);
    wait_for_count("the oldest height", height, || devnet.count(VALIDATOR, "bizra_oldest_height"));
}

#[test]
#[ignore = "needs 300 blocks; make test-all runs it"]
fn a_node_that_its_peers_left_behind_says_so_and_its_advice_works() {
    let mut devnet = pruning_devnet(1);
    devnet.run(1);
    let load = run_under_load(&mut devnet);
    devnet.wait_height(1, 3);
    devnet.stop(1);
    // The stopped node may hold a few blocks above the height that the validator reports.
    wait_pruned_below(&devnet, devnet.wait_height(VALIDATOR, 1) + 32);
    drop(load);

    devnet.run(1);
    let reason = wait("the reason", || devnet.readiness(1).filter(|reason| reason.contains("keeps block")));
    assert!(reason.contains("retention.archive = false"), "{reason}");
    let is_warning = |line: &str| line.contains("WARN") && line.contains("no connected peer keeps block");
    wait("the warning", || devnet.log(1).lines().any(is_warning).then_some(()));
    assert_eq!(devnet.get(1, "/v1/blocks/1").unwrap().0, 200, "it keeps what it has");

    devnet.stop(1);
    configure(&devnet, 1, |node| node.retention.archive = false);
    devnet.run(1);
    devnet.wait_ready(1);
}

#[test]
#[ignore = "needs 350 blocks; make test-all runs it"]
fn a_validator_prunes_only_what_an_archive_holds_and_a_later_archive_replays_from_the_first() {
    let (first, later) = (1, 2);
    let mut devnet = pruning_devnet(2);
    for archive in [first, later] {
        configure(&devnet, archive, |node| node.sync.snapshot = false);
    }
    fs::remove_dir_all(devnet.path("f1/database")).unwrap();
    fs::write(devnet.path("v0/archives"), "f0\nf1\n").unwrap();
    let load = run_under_load(&mut devnet);
    let height = devnet.wait_height(VALIDATOR, 350);
    drop(load);
    devnet.wait_height(VALIDATOR, height + 3);
    assert_eq!(devnet.get(VALIDATOR, "/v1/blocks/1").unwrap().0, 200, "no archive has the block yet");

    devnet.run(first);
    wait_for_count("the archived height", height, || devnet.count(VALIDATOR, "bizra_archived_height"));
    wait_pruned_below(&devnet, 64);

    devnet.run(later);
    devnet.wait_height(later, height);
    devnet.wait_ready(later);
    assert_eq!(devnet.get(later, "/v1/blocks/1").unwrap().0, 200);

    devnet.kill(first);
    devnet.kill(later);
    wait("the archives to stop counting", || devnet.count(VALIDATOR, "bizra_archived_height").filter(|now| *now == 0));
}
