#![allow(clippy::unwrap_used)]

use std::time::Duration;

use bizra_chain::Batch;
use bizra_ledger::{Payload, PayloadBuilder};
use bizra_proto::ceremony::{Genesis, GenesisAccount};
use bizra_proto::parameters::Parameters;
use bizra_proto::policy::Policy;
use bizra_simplex::Block;
use bizra_simplex::types::{Digest, Epoch, Height, Signature, ValidatorIndex, View};
use bizra_simplex::{Vote, VoteKind};
use bizra_transaction::{Equivocation, KeyProof, Operation, Terms, Transaction, Transfer};
use ed25519_zebra::{SigningKey, VerificationKeyBytes};

use super::*;
use crate::mempool::{PayloadVerifier, Relayed};
use crate::state::{Ledger, LedgerMetrics, Receipt, Skip, Skipped};
use crate::storage::Database;

#[path = "pool_tests/allowance.rs"]
mod allowance;
#[path = "pool_tests/closing.rs"]
mod closing;
#[path = "pool_tests/fairness.rs"]
mod fairness;
#[path = "pool_tests/format2.rs"]
mod format2;
#[path = "pool_tests/policy.rs"]
mod policy;
#[path = "pool_tests/retries.rs"]
mod retries;

/// Timeout for events that must happen.
const TIMEOUT: Duration = Duration::from_mins(1);

const GENESIS_HASH: Digest = Digest([7; 32]);

fn chain() -> ChainId {
    ChainId::new("demo-1").unwrap()
}

fn key(seed: u8) -> SigningKey {
    SigningKey::from([seed; 32])
}

fn address(seed: u8) -> Address {
    Address(VerificationKeyBytes::from(&key(seed)).into())
}

fn transfer(from: u8, nonce: u64, amount: u64, expiry_height: u64) -> Bytes {
    let recipient = address(9);
    Transfer { chain: chain(), nonce, fee: 0, expiry_height, recipient, amount, memo: &[] }.sign(&key(from)).unwrap()
}

#[tokio::test]
async fn a_client_that_fills_its_share_of_the_queue_does_not_block_others() {
    let world = world(1);
    let of = |host| world.pool.for_client(Some(Client::at([10, 0, 0, host].into())));
    let greedy = of(1);
    let _queued: Vec<_> = std::iter::from_fn(|| greedy.requested.take(greedy.client?, 1)).collect();
    let submit = async |pool: TransactionPool| pool.submit(vec![transfer(1, 0, 1, 100)], TraceId::default()).await;
    assert_eq!(submit(of(1)).await[0].result, Err(Rejection::Busy));
    assert_eq!(submit(of(2)).await[0].result, Ok(()));
}

struct World {
    pool: TransactionPool,
    batches: mpsc::Receiver<PackedBatch>,
    relayed: mpsc::UnboundedReceiver<Vec<Outgoing>>,
    role: watch::Sender<Role>,
    protocol: watch::Sender<Protocol>,
    ledger: Ledger,
    database: Database,
    _folder: tempfile::TempDir,
}

/// A pool over a ledger in which account 1 has a balance of 100. The channel to consensus holds `capacity` batches.
fn world(capacity: usize) -> World {
    world_of(capacity, &[address(1)], Policy::default())
}

/// Like [`world`], with a balance of 100 for each of these accounts.
fn world_of(capacity: usize, accounts: &[Address], policy: Policy) -> World {
    let account = |address: &Address| GenesisAccount { address: address.to_string(), balance: "100".to_owned() };
    let folder = tempfile::tempdir().unwrap();
    let database = Database::open(folder.path()).unwrap();
    let genesis = Genesis {
        version: 1,
        chain_id: "demo-1".to_owned(),
        time_milliseconds: 0,
        validators: Vec::new(),
        accounts: accounts.iter().map(account).collect(),
        parameters: Parameters { protocol_version: 5, ..Parameters::default() },
    };
    let registry = bizra_monitoring::Registry::new();
    let metrics = LedgerMetrics::new(&registry).unwrap();
    let ledger = Ledger::open(database.clone(), &genesis, policy, GENESIS_HASH, metrics).unwrap();
    let (sender, batches) = mpsc::channel(capacity);
    let metrics = TransactionMetrics::new(&registry).unwrap();
    let (relay, relayed) = mpsc::unbounded_channel();
    let (role, follows) = watch::channel(Role::Orders);
    let protocol = watch::Sender::new(Protocol::V5);
    let pool = TransactionPool::start(PoolSetup {
        chain: chain(),
        domains: Arc::new(|_| GENESIS_HASH),
        ledger: LedgerReader::new(database.clone()),
        keys: Arc::default(),
        role: follows,
        protocol: protocol.subscribe(),
        metrics,
        consensus: sender,
        relay,
    })
    .unwrap();
    World { pool, batches, relayed, role, protocol, ledger, database, _folder: folder }
}

