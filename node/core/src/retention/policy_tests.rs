#![allow(clippy::unwrap_used)]

use std::time::Instant;

use bizra_monitoring::Registry;
use bizra_simplex::Version;

use super::super::{Pruner, register_metrics};
use super::*;
use crate::p2p::PeerId;
use crate::state::{LedgerReader, verify_commitment};
use crate::storage::{Family, Space};
use crate::testing::chain::TestChain;

const HEIGHT: u64 = 480;
/// The last 256 blocks are always kept.
const LIMIT: u64 = HEIGHT - 256;

const ROOMY: Usage = Usage { space: Space { total_bytes: 1 << 19, free_bytes: 1 << 18 }, reserve_bytes: 1 << 16 };
const SHORT: Usage = Usage { reserve_bytes: 1 << 18, ..ROOMY };

fn chain() -> TestChain {
    chain_from(Version(3))
}

fn chain_from(version: Version) -> TestChain {
    let mut chain = TestChain::starting_at(version);
    chain.run_to(HEIGHT);
    chain.database.settle(Family::Transactions).unwrap();
    chain
}

fn oldest_receipt(chain: &TestChain) -> u64 {
    let receipts = chain.database.scan(Family::Transactions, &[]).unwrap();
    // A stored receipt begins with its height.
    receipts.map(|receipt| u64::from_be_bytes(*receipt.unwrap().1.first_chunk().unwrap())).min().unwrap()
}

fn retention(chain: &TestChain, configuration: RetentionConfiguration, archived: u64) -> Retention {
    let (database, blocks) = (chain.database.clone(), chain.blocks.clone());
    let archived =
        Arc::new(move || Archived { height: archived, prunable_height: u64::MAX, backed_up_height: u64::MAX });
    Retention { configuration, archived, database, blocks }
}

fn oldest(chain: &TestChain) -> u64 {
    LedgerReader::new(chain.database.clone()).oldest().unwrap()
}

/// Prunes until nothing is left to do, and returns the oldest height.
fn settle(chain: &TestChain, retention: Retention, measure: impl Fn() -> Usage) -> u64 {
    let mut pruning = Pruning::new(retention);
    while pruning.advance(|| Ok(measure())).unwrap() < INTERVAL {}
    oldest(chain)
}

#[test]
fn unasked_a_node_prunes_only_under_pressure_and_only_what_an_archive_holds() {
    let chain = chain();
    let all = |archived| retention(&chain, RetentionConfiguration::default(), archived);
    assert_eq!(settle(&chain, all(0), || SHORT), 0);
    assert_eq!(settle(&chain, all(HEIGHT), || ROOMY), 0);
    assert!(all(HEIGHT).is_bounded(SHORT) && !all(10).is_bounded(ROOMY));
    assert_eq!(settle(&chain, all(100), || SHORT), 100);
    let counted = retention(&chain, RetentionConfiguration { archive: false, blocks: HEIGHT - 150 }, 0);
    assert_eq!(settle(&chain, counted, || SHORT), 150, "a number of blocks is a promise");
    assert_eq!(settle(&chain, all(HEIGHT), || SHORT), LIMIT);
}

#[test]
fn the_blocks_after_a_snapshot_that_a_peer_downloads_are_kept_while_there_is_room() {
    let (chain, folder) = (chain(), tempfile::tempdir().unwrap());
    let snapshots = SnapshotStore::open(folder.path()).unwrap();
    let mut snapshot = snapshots.begin(64).unwrap();
    snapshot.push(b"chunk").unwrap();
    snapshot.finish().unwrap();
    snapshots.serve_chunk(PeerId(0), 64, 0).unwrap();
    let counted = RetentionConfiguration { archive: false, blocks: HEIGHT - 150 };
    let serving = retention(&chain, counted, 0).with_downloads(snapshots);
    assert_eq!(settle(&chain, serving.clone(), || ROOMY), 64);
    assert_eq!(settle(&chain, serving, || Usage { reserve_bytes: 1 << 19, ..ROOMY }), 150);
}

#[test]
fn fit_prunes_until_there_is_headroom_and_drops_the_receipts_too() {
    let mut chain = chain();
    let fit = retention(&chain, RetentionConfiguration::FIT, 0);
    assert_eq!(settle(&chain, fit.clone(), || ROOMY), 0);
    let first = settle(&chain, fit.clone(), || if oldest(&chain) == 0 { SHORT } else { ROOMY });
    assert!((1..LIMIT).contains(&first), "{first}");
    assert_eq!(settle(&chain, fit.clone(), || SHORT), LIMIT);
    assert!(!fit.is_bounded(SHORT), "nothing is left to prune");
    assert_eq!(oldest_receipt(&chain), LIMIT);
    chain.run_to(HEIGHT + 40);
    verify_commitment(&chain.database).unwrap();
}

