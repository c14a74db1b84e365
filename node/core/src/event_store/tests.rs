#![allow(clippy::unwrap_used, clippy::panic)]

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bizra_ledger::events::{Assembler, PartError};
use bizra_ledger::{LeaderRecord, Member};
use bizra_proto::parameters::Parameters;
use bizra_proto::v1;
use bizra_proto::v1::block_part::Part;
use bizra_simplex::types::{Digest, Height};
use bizra_transaction::{Address, TraceId, TransactionId};
use bytes::Bytes;
use proptest::prelude::*;

use super::*;
use crate::block_store::BlockStore;
use crate::state::{BlockOutcome, Effect, Failure, Moment, Receipt, Skip, Skipped, prune_ledger};
use crate::storage::Database;
use crate::testing::chain::{GENESIS_HASH, TestChain, address, conflicting_votes, genesis_block, open_ledger, public};
use crate::testing::golden::assert_golden;

pub(super) fn log(chain: &TestChain) -> (EventWriter, EventLog) {
    open(chain.database.clone(), Arc::new(chain.blocks.clone())).unwrap()
}

pub(super) fn all(chain: &TestChain) -> Vec<Event> {
    let (_writer, log) = log(chain);
    (1..=chain.height()).flat_map(|height| log.events_of(height).unwrap()).collect()
}

fn kinds(events: &[Event]) -> Vec<EventKind> {
    events.iter().map(|event| event.data.kind()).collect()
}

#[test]
fn the_events_of_a_block_follow_its_lifecycle() {
    use EventKind as K;
    let mut chain = TestChain::new();
    chain.run_to(6);
    let (_writer, log) = log(&chain);
    let fifth = log.events_of(5).unwrap();
    // Three transfers and a failure, then two operations of one owner each.
    let submitted = vec![K::TransactionSubmitted; 6];
    let agreed = vec![K::BlockCreated, K::BlockValidated, K::ConsensusReached];
    let transfers = [K::TransactionApplied, K::Transferred].repeat(3);
    let rest = vec![
        K::TransactionFailed,
        K::TransactionApplied,
        K::ValidatorDeactivated,
        K::TransactionApplied,
        K::StakeReleased,
        K::BlockFinalized,
    ];
    assert_eq!(kinds(&fifth), [submitted, agreed, transfers, rest].concat());
    for (index, event) in (0..).zip(&fifth) {
        assert_eq!(event.position, Position { height: 5, index });
    }
    // The correlation id of a transaction is that of its submit, in all its events.
    assert_eq!(fifth[1].transaction.unwrap().trace, TraceId([2; 16]));
    assert_eq!(fifth[1].transaction, fifth[12].transaction);
    assert_eq!(fifth[15].transaction.unwrap().index, 3);
    let EventData::TransactionFailed { sender, failure, charged, request } = &fifth[15].data else { panic!() };
    assert_eq!((*sender, *failure, *charged), (address(1), Failure::BadNonce, None));
    // A failure event carries the full request, and the first event carries its terms.
    assert_eq!((request.kind, request.recipient.is_some(), request.amount.is_some()), ("Transfer", true, true));
    let EventData::TransactionSubmitted { request: submitted, .. } = &fifth[3].data else { panic!() };
    assert_eq!(submitted, request);
    let EventData::BlockFinalized { transactions, failed, skipped, .. } = fifth[20].data else { panic!() };
    assert_eq!((transactions, failed, skipped), (6, 1, 0));
    let block = chain.blocks.get(Height(5)).unwrap().unwrap().block;
    assert!(
        fifth.iter().all(|event| (event.block, event.time_milliseconds) == (block.digest(), block.time_milliseconds))
    );

    // In block 6 a transfer of block 5 is ordered again: it has no event.
    let sixth = log.events_of(6).unwrap();
    let ids: BTreeSet<_> = fifth.iter().filter_map(|event| event.transaction.map(|of| of.id)).collect();
    assert!(sixth.iter().filter_map(|event| event.transaction).all(|of| !ids.contains(&of.id)));
    assert!(matches!(sixth.last().unwrap().data, EventData::BlockFinalized { skipped: 1, .. }));
    assert_eq!(BlockRecord::decode(&stored_record(&chain.database, 6).unwrap().unwrap()).unwrap().runs.len(), 3);
}

