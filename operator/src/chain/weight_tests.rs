#![allow(clippy::unwrap_used)]
use bizra_proto::parameters::Parameters;
use bizra_simplex::types::Digest;

use super::*;
use crate::chain::{Chain, fixtures::genesis};

/// The verified power of a node that reports this key, power and epoch, given a set of keys 1 to 4 with power 2 each.
fn weighed(key: u8, power: u64, epoch: u64, holder: Holder) -> (u64, u64) {
    let genesis = genesis((1..=4).map(|key| [key; 32]), 2, Parameters::default());
    let chain = Chain::new(&genesis, Digest::default(), None);
    let public_key = hex::encode([key; 32]);
    let mut said = NodeStatus { public_key, power, total_power: power.max(1), epoch, ..NodeStatus::default() };
    weigh(&mut said, chain.validators().as_deref(), |_| holder);
    (said.power, said.total_power)
}

#[test]
fn power_comes_from_the_chain_and_never_from_the_node() {
    assert_eq!(weighed(1, 1 << 62, 0, Holder::Itself), (2, 8));
    assert_eq!(weighed(1, 0, 0, Holder::Itself), (2, 8));
    assert_eq!(weighed(9, 1 << 62, 0, Holder::Itself), (0, 8), "a key outside the set");
    assert_eq!(weighed(1, 1 << 62, 0, Holder::Another), (0, 8), "another's key");
}

#[test]
fn unknown_power_is_reported_as_zero() {
    assert_eq!(weighed(1, 2, 0, Holder::Nobody), (0, 0), "the key holder is unknown");
    assert_eq!(weighed(9, 2, 1, Holder::Nobody), (0, 0), "an epoch that is not proven yet");
    let mut said = NodeStatus { public_key: "01".repeat(32), power: 2, total_power: 8, ..NodeStatus::default() };
    weigh(&mut said, None, |_| Holder::Itself);
    assert_eq!((said.power, said.total_power), (0, 0), "the validator set is unknown");
}
