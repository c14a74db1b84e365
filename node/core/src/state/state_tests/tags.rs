//! The lists of tags in a real database.

use bizra_transaction::{AnyAction, Envelope, Tag, TagHead, TagLink, UnsignedTransaction};

use super::snapshots::{import, snapshot};
use super::*;
use crate::state::{AppendedTag, seal_snapshot};
use crate::testing::chain::early_genesis;

const HEIGHT: u64 = 170;
const CUTOFF: u64 = 128;

fn open(database: &Database) -> Ledger {
    let metrics = LedgerMetrics::new(&bizra_monitoring::Registry::new()).unwrap();
    Ledger::open(database.clone(), &early_genesis().genesis, Policy::default(), GENESIS_HASH, metrics).unwrap()
}

/// Account 1 appends up to three tags in a block, with a pause of several checkpoints. The last blocks are not sealed.
fn chain() -> (World, Vec<AppendedTag>) {
    let mut world = world_of(open);
    let mut appended: Vec<AppendedTag> = Vec::new();
    for height in 1..=HEIGHT {
        let mut transactions = Vec::new();
        for _ in 0..if (40..100).contains(&height) { 0 } else { height % 4 } {
            let previous = appended.last().map_or(TagHead::default(), |last| last.link.head());
            let link = TagLink { account: address(1), previous, tag: Tag::of(address(1), &appended.len().to_string()) };
            let action = AnyAction::Transfer { recipient: address(2), amount: 1, memo: &[] };
            let envelope = Envelope::new(GENESIS_HASH, [address(1)]);
            let unsigned = UnsignedTransaction::format_2(address(1), &world.terms(1), &envelope, &action).unwrap();

            transactions.push(unsigned.with_tag(link).unwrap().sign(&key(1)).unwrap());
            appended.push(AppendedTag { link, height });
            world.nonces[1] += 1;
        }
        world.run(&transactions);
    }
    (world, appended)
}

/// Checks every page, of which those that begin below the position `kept` must be pruned.
fn assert_pages(database: &Database, appended: &[AppendedTag], kept: usize) {
    let reader = LedgerReader::new(database.clone());
    for from in 0..=appended.len() {
        for limit in [1, 7, usize::MAX] {
            let page = reader.tags(address(1), from as u64, limit as u64).unwrap();
            let expected = (from >= kept).then(|| appended[from..].iter().copied().take(limit).collect());
            assert_eq!(page.tags, expected, "{limit} from {from}");
            assert_eq!(
                (page.list.count, page.list.head),
                (appended.len() as u64, appended.last().unwrap().link.head())
            );
        }
    }
}

#[test]
fn every_part_of_a_list_is_read_from_the_history_and_the_logs() {
    let (world, appended) = chain();
    assert_pages(&world.database, &appended, 0);
    assert_eq!(LedgerReader::new(world.database.clone()).tags(address(2), 0, 9).unwrap().tags, Some(Vec::new()));

    assert_eq!(open(&world.database).state_commitment(), world.ledger.state_commitment());
    verify_commitment(&world.database).unwrap();
}

#[test]
fn a_node_reports_the_tags_that_it_has_pruned_or_never_had() {
    let (world, appended) = chain();
    let first_above = |height| appended.iter().position(|tag| tag.height > height).unwrap();

    let (_folder, database) = import(&snapshot(&world.database, CUTOFF));
    seal_snapshot(&database, CUTOFF).unwrap();
    let mut joined = open(&database);
    let mut writes = database.writes();
    for (block, batches) in &world.executed[CUTOFF as usize..] {
        joined.execute(block, batches, &mut writes).unwrap();
    }
    writes.commit_unsynced().unwrap();
    assert_eq!(joined.state_commitment(), world.ledger.state_commitment());
    assert_pages(&database, &appended, first_above(CUTOFF));

    let mut writes = world.database.writes();
    prune_ledger(&mut writes, 0, 32).unwrap();
    writes.commit_unsynced().unwrap();
    assert_pages(&world.database, &appended, first_above(32));
}
