//! Key rotations that end long epochs early (E9), and the clients and nodes that cross the short ones.

use std::fs;

use bizra_test_support::{HANG_TIMEOUT, RECIPIENT, wait_for_count};
use serde_json::Value;

use crate::common::devnet::Devnet;
use crate::common::process::{self, run};
use crate::common::waiting::wait;

pub(super) const EPOCH_BLOCKS: u64 = 256;
/// The full node whose key takes turns with that of `v3`.
pub(super) const SUCCESSOR: usize = 4;
const JOINER: usize = 5;

/// The most blocks from a request to its cut-off. Execution can be 64 blocks ahead of the last boundary.
const DELAY_BLOCKS_MAX: u64 = 80;

/// Creates a devnet with long epochs and an unbonding period of this many eras.
pub(super) fn devnet(full_nodes: u16, unbonding_eras: &str, more: &[&str]) -> Devnet {
    let epoch_blocks = EPOCH_BLOCKS.to_string();
    let periods = ["--epoch-blocks", &epoch_blocks, "--unbonding-epochs", unbonding_eras];
    let arguments = [&["--accounts", "50", "--admission", "approval"], &periods[..], more].concat();
    Devnet::with_full_nodes_and(4, full_nodes, &arguments)
}

pub(super) fn validator_set(devnet: &Devnet, epoch: &str) -> Value {
    wait("a validator set", || {
        devnet.json(0, &format!("/v1/validator-sets/{epoch}")).filter(|set| set["epoch"].is_u64())
    })
}

pub(super) fn number(object: &Value, field: &str) -> u64 {
    object[field].as_u64().unwrap()
}

/// Gives the fourth validator the key of this node, and waits until the node votes and the change is complete. The
/// first `loaded` nodes take payments meanwhile, which must all be applied. Returns the rotation's receipt.
pub(super) fn rotate_to(devnet: &Devnet, node: usize, loaded: usize) -> Value {
    let owner = devnet.genesis().genesis.validators[3].owner.clone().unwrap();
    let [genesis, data, proof, key] =
        ["genesis.json", &devnet.name(node), "key.proof", "v3/owner.key"].map(|name| devnet.path(name));
    let volume = devnet.configuration(node).volume_id;
    let prove = ["validator", "prove-key", "--owner", &owner, "--genesis", &genesis];
    fs::write(&proof, run(&[&prove[..], &["--data-dir", &data, "--volume-id", &volume]].concat()).unwrap()).unwrap();

    let rotate = ["validator", "rotate-key", "--proof", &proof, "--key", &key, "--node", &devnet.url(0)];
    let receipt = process::json(&[&rotate[..], &["--wait", &HANG_TIMEOUT.as_secs().to_string()]].concat());
    let height = number(&receipt, "height");
    let epoch = number(&devnet.json(0, &format!("/v1/blocks/{height}")).unwrap(), "epoch");
    devnet.load_until_height(loaded, height + 2 * DELAY_BLOCKS_MAX);

    // One cut-off makes the change, and another one completes it.
    let [first, second] = [1, 2].map(|later| number(&validator_set(devnet, &(epoch + later).to_string()), "cutoff"));
    assert!(first <= height + DELAY_BLOCKS_MAX && second <= first + DELAY_BLOCKS_MAX, "{height}: {first}, {second}");
    wait_for_count("the new key's vote", second, || devnet.count(node, "bizra_last_voted_height"));
    receipt
}

pub(super) fn light(devnet: &Devnet, more: &[&str]) -> Result<Value, String> {
    let chain = ["--genesis", &devnet.path("genesis.json"), "--node", &devnet.url(0), "--trust-period", "86400"];
    let output = run(&[&["light", "--output", "json"], &chain[..], more].concat())?;
    Ok(serde_json::from_str(&output).unwrap())
}

/// Checks a stopped node's database, and executes its blocks again.
pub(super) fn verify(devnet: &Devnet, node: usize) {
    let data = devnet.path(&devnet.name(node));
    run(&["verify", "--data-dir", &data, "--genesis", &devnet.path("genesis.json")]).unwrap();
}

