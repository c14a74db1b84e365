//! D10: what a validator can make this node store without paying for it. Validator 2 is the origin of the batches.

use bizra_chain::Batch;
use bizra_chain::batch::BATCH_PAYLOAD_MAX_BYTES;
use bizra_driver::wire::PeerMessage;
use bizra_driver::{BLOCK_BYTES_MAX, DROPPED_BYTES_PER_DAY, Driver, Fence, Input, Owner, RESERVE_BYTES_PER_DAY};
use bizra_simplex::types::{Digest, Epoch, Height, Millis, Signature, ValidatorIndex, View};
use bizra_simplex::{Block, Certificate, Message, Proposal, Protocol, Vote, VoteKind};
use bytes::Bytes;

use crate::scripted::{FixedDisk, GENESIS, IndexKeys, everybody, key, settings, start_from};
use crate::turns::{batch, certificate_of, first_block, offer, proposal};

type Node = Driver<FixedDisk, IndexKeys>;

fn with_overdrawn(validators: &[u8], last: Block) -> Node {
    let mut disk = FixedDisk::after(last, Vec::new());
    disk.overdrawn = validators.iter().map(|index| Owner(key(*index).0)).collect();
    start_from(disk, IndexKeys, settings(Protocol::LATEST, everybody(), Fence::Open)).unwrap()
}

fn genesis() -> Block {
    Block::genesis(GENESIS, 0)
}

/// The first view after `after` that this validator leads.
fn turn_of(driver: &Node, leader: u16, after: u64) -> u64 {
    (after + 1..after + 9).find(|view| driver.core().config().validators.leader(View(*view)).0 == leader).unwrap()
}

/// Nullifies the views between `parent` and the block's, and proposes the block.
fn propose(driver: &mut Node, block: &Block, parent: View) {
    let nullify = |view| {
        let vote = Vote { epoch: Epoch(0), view: View(view), kind: VoteKind::Nullify, digest: Digest::default() };
        let signatures = [1, 2, 3].map(|signer: u8| (ValidatorIndex(signer.into()), Signature([signer; 64])));
        let certificate = Certificate { vote, signatures: signatures.to_vec() };
        Input::Message(1, PeerMessage::Consensus(Message::Certificate(certificate)))
    };
    driver.turn(Millis(1), 0, (parent.0 + 1..block.view.0).map(nullify)).unwrap();

    let Input::Message(from, PeerMessage::Consensus(Message::Proposal(first))) = proposal(block) else {
        unreachable!()
    };
    let proposal = Proposal { parent_view: parent, ..first };
    driver.turn(Millis(1), 0, [Input::Message(from, PeerMessage::Consensus(Message::Proposal(proposal)))]).unwrap();
}

fn largest(sequences: std::ops::Range<u64>) -> Vec<Batch> {
    let payload = Bytes::from(vec![0; BATCH_PAYLOAD_MAX_BYTES]);
    sequences.map(|sequence| batch(sequence, payload.clone())).collect()
}

#[test]
fn an_overdrawn_owners_batch_is_accepted_for_its_own_block_only_once_that_is_certified() {
    let mut driver = with_overdrawn(&[2], genesis());
    let body = [batch(1, Bytes::from_static(b"x"))];
    assert_eq!(offer(&mut driver, &body), 0);

    let block = first_block(&driver, turn_of(&driver, 2, 0), &body);
    propose(&mut driver, &block, View(0));
    assert_eq!(offer(&mut driver, &body), 0);

    driver.turn(Millis(1), 0, [Input::Message(1, certificate_of(&block, VoteKind::Notarize, [1, 2, 3]))]).unwrap();
    assert_eq!(offer(&mut driver, &body), 1);
}

/// An honest leader may not have executed the overdraft yet, and must not lose its view.
#[test]
fn another_leader_can_list_an_overdrawn_owners_batch_only_shortly_after_the_overdraft() {
    for (parent_height, accepted) in [(0, 1), (16, 0)] {
        let parent = Block { height: Height(parent_height), ..genesis() };
        let mut driver = with_overdrawn(&[2], parent.clone());
        let body = [batch(1, Bytes::from_static(b"x"))];
        let first = first_block(&driver, turn_of(&driver, 1, 0), &body);
        propose(&mut driver, &Block { height: parent.height.next(), parent: parent.digest(), ..first }, View(0));
        assert_eq!(offer(&mut driver, &body), accepted, "above height {parent_height}");
    }
}

#[test]
fn a_validator_whose_owner_is_overdrawn_returns_its_payloads() {
    let payload = Bytes::from_static(b"x");
    let output = with_overdrawn(&[0], genesis()).turn(Millis(1), 0, [Input::Payload(payload.clone())]).unwrap();
    assert_eq!(output.returned, [payload]);
}

/// Such bodies never reach the ledger, so no allowance limits them.
#[test]
fn a_leader_whose_blocks_keep_being_dropped_loses_the_right_to_exceed_a_quota() {
    const PER_BLOCK: u64 = (BLOCK_BYTES_MAX / BATCH_PAYLOAD_MAX_BYTES) as u64;
    let mut driver = with_overdrawn(&[], genesis());
    offer(&mut driver, &largest(0..128));

    let mut parent = genesis();
    let mut accepted_bytes = 0;
    for round in 0..24 {
        let bodies = largest(1_000 + round * PER_BLOCK..1_000 + (round + 1) * PER_BLOCK);
        let child = |view, bodies: &[Batch]| Block {
            height: parent.height.next(),
            parent: parent.digest(),
            ..first_block(&driver, view, bodies)
        };
        let hostile = child(turn_of(&driver, 3, parent.view.0), &bodies);
        let rival = child(hostile.view.0 + 1, &[]);

        propose(&mut driver, &hostile, parent.view);
        accepted_bytes += offer(&mut driver, &bodies) * BATCH_PAYLOAD_MAX_BYTES;

        let finalization = certificate_of(&rival, VoteKind::Finalize, [1, 2, 3]);
        let messages = [finalization, PeerMessage::Block(rival.clone())];
        driver.turn(Millis(1), 0, messages.map(|message| Input::Message(1, message))).unwrap();
        parent = rival;
    }

    assert_eq!(accepted_bytes as u64, DROPPED_BYTES_PER_DAY);
    assert_eq!(driver.restricted_owners(), [Owner(key(3).0)]);
}

#[test]
fn an_owner_gets_a_small_part_of_the_reserve_even_for_a_proposed_block() {
    let mut driver = with_overdrawn(&[], genesis());
    driver.set_short_of_space(true);
    let accepted = offer(&mut driver, &largest(0..20));
    assert_eq!(accepted as u64, RESERVE_BYTES_PER_DAY / BATCH_PAYLOAD_MAX_BYTES as u64 - 1);

    let bodies = largest(20..21);
    let block = first_block(&driver, turn_of(&driver, 1, 0), &bodies);
    propose(&mut driver, &block, View(0));
    assert_eq!(offer(&mut driver, &bodies), 0);
    assert_eq!(offer(&mut driver, &[batch(21, Bytes::from(vec![0; 400]))]), 1, "a vote still fits");
}
