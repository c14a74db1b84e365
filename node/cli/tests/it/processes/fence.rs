//! Fences and unfences a running validator through its configuration file. The fence must survive a kill.

use crate::common::devnet::Devnet;
use crate::common::waiting::wait;

const FENCED: usize = 3;

/// Returns `Some` if the node is in sync, is not ready and has not voted for any block.
fn is_fenced(devnet: &Devnet) -> Option<()> {
    let metrics = devnet.metrics(FENCED)?;
    let state = ["bizra_in_sync", "bizra_ready", "bizra_last_voted_height"].map(|metric| metrics.value(metric));
    (state == [Some(1.0), Some(0.0), Some(0.0)]).then_some(())
}

#[test]
fn a_fenced_validator_follows_the_chain_without_signing_even_after_a_kill() {
    let mut devnet = Devnet::make(4, &[]);
    (0..4).for_each(|node| devnet.run(node));
    wait("the validator votes", || devnet.count(FENCED, "bizra_last_voted_height").filter(|height| *height > 0));

    devnet.set_signing(FENCED, "fenced");
    wait("the fence to take effect", || is_fenced(&devnet));
    let height = devnet.height(FENCED).unwrap();
    devnet.wait_height(FENCED, height + 5);
    assert_eq!(is_fenced(&devnet), Some(()));

    devnet.kill(FENCED);
    devnet.run(FENCED);
    wait("the restarted validator to be fenced", || is_fenced(&devnet));
    let height = devnet.height(FENCED).unwrap();
    devnet.wait_height(FENCED, height + 5);
    assert_eq!(is_fenced(&devnet), Some(()));

    devnet.set_signing(FENCED, "allowed");
    wait("the validator to vote again", || {
        devnet.count(FENCED, "bizra_last_voted_height").filter(|height| *height > 0)
    });
    wait("the validator to be ready", || devnet.count(FENCED, "bizra_ready").filter(|ready| *ready == 1));
}
