//! Tests of a single driver with scripted inputs: the output of a turn, and the inputs that it must withstand.

use std::collections::BTreeMap;

use bizra_chain::batch::BATCH_PAYLOAD_MAX_BYTES;
use bizra_chain::{Batch, PublicKey};
use bizra_driver::signing_record::VOTES_PER_SLOT_MAX;
use bizra_driver::wire::PeerMessage;
use bizra_driver::{
    ALIGNED_FROM_BYTES, BLOCK_BYTES_MAX, Destination, Driver, Fence, Halt, Input, Keys, Settings, Signing,
    UNORDERED_BATCHES_PER_ORIGIN_MAX, UNORDERED_BYTES_PER_ORIGIN_MAX, Unverified, Verification, stamp,
};
use bizra_simplex::types::{Digest, Epoch, Height, Millis, Signature, ValidatorIndex, View};
use bizra_simplex::{
    Block, Certificate, ConflictingVotes, Message, Proposal, Protocol, Record, SignedVote, Vote, VoteKind,
};
use bytes::Bytes;

use crate::scripted::{
    FixedDisk, GENESIS, IndexKeys, answers, everybody, key, settings, start, start_on, start_with, validator,
};

/// Like [`IndexKeys`], but counts the verifications.
struct CountingKeys(std::rc::Rc<std::cell::Cell<u64>>);

impl Keys for CountingKeys {
    fn public_key(&self) -> Option<PublicKey> {
        IndexKeys.public_key()
    }

    fn sign(&self, message: &[u8]) -> Signature {
        IndexKeys.sign(message)
    }

    fn verify(&self, checks: &[(PublicKey, Vec<u8>, Signature)]) -> bool {
        self.0.set(self.0.get() + 1);
        IndexKeys.verify(checks)
    }
}

#[test]
fn a_copy_with_a_wrong_signature_does_not_invalidate_a_batch() {
    let mut driver = validator(Vec::new());
    let valid = Batch {
        epoch: Epoch(0),
        origin: ValidatorIndex(2),
        sequence: 1,
        payload: Bytes::from_static(b"x"),
        signature: Signature([2; 64]),
    };
    let forged = Batch { signature: Signature([3; 64]), ..valid.clone() };
    let output = driver.turn(Millis(1), 0, [Input::Message(3, PeerMessage::Batch(forged))]).unwrap();
    assert_eq!(output.verify, []);
    let output = driver.turn(Millis(2), 0, [Input::Message(2, PeerMessage::Batch(valid.clone()))]).unwrap();
    assert_eq!(output.verify, [Unverified { digest: valid.digest(GENESIS), batch: valid, protocol: Protocol::V2 }]);
}

/// A batch of validator 2 with its valid signature.
pub(crate) fn batch(sequence: u64, payload: Bytes) -> Batch {
    let (epoch, origin) = (Epoch(0), ValidatorIndex(2));
    Batch { epoch, origin, sequence, payload, signature: Signature([2; 64]) }
}

/// T3: the leader may be the only validator that did not receive the batch, while the view's timer is running.
#[test]
fn a_suspected_leader_is_notified_of_pending_batches() {
    let mut driver = validator(Vec::new());
    let leader = |driver: &Driver<FixedDisk, IndexKeys>, view| driver.core().config().validators.leader(View(view)).0;
    // Every validator has had a turn, and the current leader is not this node.
    let last = (4..12).find(|view| leader(&driver, view + 1) != 0).unwrap();
    for view in 1..=last {
        let vote = Vote { epoch: Epoch(0), view: View(view), kind: VoteKind::Nullify, digest: Digest::default() };
        let signatures = (1..4).map(|signer| (ValidatorIndex(signer), Signature([signer as u8; 64])));
        let certificate = Certificate { vote, signatures: signatures.collect() };
        let message = PeerMessage::Consensus(Message::Certificate(certificate));
        driver.turn(Millis(view), 0, [Input::Message(1, message)]).unwrap();
    }
    let batch = batch(1, Bytes::from_static(b"x"));
    let output =
        driver.turn(Millis(20), 0, [Input::BatchVerified(batch.digest(GENESIS), batch.clone(), true)]).unwrap();
    let report = (Destination::One(leader(&driver, last + 1)), PeerMessage::FetchHeld(vec![batch.digest(GENESIS)]));
    assert!(output.sends.contains(&report), "{:?}", output.sends);
    let output = driver.turn(Millis(21), 0, [Input::Tick]).unwrap();
    assert!(!output.sends.contains(&report), "once a view");
}

/// S5: such responses predate this process, so they cannot reflect what was signed since.
#[test]
fn responses_from_an_earlier_start_do_not_unlock_signing() {
    let mut driver = validator(Vec::new());
    let late = (1..4).map(|peer| Input::Message(peer, PeerMessage::HighestVote(key(0), None)));
    driver.turn(Millis(1), 0, late).unwrap();
    assert_eq!(driver.signing(), Signing::Locked);
    driver.turn(Millis(2), 0, answers()).unwrap();
    assert_eq!(driver.signing(), Signing::Allowed);
}