impl World {
    /// Executes a block with these transactions, without telling the pool.
    fn execute(&mut self, transactions: &[Bytes]) -> BlockOutcome {
        let height = self.ledger.executed().next();
        let batch = |transactions: &[Bytes]| {
            let mut builder = PayloadBuilder::default();
            for bytes in transactions {
                builder.push(TraceId::default(), bytes);
            }
            let (payload, signature) = (builder.finish().unwrap(), Signature([0; 64]));
            Batch { epoch: Epoch(0), origin: ValidatorIndex(0), sequence: height.0, payload, signature }
        };
        let batches: Vec<_> = transactions.chunks(1_024).map(batch).collect();
        let digests = batches.iter().map(|batch| batch.digest(Digest::default())).collect();
        let block = Block { height, batches: digests, ..Block::genesis(Digest::default(), height.0) };
        let mut writes = self.database.writes();
        let outcome = self.ledger.execute(&block, &batches, &mut writes).unwrap();
        writes.commit_unsynced().unwrap();
        outcome
    }

    /// Executes a block with these transactions and tells the pool.
    fn finalize(&mut self, transactions: &[Bytes]) {
        let outcome = self.execute(transactions);
        self.pool.on_finalized(&outcome);
    }

    /// The transactions of the next batch.
    async fn batch(&mut self) -> Vec<Bytes> {
        let payload = tokio::time::timeout(TIMEOUT, self.batches.recv()).await.unwrap().unwrap().payload;
        Payload::parse(&payload).unwrap().entries().map(|entry| payload.slice_ref(entry.transaction)).collect()
    }

    /// Submits transactions on a new stream and waits for their admission.
    async fn stream_of(&self, transactions: &[Bytes]) -> StreamEvents {
        let (mut submitter, mut events) = self.pool.stream(TraceId::default(), Naming::ByNumber);
        submitter.submit(transactions.to_vec()).await.unwrap();
        assert!(results(&mut events, transactions.len()).await.iter().all(Result::is_ok));
        events
    }
}

/// The next `count` admission results of a stream, in the order of their numbers.
async fn results(events: &mut StreamEvents, count: usize) -> Vec<Result<(), Rejection>> {
    let mut all = Vec::new();
    while all.len() < count {
        match tokio::time::timeout(TIMEOUT, events.next()).await.unwrap() {
            Some(Ok(StreamEvent::Admissions(admissions))) => all.extend(admissions),
            other => unreachable!("{other:?}"),
        }
    }
    all.sort_by_key(|(number, _)| *number);
    all.into_iter().map(|(_, admission)| admission.result).collect()
}

fn outcome(height: u64, ids: &[TransactionId]) -> BlockOutcome {
    let receipt = |(index, &id): (u32, &TransactionId)| Receipt {
        id,
        height,
        index,
        failure: None,
        failed_action: None,
        trace: TraceId::default(),
    };
    BlockOutcome {
        height: Height(height),
        hash: Digest([1; 32]),
        parent: Digest([0; 32]),
        time_milliseconds: 0,
        batches: Vec::new(),
        receipts: Arc::new((0..).zip(ids).map(receipt).collect()),
        skipped: Vec::new(),
        charges_failures: true,
        skipped_views: 0,
        effects: Vec::new(),
        reports: Vec::new(),
    }
}

async fn reasons(pool: &TransactionPool, transactions: Vec<Bytes>) -> Vec<&'static str> {
    let answers = pool.submit(transactions, TraceId::default()).await;
    answers.iter().map(|answer| answer.result.as_ref().map_or_else(Rejection::reason, |()| "")).collect()
}

