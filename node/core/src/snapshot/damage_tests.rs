//! A damaged snapshot is never served, never yields a wrong root, and is created again.
#![allow(clippy::unwrap_used)]

use std::fs;
use std::path::PathBuf;

use bizra_simplex::types::Digest;
use bizra_test_support::wait_for_count;

use super::*;
use crate::testing::chain::TestChain;

/// The first snapshot is only for peers, and the next boundary names the second.
const OLD: u64 = 128;
const NEEDED: u64 = 256;

struct Node {
    chain: TestChain,
    folder: tempfile::TempDir,
    roots: [Digest; 2],
}

impl Node {
    fn new() -> Self {
        let mut chain = TestChain::with_early_epochs();
        chain.run_to(NEEDED + 4);
        let folder = tempfile::tempdir().unwrap();
        let store = SnapshotStore::open(folder.path()).unwrap();
        let roots = [OLD, NEEDED].map(|cutoff| store.make(&chain.database, cutoff, 0).unwrap());
        Self { chain, folder, roots }
    }

    /// Opens the store, as a start of the node does.
    fn start(&self) -> Worker {
        Worker {
            database: self.chain.database.clone(),
            blocks: self.chain.blocks.clone(),
            restarts: Restarts::default(),
            store: SnapshotStore::open(self.folder.path()).unwrap(),
            made: Box::new(|| {}),
            metrics: crate::consensus::ConsensusMetrics::new(&bizra_monitoring::Registry::new()).unwrap().snapshots,
            stopped: Arc::default(),
        }
    }

    fn file(&self, cutoff: u64, name: &str) -> PathBuf {
        self.folder.path().join(cutoff.to_string()).join(name)
    }

    fn flip_bit(&self, cutoff: u64, name: &str, offset: usize) {
        let mut content = fs::read(self.file(cutoff, name)).unwrap();
        content[offset] ^= 1;
        fs::write(self.file(cutoff, name), content).unwrap();
    }

    fn assert_intact(&self, store: &SnapshotStore, case: &str) {
        for (cutoff, root) in [OLD, NEEDED].into_iter().zip(self.roots) {
            assert_eq!(store.root(cutoff), Some(root), "{case}");
            assert!(store.chunk(cutoff, 0).is_some(), "{case}");
        }
    }
}

#[test]
fn a_read_of_a_damaged_chunk_makes_the_thread_create_the_snapshot_again() {
    type Damage = fn(&Node, u64);
    let node = Node::new();
    let Worker { database, blocks, restarts, store, made, metrics, .. } = node.start();
    let _maker = SnapshotMaker::start(database, blocks, restarts, store.clone(), made, metrics.clone()).unwrap();

    let damages: [(&str, Damage); 3] = [
        ("a wrong bit", |node, cutoff| node.flip_bit(cutoff, "chunks", 9)),
        ("a truncated file", |node, cutoff| fs::write(node.file(cutoff, "chunks"), b"x").unwrap()),
        ("a missing file", |node, cutoff| fs::remove_file(node.file(cutoff, "chunks")).unwrap()),
    ];
    for (case, damage) in damages {
        for (cutoff, root) in [OLD, NEEDED].into_iter().zip(node.roots) {
            damage(&node, cutoff);
            assert_eq!(store.chunk(cutoff, 0), None, "{case}");
            assert_eq!(store.root(cutoff), Some(root), "votes do not wait after {case}");

            wait_for_count(case, 2, || Some(store.cutoffs().len() as u64));
            node.assert_intact(&store, case);
        }
    }
    assert_eq!((metrics.damaged.get(), metrics.failures.get()), (6, 0));
}

#[test]
fn a_reader_of_the_damaged_copy_does_not_discard_the_new_one() {
    let node = Node::new();
    let worker = node.start();
    node.flip_bit(NEEDED, "chunks", 9);
    let opened = worker.store.open_snapshot(NEEDED).unwrap();

    for _ in 0..2 {
        assert_eq!(opened.chunk(0), None);
        worker.make_and_repair().unwrap();
    }
    assert_eq!(worker.metrics.damaged.get(), 1);
    node.assert_intact(&worker.store, "the new copy");
}

#[test]
fn no_wrong_bit_in_a_manifest_gives_a_wrong_root() {
    let node = Node::new();
    let manifest_bytes = fs::read(node.file(NEEDED, "manifest")).unwrap().len();

    // Earlier releases do not store the root.
    for (cutoff, has_root) in [(NEEDED, true), (NEEDED, false), (OLD, true)] {
        for offset in 0..manifest_bytes {
            let case = format!("byte {offset} at height {cutoff}, stored root: {has_root}");
            node.flip_bit(cutoff, "manifest", offset);
            if !has_root {
                fs::remove_file(node.file(cutoff, "root")).unwrap();
            }

            let worker = node.start();
            assert_eq!(worker.store.root(cutoff), None, "{case}");
            worker.make_and_repair().unwrap();
            assert_eq!(worker.metrics.damaged.get(), 1, "{case}");
            node.assert_intact(&worker.store, &case);
        }
    }
}

#[test]
fn an_intact_snapshot_is_kept_if_its_stored_root_is_missing_or_wrong() {
    let node = Node::new();
    fs::remove_file(node.file(OLD, "root")).unwrap();
    node.flip_bit(NEEDED, "root", 0);

    let worker = node.start();
    node.assert_intact(&worker.store, "at the start");
    assert!(worker.store.take_damaged().is_empty());
    assert_eq!(
        [OLD, NEEDED].map(|cutoff| fs::read(node.file(cutoff, "root")).unwrap()),
        node.roots.map(|root| root.0.to_vec())
    );
}

#[test]
fn an_old_snapshot_is_not_kept_if_it_comes_out_with_another_root() {
    let node = Node::new();
    node.flip_bit(OLD, "manifest", 9);
    node.flip_bit(OLD, "root", 0);

    let worker = node.start();
    worker.make_and_repair().unwrap();
    assert_eq!(worker.store.cutoffs(), [NEEDED]);
    assert_eq!(fs::read_dir(node.folder.path()).unwrap().count(), 1, "no files are left");
}