/// D4: batches that are still being verified count toward the quota.
#[test]
fn an_origin_cannot_exceed_its_quota() {
    let mut driver = validator(Vec::new());
    let payload = Bytes::from(vec![0; BATCH_PAYLOAD_MAX_BYTES]);
    let full = UNORDERED_BYTES_PER_ORIGIN_MAX / BATCH_PAYLOAD_MAX_BYTES;
    let batches: Vec<Batch> = (0..=full as u64).map(|sequence| batch(sequence, payload.clone())).collect();
    let pushes = batches.iter().map(|batch| Input::Message(2, PeerMessage::Batch(batch.clone())));
    let output = driver.turn(Millis(1), 0, pushes).unwrap();
    assert_eq!(output.verify.len(), full);
    // Held batches count in the same way.
    driver.turn(Millis(2), 0, [Input::BatchVerified(batches[0].digest(GENESIS), batches[0].clone(), true)]).unwrap();
    let last = || Input::Message(2, PeerMessage::Batch(batches[full].clone()));
    assert_eq!(driver.turn(Millis(3), 0, [last()]).unwrap().verify, []);
}

#[test]
fn only_an_origins_own_flood_stops_its_batches() {
    let tiny = |from, sequence| Input::Message(from, PeerMessage::Batch(batch(sequence, Bytes::from_static(b"x"))));
    for (flooder, accepted) in [(2, 0), (3, 1)] {
        let mut driver = validator(Vec::new());
        let flood = (0..4_000).map(|sequence| tiny(flooder, sequence));
        let first = driver.turn(Millis(1), 0, flood).unwrap().verify.remove(0);
        // This frees a place in the quota.
        driver.turn(Millis(2), 0, [Input::BatchVerified(first.digest, first.batch, false)]).unwrap();
        assert_eq!(driver.turn(Millis(100), 0, [tiny(2, 4_000)]).unwrap().verify.len(), accepted, "from {flooder}");
    }
}

/// Sends batches of validator 2 to the driver, and reports those that it wants verified as valid. Returns their number.
pub(crate) fn offer(driver: &mut Driver<FixedDisk, IndexKeys>, batches: &[Batch]) -> usize {
    let pushes = batches.iter().map(|batch| Input::Message(2, PeerMessage::Batch(batch.clone())));
    let verify = driver.turn(Millis(1), 0, pushes).unwrap().verify;
    let count = verify.len();
    driver.turn(Millis(1), 0, verify.into_iter().map(|it| Input::BatchVerified(it.digest, it.batch, true))).unwrap();
    count
}

/// Returns a driver in which validator 2 has filled its quota with tiny batches.
fn flooded() -> Driver<FixedDisk, IndexKeys> {
    let mut driver = validator(Vec::new());
    let tiny = (0..=UNORDERED_BATCHES_PER_ORIGIN_MAX as u64).map(|sequence| batch(sequence, Bytes::from_static(b"x")));
    assert_eq!(offer(&mut driver, &tiny.collect::<Vec<_>>()), UNORDERED_BATCHES_PER_ORIGIN_MAX);
    driver
}

/// The first block, as the leader of a view proposes it.
pub(crate) fn first_block(driver: &Driver<FixedDisk, IndexKeys>, view: u64, batches: &[Batch]) -> Block {
    let genesis = Block::genesis(GENESIS, 0);
    Block {
        height: Height(1),
        parent: genesis.digest(),
        view: View(view),
        proposer: driver.core().config().validators.leader(View(view)),
        signals: Protocol::LATEST.version(),
        batches: batches.iter().map(|batch| batch.digest(GENESIS)).collect(),
        ..genesis
    }
}

pub(crate) fn proposal(block: &Block) -> Input {
    let signature = Signature([block.proposer.0 as u8; 64]);
    let proposal =
        Proposal { view: block.view, parent_view: View(0), justification: None, block: block.clone(), signature };
    Input::Message(block.proposer.0, PeerMessage::Consensus(Message::Proposal(proposal)))
}

/// A certificate for a block.
pub(crate) fn certificate_of(block: &Block, kind: VoteKind, signers: [u16; 3]) -> PeerMessage {
    let vote = Vote { epoch: Epoch(0), view: block.view, kind, digest: block.digest() };
    let signatures = signers.map(|signer| (ValidatorIndex(signer), Signature([signer as u8; 64]))).to_vec();
    PeerMessage::Consensus(Message::Certificate(Certificate { vote, signatures }))
}

/// D4: a leader lists four times as many bytes as a block may order, from an origin whose quota is full.
#[test]
fn fetched_batches_exceed_a_quota_by_one_block_and_only_while_it_may_become_final() {
    let mut driver = flooded();
    let payload = Bytes::from(vec![0; BATCH_PAYLOAD_MAX_BYTES]);
    let fitting = BLOCK_BYTES_MAX / BATCH_PAYLOAD_MAX_BYTES;
    let large: Vec<Batch> = (0..4 * fitting as u64).map(|number| batch(1 << 30 | number, payload.clone())).collect();
    let oversized = first_block(&driver, 1, &large);
    driver.turn(Millis(1), 0, [proposal(&oversized)]).unwrap();
    assert_eq!(offer(&mut driver, &large), fitting + 1, "the last one proves that the block is invalid");
    assert_eq!(offer(&mut driver, &large), 0);
    let sends = driver.turn(Millis(100), 0, [Input::Tick]).unwrap().sends;
    assert!(!sends.iter().any(|(_, message)| matches!(message, PeerMessage::FetchBatch(_))), "{sends:?}");

    // Another block becomes final at the same height, and its child lists one of the fetched batches.
    let rival = first_block(&driver, 2, &[]);
    let child = Block { height: Height(2), parent: rival.digest(), ..first_block(&driver, 3, &large[..1]) };
    let finalization = Input::Message(1, certificate_of(&rival, VoteKind::Finalize, [1, 2, 3]));
    let notarization = Input::Message(1, certificate_of(&child, VoteKind::Notarize, [1, 2, 3]));
    let blocks = [child, rival].map(|block| Input::Message(1, PeerMessage::Block(block)));
    let output = driver.turn(Millis(101), 0, [finalization, notarization].into_iter().chain(blocks)).unwrap();
    assert_eq!(output.execute.len(), 1);
    assert_eq!(driver.unordered_batches(), UNORDERED_BATCHES_PER_ORIGIN_MAX + 1);
}