#[test]
fn events_are_the_same_after_restarts_lost_turns_and_catching_up_in_other_steps() {
    let mut one = TestChain::new();
    one.run_to(220);
    let events = all(&one);
    let seen: BTreeSet<_> = events.iter().map(|event| event.data.kind().name()).collect();
    // The tests in `processes::admission` produce the kinds of protocol version 4.
    let of_version_4 =
        ["PolicyApproved", "PolicyUpdated", "PowerLimitApproved", "PowerLimitUpdated", "ProbationFailed"];
    // Those in `processes::assets` and `processes::capacity` produce the kinds of versions 5 and 6.
    let is_later = |name: &str| {
        of_version_4.contains(&name)
            || name.starts_with("Asset")
            || ["HolderUpdated", "KeysUpdated", "CapacityUpdated"].contains(&name)
    };
    let every = EventKind::ALL.iter().map(|kind| kind.name()).filter(|name| !is_later(name)).collect();
    assert_eq!(seen, every, "the chain makes every other kind of event");

    let mut other = TestChain::new();
    for height in [9, 33, 64, 65, 100, 171, 220] {
        other.run_to(height);
        other = other.reopen(height % 2 == 0);
    }
    assert_eq!(all(&other), events);

    // A node that catches up commits many blocks at once.
    let folder = tempfile::tempdir().unwrap();
    let database = Database::open(folder.path()).unwrap();
    let mut ledger = open_ledger(&database);
    let mut writes = database.writes();
    for height in 1..=220 {
        let block = one.blocks.get(Height(height)).unwrap().unwrap().block;
        let batches: Vec<_> = block.batches.iter().map(|digest| one.blocks.batch(*digest).unwrap().unwrap()).collect();
        let outcome = ledger.execute(&block, &batches, &mut writes).unwrap();
        append(&mut writes, &outcome).unwrap();
        if height % 50 == 0 || height == 220 {
            std::mem::replace(&mut writes, database.writes()).commit_unsynced().unwrap();
        }
    }
    drop(writes);
    for height in 1..=220 {
        let record = stored_record(&database, height).unwrap().unwrap();
        assert_eq!(Some(&record), stored_record(&one.database, height).unwrap().as_ref());
        assert!(record.len() < 1_000, "{} bytes for block {height}", record.len());
    }
}

#[test]
fn a_validator_that_a_block_reports_is_jailed_before_the_blocks_transactions() {
    let mut chain = TestChain::new();
    chain.reports.insert(3, conflicting_votes(0, 3));
    chain.run_to(3);
    let (_writer, log) = log(&chain);
    let third = log.events_of(3).unwrap();
    let reached = third.iter().position(|event| event.data.kind() == EventKind::ConsensusReached).unwrap();
    let expected = EventData::ValidatorJailed {
        owner: address(4),
        consensus_key: public(104),
        slashed: 0,
        slashed_reserved: Some(0),
    };
    assert_eq!(third[reached + 1].data, expected);
    assert_eq!(third[reached + 1].transaction, None);
    assert_eq!(third[reached + 2].data.kind(), EventKind::TransactionApplied);
}

#[test]
fn the_record_of_a_large_block_is_small_and_cheap() {
    let id = TransactionId([1; 32]);
    let receipt =
        |index| Receipt { id, height: 1, index, failure: None, failed_action: None, trace: TraceId::default() };
    let outcome = BlockOutcome {
        height: Height(1),
        hash: Digest::default(),
        parent: Digest::default(),
        time_milliseconds: 0,
        batches: Vec::new(),
        receipts: Arc::new((0..100_000).map(receipt).collect()),
        skipped: vec![Skipped {
            position: 500,
            id,
            reason: Skip::Known,
            trace: TraceId::default(),
            bytes: Bytes::new(),
        }],
        charges_failures: true,
        skipped_views: 0,
        effects: Vec::new(),
        reports: Vec::new(),
    };
    let start = std::time::Instant::now();
    let bytes = BlockRecord::of(&outcome).encode();
    eprintln!("{} ns a transaction", start.elapsed().as_nanos() as f64 / 100_000.0);
    assert_eq!(bytes.len(), 31);
}

