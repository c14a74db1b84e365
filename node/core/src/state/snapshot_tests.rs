//! Snapshots of a real ledger, and ledgers that begin at one.

use super::*;
use crate::state::{Section, SnapshotItem, put_items, read_snapshot, seal_snapshot};
use crate::storage::StorageError;

pub(super) fn snapshot(database: &Database, cutoff: u64) -> Vec<SnapshotItem> {
    let mut items = Vec::new();
    let take = |item| {
        items.push(item);
        Ok::<_, StorageError>(())
    };
    read_snapshot(database, cutoff, take).unwrap();
    items
}

/// A long chain whose entries also change, appear and disappear after the second cut-off.
fn long_chain() -> World {
    let mut world = world();
    run_busy_chain(&mut world, false);
    let parameters = Parameters { unbonding_epochs: 3, ..*world.ledger.parameters() };
    assert_eq!(world.act(1, &Operation::UpdateParameters(parameters)), None);
    assert_eq!(world.act(5, &Operation::DeactivateValidator), None);
    assert_eq!(world.act(9, &Operation::ReserveStake { amount: 7 }), None);
    // The genesis validator set is pruned along the way.
    world.run_to(170);
    world.pay(6, 7, 1);
    world
}

#[test]
fn a_snapshot_is_the_same_whenever_it_is_read() {
    let chain = long_chain();
    let mut again = world();
    let mut first = None;
    for (block, batches) in &chain.executed {
        let mut writes = again.database.writes();
        again.ledger.execute(block, batches, &mut writes).unwrap();
        writes.commit_unsynced().unwrap();
        // At the cut-off; with changes in logs only; with changes in history and logs; long after.
        if [64, 71, 79, 80, 81, 96, 133, 171].contains(&block.height.0) {
            let now = snapshot(&again.database, 64);
            let first = first.get_or_insert_with(|| now.clone());
            assert!(*first == now, "the snapshot differs at height {}", block.height);
        }
    }
    let items = first.unwrap();
    assert!(items.is_sorted_by_key(|item| (item.section, item.key.clone())));
    let count = |section| items.iter().filter(|item| item.section == section).count();
    assert_eq!((count(Section::Checkpoint), count(Section::Totals), count(Section::Block)), (1, 1, 65));
    let transactions = chain.executed.iter().take(64).filter(|(block, _)| !block.batches.is_empty()).count();
    assert_eq!(count(Section::Receipt), transactions, "a block has one transaction or none");
    assert_ne!(snapshot(&chain.database, 96), items);
    assert!(read_snapshot(&chain.database, 65, |_| Ok::<_, StorageError>(())).is_err(), "no cut-off");
}

#[test]
fn a_receipt_that_was_replaced_after_the_cutoff_is_in_the_snapshot_as_it_was() {
    let mut world = world();
    let id = world.pay(6, 7, 1);
    world.run_to(40);
    let before = snapshot(&world.database, 32);
    // As if the transaction had been executed again at height 36.
    let old = world.database.get(Family::Transactions, &id.0).unwrap().unwrap();
    let mut new = old.clone();
    new[..8].copy_from_slice(&36_u64.to_be_bytes());
    let mut writes = world.database.writes();
    writes.put(Family::Transactions, &id.0, &new).unwrap();
    writes.commit_unsynced().unwrap();
    assert_ne!(snapshot(&world.database, 32), before);
    let mut writes = world.database.writes();
    writes.put(Family::Ledger, &super::super::record::superseded_key(36, &id), &old).unwrap();
    writes.commit_unsynced().unwrap();
    assert_eq!(snapshot(&world.database, 32), before);
}