#[tokio::test]
async fn admitted_transactions_leave_in_order_in_a_valid_payload() {
    let mut world = world(4);
    let transactions = vec![transfer(1, 0, 5, 9), transfer(1, 1, 5, 9), transfer(1, 2, 5, 9)];
    let trace = TraceId([7; 16]);
    let answers = world.pool.submit(transactions.clone(), trace).await;
    let ids: Vec<_> = transactions.iter().map(|bytes| Some(TransactionId::of(bytes))).collect();
    assert_eq!(answers.iter().map(|answer| answer.id).collect::<Vec<_>>(), ids);
    assert!(answers.iter().all(|answer| answer.result.is_ok()));
    let batch = world.batches.recv().await.unwrap();
    assert_eq!(PayloadVerifier::new(chain()).verify(&[(batch.payload.clone(), Protocol::LATEST)]), [Ok(())]);
    let packed: Vec<_> = Payload::parse(&batch.payload).unwrap().entries().map(|entry| entry.transaction).collect();
    assert_eq!(packed, transactions);
    assert!(Payload::parse(&batch.payload).unwrap().entries().all(|entry| entry.trace == trace));
}

/// Validators would check them in each block that orders them.
#[tokio::test]
async fn key_proofs_and_reports_that_the_key_has_not_signed_are_refused() {
    let world = world(4);
    let sign = |operation: &Operation, nonce| {
        Terms { chain: chain(), nonce, fee: 0, expiry_height: 9 }.sign(operation, &key(1)).unwrap()
    };
    let by_key = |message: Vec<u8>| Signature(key(2).sign(&message).into());
    let proof = |signature| KeyProof { public_key: address(2).0, height: 0, block: Digest([1; 32]), signature };
    let good = by_key(KeyProof::message(address(1), 0, Digest([1; 32])));
    let vote = |digest| Vote { epoch: Epoch(0), view: View(1), kind: VoteKind::Notarize, digest: Digest([digest; 32]) };
    let report = |domain: Digest| {
        let signed = |vote: Vote| (vote, by_key(vote.signed_bytes(domain)));
        let (public_key, first, second) = (address(2).0, signed(vote(1)), signed(vote(2)));
        Operation::ReportEquivocation(Equivocation { public_key, first, second })
    };
    let submitted = vec![
        sign(&Operation::ActivateValidator(proof(good)), 0),
        sign(&report(Digest([7; 32])), 1),
        sign(&Operation::RotateConsensusKey(proof(Signature([1; 64]))), 2),
        sign(&report(Digest([8; 32])), 2),
    ];
    assert_eq!(reasons(&world.pool, submitted).await, ["", "", "InvalidProof", "InvalidProof"]);
}

#[tokio::test]
async fn every_bad_transaction_gets_its_reason_and_the_good_one_passes() {
    let mut world = world(4);
    let good = transfer(1, 0, 5, 9);
    let mut forged = transfer(1, 1, 5, 9).to_vec();
    forged[129] ^= 1;
    let elsewhere = ChainId::new("demo-2").unwrap();
    let foreign =
        Transfer { chain: elsewhere, nonce: 0, fee: 0, expiry_height: 9, recipient: address(1), amount: 1, memo: &[] };
    let submitted = vec![
        Bytes::from_static(b"noise"),
        Bytes::from(vec![1; 4096]),
        foreign.sign(&key(1)).unwrap(),
        Bytes::from(forged),
        good.clone(),
        good.clone(),
        transfer(2, 0, 1, 9),
        // The ledger would reject it in the next block, but might accept it long after its sender stopped waiting.
        transfer(1, 1, 1, 100_002),
    ];
    let refused = ["UnknownVersion", "TooLarge", "WrongChain", "InvalidSignature"];
    let expected = [&refused[..], &["", "", "InsufficientBalance", "ExpiryTooFar"]].concat();
    assert_eq!(reasons(&world.pool, submitted).await, expected);
    let batch = world.batches.recv().await.unwrap();
    assert_eq!(Payload::parse(&batch.payload).unwrap().count(), 1);
    world.pool.on_finalized(&outcome(9, &[TransactionId::of(&good)]));
    assert_eq!(reasons(&world.pool, vec![transfer(1, 1, 1, 9), transfer(1, 1, 1, 10)]).await, ["Expired", ""]);
}