/// D2, D4: an origin cannot stop a node's execution by filling its quota there.
#[test]
fn the_bodies_of_a_finalized_block_are_accepted_beyond_the_quota() {
    let mut driver = flooded();
    let body = [batch(1 << 30, Bytes::from_static(b"y"))];
    let block = first_block(&driver, 1, &body);
    let finalization = Input::Message(1, certificate_of(&block, VoteKind::Finalize, [1, 2, 3]));
    driver.turn(Millis(1), 0, [proposal(&block), finalization]).unwrap();
    offer(&mut driver, &body);
    driver.turn(Millis(1), 0, [Input::Executed(Height(1))]).unwrap();
    assert_eq!(driver.executed(), Height(1));
}

/// D4: otherwise an origin could fill a slow executor's queue in addition to its quota.
#[test]
fn a_batch_counts_toward_its_quota_until_its_block_is_executed() {
    let mut driver = flooded();
    let block = first_block(&driver, 1, &[batch(0, Bytes::from_static(b"x"))]);
    let finalization = Input::Message(1, certificate_of(&block, VoteKind::Finalize, [1, 2, 3]));
    assert_eq!(driver.turn(Millis(1), 0, [proposal(&block), finalization]).unwrap().execute.len(), 1);
    // By this time, the origin's rate allows another batch.
    let next = || Input::Message(2, PeerMessage::Batch(batch(1 << 30, Bytes::from_static(b"y"))));
    assert_eq!(driver.turn(Millis(100), 0, [next()]).unwrap().verify, []);
    assert_eq!(driver.turn(Millis(100), 0, [Input::Executed(Height(1)), next()]).unwrap().verify.len(), 1);
}

/// The keys of a node that is not a validator.
struct FullNodeKeys;

impl Keys for FullNodeKeys {
    fn public_key(&self) -> Option<PublicKey> {
        Some(key(7))
    }

    fn sign(&self, _: &[u8]) -> Signature {
        unreachable!("a full node signs nothing")
    }

    fn verify(&self, checks: &[(PublicKey, Vec<u8>, Signature)]) -> bool {
        IndexKeys.verify(checks)
    }
}

/// D5.
#[test]
fn a_full_node_neither_verifies_nor_serves_a_batch_until_a_quorum_certifies_it() {
    for kind in [VoteKind::Notarize, VoteKind::Finalize] {
        let mut driver = start_with(FullNodeKeys, Vec::new(), Protocol::LATEST, everybody(), Fence::Open).unwrap();
        let body = batch(1, Bytes::from_static(b"x"));
        let (digest, block) =
            (body.digest(GENESIS), first_block(&validator(Vec::new()), 1, std::slice::from_ref(&body)));
        let mut replies_after = |input| {
            assert_eq!(driver.turn(Millis(1), 0, [input]).unwrap().verify, []);
            let requests = [PeerMessage::FetchBatch(digest), PeerMessage::FetchHeld(vec![digest])];
            let sends = driver.turn(Millis(1), 0, requests.map(|request| Input::Message(3, request))).unwrap().sends;
            sends.into_iter().filter(|(to, _)| *to == Destination::One(3)).map(|(_, reply)| reply).collect::<Vec<_>>()
        };
        assert_eq!(replies_after(Input::Message(2, PeerMessage::Batch(body.clone()))), []);
        assert_eq!(replies_after(proposal(&block)), []);
        let certificate = Input::Message(1, certificate_of(&block, kind, [1, 2, 3]));
        assert_eq!(replies_after(certificate), [PeerMessage::Batch(body), PeerMessage::Held(vec![digest])]);
    }
}

/// D5. A batch has no known author if its epoch's validators are no longer kept.
#[test]
fn a_node_that_verifies_every_batch_executes_a_late_one_only_if_it_is_valid() {
    let known = batch(1, Bytes::from_static(b"x"));
    let unknown = Batch { origin: ValidatorIndex(9), ..known.clone() };
    for (body, is_valid) in [(&known, true), (&known, false), (&unknown, true), (&unknown, false)] {
        let settings = settings(Protocol::LATEST, everybody(), Fence::Open);
        let settings = Settings { verification: Verification::Always, ..settings };
        let mut driver = start_on(FullNodeKeys, Vec::new(), settings).unwrap();
        let block = first_block(&validator(Vec::new()), 1, std::slice::from_ref(body));
        let finalization = Input::Message(1, certificate_of(&block, VoteKind::Finalize, [1, 2, 3]));
        driver.turn(Millis(1), 0, [proposal(&block), finalization]).unwrap();

        let push = || Input::Message(2, PeerMessage::Batch(body.clone()));
        let output = driver.turn(Millis(1), 0, [push(), push()]).unwrap();
        assert_eq!((output.verify.len(), output.execute.len()), (1, 0));

        let verdict = Input::BatchVerified(body.digest(GENESIS), body.clone(), is_valid);
        let output = driver.turn(Millis(1), 0, [verdict, push()]).unwrap();
        assert_eq!((output.verify.len(), output.execute.len()), (0, usize::from(is_valid)));
    }
}