#[test]
fn version_1_of_the_stored_record_never_changes() {
    let jailed = |slashed_reserved| {
        let (owner, consensus_key) = (Address([1; 32]), [6; 32]);
        Effect::ValidatorJailed { owner, consensus_key, slashed: 9, slashed_reserved }
    };
    let runs = vec![
        (Verdict::Applied, 70_000),
        (Verdict::Failed(Failure::BadNonce), 1),
        (Verdict::Skipped, 2),
        (Verdict::Applied, 3),
    ];
    let effects = vec![
        (
            Moment::BeforeTransactions,
            Effect::ReportRefused { owner: Address([4; 32]), consensus_key: [5; 32], failure: Failure::JailingStopped },
        ),
        (Moment::With(0), Effect::StakePaidOut { amount: 7 }),
        (Moment::With(70_003), jailed(None)),
        (Moment::AfterTransactions, Effect::ParametersUpdated(Parameters::default())),
        (
            Moment::AfterTransactions,
            Effect::ValidatorSetChosen {
                epoch: 3,
                hash: Digest([2; 32]),
                members: 5,
                power: 450,
                waiting: vec![Address([3; 32])],
                named: Vec::new(),
            },
        ),
    ];
    let record = BlockRecord { charges_failures: false, skipped_views: None, runs, effects };
    let bytes = record.encode();
    let charged = BlockRecord { charges_failures: true, ..record.clone() };
    assert_eq!(charged.encode(), [&[2], &bytes[1..]].concat());
    assert_eq!(BlockRecord::decode(&charged.encode()), Some(charged));
    assert_eq!(BlockRecord::decode(&bytes), Some(record.clone()));
    assert!((0..bytes.len()).all(|length| BlockRecord::decode(&bytes[..length]).is_none()));
    assert_golden("event_store/golden/record.txt", &(hex::encode(bytes) + "\n"));

    // Version 3 stores more fields. Without them, the record equals that of earlier versions.
    let member = Member {
        owner: Address([7; 32]),
        name: "v1".to_owned(),
        consensus_key: [8; 32],
        power: 450,
        leader_record: LeaderRecord::default(),
    };
    let mut whole = record.clone();
    whole.skipped_views = Some(2);
    whole.effects[2].1 = jailed(Some(5));
    whole.effects.insert(1, (Moment::With(0), Effect::StakeMatures { epoch: 12 }));
    let Effect::ValidatorSetChosen { members, named, .. } = &mut whole.effects[5].1 else { panic!() };
    (*members, *named) = (1, vec![member]);
    let bytes = whole.encode();
    assert_eq!(BlockRecord::decode(&bytes), Some(whole.clone()));
    assert!((0..bytes.len()).all(|length| BlockRecord::decode(&bytes[..length]).is_none()));
    assert_golden("event_store/golden/record-3.txt", &(hex::encode(bytes) + "\n"));
    let Effect::ValidatorSetChosen { members, .. } = &mut whole.effects[5].1 else { panic!() };
    *members = 5;
    assert_eq!(whole.of_earlier_versions(), record);
}

#[tokio::test]
async fn whole_blocks_yield_the_same_events_and_tampering_is_detected() {
    let mut chain = TestChain::new();
    chain.run_to(120);
    let (_writer, log) = log(&chain);
    let parts = async |from, parent| {
        let mut subscription = log.whole_blocks(from, parent, false).await?;
        let mut parts = Vec::new();
        while let Some(part) = subscription.next().await {
            parts.extend(part?);
        }
        Ok::<_, EventError>(parts)
    };
    let mut assembler = Assembler::new(GENESIS_HASH, 0, Some(genesis_block().digest()));
    let (mut events, mut blocks) = (Vec::new(), Vec::new());
    let all_parts = parts(0, None).await.unwrap();
    for part in all_parts.clone() {
        if let Some(whole) = assembler.take(part).unwrap() {
            events.extend(whole.events().unwrap());
            blocks.push(whole);
        }
    }
    assert_eq!(events, all(&chain));
    assert_eq!((blocks.len(), blocks[0].finalized_height), (120, 120));

    // Readers can resume at any height of the chain that they know.
    let parent = blocks[79].hash;
    let mut assembler = Assembler::new(GENESIS_HASH, 80, Some(parent));
    let later = parts(81, Some(parent)).await.unwrap();
    let later: Vec<_> = later.into_iter().filter_map(|part| assembler.take(part).unwrap()).collect();
    assert_eq!(later, blocks[80..]);
    assert_eq!(parts(121, Some(blocks[119].hash)).await.unwrap(), []);
    for height in [81, 121] {
        let other = parts(height, Some(Digest([1; 32]))).await;
        assert!(matches!(other, Err(EventError::OtherChain { .. })), "{height}");
    }
    assert!(matches!(parts(122, None).await, Err(EventError::Future { height: 122, executed: 120 })));

    // A part that is modified, missing or from another chain is detected.
    let refusal = |genesis, parent, parts: &[v1::BlockPart]| {
        let mut assembler = Assembler::new(genesis, 0, parent);
        parts.iter().find_map(|part| assembler.take(part.clone()).err())
    };
    let known = Some(genesis_block().digest());
    assert!(refusal(GENESIS_HASH, known, &all_parts).is_none());
    assert!(matches!(refusal(Digest([1; 32]), known, &all_parts), Some(PartError::UnexpectedPart(1))));
    let other = refusal(GENESIS_HASH, Some(Digest([1; 32])), &all_parts);
    assert!(matches!(other, Some(PartError::OtherChain { height: 1, .. })));
    let batch = all_parts.iter().position(|part| matches!(part.part, Some(Part::Batch(_)))).unwrap();
    let without = [&all_parts[..batch], &all_parts[batch + 1..]].concat();
    assert!(matches!(refusal(GENESIS_HASH, known, &without), Some(PartError::UnexpectedPart(_))));
    let mut changed = all_parts;
    let Some(Part::Batch(bytes)) = &mut changed[batch].part else { panic!() };
    bytes[60] ^= 1;
    assert!(refusal(GENESIS_HASH, known, &changed).is_some());
}

