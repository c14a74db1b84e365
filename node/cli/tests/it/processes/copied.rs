//! A validator's key is copied to another volume, the signing record and volume binding are forged, and both nodes run.
//! Its peers' reports keep the copy from signing (S5): it exits, and no node sees conflicting signatures.
//!
//! With the Cargo feature `planted`, the copy ignores its peers. The other nodes must then see conflicting signatures,
//! which shows that the test can detect the fault.

use std::fs;

use bizra_proto::exit::ExitReason;

use crate::common::devnet::Devnet;
use crate::common::waiting::wait;

/// The validator whose key is copied.
const VALIDATOR: usize = 3;
/// The node that holds the copy and loses its own key. The other four of the five validators are a quorum.
const COPY: usize = 4;

/// Returns the number of conflicting signature pairs that the other nodes have seen.
fn conflicts(devnet: &Devnet) -> u64 {
    (0..VALIDATOR).filter_map(|node| devnet.count(node, "bizra_consensus_evidence_total")).sum()
}

/// Acts as an attacker with write access to the volume: installs the copied key and marks it as never used.
fn forge(devnet: &Devnet) {
    let file = |node: usize, name: &str| devnet.path(&format!("v{node}/signer/{name}"));
    fs::copy(file(VALIDATOR, "consensus.key"), file(COPY, "consensus.key")).unwrap();
    fs::remove_file(file(COPY, "record")).unwrap();
    fs::write(file(COPY, "unsigned"), "").unwrap();
}

#[test]
fn a_copy_of_a_running_validators_key_signs_nothing() {
    let mut devnet = Devnet::make(5, &[]);
    forge(&devnet);
    (0..=VALIDATOR).for_each(|node| devnet.run(node));
    wait("the validator votes", || devnet.count(VALIDATOR, "bizra_last_voted_height").filter(|height| *height > 0));
    assert_eq!(conflicts(&devnet), 0);
    if cfg!(feature = "planted") {
        devnet.run(COPY);
        wait("the other nodes see two conflicting signatures", || (conflicts(&devnet) > 0).then_some(()));
        return;
    }
    let output = devnet.node(COPY).output().unwrap();
    assert_eq!(output.status.code(), Some(i32::from(ExitReason::SignedElsewhere.code())), "{output:?}");
    let height = devnet.height(0).unwrap();
    devnet.wait_height(0, height + 20);
    assert_eq!(conflicts(&devnet), 0);
    let voted = devnet.count(VALIDATOR, "bizra_last_voted_height");
    assert!(voted.is_some_and(|voted| voted > height), "the validator must keep voting: {voted:?}");
}