#[tokio::test]
async fn a_full_consensus_loses_nothing() {
    let mut world = world(1);
    // The first batch fills the channel, and the others wait inside the pool.
    for nonce in 0..3 {
        assert_eq!(reasons(&world.pool, vec![transfer(1, nonce, 1, 9)]).await, [""]);
    }
    assert_eq!(ordered(&mut world, 3).await, [0, 1, 2]);
}

/// The nonces of the transactions sent to consensus: `count` of them, plus any that follow shortly.
async fn ordered(world: &mut World, count: usize) -> Vec<u64> {
    let mut nonces = Vec::new();
    let timeout = |received: usize| if received < count { TIMEOUT } else { Duration::from_millis(200) };
    while let Ok(batch) = tokio::time::timeout(timeout(nonces.len()), world.batches.recv()).await {
        let payload = batch.unwrap().payload;
        let transactions = Payload::parse(&payload).unwrap();
        nonces.extend(transactions.entries().map(|entry| Transaction::decode(entry.transaction).unwrap().terms.nonce));
    }
    nonces
}

#[tokio::test]
async fn transactions_leave_in_the_order_of_their_nonces_however_they_come() {
    let mut world = world(64);
    let early = [5, 3, 1].map(|nonce| {
        tokio::spawn({
            let pool = world.pool.clone();
            async move { reasons(&pool, vec![transfer(1, nonce, 1, 99)]).await }
        })
    });
    assert_eq!(ordered(&mut world, 0).await, [0; 0], "nothing is ordered before its turn");
    assert_eq!(
        reasons(&world.pool, vec![transfer(1, 4, 1, 99), transfer(1, 2, 1, 99), transfer(1, 0, 1, 99)]).await,
        [""; 3]
    );
    assert_eq!(ordered(&mut world, 6).await, [0, 1, 2, 3, 4, 5]);
    for answer in early {
        assert_eq!(answer.await.unwrap(), [""]);
    }
}

#[tokio::test]
async fn a_gap_is_never_ordered_and_the_missing_nonce_is_named() {
    let mut world = world(64);
    assert_eq!(reasons(&world.pool, vec![transfer(1, 0, 1, 99)]).await, [""]);
    let answers = world.pool.submit(vec![transfer(1, 2, 1, 99)], TraceId::default()).await;
    assert_eq!(answers[0].result, Err(Rejection::NonceTooHigh { expected: 1 }));
    assert_eq!(ordered(&mut world, 1).await, [0]);
    // The one before it may have been ordered by another node.
    let later = tokio::spawn({
        let pool = world.pool.clone();
        async move { reasons(&pool, vec![transfer(1, 1, 1, 99)]).await }
    });
    world.pool.on_finalized(&outcome(1, &[TransactionId::of(&transfer(1, 0, 1, 99))]));
    assert_eq!(later.await.unwrap(), [""]);
}

#[tokio::test]
async fn the_first_valid_transaction_takes_the_nonce_and_resubmitting_it_succeeds() {
    let mut world = world(64);
    let mut forged = transfer(1, 0, 7, 99).to_vec();
    *forged.last_mut().unwrap() ^= 1;
    let first = transfer(1, 0, 1, 99);
    let transactions = vec![Bytes::from(forged), first.clone(), transfer(1, 0, 2, 99)];
    assert_eq!(reasons(&world.pool, transactions).await, ["InvalidSignature", "", "NonceTaken"]);
    assert_eq!(world.pool.next_nonce(&address(1), 0), 1);
    let (mut submitter, mut events) = world.pool.stream(TraceId::default(), Naming::ById);
    submitter.submit(vec![first.clone()]).await.unwrap();
    let id = TransactionId::of(&first);
    let admission = Admission { id: Some(id), result: Ok(()) };
    assert_eq!(events.next().await, Some(Ok(StreamEvent::Admissions(vec![(0, admission)]))));
    assert_eq!(ordered(&mut world, 1).await, [0], "it is ordered once");
    world.pool.on_finalized(&outcome(1, &[id]));
    assert!(matches!(events.next().await, Some(Ok(StreamEvent::Receipts(_)))), "the second submitter is notified too");
}

