//! H5: a node collects a quorum of attestations for the result of its own execution.

use bizra_chain::{BlockResult, Signatures};
use bizra_driver::wire::PeerMessage;
use bizra_driver::{Destination, Driver, Fence, Input, NodeIndex, Output};
use bizra_simplex::types::{Digest, Epoch, Height, Millis, Signature, ValidatorIndex};
use bizra_simplex::{Block, Protocol};

use crate::scripted::{FixedDisk, GENESIS, IndexKeys, everybody, settings, start_from};

const RESULT: BlockResult = BlockResult { epoch: Epoch(0), height: Height(1), leaf: Digest([7; 32]) };
const FULL_NODE: NodeIndex = 9;

fn start(protocol: Protocol, fence: Fence) -> Driver<FixedDisk, IndexKeys> {
    let mut disk = FixedDisk::after(Block::genesis(GENESIS, 0), Vec::new());
    disk.protocol = protocol;
    let mut driver = start_from(disk, IndexKeys, settings(Protocol::LATEST, everybody(), fence)).unwrap();
    turn(&mut driver, [1, FULL_NODE].map(|node| Input::Message(node, PeerMessage::Status(Height(0)))));
    driver
}

fn turn(driver: &mut Driver<FixedDisk, IndexKeys>, inputs: impl IntoIterator<Item = Input>) -> Output {
    driver.turn(Millis(1), 0, inputs).unwrap()
}

fn signed_by(signers: &[u8]) -> Signatures {
    signers.iter().map(|signer| (ValidatorIndex((*signer).into()), Signature([*signer; 64]))).collect()
}

fn from(node: NodeIndex, signatures: Signatures) -> Input {
    Input::Message(node, PeerMessage::Attestations(RESULT.height, signatures))
}

fn sent(output: &Output) -> Vec<(Destination, Signatures)> {
    let attestations = |(to, message): &(Destination, PeerMessage)| match message {
        PeerMessage::Attestations(_, signatures) => Some((*to, signatures.clone())),
        _ => None,
    };
    output.sends.iter().filter_map(attestations).collect()
}

#[test]
fn a_validator_attests_to_the_others_and_gives_its_first_quorum_to_full_nodes() {
    let mut driver = start(Protocol::V8, Fence::Open);
    assert_eq!(turn(&mut driver, [from(2, signed_by(&[2]))]).attested, []);

    let output = turn(&mut driver, [Input::Result(RESULT)]);
    assert_eq!(sent(&output), [1, 2, 3].map(|node| (Destination::One(node), signed_by(&[0]))));
    assert_eq!(output.attested, []);

    let output = turn(&mut driver, [from(3, signed_by(&[3])), from(1, signed_by(&[1]))]);
    assert_eq!(sent(&output), [(Destination::One(FULL_NODE), signed_by(&[0, 2, 3]))]);
    let reported: Vec<_> = output.attested.into_iter().map(|one| (one.result, one.signatures)).collect();
    assert_eq!(reported, [(RESULT, signed_by(&[0, 2, 3]))]);
}

#[test]
fn forged_and_repeated_attestations_make_no_quorum_and_hide_no_honest_one() {
    let mut driver = start(Protocol::V8, Fence::Open);
    let forged = vec![(ValidatorIndex(2), Signature([3; 64]))];
    let inputs = [Input::Result(RESULT), from(3, forged), from(1, signed_by(&[1, 1, 0, 4])), from(3, signed_by(&[3]))];
    assert_eq!(turn(&mut driver, inputs).attested, []);

    assert_eq!(turn(&mut driver, [from(2, signed_by(&[2]))]).attested[0].signatures, signed_by(&[0, 1, 2]));
}

#[test]
fn a_fenced_node_signs_nothing_and_takes_a_quorum_from_one_peer() {
    let mut driver = start(Protocol::V8, Fence::Closed);
    let output = turn(&mut driver, [Input::Result(RESULT), from(FULL_NODE, signed_by(&[1, 2, 3]))]);
    assert_eq!(sent(&output), []);
    assert_eq!(output.attested[0].signatures, signed_by(&[1, 2, 3]));
}

#[test]
fn no_attestation_is_sent_while_older_nodes_may_run() {
    let mut driver = start(Protocol::V7, Fence::Open);
    let output = turn(&mut driver, [Input::Result(RESULT), from(1, signed_by(&[1, 2, 3]))]);
    assert_eq!(sent(&output), []);
    assert_eq!(output.attested, []);
}