/// D4, D5: no verdict ever frees a parked batch, so a leader could otherwise add garbage in each of its views.
#[test]
fn a_full_node_drops_the_parked_batches_beyond_a_quota_with_their_block() {
    let mut driver = start_with(FullNodeKeys, Vec::new(), Protocol::LATEST, everybody(), Fence::Open).unwrap();
    let push = |batch: &Batch| Input::Message(2, PeerMessage::Batch(batch.clone()));
    let tiny = |sequence| batch(sequence, Bytes::from_static(b"x"));
    driver.turn(Millis(1), 0, (0..UNORDERED_BATCHES_PER_ORIGIN_MAX as u64).map(|number| push(&tiny(number)))).unwrap();
    let (surplus, leaders) = (tiny(1 << 30), validator(Vec::new()));
    driver.turn(Millis(1), 0, [proposal(&first_block(&leaders, 1, std::slice::from_ref(&surplus)))]).unwrap();
    driver.turn(Millis(1), 0, [push(&surplus)]).unwrap();
    let hint = || Input::Message(3, PeerMessage::FetchHeld(vec![surplus.digest(GENESIS)]));
    let fetch = (Destination::One(3), PeerMessage::FetchBatch(surplus.digest(GENESIS)));
    assert!(!driver.turn(Millis(1), 0, [hint()]).unwrap().sends.contains(&fetch), "it is parked");

    let rival = first_block(&leaders, 2, &[]);
    let finalization = Input::Message(1, certificate_of(&rival, VoteKind::Finalize, [1, 2, 3]));
    driver.turn(Millis(2), 0, [finalization, Input::Message(1, PeerMessage::Block(rival))]).unwrap();
    assert!(driver.turn(Millis(3), 0, [hint()]).unwrap().sends.contains(&fetch));
}

/// R1, T3: the previous leader may have sent its block and its votes to everyone but the next leader, whose timeout
/// can be shorter than the forwarding delay.
#[test]
fn the_next_leader_gets_a_certificate_at_once_and_the_block_unless_it_signed() {
    for signers in [[0, 1, 3], [1, 2, 3]] {
        let mut driver = validator(Vec::new());
        let block = first_block(&driver, 1, &[]);
        assert_eq!(driver.core().config().validators.leader(View(2)), ValidatorIndex(2));
        let notarization = certificate_of(&block, VoteKind::Notarize, signers);
        // The node casts the vote that the first certificate contains.
        driver.turn(Millis(1), 0, answers().into_iter().chain([proposal(&block)])).unwrap();
        let output = driver.turn(Millis(1), 0, [Input::Message(1, notarization.clone())]).unwrap();
        let sent: Vec<_> =
            output.sends.into_iter().filter(|(to, _)| *to == Destination::One(2)).map(|sent| sent.1).collect();
        let expected = [notarization, PeerMessage::Block(block)];
        assert_eq!(sent, expected[..if signers.contains(&2) { 1 } else { 2 }]);
    }
}

/// H4: a leader can choose a time that only some clocks accept. If the others judged the block invalid, it could be
/// notarized but never finalized, and an epoch that it ends would never end (E2).
#[test]
fn a_block_from_the_future_gets_a_vote_when_its_time_comes_or_a_quorum_notarizes_it() {
    let votes = |output: bizra_driver::Output| {
        let kinds = output.sends.into_iter().filter_map(|(_, message)| match message {
            PeerMessage::Consensus(Message::Vote(signed)) => Some(signed.vote.kind),
            _ => None,
        });
        kinds.collect::<Vec<_>>()
    };
    let waiting = || {
        let mut driver = validator(Vec::new());
        driver.turn(Millis(0), 0, answers()).unwrap();
        let time_milliseconds = Protocol::V2.rules().time_ahead_max_milliseconds() + 40;
        let block = Block { time_milliseconds, ..first_block(&driver, 1, &[]) };
        let output = driver.turn(Millis(0), 0, [proposal(&block)]).unwrap();
        assert_eq!((output.wake, votes(output)), (Some(Millis(40)), Vec::new()));
        (driver, block)
    };
    assert_eq!(votes(waiting().0.turn(Millis(40), 40, [Input::Tick]).unwrap()), [VoteKind::Notarize]);
    let (mut driver, block) = waiting();
    let notarization = Input::Message(1, certificate_of(&block, VoteKind::Notarize, [1, 2, 3]));
    assert_eq!(votes(driver.turn(Millis(1), 1, [notarization]).unwrap()), [VoteKind::Finalize]);
}

/// D3: a frame may be lost together with its connection.
#[test]
fn an_origin_announces_batches_that_stay_unordered() {
    let mut driver = validator(Vec::new());
    let asked = |output: bizra_driver::Output| {
        let digests = output.sends.into_iter().filter_map(|(_, message)| match message {
            PeerMessage::FetchHeld(digests) => Some(digests),
            _ => None,
        });
        digests.flatten().count()
    };
    assert_eq!(asked(driver.turn(Millis(1), 0, [Input::Payload(Bytes::from_static(b"x"))]).unwrap()), 0);
    let output = driver.turn(Millis(250), 0, [Input::Tick]).unwrap();
    assert!(output.wake.is_some_and(|wake| wake <= Millis(251)), "{:?}", output.wake);
    assert_eq!(asked(output), 0);
    assert_eq!(asked(driver.turn(Millis(251), 0, [Input::Tick]).unwrap()), 1);
}