pub(super) async fn collect(log: &EventLog, request: SubscriptionRequest) -> Result<Vec<Event>, EventError> {
    let mut subscription = log.subscribe(request, |events| events).await?;
    let mut events = Vec::new();
    while let Some(part) = subscription.next().await {
        events.extend(part?);
    }
    Ok(events)
}

pub(super) fn from(height: u64, index: u32) -> SubscriptionRequest {
    SubscriptionRequest { from: Some(Position { height, index }), ..SubscriptionRequest::default() }
}

#[tokio::test]
async fn a_subscription_from_any_position_has_every_later_event_once_and_in_order() {
    let mut chain = TestChain::new();
    chain.run_to(40);
    let (_writer, log) = log(&chain);
    let events = all(&chain);
    assert_eq!(collect(&log, from(0, 0)).await.unwrap(), events);
    for start in (0..events.len()).step_by(17) {
        let Position { height, index } = events[start].position;
        assert_eq!(collect(&log, from(height, index)).await.unwrap(), events[start..]);
        let after = SubscriptionRequest { after: Some(events[start].position.into()), ..from(1, 0) };
        assert_eq!(collect(&log, after).await.unwrap(), events[start + 1..]);
    }
    let types = ["Transferred", "BlockFinalized"];
    let filter = Filter::parse(types, None, None).unwrap();
    let wanted = collect(&log, SubscriptionRequest { filter, ..from(1, 0) }).await.unwrap();
    assert!(wanted.iter().eq(events.iter().filter(|event| types.contains(&event.data.kind().name()))));
    assert!(!wanted.is_empty() && wanted.len() < events.len());
}

#[tokio::test]
async fn positions_that_cannot_be_read_are_refused_with_a_reason() {
    let mut chain = TestChain::new();
    chain.run_to(40);
    let (_writer, log) = log(&chain);
    let error = async |request| log.subscribe(request, |events| events).await.err().unwrap();
    assert!(matches!(error(from(42, 0)).await, EventError::Future { height: 42, executed: 40 }));
    assert!(matches!(error(from(41, 1)).await, EventError::Future { height: 41, executed: 40 }));
    assert!(matches!(error(from(5, 22)).await, EventError::NoSuchIndex { height: 5, index: 22, count: 21 }));
    assert!(matches!(error(from(5, u32::MAX)).await, EventError::NoSuchIndex { .. }));
    assert!(log.subscribe(from(5, 21), |events| events).await.is_ok(), "after the last event of a block");
    assert!(log.subscribe(from(41, 0), |events| events).await.is_ok(), "the next block");
    // A client that sees a receipt before the writer announces its block can read that block's events immediately.
    chain.run_to(42);
    assert_eq!(collect(&log, from(42, 0)).await.unwrap()[0].position, Position { height: 42, index: 0 });

    let mut writes = chain.database.writes();
    (1..20).for_each(|height| chain.blocks.prune(&mut writes, Height(height)).unwrap());
    prune_ledger(&mut writes, 0, 20).unwrap();
    prune_events(&mut writes, 0, 20).unwrap();
    writes.commit_unsynced().unwrap();
    assert!(matches!(error(from(19, 0)).await, EventError::Pruned { oldest: 20 }));
    assert!(matches!(error(from(0, 0)).await, EventError::Pruned { oldest: 20 }));
    assert_eq!(collect(&log, from(20, 0)).await.unwrap()[0].position, Position { height: 20, index: 0 });

    for text in ["", ":", "1", "1:", ":1", "-1:0", "+1:0", "1:0:0", "1:4294967296", "18446744073709551616:0", "a:b"] {
        assert!(text.parse::<Position>().is_err(), "{text}");
    }
    assert_eq!("7:3".parse(), Ok(Position { height: 7, index: 3 }));
    assert!(EventFilter::from_names(["Nothing"]).unwrap_err().contains("BlockFinalized"));
    assert!(EventFilter::from_names(std::iter::repeat_n("Transferred", 1_000)).is_err());
}

