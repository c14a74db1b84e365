//! Tests the operator's view of real nodes: the validator set of each epoch and the key of each node.

use std::process::Stdio;

use crate::common::devnet::Devnet;
use crate::common::operator::{Operator, admit, certify};
use crate::common::waiting::wait;

#[test]
fn an_operator_follows_the_chain_through_its_epochs_and_has_every_validator_prove_its_key() {
    let mut devnet = Devnet::make(4, &["--accounts", "100", "--epoch-blocks", "32"]);
    admit(&devnet, 4);
    let authority = certify(&devnet, &[("v0", "v0", "v0"), ("v1", "v1", "v1"), ("v2", "v2", "v2"), ("v3", "v3", "v3")]);
    (0..4).for_each(|node| devnet.run(node));
    devnet.wait_height(0, 2);
    // Load makes the chain faster. A low rate leaves CPU time for tests that run in parallel.
    let mut load = devnet.load(4, &["--count", "100000", "--rate", "10", "--accounts", "50"]);
    let mut load = load.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    let all = (0..4).map(|node| (node, (1, 4))).collect();
    let first = Operator::start(&devnet, &authority, &[0, 1, 2, 3], None);
    wait("every key to be proven", || (first.powers() == all).then_some(()));
    let noted = wait("two epochs", || Some(first.resume_point()).filter(|mark| mark.epoch >= 2));
    assert_eq!(wait("the keys of an account", || first.account_keys([7; 32])).keys, [[7; 32]]);
    drop(first);

    let next = Operator::start(&devnet, &authority, &[0, 1, 2, 3], Some(noted));
    wait("a later epoch", || (next.resume_point().epoch > noted.epoch && next.powers() == all).then_some(()));
    load.kill().unwrap();
    load.wait().unwrap();
}
