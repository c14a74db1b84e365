//! A node with damaged snapshots keeps running, and creates them again.

use std::fs;

use bizra_test_support::{wait, wait_for_count};

use super::history::configure;
use crate::common::devnet::Devnet;

const SOURCE: usize = 0;
const JOINER: usize = 1;

const ERA_BLOCKS: u64 = 64;
const DAMAGED: &str = "bizra_snapshot_damaged_total";

/// Changes one bit of this file in each of the source's snapshots, and returns their number.
fn damage(devnet: &Devnet, name: &str) -> u64 {
    let folders = fs::read_dir(devnet.path("v0/snapshots")).unwrap().map(|entry| entry.unwrap().path());
    let complete = folders.filter(|folder| folder.join("manifest").exists());

    let mut snapshots = 0;
    for file in complete.map(|folder| folder.join(name)) {
        let mut content = fs::read(&file).unwrap();
        content[20] ^= 1;
        fs::write(file, content).unwrap();
        snapshots += 1;
    }
    snapshots
}

#[test]
fn a_source_with_damaged_chunks_serves_a_joiner_and_with_damaged_manifests_ends_its_era() {
    let mut devnet =
        Devnet::with_full_nodes_and(1, 1, &["--epoch-blocks", &ERA_BLOCKS.to_string(), "--keep-blocks", "1"]);
    configure(&devnet, JOINER, |node| node.sync.snapshot_behind_blocks = ERA_BLOCKS);
    devnet.run(SOURCE);
    let height = devnet.load_until_height(1, 5 * ERA_BLOCKS);
    // Otherwise the joiner may replay the blocks before it has asked for a snapshot.
    wait_for_count("pruning", 2, || devnet.chain_number(SOURCE, "oldestHeight"));
    devnet.stop(SOURCE);

    damage(&devnet, "chunks");
    fs::remove_dir_all(devnet.path("f0/database")).unwrap();
    devnet.run(SOURCE);
    devnet.run(JOINER);
    wait("the join", || devnet.log(JOINER).contains("installed the database that was built").then_some(()));
    devnet.wait_height(JOINER, height);
    assert!(devnet.count(SOURCE, DAMAGED) > Some(0));
    devnet.stop(JOINER);
    devnet.stop(SOURCE);

    let snapshots = damage(&devnet, "manifest");
    devnet.run(SOURCE);
    devnet.load_until_height(1, devnet.wait_height(SOURCE, 1) + 2 * ERA_BLOCKS);
    assert_eq!(devnet.count(SOURCE, DAMAGED), Some(snapshots));
    devnet.stop(SOURCE);
}