/// Verifies the receipt of a new payment from the genesis and the links alone.
fn assert_offline_receipt_verifies(devnet: &Devnet) {
    let node = devnet.url(0);
    let payment = ["tx", "send", "--key", &devnet.path("account.key"), "--to", RECIPIENT, "--amount", "250"];
    let paid = process::json(&[&payment[..], &["--wait", "--node", &node]].concat());
    devnet.load_until_height(4, number(&paid, "height") + 32);

    let [receipt, links, genesis] = ["receipt.json", "links.txt", "genesis.json"].map(|name| devnet.path(name));
    fs::write(&receipt, run(&["proof", "export", paid["id"].as_str().unwrap(), "--node", &node]).unwrap()).unwrap();
    fs::write(&links, run(&["proof", "links", "--changes-only", "--node", &node]).unwrap()).unwrap();

    let shown = process::json(&["proof", "check", "--offline", &receipt, "--genesis", &genesis, "--links", &links]);
    assert!(shown["status"] == "Applied" && number(&shown, "epoch") >= 2, "{shown}");
}

#[test]
fn a_rotation_ends_the_epoch_early_and_clients_and_a_late_joiner_cross_the_short_epochs() {
    let mut devnet = devnet(2, "1", &["--keep-blocks", "1"]);
    (0..=SUCCESSOR).for_each(|node| devnet.run(node));
    (0..=SUCCESSOR).for_each(|node| devnet.wait_ready(node));

    // The key of a dead validator is replaced long before the scheduled cut-off.
    devnet.kill(3);
    let rotation = rotate_to(&devnet, SUCCESSOR, 3);
    assert!(number(&validator_set(&devnet, "2"), "cutoff") < EPOCH_BLOCKS);
    devnet.run(3);

    // Two short epochs do not use up a trust period of one era, and two eras do.
    let verified = light(&devnet, &["--transaction", rotation["id"].as_str().unwrap()]).unwrap();
    assert!(number(&verified, "epoch") >= 2 && verified["transaction"]["status"] == "Applied", "{verified}");
    assert_offline_receipt_verifies(&devnet);
    devnet.load_until_height(4, 3 * EPOCH_BLOCKS + 16);
    assert!(light(&devnet, &[]).unwrap_err().contains("more than the unbonding period"));

    // Epochs end early between a snapshot and the boundary that names it, and after that boundary. The nodes that
    // leave the set take payments too.
    rotate_to(&devnet, 3, SUCCESSOR + 1);
    devnet.load_until_height(4, 4 * EPOCH_BLOCKS + 16);
    rotate_to(&devnet, SUCCESSOR, SUCCESSOR + 1);
    for node in 0..=SUCCESSOR {
        wait_for_count("pruning", EPOCH_BLOCKS, || devnet.chain_number(node, "oldestHeight"));
    }

    (0..=SUCCESSOR).for_each(|node| devnet.kill(node));
    (0..=JOINER).for_each(|node| devnet.run(node));
    let next_era = (devnet.wait_height(0, 1) / EPOCH_BLOCKS + 1) * EPOCH_BLOCKS;
    devnet.wait_height(JOINER, devnet.wait_height(0, 1));
    assert!(devnet.log(JOINER).contains("database created from the snapshot"));

    // The restarted validators and the joiner agree on the next scheduled boundary, and on every link before it.
    devnet.wait_height(JOINER, devnet.load_until_height(3, next_era + DELAY_BLOCKS_MAX));
    let links = |node| {
        let page = devnet.json(node, "/v1/epochs").unwrap();
        page["epochs"].as_array().unwrap().iter().map(|link| link["hash"].clone()).collect::<Vec<_>>()
    };
    let joined = links(JOINER);
    assert!(joined.len() as u64 >= next_era / EPOCH_BLOCKS + 4 && links(0).starts_with(&joined), "{joined:?}");

    (0..=JOINER).for_each(|node| devnet.stop(node));
    verify(&devnet, 0);
    verify(&devnet, JOINER);
}