#[test]
fn a_payload_that_may_not_be_submitted_is_returned() {
    let payload = Bytes::from_static(b"x");
    let mut driver = start(Vec::new(), Protocol::LATEST, everybody(), Fence::Closed).unwrap();
    assert_eq!(driver.turn(Millis(1), 0, [Input::Payload(payload.clone())]).unwrap().returned, [payload]);
}

/// R4: a Byzantine peer's hints cause only a few requests on its own connection, and do not bypass its quota.
#[test]
fn hinted_batches_are_requested_only_from_the_sender_and_rate_limited() {
    let mut driver = validator(Vec::new());
    let requests = |output: bizra_driver::Output| {
        let asked = output.sends.into_iter().filter(|(_, message)| matches!(message, PeerMessage::FetchBatch(_)));
        asked.map(|(to, _)| to).collect::<Vec<_>>()
    };
    let hints = |mark: u8| {
        let digests = (0..64).map(|number| Digest([mark ^ number; 32])).collect();
        Input::Message(3, PeerMessage::FetchHeld(digests))
    };
    let asked = requests(driver.turn(Millis(1_000), 0, (0..100).map(hints)).unwrap());
    assert_eq!(asked, [Destination::One(3); 64]);
    for now in 1_001..1_250 {
        assert_eq!(requests(driver.turn(Millis(now), 0, [hints(1)]).unwrap()), []);
    }
    assert_eq!(requests(driver.turn(Millis(1_250), 0, [hints(1)]).unwrap()).len(), 64);
}

#[test]
fn reported_heights_expire() {
    let mut driver = validator(Vec::new());
    driver.turn(Millis(1), 0, [1, 2].map(|peer| Input::Message(peer, PeerMessage::Status(Height(70))))).unwrap();
    for (now, expected) in [(10_000, (true, Height(70))), (10_001, (false, Height(0)))] {
        driver.turn(Millis(now), 0, [Input::Tick]).unwrap();
        assert_eq!((driver.knows_network(), driver.network_height()), expected);
    }
}

/// The keys of this node's epoch still have holders, but only a validator of a later epoch is running.
#[test]
fn blocks_are_requested_from_a_peer_that_is_ahead_when_all_known_keys_are_dead() {
    let mut driver = validator(Vec::new());
    let vote = Vote { epoch: Epoch(5), view: View(1), kind: VoteKind::Nullify, digest: Digest::default() };
    let vote = Message::Vote(SignedVote { vote, signer: ValidatorIndex(1), signature: Signature([9; 64]) });
    let inputs = [PeerMessage::Status(Height(200)), PeerMessage::Consensus(vote)].map(|sent| Input::Message(9, sent));
    let sends = driver.turn(Millis(1_000), 0, inputs).unwrap().sends;
    assert!(sends.contains(&(Destination::One(9), PeerMessage::FetchRange(Height(1)))), "{sends:?}");
}

/// R1: the first copy is verified, and the result is processed before the next copy.
#[test]
fn only_one_copy_of_a_certificate_is_verified() {
    let checks = std::rc::Rc::new(std::cell::Cell::new(0));
    let mut driver =
        start_with(CountingKeys(checks.clone()), Vec::new(), Protocol::LATEST, everybody(), Fence::Open).unwrap();
    let vote = Vote { epoch: Epoch(0), view: View(1), kind: VoteKind::Nullify, digest: Digest::default() };
    let signatures = (1..4).map(|signer| (ValidatorIndex(signer), Signature([signer as u8; 64]))).collect();
    let copy = Input::Message(2, PeerMessage::Consensus(Message::Certificate(Certificate { vote, signatures })));
    driver.turn(Millis(1), 0, vec![copy; 100]).unwrap();
    assert_eq!(checks.get(), 1);
}

fn equivocation(signer: u16, first: u8) -> [SignedVote; 2] {
    [first, first + 1].map(|digest| SignedVote {
        vote: Vote { epoch: Epoch(0), view: View(1), kind: VoteKind::Notarize, digest: Digest([digest; 32]) },
        signer: ValidatorIndex(signer),
        signature: Signature([signer as u8; 64]),
    })
}

/// V6, V7: a known equivocation is reported once, in the first block that this node proposes.
#[test]
fn a_leader_reports_the_equivocations_it_holds() {
    let mut driver = validator(Vec::new());
    let [one, other] = equivocation(3, 7);
    let report = Input::Message(1, PeerMessage::Evidence(other, one));
    let again = Input::Message(1, PeerMessage::Evidence(one, other));
    let forged = SignedVote { signature: Signature([9; 64]), ..equivocation(2, 5)[1] };
    let lie = Input::Message(1, PeerMessage::Evidence(equivocation(2, 5)[0], forged));
    let output = driver.turn(Millis(1), 0, [report, again, lie]).unwrap();
    assert_eq!(output.evidence, [(one, other)]);
    // Views 1 to 3 are nullified, and this node leads view 4.
    driver.turn(Millis(2), 0, answers()).unwrap();
    let nullified = (1..4).flat_map(|view| {
        (1..4_u16).map(move |signer| {
            let (kind, digest) = (VoteKind::Nullify, Digest::default());
            let vote = Vote { epoch: Epoch(0), view: View(view), kind, digest };
            let vote = SignedVote { vote, signer: ValidatorIndex(signer), signature: Signature([signer as u8; 64]) };
            Input::Message(signer, PeerMessage::Consensus(Message::Vote(vote)))
        })
    });
    driver.turn(Millis(3), 0, nullified).unwrap();
    let output = driver.turn(Millis(2_000), 0, [Input::Tick]).unwrap();
    let proposal = output.sends.iter().find_map(|(_, message)| match message {
        PeerMessage::Consensus(Message::Proposal(proposal)) => Some(proposal),
        _ => None,
    });
    let block = &proposal.unwrap().block;
    assert_eq!(block.equivocations, [ConflictingVotes::new(one, other)]);
    assert_eq!((block.signals, block.proposer), (Protocol::LATEST.version(), ValidatorIndex(0)));
}