#[tokio::test]
async fn a_returned_payload_is_relayed_to_other_validators() {
    let mut world = world(4);
    let transaction = transfer(1, 0, 5, 9);
    assert_eq!(world.pool.submit(vec![transaction.clone()], TraceId([3; 16])).await[0].result, Ok(()));
    let batch = world.batches.recv().await.unwrap();
    world.pool.on_returned(&batch.payload);
    let (id, sender) = (TransactionId::of(&transaction), address(1));
    let outgoing = Outgoing { id, sender, nonce: 0, trace: TraceId([3; 16]), bytes: transaction };
    assert_eq!(world.relayed.recv().await, Some(vec![outgoing]));
}

#[tokio::test]
async fn a_full_node_returns_the_validators_results_and_keeps_nonce_order() {
    let mut world = world(4);
    world.role.send_replace(Role::Relays);
    let submit = |nonces: Vec<u64>| {
        let pool = world.pool.clone();
        tokio::spawn(
            async move { reasons(&pool, nonces.into_iter().map(|nonce| transfer(1, nonce, 1, 9)).collect()).await },
        )
    };
    let (early, both, again) = (submit(vec![2]), submit(vec![0, 1]), submit(vec![1]));
    let mut handed = Vec::new();
    while handed.len() < 3 {
        handed.extend(world.relayed.recv().await.unwrap().into_iter().map(|outgoing| (outgoing.nonce, outgoing.id)));
    }
    assert_eq!(handed.iter().map(|(nonce, _)| *nonce).collect::<Vec<_>>(), [0, 1, 2]);
    assert_eq!(world.pool.next_nonce(&address(1), 0), 3, "relayed transactions count");
    tokio::time::sleep(Duration::from_millis(100)).await;
    assert!(!early.is_finished() && !both.is_finished() && !again.is_finished());
    let results = [Relayed::Admitted, Relayed::Admitted, Relayed::Abandoned(Rejection::Busy)];
    world.pool.on_answers(handed.iter().map(|(_, id)| *id).zip(results).collect()).unwrap();
    assert_eq!((both.await.unwrap(), again.await.unwrap()), (vec!["", ""], vec![""]));
    assert_eq!(early.await.unwrap(), ["Busy"]);
    assert_eq!(world.pool.next_nonce(&address(1), 0), 2, "a nonce that was refused is free");
    assert!(world.batches.try_recv().is_err(), "it orders nothing itself");
}

#[tokio::test]
async fn a_stream_at_a_full_node_receives_the_admission_and_the_receipt() {
    let mut world = world(4);
    world.role.send_replace(Role::Relays);
    let (mut submitter, mut events) = world.pool.stream(TraceId::default(), Naming::ById);
    submitter.submit(vec![transfer(1, 0, 5, 9)]).await.unwrap();
    let id = world.relayed.recv().await.unwrap()[0].id;
    world.pool.on_answers(vec![(id, Relayed::Admitted)]).unwrap();
    let admission = Admission { id: Some(id), result: Ok(()) };
    assert_eq!(events.next().await, Some(Ok(StreamEvent::Admissions(vec![(0, admission)]))));
    world.pool.on_finalized(&outcome(1, &[id]));
    assert!(matches!(events.next().await, Some(Ok(StreamEvent::Receipts(receipts))) if receipts[0].1.id == id));
}

#[tokio::test]
async fn a_stream_receives_the_admission_then_the_receipt_and_ends() {
    let mut world = world(4);
    let (mut submitter, mut events) = world.pool.stream(TraceId::default(), Naming::ById);
    let transaction = transfer(1, 0, 5, 9);
    let id = TransactionId::of(&transaction);
    submitter.submit(vec![transaction]).await.unwrap();
    drop(submitter);
    world.batches.recv().await.unwrap();
    world.pool.on_finalized(&outcome(1, &[id, TransactionId([3; 32])]));
    let admission = Admission { id: Some(id), result: Ok(()) };
    assert_eq!(events.next().await, Some(Ok(StreamEvent::Admissions(vec![(0, admission)]))));
    let Some(Ok(StreamEvent::Receipts(receipts))) = events.next().await else {
        unreachable!("a receipt follows the admission")
    };
    assert_eq!((receipts.len(), receipts[0].1.id), (1, id));
    assert_eq!(events.next().await, None);
}