#[tokio::test]
async fn a_subscription_prepares_only_one_small_part_ahead_of_its_subscriber() {
    static PREPARED: AtomicUsize = AtomicUsize::new(0);
    let mut chain = TestChain::new();
    chain.run_to(40);
    let (_writer, log) = log(&chain);
    let count = |events: Vec<Event>| PREPARED.fetch_add(events.len(), Ordering::Relaxed);
    let mut stalled = log.subscribe(from(1, 0), count).await.unwrap();
    stalled.next().await.unwrap().unwrap();
    // The stalled subscription has as much time to read ahead as another one needs for the whole log.
    assert!(collect(&log, from(1, 0)).await.unwrap().len() > 3 * subscription::EVENTS_PER_PART);
    assert!(PREPARED.load(Ordering::Relaxed) <= 2 * subscription::EVENTS_PER_PART);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_sees_no_gap_and_a_slow_subscriber_blocks_no_other() {
    let mut chain = TestChain::new();
    chain.run_to(10);
    let (writer, log) = log(&chain);
    let follow = SubscriptionRequest { follow: true, ..from(1, 0) };
    let mut subscription = log.subscribe(follow.clone(), |events| events).await.unwrap();
    // These never read.
    let mut slow = Vec::new();
    for _ in 0..64 {
        slow.push(log.subscribe(follow.clone(), |events| events).await.unwrap());
    }
    let live = SubscriptionRequest { follow: true, ..SubscriptionRequest::default() };
    let mut live = log.subscribe(live, |events| events).await.unwrap();

    let ordering = tokio::task::spawn_blocking(move || {
        for height in 11..=120 {
            chain.run_to(height);
            writer.applied(Height(chain.height()));
        }
        (chain, writer)
    });
    let last = |events: &[Event]| {
        events
            .last()
            .is_some_and(|event| event.position.height == 120 && event.data.kind() == EventKind::BlockFinalized)
    };
    let (mut seen, mut seen_live) = (Vec::new(), Vec::new());
    while !last(&seen) {
        seen.extend(subscription.next().await.unwrap().unwrap());
    }
    while !last(&seen_live) {
        seen_live.extend(live.next().await.unwrap().unwrap());
    }
    let (chain, writer) = ordering.await.unwrap();
    let events = all(&chain);
    assert_eq!(seen, events);
    assert!(seen_live.iter().eq(events.iter().filter(|event| event.position.height > 10)));
    // When the node stops, every subscription ends with an error.
    drop(writer);
    assert!(matches!(subscription.next().await, Some(Err(EventError::Stopping))));
    assert!(subscription.next().await.is_none());
}

proptest! {
    #[test]
    fn decoding_never_panics_and_records_are_canonical(
        mut bytes in proptest::collection::vec(any::<u8>(), 0..200),
        shape in 0..3_u8,
    ) {
        match (shape, bytes.len() > 13) {
            (1, true) => bytes[..5].copy_from_slice(&[1, 0, 0, 0, 0]),
            (2, true) => bytes[..12].copy_from_slice(&[1, 0, 0, 0, 1, 0, 0, 0, 0, 9, 0, 1]),
            _ => {}
        }
        if let Some(record) = BlockRecord::decode(&bytes) {
            prop_assert_eq!(record.encode(), bytes);
        }
    }
}

#[test]
fn the_store_of_an_empty_chain_has_no_events() {
    let folder = tempfile::tempdir().unwrap();
    let database = Database::open(folder.path()).unwrap();
    drop(open_ledger(&database));
    let blocks = BlockStore::open(database.clone(), genesis_block()).unwrap();
    let (_writer, log) = open(database, Arc::new(blocks)).unwrap();
    assert!(matches!(log.events_of(1), Err(EventError::Future { height: 1, executed: 0 })));
}