/// Returns this node as the leader of view 4 at 1,000 ms, after a second in which the others ordered `bytes` of validator 2.
fn leader_after_load(bytes: usize) -> Driver<FixedDisk, IndexKeys> {
    let mut driver = validator(Vec::new());
    driver.turn(Millis(0), 0, answers()).unwrap();
    let load = [batch(0, Bytes::from(vec![0; bytes / 2])), batch(1, Bytes::from(vec![1; bytes / 2]))];
    let arrivals = load.iter().map(|batch| Input::Message(2, PeerMessage::Batch(batch.clone())));
    let verify = driver.turn(Millis(950), 0, arrivals).unwrap().verify;
    driver.turn(Millis(950), 0, verify.into_iter().map(|it| Input::BatchVerified(it.digest, it.batch, true))).unwrap();
    let block = first_block(&driver, 3, &load);
    let finalization = Input::Message(1, certificate_of(&block, VoteKind::Finalize, [1, 2, 3]));
    driver.turn(Millis(960), 0, [proposal(&block), finalization]).unwrap();
    driver.turn(Millis(1_000), 0, [Input::Tick]).unwrap();
    assert_eq!((driver.core().view(), driver.core().anchor().height()), (View(4), Height(1)));
    driver
}

/// Returns the number of batches in the proposal that a turn sends.
fn listed_batches(output: &bizra_driver::Output) -> Option<usize> {
    output.sends.iter().find_map(|(_, message)| match message {
        PeerMessage::Consensus(Message::Proposal(proposal)) => Some(proposal.block.batches.len()),
        _ => None,
    })
}

/// T6
#[test]
fn under_load_a_leader_waits_briefly_for_the_batch_of_each_active_origin() {
    let proposed = |driver: &mut Driver<FixedDisk, IndexKeys>, now, input| {
        let output = driver.turn(Millis(now), 0, [input]).unwrap();
        listed_batches(&output).ok_or(output.wake)
    };
    let own = || Input::Payload(Bytes::from_static(b"own"));
    let other = batch(2, Bytes::from_static(b"other"));

    let mut driver = leader_after_load(ALIGNED_FROM_BYTES / 2);
    assert_eq!((driver.aligned_peers(), proposed(&mut driver, 1_020, own())), (None, Ok(1)));

    let mut driver = leader_after_load(ALIGNED_FROM_BYTES);
    assert_eq!((driver.aligned_peers(), proposed(&mut driver, 1_020, own())), (Some(1), Err(Some(Millis(1_060)))));
    assert_eq!(proposed(&mut driver, 1_060, Input::Tick), Ok(1));

    let mut driver = leader_after_load(ALIGNED_FROM_BYTES);
    proposed(&mut driver, 1_020, own()).unwrap_err();
    proposed(&mut driver, 1_021, Input::Message(2, PeerMessage::Batch(other.clone()))).unwrap_err();
    assert_eq!(proposed(&mut driver, 1_030, Input::BatchVerified(other.digest(GENESIS), other, true)), Ok(2));
}

/// Notarizes view 3 after more than the minimum view time. Returns this node as the leader of view 4, and the number
/// of batches in its proposal, if it makes one. The block of view 3 orders `bytes`, and `arrivals` come after it.
fn leader_after_slow_view(bytes: usize, arrivals: Vec<Input>) -> (Driver<FixedDisk, IndexKeys>, Option<usize>) {
    let mut driver = validator(Vec::new());
    driver.turn(Millis(0), 0, answers()).unwrap();
    let load = [batch(0, Bytes::from(vec![0; bytes]))];
    driver.turn(Millis(950), 0, [Input::Message(2, PeerMessage::Batch(load[0].clone()))]).unwrap();
    driver.turn(Millis(950), 0, [Input::BatchVerified(load[0].digest(GENESIS), load[0].clone(), true)]).unwrap();
    for view in 1..3 {
        let vote = Vote { epoch: Epoch(0), view: View(view), kind: VoteKind::Nullify, digest: Digest::default() };
        let signatures = (1..4).map(|signer| (ValidatorIndex(signer), Signature([signer as u8; 64]))).collect();
        let message = PeerMessage::Consensus(Message::Certificate(Certificate { vote, signatures }));
        driver.turn(Millis(950), 0, [Input::Message(1, message)]).unwrap();
    }
    let block = first_block(&driver, 3, &load);
    driver.turn(Millis(960), 0, [proposal(&block)]).unwrap();
    driver.turn(Millis(1_000), 0, arrivals).unwrap();

    let notarization = Input::Message(1, certificate_of(&block, VoteKind::Notarize, [1, 2, 3]));
    let listed = listed_batches(&driver.turn(Millis(1_010), 0, [notarization]).unwrap());
    assert_eq!(driver.core().view(), View(4));
    (driver, listed)
}