#[test]
fn the_configured_retention_continues_during_a_compaction_but_no_further_round_begins() {
    let mut chain = chain();
    let counted = RetentionConfiguration { archive: false, blocks: HEIGHT - 50 };
    let mut pruning = Pruning::new(retention(&chain, counted, HEIGHT));
    let (finish, finished) = std::sync::mpsc::channel::<()>();
    pruning.compaction = Job::start("compaction", move || finished.recv().or(Ok(()))).unwrap();
    let mut advance_until = |pause| while pruning.advance(|| Ok(SHORT)).unwrap() < pause {};

    advance_until(COMPACTION_PAUSE);
    let at_first = oldest(&chain);
    chain.run_to(HEIGHT + 32);
    advance_until(COMPACTION_PAUSE);
    let after_more_blocks = oldest(&chain);
    drop(finish);
    assert_eq!((at_first, after_more_blocks), (50, 82));

    advance_until(INTERVAL);
    assert!(oldest(&chain) >= LIMIT);
}

#[test]
fn a_round_does_not_wait_for_its_compaction_and_a_failed_one_is_repeated() {
    let chain = chain();
    let mut pruning = Pruning::new(retention(&chain, RetentionConfiguration::FIT, 0));
    while pruning.advance(|| Ok(SHORT)).unwrap() < INTERVAL {}

    pruning.compaction = Job::start("compaction", || Err(StorageError::Failed("no space".to_owned()))).unwrap();
    while pruning.advance(|| Ok(SHORT)).is_ok() {
        assert!(pruning.compaction.is_pending(), "the failure is reported");
    }
    pruning.advance(|| Ok(SHORT)).unwrap();
    assert!(pruning.compaction.is_pending());
}

#[test]
fn no_setting_prunes_what_an_archive_still_needs() {
    let chain = chain();
    for configuration in [RetentionConfiguration::FIT, RetentionConfiguration { archive: false, blocks: 1 }] {
        let archived = Arc::new(|| Archived { height: 70, prunable_height: 70, backed_up_height: u64::MAX });
        assert_eq!(settle(&chain, Retention { archived, ..retention(&chain, configuration, 0) }, || SHORT), 70);
    }
}

#[test]
fn receipts_stay_while_only_they_keep_a_failed_transaction_from_being_executed_again() {
    let chain = chain_from(Version(2));
    assert_eq!(settle(&chain, retention(&chain, RetentionConfiguration::FIT, 0), || SHORT), LIMIT);
    assert_eq!(oldest_receipt(&chain), 1);
}

#[test]
fn a_failure_is_counted_and_pruning_resumes() {
    let chain = chain();
    let set_oldest = |value: &[u8]| {
        let mut writes = chain.database.writes();
        writes.put(Family::Ledger, b"oldest", value).unwrap();
        writes.commit_unsynced().unwrap();
    };
    let wait = |done: &dyn Fn() -> bool| {
        let started = Instant::now();
        while !done() {
            assert!(started.elapsed() < bizra_test_support::HANG_TIMEOUT);
            std::thread::sleep(STEP_PAUSE);
        }
    };
    set_oldest(b"unreadable");
    let failures = register_metrics(&Registry::new()).unwrap();
    let retention = retention(&chain, RetentionConfiguration { archive: false, blocks: 1 }, 0);
    let _pruner = Pruner::start(retention, chain.folder.path().to_owned(), failures.clone()).unwrap();
    wait(&|| failures.get() > 0);
    set_oldest(&[0; 8]);
    wait(&|| oldest(&chain) == LIMIT);
}

#[test]
fn pruning_waits_for_a_backup_only_while_the_volume_has_room() {
    let chain = chain();
    let waiting = || {
        let archived = Arc::new(|| Archived { height: 0, prunable_height: u64::MAX, backed_up_height: 70 });
        Retention { archived, ..retention(&chain, RetentionConfiguration { archive: false, blocks: 1 }, 0) }
    };
    assert_eq!(settle(&chain, waiting(), || ROOMY), 70);
    let filling = Usage { space: Space { free_bytes: ROOMY.space.total_bytes / 6, ..ROOMY.space }, reserve_bytes: 0 };
    assert_eq!(settle(&chain, waiting(), || filling), LIMIT);
}
