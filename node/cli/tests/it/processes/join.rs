//! A validator that lost its database rejoins from a snapshot, because its peers have pruned the start of the chain.
//! The test uses real processes and disks, and kills the validator during the download.

use std::fs;

use crate::common::devnet::Devnet;
use crate::common::process;
use crate::common::waiting::wait;
use bizra_test_support::RECIPIENT;

/// Starts a devnet with short epochs and enough accounts for a snapshot of several chunks. Its nodes prune blocks and
/// serve snapshots slowly.
fn start() -> Devnet {
    let mut devnet = Devnet::make(4, &["--accounts", "70000", "--epoch-blocks", "32"]);
    for node in 0..4 {
        let file = devnet.config(node);
        let sections = "[retention]\narchive = false\nblocks = 256\n\
                        [sync]\nsnapshot_behind_blocks = 64\nserve_bytes_per_second = 262144\n";
        fs::write(&file, fs::read_to_string(&file).unwrap() + sections).unwrap();
        devnet.run(node);
    }
    devnet
}

fn has_block(devnet: &Devnet, node: usize, height: u64) -> bool {
    devnet.json(node, &format!("/v1/blocks/{height}")).is_some_and(|block| block["height"].as_u64() == Some(height))
}

/// Returns the lowest height above the genesis that a node stores.
fn first_height(devnet: &Devnet, node: usize) -> u64 {
    let last = devnet.wait_height(node, 1);
    (1..=last).find(|&height| has_block(devnet, node, height)).unwrap()
}

#[test]
fn a_validator_without_a_database_joins_at_a_snapshot_resumes_after_a_kill_and_votes_again() {
    let mut devnet = start();
    devnet.wait_height(0, 2);
    devnet.wait_ready(0);
    let transfer = ["tx", "sign", "--to", RECIPIENT, "--amount", "250", "--key", &devnet.path("account.key")];
    let terms = ["--chain-id", "devnet", "--nonce", "0", "--expiry-height", "200"];
    let payment = process::json(&[&transfer[..], &terms].concat()).to_string();
    let accepted = devnet.post(0, "/v1/transactions", &payment).unwrap();
    let id = serde_json::from_str::<serde_json::Value>(&accepted.1).unwrap()["id"].as_str().unwrap().to_owned();
    // Wait until the peers have pruned the first blocks.
    let start = devnet.load_until_height(1, 330);
    wait("pruning", || (0..3).all(|node| !has_block(&devnet, node, 2)).then_some(()));

    devnet.kill(3);
    let signer = |file: &str| fs::read(devnet.path(&format!("v3/signer/{file}"))).unwrap();
    let record = signer("record");
    let reset = |node: &str| process::run(&["reset-database", "--data-dir", &devnet.path(node)]);
    reset("v3").unwrap();
    assert!(signer("record") == record, "the signing record must not change");
    let exists = |devnet: &Devnet, name: &str| fs::exists(devnet.path("v3") + "/" + name).unwrap();
    assert!(!exists(&devnet, "database") && exists(&devnet, "database.old-1"));

    assert!(reset("v0").is_err(), "a running node's database is not reset");

    // A node that is killed after storing a chunk resumes the same snapshot, unless an epoch has ended in the meantime.
    let mut from = devnet.log(3).len();
    devnet.run(3);
    let mut resumed = false;
    for _ in 0..4 {
        wait("a chunk", || devnet.log(3)[from..].contains("chunk stored").then_some(()));
        devnet.kill(3);
        assert!(exists(&devnet, "database.joining") && !exists(&devnet, "database.joined"));
        from = devnet.log(3).len();
        devnet.run(3);
        let begun = wait("the snapshot", || {
            let log = devnet.log(3).split_off(from);
            log.lines().find(|line| line.contains("joining the chain at a snapshot")).map(str::to_owned)
        });
        resumed = begun.contains("\"resumed\":true");
        if resumed {
            break;
        }
    }
    assert!(resumed, "{}", devnet.log(3));
    devnet.wait_height(3, start);
    assert!(devnet.log(3).contains("installed the database that was built"), "{}", devnet.log(3));
    assert!(!has_block(&devnet, 3, start - 150), "blocks before the snapshot must be absent");

    // No node reports the old payment as not applied, although it has expired and v3 has no receipt for it.
    assert_eq!(devnet.post(0, "/v1/transactions", &payment), Some(accepted));
    devnet.wait_ready(3);
    let again = devnet.post(3, "/v1/transactions", &payment).unwrap();
    let receipt = devnet.get(3, &format!("/v1/transactions/{id}")).unwrap();
    for ((status, body), expected) in [(again, 410), (receipt, 404)] {
        assert!(status == expected && body.contains("heights from"), "{status} {body}");
    }

    // Without v0 every block needs the vote of v3.
    devnet.kill(0);
    let now = devnet.wait_height(1, start);
    devnet.wait_height(1, now + 5);
    devnet.wait_height(3, now + 5);

    // A database restored from a snapshot verifies like any other, and the blocks after the snapshot are re-executed.
    devnet.run(0);
    devnet.wait_height(0, now + 5);
    let from = first_height(&devnet, 3);
    devnet.load_until_height(1, from + 140);
    devnet.wait_height(3, from + 140);
    devnet.kill(3);
    let (data, genesis) = (devnet.path("v3"), devnet.path("genesis.json"));
    let verified = process::json(&["verify", "--data-dir", &data, "--genesis", &genesis]);
    let height = |name: &str| verified[name].as_u64().unwrap();
    assert!(height("oldestHeight") > 1 && height("baseHeight") > height("oldestHeight"), "{verified}");
    assert!(height("checkpoints") > 0, "no blocks were re-executed: {verified}");
}

#[test]
#[ignore = "needs 160 epochs; make test-all runs it"]
fn a_node_that_joins_an_old_chain_skips_its_links_and_serves_them_afterward() {
    let mut devnet = Devnet::make(4, &["--epoch-blocks", "32", "--unbonding-epochs", "2"]);
    for node in 0..4 {
        let file = devnet.config(node);
        fs::write(&file, fs::read_to_string(&file).unwrap() + "[sync]\nsnapshot_behind_blocks = 64\n").unwrap();
        devnet.run(node);
    }
    devnet.wait_ready(0);
    let height = devnet.load_until_height(1, 160 * 32);
    devnet.kill(3);
    process::run(&["reset-database", "--data-dir", &devnet.path("v3")]).unwrap();
    devnet.run(3);
    wait("the old links", || devnet.log(3).contains("fetched the links of all earlier epochs").then_some(()));
    devnet.wait_height(3, height);
    for epoch in 0..159 {
        let [own, original] = [3, 0].map(|node| devnet.json(node, &format!("/v1/epochs/{epoch}")).unwrap());
        assert_eq!(own["hash"], original["hash"], "epoch {epoch}");
    }
}