/// T4
#[test]
fn a_leader_does_not_propose_for_work_that_the_parent_orders() {
    let (mut driver, listed) = leader_after_slow_view(1, Vec::new());
    assert_eq!(listed, None);
    assert_eq!(listed_batches(&driver.turn(Millis(1_960), 0, [Input::Tick]).unwrap()), Some(0), "the heartbeat");

    assert_eq!(leader_after_slow_view(1, vec![Input::Payload(Bytes::from_static(b"own"))]).1, Some(1));
}

/// T6: the leader's own batch of the next tick arrives during the view, and the others after it.
#[test]
fn a_leader_waits_for_the_rest_of_a_tick_that_began_during_the_previous_view() {
    let own = Input::Payload(Bytes::from_static(b"own"));
    let (mut driver, listed) = leader_after_slow_view(2 * ALIGNED_FROM_BYTES, vec![own]);
    assert_eq!(listed, None);

    let other = batch(1, Bytes::from_static(b"other"));
    driver.turn(Millis(1_020), 0, [Input::Message(2, PeerMessage::Batch(other.clone()))]).unwrap();
    let output = driver.turn(Millis(1_025), 0, [Input::BatchVerified(other.digest(GENESIS), other, true)]).unwrap();
    assert_eq!(listed_batches(&output), Some(2));
}

/// It signs neither votes nor batches, whatever it receives, even long after its timers have expired.
#[test]
fn a_fenced_validator_signs_nothing() {
    let sends = |fence: Fence| {
        let mut driver = start(Vec::new(), Protocol::LATEST, everybody(), fence).unwrap();
        let mut sends = driver.turn(Millis(1), 0, answers()).unwrap().sends;
        let payload = Input::Payload(Bytes::from_static(b"x"));
        sends.extend(driver.turn(Millis(2), 0, [payload]).unwrap().sends);
        sends.extend(driver.turn(Millis(60_000), 0, [Input::Tick]).unwrap().sends);
        let signed = sends.iter().any(|(_, message)| {
            matches!(message, PeerMessage::Batch(_) | PeerMessage::Consensus(Message::Vote(_) | Message::Proposal(_)))
        });
        (driver.signing(), signed)
    };
    assert_eq!(sends(Fence::Open), (Signing::Allowed, true), "or the test cannot fail");
    assert_eq!(sends(Fence::Closed), (Signing::Fenced, false));
}

/// P3: the node does not support the epoch's rules.
#[test]
fn an_epoch_of_an_unknown_version_is_not_entered() {
    let halt = start(Vec::new(), Protocol::V1, everybody(), Fence::Open).map(|_| ()).unwrap_err();
    let (needed, supported) = (Protocol::V2.version(), Protocol::V1.version());
    assert_eq!(halt, Halt::UpgradeRequired { epoch: Epoch(0), needed, supported });
    assert!(halt.to_string().contains("upgrade the node"), "{halt}");
}

#[test]
fn writes_of_the_previous_process_are_synced_before_anything_is_sent() {
    let mut driver = validator(Vec::new());
    assert_eq!(driver.disk().syncs, 1);
    driver.turn(Millis(1), 0, [Input::Tick]).unwrap();
    assert_eq!(driver.disk().syncs, 1, "nothing was written since");
}

#[test]
fn more_votes_than_a_slot_holds_are_signed_in_one_turn_slot_by_slot() {
    let views = VOTES_PER_SLOT_MAX as u64 + 10;
    let mut records = Vec::new();
    let mut parent = Block::genesis(GENESIS, 0);
    for view in 1..=views {
        let block = Block { height: parent.height.next(), parent: parent.digest(), ..parent.clone() };
        let vote = Vote { epoch: Epoch(0), view: View(view), kind: VoteKind::Notarize, digest: block.digest() };
        let signatures = (1..4_u16).map(|signer| (ValidatorIndex(signer), Signature([signer as u8; 64]))).collect();
        records.push(Record::Certificate(Certificate { vote, signatures }));
        records.push(Record::Block(block.clone()));
        parent = block;
    }
    let mut driver = validator(records);
    let output = driver.turn(Millis(1), 0, answers()).unwrap();
    let finalized = output.sends.iter().filter(|(_, message)| {
        matches!(message, PeerMessage::Consensus(Message::Vote(signed)) if signed.vote.kind == VoteKind::Finalize)
    });
    assert_eq!(finalized.count() as u64, views);
}

#[test]
fn a_node_far_behind_does_not_sign_even_after_a_quorum_responded() {
    let votes = |heights: &[u64]| {
        let mut driver = validator(Vec::new());
        let statuses =
            (1..).zip(heights).map(|(peer, height)| Input::Message(peer, PeerMessage::Status(Height(*height))));
        driver.turn(Millis(1), 0, statuses.chain(answers())).unwrap();
        let output = driver.turn(Millis(60_000), 0, [Input::Tick]).unwrap();
        let signed = |message: &PeerMessage| matches!(message, PeerMessage::Consensus(Message::Vote(_)));
        (driver.signing(), output.sends.iter().any(|(_, message)| signed(message)))
    };
    assert_eq!(votes(&[100, 100]), (Signing::Locked, false));
    // One validator of four may be Byzantine, and a lag of a few blocks is tolerated.
    assert_eq!(votes(&[100]), (Signing::Allowed, true));
    assert_eq!(votes(&[8, 8, 8]), (Signing::Allowed, true));
}