/// D1: a leader ordered them in reverse.
#[tokio::test]
async fn transactions_ordered_too_early_are_resubmitted_in_nonce_order() {
    let mut world = world(4);
    let (mut submitter, mut events) = world.pool.stream(TraceId::default(), Naming::ById);
    let run: Vec<_> = (0..3).map(|nonce| transfer(1, nonce, 5, 9)).collect();
    submitter.submit(run.clone()).await.unwrap();
    world.batches.recv().await.unwrap();
    let skip = |(position, bytes): (u32, &Bytes)| {
        let (id, trace) = (TransactionId::of(bytes), TraceId([4; 16]));
        Skipped { position, id, reason: Skip::Early, trace, bytes: bytes.clone() }
    };
    let skipped = (0..).zip(run.iter().rev()).map(skip).collect();
    world.pool.on_finalized(&BlockOutcome { skipped, ..outcome(1, &[]) });
    let again = tokio::time::timeout(Duration::from_secs(30), world.batches.recv()).await.unwrap().unwrap();
    let packed: Vec<_> = Payload::parse(&again.payload).unwrap().entries().map(|entry| entry.transaction).collect();
    assert_eq!(packed, run);
    // The submitter sees only the admissions and the receipts.
    let ids: Vec<_> = run.iter().map(|bytes| TransactionId::of(bytes)).collect();
    world.pool.on_finalized(&outcome(2, &ids));
    assert!(matches!(events.next().await, Some(Ok(StreamEvent::Admissions(admissions))) if admissions.len() == 3));
    assert!(matches!(events.next().await, Some(Ok(StreamEvent::Receipts(receipts))) if receipts.len() == 3));
}

#[tokio::test]
async fn a_waiter_gets_the_receipt_of_a_transaction_submitted_elsewhere() {
    let world = world(4);
    let id = TransactionId([5; 32]);
    let mut waiter = world.pool.wait_for(id).unwrap();
    world.pool.on_finalized(&outcome(3, &[id]));
    assert_eq!(waiter.receipt().await.map(|receipt| receipt.height), Some(3));
}

#[tokio::test]
async fn the_role_of_the_node_determines_how_it_handles_a_transaction() {
    let world = world(1);
    let first = || vec![transfer(1, 0, 1, 9)];
    world.role.send_replace(Role::Refuses);
    assert_eq!(reasons(&world.pool, first()).await, ["Unavailable"], "the node is not in sync");
    world.role.send_replace(Role::Relays);
    let (mut submitter, mut events) = world.pool.relayed_stream();
    submitter.submit(first()).await.unwrap();
    let Some(Ok(StreamEvent::Admissions(answers))) = events.next().await else {
        unreachable!("the stream gets a result")
    };
    assert_eq!(answers[0].1.result, Err(Rejection::NotAValidator), "nothing is relayed twice");
    drop(world.relayed);
    assert_eq!(reasons(&world.pool, first()).await, ["Unavailable"], "the node stops");
    world.role.send_replace(Role::Orders);
    assert_eq!(reasons(&world.pool, first()).await, [""]);
    drop(world.batches);
    assert_eq!(reasons(&world.pool, vec![transfer(1, 1, 1, 9)]).await, ["Unavailable"]);
}

#[tokio::test]
async fn a_transaction_that_expires_while_pending_is_dropped() {
    let mut world = world(4);
    let (mut submitter, mut events) = world.pool.stream(TraceId::default(), Naming::ById);
    submitter.submit(vec![transfer(1, 0, 5, 2)]).await.unwrap();
    world.batches.recv().await.unwrap();
    events.next().await;
    world.pool.on_finalized(&outcome(2, &[]));
    let event = tokio::time::timeout(TIMEOUT, events.next()).await.unwrap();
    let Some(Ok(StreamEvent::Admissions(admissions))) = event else { unreachable!("the stream gets a result") };
    assert_eq!(admissions[0].1.result, Err(Rejection::Expired { expiry_height: 2 }));
}

#[test]
fn an_entry_that_is_longer_than_any_transaction_takes_a_place_for_each_that_would_fit() {
    let entry = |transactions: usize| Bytes::from(vec![0; transactions * FORMAT_2_MAX_BYTES]);
    assert_eq!(places(&[entry(0), entry(1), entry(1)]), 3);
    assert_eq!(places(&[entry(1_000)]), 1_000);
}
