//! Compares effects deferred to their checkpoint (ADR 0035) with a ledger that writes them with every block.

use std::sync::Arc;

use super::super::LedgerRestart;
use super::*;
use crate::testing::chain::TestChain;

fn content(database: &Database) -> Vec<crate::storage::Entry> {
    let families = [Family::Accounts, Family::State, Family::History, Family::Transactions, Family::Ledger];
    families.into_iter().flat_map(|family| database.scan(family, &[]).unwrap().map(Result::unwrap)).collect()
}

/// Simulates a process that opens the database, executes up to a height and crashes. Returns its starting height.
fn run_process(
    folder: &std::path::Path,
    chain: &World,
    until: u64,
    restarts: &[LedgerRestart],
    inspect: impl Fn(&Database),
) -> u64 {
    let database = Database::open(folder).unwrap();
    let mut ledger = open_ledger(&database).with_restarts(Arc::new(restarts.to_vec()));
    let begun = ledger.executed().0;
    for (block, batches) in &chain.executed[begun as usize..until as usize] {
        let mut writes = database.writes_deferring_effects();
        ledger.execute(block, batches, &mut writes).unwrap();
        writes.commit_unsynced().unwrap();
    }
    inspect(&database);
    begun
}

#[test]
fn a_crashed_process_resumes_at_the_checkpoint_and_reaches_the_same_state() {
    let mut chain = world();
    run_busy_chain(&mut chain, false);
    let (folder, last) = (tempfile::tempdir().unwrap(), chain.ledger.executed().0);
    let mut ended = 0;
    for until in [5, 15, 16, 17, 31, 33, 47, 64, 79, last] {
        let begun = run_process(folder.path(), &chain, until, &[], |database| {
            verify_conservation(database).unwrap();
            verify_commitment(database).unwrap();
            let reader = LedgerReader::new(database.clone());
            for height in 0..=until {
                let account = |reader: &LedgerReader| reader.account(&address(6), Some(height)).unwrap();
                assert_eq!(account(&reader), account(&chain.reader()), "at {height} of {until}");
            }
            assert!(until < last || content(database) == content(&chain.database));
        });
        assert_eq!(begun, ended - ended % 16);
        ended = until;
    }
}

#[test]
fn reads_are_right_while_the_sealer_lags_and_the_database_ends_up_the_same() {
    let mut chain = world();
    run_busy_chain(&mut chain, false);
    let folder = tempfile::tempdir().unwrap();
    let database = Database::open(folder.path()).unwrap();
    let (mut ledger, reader) = (open_ledger(&database), LedgerReader::new(database.clone()));
    let sealer = ledger.sealer().clone();
    let seal = |(changes, effects): (_, Option<_>)| {
        let mut writes = effects.map_or_else(|| database.writes(), |effects| database.writes_with(effects));
        sealer.add(changes, &mut writes).unwrap();
        writes.commit_unsynced().unwrap();
    };
    let (mut unsealed, mut longest_lag) = (std::collections::VecDeque::new(), 0);
    for (block, batches) in &chain.executed {
        let mut writes = database.writes_deferring_effects();
        let (_, changes) = ledger.execute_unsealed(block, batches, &mut writes).unwrap();
        if writes.includes_deferred() {
            unsealed.drain(..).for_each(seal);
            ledger.seal(changes, &mut writes).unwrap();
            writes.commit_unsynced().unwrap();
        } else {
            writes.commit_unsynced().unwrap();
            let effects = changes.is_checkpoint().then(|| database.freeze_effects());
            unsealed.push_back((changes, effects));
            unsealed.drain(..unsealed.len().saturating_sub(32)).for_each(seal);
        }
        longest_lag = longest_lag.max(unsealed.len());
        verify_conservation(&database).unwrap();
        for height in 0..=block.height.0 {
            let account = |reader: &LedgerReader| reader.account(&address(6), Some(height)).unwrap();
            assert_eq!(account(&reader), account(&chain.reader()), "at {height} of {}", block.height);
        }
    }
    assert!(longest_lag > 16, "no checkpoint was frozen while later blocks were executed");
    unsealed.drain(..).for_each(seal);
    assert_eq!(content(&database), content(&chain.database));
}

/// E6: otherwise a starting node could not determine the validators of the following blocks.
#[test]
fn the_last_block_before_a_restart_is_written_at_once() {
    let (chain, restart) = restart::stopped();
    let (folder, height) = (tempfile::tempdir().unwrap(), restart.height);
    run_process(folder.path(), &chain, height, &[restart], |_| {});
    assert_eq!(run_process(folder.path(), &chain, height, &[], |_| {}), height);
}

/// E5: its link is written in the same turn, and `verify` rejects the link of a block that is not executed.
#[test]
fn the_last_block_of_an_epoch_is_written_at_once() {
    let mut chain = TestChain::new();
    chain.run_to(40);
    let folder = tempfile::tempdir().unwrap();
    let database = Database::open(folder.path()).unwrap();
    let mut ledger = open_ledger(&database);
    let last = loop {
        let block = chain.blocks.get(ledger.executed().next()).unwrap().unwrap().block;
        let batches: Vec<_> = block.batches.iter().map(|batch| chain.blocks.batch(*batch).unwrap().unwrap()).collect();
        let mut writes = database.writes_deferring_effects();
        ledger.execute(&block, &batches, &mut writes).unwrap();
        writes.commit_unsynced().unwrap();
        if block.boundary.is_some() {
            break block.height;
        }
    };
    drop((ledger, database));
    assert!(!last.0.is_multiple_of(16), "a checkpoint is written anyway");
    assert_eq!(open_ledger(&Database::open(folder.path()).unwrap()).executed(), last);
}
