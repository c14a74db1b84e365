//! S7: a validator whose database is behind its signing record reports no height.

use bizra_driver::signing_record::{Binding, SigningRecord};
use bizra_driver::wire::PeerMessage;
use bizra_driver::{Destination, Driver, Fence, Input, Output};
use bizra_simplex::types::{Digest, Epoch, Height, Millis, Signature, ValidatorIndex, View};
use bizra_simplex::{Block, Certificate, Message, Protocol, Record, Vote, VoteKind};

use crate::scripted::{FixedDisk, GENESIS, IndexKeys, everybody, key, settings};

fn vote(kind: VoteKind, view: u64) -> Vote {
    Vote { epoch: Epoch(0), view: View(view), kind, digest: Digest([view as u8; 32]) }
}

fn notarization(view: u64) -> Certificate {
    let signatures = (1..4).map(|signer| (ValidatorIndex(signer), Signature([signer as u8; 64])));
    Certificate { vote: vote(VoteKind::Notarize, view), signatures: signatures.collect() }
}

/// Starts at the genesis, with these votes in the signing record and these certificates in the database.
fn start(votes: &[Vote], certificates: Vec<Certificate>) -> (Driver<FixedDisk, IndexKeys>, Output) {
    let binding = Binding { genesis_hash: GENESIS, volume: Digest([1; 32]), public_key: [2; 32] };
    let file: Vec<_> = SigningRecord::create(&binding).into_iter().map(|(_, block)| block).collect();
    let mut record = SigningRecord::open(&binding, &file).unwrap();
    record.reserve(votes).unwrap();

    let records = certificates.into_iter().map(Record::Certificate).collect();
    let disk = FixedDisk::after(Block::genesis(GENESIS, 0), records);
    let settings = settings(Protocol::LATEST, everybody(), Fence::Open);
    Driver::start(settings, disk, IndexKeys, Some(record), Millis(0), 0).unwrap()
}

fn reports_height(output: &Output) -> bool {
    output.sends.iter().any(|(_, message)| matches!(message, PeerMessage::Status(_)))
}

#[test]
fn only_a_finalize_vote_without_its_notarization_shows_that_the_database_is_behind() {
    let finalize = |view| vote(VoteKind::Finalize, view);
    for (votes, certificates, is_behind) in [
        (vec![vote(VoteKind::Propose, 1), vote(VoteKind::Notarize, 1)], vec![], false),
        (vec![finalize(1)], vec![notarization(1)], false),
        (vec![finalize(1)], vec![], true),
        (vec![finalize(1), finalize(2)], vec![notarization(2)], true),
        (vec![Vote { epoch: Epoch(1), ..finalize(1) }], vec![notarization(1)], true),
    ] {
        let (driver, output) = start(&votes, certificates);
        assert_eq!(driver.is_behind_record(), is_behind, "{votes:?}");
        assert_eq!(reports_height(&output), !is_behind, "{votes:?}");
    }
}

#[test]
fn a_node_that_is_behind_its_record_answers_queries_and_reports_again_once_it_has_caught_up() {
    let (mut driver, _) = start(&[vote(VoteKind::Finalize, 1)], Vec::new());

    let query = Input::Message(1, PeerMessage::FetchHighestVote(key(1)));
    let output = driver.turn(Millis(1_000), 0, [query]).unwrap();
    assert!(output.sends.contains(&(Destination::One(1), PeerMessage::HighestVote(key(1), None))));
    assert!(!reports_height(&output));

    // One peer's report is usually too little to request blocks.
    let output = driver.turn(Millis(2_000), 0, [Input::Message(1, PeerMessage::Status(Height(1)))]).unwrap();
    assert!(output.sends.contains(&(Destination::One(1), PeerMessage::FetchRange(Height(1)))), "{:?}", output.sends);

    let certificate = PeerMessage::Consensus(Message::Certificate(notarization(1)));
    let output = driver.turn(Millis(3_000), 0, [Input::Message(1, certificate)]).unwrap();
    assert!(!driver.is_behind_record());
    assert!(reports_height(&output));
}

#[test]
fn a_peer_that_sends_queries_but_no_height_gets_no_new_batches() {
    let (mut driver, _) = start(&[], Vec::new());
    let status = || Input::Message(1, PeerMessage::Status(Height(0)));
    let query = || Input::Message(1, PeerMessage::FetchHighestVote(key(1)));

    for (now, input, is_pushed) in
        [(1, status(), true), (2, query(), true), (11_000, query(), false), (11_001, status(), true)]
    {
        driver.turn(Millis(now), 0, [input]).unwrap();
        assert_eq!(driver.pushes_to(1), is_pushed, "at {now} ms");
    }
}