#[test]
fn a_ledger_from_a_snapshot_matches_one_that_executed_every_block() {
    let chain = long_chain();
    let (_folder, database) = import(&snapshot(&chain.database, 64));
    let checkpoint = seal_snapshot(&database, 64).unwrap();
    assert_eq!(Some(checkpoint), chain.reader().checkpoint(64).unwrap());

    let mut joined = open_ledger(&database);
    assert_eq!(joined.executed(), Height(64));
    let repeated = chain.executed[63].1.clone();
    for (position, (block, batches)) in chain.executed.iter().enumerate().skip(64) {
        // A transaction whose receipt exists only in the snapshot is skipped, not evaluated again.
        if position == 64 {
            let block = Block { batches: vec![repeated[0].digest(GENESIS_HASH)], ..block.clone() };
            let outcome = open_ledger(&database).execute(&block, &repeated, &mut database.writes()).unwrap();
            assert_eq!((outcome.receipts.len(), outcome.skipped.len()), (0, 1));
        }
        let mut writes = database.writes();
        joined.execute(block, batches, &mut writes).unwrap();
        writes.commit_unsynced().unwrap();
        let height = block.height.0;
        if height.is_multiple_of(16) {
            assert_eq!(joined.checkpoint(height).unwrap(), chain.reader().checkpoint(height).unwrap(), "at {height}");
        }
    }
    verify_commitment(&database).unwrap();
    verify_conservation(&database).unwrap();
    let reader = LedgerReader::new(database.clone());
    assert_eq!(reader.oldest().unwrap(), 65);
    assert_eq!(snapshot(&database, 96), snapshot(&chain.database, 96), "snapshots are identical on all nodes");
    assert!(matches!(reader.account(&address(7), Some(64)).unwrap(), AtHeight::Pruned { oldest: 65 }));
    assert_eq!(reader.account(&address(7), Some(70)).unwrap(), chain.reader().account(&address(7), Some(70)).unwrap());
}

/// Imports the items in several writes, last ones first.
pub(super) fn import(items: &[SnapshotItem]) -> (tempfile::TempDir, Database) {
    let folder = tempfile::tempdir().unwrap();
    let database = Database::open(folder.path()).unwrap();
    for chunk in items.rchunks(7) {
        let mut writes = database.writes();
        put_items(&database, &mut writes, chunk).unwrap();
        writes.commit_unsynced().unwrap();
    }
    (folder, database)
}

#[test]
fn sealing_a_snapshot_reads_no_account_and_can_be_repeated() {
    let (_folder, database) = import(&snapshot(&long_chain().database, 64));
    let mut writes = database.writes();
    writes.put(Family::Accounts, &[0; 32], b"cannot be decoded").unwrap();
    writes.commit_unsynced().unwrap();
    assert_eq!(seal_snapshot(&database, 64).unwrap(), seal_snapshot(&database, 64).unwrap());
}

/// D1, P2: a transaction that failed under version 2 did not consume its nonce and is public. Version 3 must not
/// execute it.
#[test]
fn failures_of_older_versions_stay_blocked_and_are_the_only_receipts_in_snapshots() {
    let mut world = world();
    let early = world.transfer(6, 7, 1, 1);
    assert_eq!(world.run(std::slice::from_ref(&early)).receipts[0].failure, Some(Failure::BadNonce));
    world.pay(6, 7, 1);
    (1..4).for_each(|proposer| drop(world.run_made(0, proposer, 3, Vec::new())));
    world.run_to(33);
    world.epoch = Epoch(1);
    world.pay(7, 6, 1);
    world.run_to(70);
    let receipts = |items: &[SnapshotItem]| items.iter().filter(|item| item.section == Section::Receipt).count();
    assert_eq!(receipts(&snapshot(&world.database, 32)), 2, "its epoch still runs under version 2");
    let items = snapshot(&world.database, 64);
    assert_eq!(receipts(&items), 1);

    // A node that was just upgraded and a node that joins must also skip it.
    let mut writes = world.database.writes();
    writes.delete_range(Family::Ledger, b"f", b"g").unwrap();
    writes.delete(Family::Ledger, b"indexed").unwrap();
    writes.commit_unsynced().unwrap();
    world.ledger = open_ledger(&world.database);
    assert_eq!(snapshot(&world.database, 64), items);
    let (_folder, joined) = import(&items);
    seal_snapshot(&joined, 64).unwrap();
    for (block, batches) in &world.executed[64..] {
        let mut writes = joined.writes();
        open_ledger(&joined).execute(block, batches, &mut writes).unwrap();
        writes.commit_unsynced().unwrap();
    }
    let batches: Vec<Batch> = batch(1, &[early]).into_iter().collect();
    let block = world.block(&batches);
    for database in [&world.database, &joined] {
        let outcome = open_ledger(database).execute(&block, &batches, &mut database.writes()).unwrap();
        assert_eq!((outcome.receipts.len(), outcome.skipped[0].reason), (0, Skip::Known));
    }
}

#[test]
fn a_snapshot_with_a_modified_value_is_not_sealed() {
    let chain = long_chain();
    let mut items = snapshot(&chain.database, 64);
    let entry = items.iter_mut().find(|item| item.section == Section::Entry).unwrap();
    entry.value[7] ^= 1;
    let (_folder, database) = import(&items);
    assert!(seal_snapshot(&database, 64).is_err());
}
