//! Admission follows the protocol version and the chain's policy.

use bizra_transaction::Ballot;

use super::*;

#[tokio::test]
async fn the_zero_address_cannot_send_under_any_protocol_version() {
    let world = world_of(4, &[Address([0; 32])], Policy::default());
    // Under ZIP-215, 64 zeros are a valid signature for this sender.
    let mut bytes = transfer(1, 0, 5, 9).to_vec();
    let signature = bytes.len() - 64;
    bytes[34..66].fill(0);
    bytes[signature..].fill(0);
    for protocol in Protocol::ALL {
        world.protocol.send_replace(protocol);
        assert_eq!(reasons(&world.pool, vec![bytes.clone().into()]).await, ["SmallOrderSender"]);
    }
}

fn ballot(fee: u64) -> Bytes {
    let terms = Terms { chain: chain(), nonce: 0, fee, expiry_height: 9 };
    terms.sign_ballot(&Ballot::UpdatePolicy(Policy::default()), &key(1)).unwrap()
}

#[tokio::test]
async fn a_kind_is_admitted_only_from_its_protocol_version() {
    let mut world = world(4);
    world.protocol.send_replace(Protocol::V3);
    assert_eq!(reasons(&world.pool, vec![ballot(0)]).await, ["UnknownKind"]);
    world.protocol.send_replace(Protocol::V4);
    assert_eq!(reasons(&world.pool, vec![ballot(0)]).await, [""]);
    assert_eq!(world.batch().await, [ballot(0)]);
}

#[tokio::test]
async fn the_minimum_fee_applies_except_to_the_operations_of_approved_owners() {
    let world = world_of(4, &[address(1)], Policy { minimum_fee: 2, ..Policy::default() });
    assert_eq!(reasons(&world.pool, vec![transfer(1, 0, 1, 9), ballot(1)]).await, ["FeeTooLow"; 2]);
    approve_owner(&world, 1);
    assert_eq!(reasons(&world.pool, vec![transfer(1, 0, 1, 9), ballot(1)]).await, ["FeeTooLow", ""]);
}

#[tokio::test]
async fn a_low_volume_admits_only_the_operations_of_owners_and_leaves_no_trace_of_what_it_rejected() {
    let world = world_of(4, &[address(1), address(2)], Policy::default());
    let payment = transfer(2, 0, 1, 9);
    world.pool.set_volume_low(true);
    assert_eq!(reasons(&world.pool, vec![payment.clone(), ballot(0)]).await, ["VolumeLow"; 2]);
    approve_owner(&world, 1);
    assert_eq!(reasons(&world.pool, vec![transfer(1, 0, 1, 9), ballot(0)]).await, ["VolumeLow", ""]);
    world.pool.set_volume_low(false);
    assert_eq!(world.pool.next_nonce(&address(2), 0), 0);
    assert_eq!(reasons(&world.pool, vec![payment]).await, [""]);
}

/// Makes an account an approved owner.
pub(super) fn approve_owner(world: &World, owner: u8) {
    let mut writes = world.database.writes();
    // Format 1, no probation, a power limit of 1, and no kept price.
    let standing = [&[1, 0][..], &1_u64.to_be_bytes(), &[0; 16]].concat();
    let entry = bizra_ledger::EntryKey::of(bizra_ledger::Domain::Standing, address(owner));
    writes.put(crate::storage::Family::State, &entry.0, &standing).unwrap();
    writes.commit_unsynced().unwrap();
}

#[tokio::test]
async fn the_skips_of_version_4_are_reported_and_not_proposed_again() {
    for (reason, rejection) in [(Skip::Busy, Rejection::Busy), (Skip::FeeTooLow, Rejection::FeeTooLow { minimum: 2 })] {
        let mut world = world_of(4, &[address(1)], Policy { minimum_fee: 2, ..Policy::default() });
        let bytes = ballot(2);
        let mut events = world.stream_of(std::slice::from_ref(&bytes)).await;
        world.batch().await;
        let skipped = Skipped { position: 0, id: TransactionId::of(&bytes), reason, trace: TraceId::default(), bytes };
        world.pool.on_finalized(&BlockOutcome { skipped: vec![skipped], ..outcome(1, &[]) });
        assert_eq!(results(&mut events, 1).await, [Err(rejection)]);
        assert!(world.batches.try_recv().is_err() && world.pool.next_nonce(&address(1), 0) == 0);
    }
}