#[test]
fn a_validator_is_the_node_that_last_proved_its_key() {
    let mut driver = start(Vec::new(), Protocol::LATEST, BTreeMap::new(), Fence::Open).unwrap();
    let status = |node: u16| Input::Message(node, PeerMessage::Status(Height(7)));
    let answer = |node: u16| Input::Message(node, PeerMessage::HighestVote(key(0), None));
    let present = |node: u16| Input::Message(node, PeerMessage::HighestVote(stamp(0), None));
    driver.turn(Millis(1), 0, (11..14).map(status)).unwrap();
    driver.turn(Millis(2), 0, (11..14).flat_map(|node| [present(node), answer(node)])).unwrap();
    assert_eq!(driver.network_height(), Height(0), "reports from nodes without a proven key have no weight");
    assert_eq!(driver.signing(), Signing::Locked, "nor does it unlock the key (S5)");

    let prove = |node: u16, index: u8| Input::Holder(node, Some(key(index)));
    driver.turn(Millis(3), 0, [prove(11, 1), present(11), answer(11)]).unwrap();
    // A repeated proof and response, and a key that belongs to no validator.
    driver.turn(Millis(4), 0, [prove(12, 9), present(12), answer(12), prove(11, 1), answer(11)]).unwrap();
    assert_eq!(driver.signing(), Signing::Locked);
    driver.turn(Millis(5), 0, [prove(12, 2), present(12), answer(12)]).unwrap();
    assert_eq!(driver.signing(), Signing::Allowed, "three of four powers, this node included");

    // A validator that returns on another volume, with another node index, is recognized once it proves its key.
    driver.turn(Millis(6), 0, [prove(14, 1), status(14), status(12)]).unwrap();
    assert_eq!(driver.network_height(), Height(7));
    driver.turn(Millis(7), 0, [Input::Holder(14, None)]).unwrap();
    assert_eq!(driver.reported_height(14), Height(0), "the report of a removed peer is discarded");
    assert_eq!(driver.network_height(), Height(0));
}

/// A certificate of the validators 1 to 3, as validator 1 sends it.
fn certified(view: u64, kind: VoteKind) -> Input {
    let digest = if kind == VoteKind::Nullify { Digest::default() } else { Digest([view as u8; 32]) };
    let vote = Vote { epoch: Epoch(0), view: View(view), kind, digest };
    let signatures = (1..4).map(|signer| (ValidatorIndex(signer), Signature([signer as u8; 64]))).collect();
    Input::Message(1, PeerMessage::Consensus(Message::Certificate(Certificate { vote, signatures })))
}

/// R1.
#[test]
fn nullifications_are_forwarded_at_once_and_otherwise_only_the_newest_certificates() {
    use VoteKind::{Finalize, Notarize, Nullify};
    let mut driver = validator(Vec::new());
    let mut turn = |now, inputs: Vec<Input>| {
        let output = driver.turn(Millis(now), 0, inputs).unwrap();
        let forwarded = output.sends.into_iter().filter_map(|sent| match sent {
            (Destination::All, PeerMessage::Consensus(Message::Certificate(it))) => Some((it.view().0, it.vote.kind)),
            _ => None,
        });
        (forwarded.collect::<Vec<_>>(), output.wake.unwrap().0)
    };
    assert_eq!(turn(1, vec![certified(1, Nullify)]).0, [(1, Nullify)]);
    let (forwarded, wake) = turn(10, vec![certified(2, Notarize), certified(2, Finalize)]);
    assert!(forwarded.is_empty() && wake <= 110, "{forwarded:?} {wake}");
    assert_eq!(turn(109, vec![certified(3, Finalize), certified(3, Notarize), certified(4, Notarize)]).0, []);
    assert_eq!(
        turn(110, vec![Input::Tick]).0,
        [(3, Finalize), (4, Notarize)],
        "later certificates do not extend the delay"
    );
    turn(120, vec![certified(5, Notarize), certified(5, Finalize)]);
    assert_eq!(turn(220, vec![Input::Tick]).0, [(5, Finalize)]);
}

/// S5.
#[test]
fn a_peers_vote_is_persisted_with_the_next_write_or_within_a_second() {
    let mut driver = validator(Vec::new());
    let vote = |view| {
        let vote = Vote { epoch: Epoch(0), view: View(view), kind: VoteKind::Nullify, digest: Digest::default() };
        let vote = SignedVote { vote, signer: ValidatorIndex(1), signature: Signature([1; 64]) };
        Input::Message(1, PeerMessage::Consensus(Message::Vote(vote)))
    };
    driver.turn(Millis(1), 0, [vote(1)]).unwrap();
    assert_eq!(driver.disk().highest_votes, []);
    driver.turn(Millis(2), 0, [vote(2), Input::Payload(Bytes::from_static(b"x"))]).unwrap();
    driver.turn(Millis(3), 0, [vote(3)]).unwrap();
    assert_eq!(driver.disk().highest_votes, [View(2)]);
    driver.turn(Millis(1_000), 0, [Input::Tick]).unwrap();
    assert_eq!(driver.disk().highest_votes, [View(2), View(3)]);
}
