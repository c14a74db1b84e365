//! What enters this validator's batches while its owner's allowance, or the validators' space, is short (D9, D10).

use bizra_ledger::ALLOWANCE_MAX;
use bizra_transaction::Ballot;

use super::*;

const HALF: i64 = ALLOWANCE_MAX / 2;
const FAR: u64 = 10_000;

impl World {
    /// Finalizes a block with one of this validator's batches, after which its owner has this allowance.
    fn finalize_own(&mut self, transactions: &[Bytes], allowance: i64) {
        let outcome = self.execute(transactions);
        let mut builder = PayloadBuilder::default();
        for bytes in transactions {
            builder.push(TraceId::default(), bytes);
        }
        let payload = builder.finish().unwrap();
        let batch =
            Batch { epoch: Epoch(0), origin: ValidatorIndex(0), sequence: 0, payload, signature: Signature([0; 64]) };
        self.pool.on_own_executed(OwnExecution::of(&outcome, &[batch], |_| true), allowance);
        self.pool.on_finalized(&outcome);
    }
}

fn cautious(accounts: &[Address]) -> World {
    let world = world_of(16, accounts, Policy::default());
    world.pool.on_own_executed(OwnExecution::default(), HALF);
    world
}

#[tokio::test]
async fn a_cautious_origin_sends_one_transaction_of_a_sender_and_then_what_it_has_earned() {
    let mut world = cautious(&[address(1)]);
    let transactions: Vec<_> = (0..8).map(|nonce| transfer(1, nonce, 1, FAR)).collect();
    let _events = world.stream_of(&transactions).await;

    for expected in [0..1, 1..2, 2..4, 4..8] {
        let batch = world.batch().await;
        assert_eq!(batch, transactions[expected]);
        world.finalize_own(&batch, HALF);
    }
}

#[tokio::test]
async fn a_cautious_origin_sends_nothing_that_has_lost_its_funds_since_its_admission() {
    let mut world = cautious(&[address(1), address(2)]);
    let with_fee = |nonce, amount| {
        let transfer =
            Transfer { chain: chain(), nonce, fee: 1, expiry_height: FAR, recipient: address(9), amount, memo: &[] };
        transfer.sign(&key(1)).unwrap()
    };
    let mut events = world.stream_of(&[with_fee(0, 1), with_fee(1, 1)]).await;
    let batch = world.batch().await;

    world.finalize(&[with_fee(0, 99)]);
    world.finalize_own(&batch, HALF);
    let dropped = results(&mut events, 2).await;
    assert_eq!(dropped[1], Err(Rejection::InsufficientBalance { balance: 0 }));

    let other = [transfer(2, 0, 1, FAR)];
    let _events = world.stream_of(&other).await;
    assert_eq!(world.batch().await, other);
}

#[tokio::test]
async fn a_cautious_origin_drops_a_transaction_that_is_about_to_expire() {
    let mut world = cautious(&[address(1)]);
    let mut events = world.stream_of(&[transfer(1, 0, 1, 200)]).await;
    assert_eq!(results(&mut events, 1).await, [Err(Rejection::Busy)]);
    assert!(world.batches.try_recv().is_err());
}

#[tokio::test]
async fn an_overdrawn_validator_relays_its_submissions() {
    let mut world = world(4);
    world.pool.on_own_executed(OwnExecution::default(), -1);
    let (mut submitter, _events) = world.pool.stream(TraceId::default(), Naming::ByNumber);
    submitter.submit(vec![transfer(1, 0, 1, FAR)]).await.unwrap();
    let relayed = tokio::time::timeout(TIMEOUT, world.relayed.recv()).await.unwrap().unwrap();
    assert_eq!(relayed[0].bytes, transfer(1, 0, 1, FAR));
}

#[tokio::test]
async fn one_owner_cannot_use_the_reserve_that_the_others_need_for_their_votes() {
    let mut world = world_of(16, &[address(1), address(2)], Policy::default());
    for owner in [1, 2] {
        policy::approve_owner(&world, owner);
    }
    world.pool.set_volume_low(true);
    world.pool.set_short_of_space(true);
    let vote = |owner, nonce| {
        let terms = Terms { chain: chain(), nonce, fee: 0, expiry_height: FAR };
        terms.sign_ballot(&Ballot::UpdatePolicy(Policy::default()), &key(owner)).unwrap()
    };

    let flood: Vec<_> = (0..1_000).map(|nonce| vote(1, nonce)).collect();
    let mut events = world.stream_of(&flood).await;
    let sent = world.batch().await;
    assert_eq!(sent.len(), (32 << 10) / flood[0].len());
    assert!(results(&mut events, 1).await.contains(&Err(Rejection::VolumeLow)));

    let _events = world.stream_of(&[vote(2, 0)]).await;
    assert_eq!(world.batch().await, [vote(2, 0)]);
}
