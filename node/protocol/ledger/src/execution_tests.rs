#![allow(clippy::unwrap_used)]
use proptest::prelude::*;

use super::*;
use bizra_proto::parameters::Parameters;
use bizra_proto::policy::Policy;
use bizra_simplex::Protocol;
use bizra_simplex::types::Digest;

use crate::validator::{ProofChecks, SideEffects};

/// State that contains only a stake of the account with this number.
struct Staked(Option<u8>);

impl Entries for Staked {
    fn get(&self, key: &EntryKey) -> Result<Option<Vec<u8>>, StorageError> {
        let staked = self.0.map(|number| EntryKey::of(Domain::Stake, Address([number + 1; 32])));
        Ok((staked == Some(*key)).then(Vec::new))
    }

    fn set(&mut self, _: EntryKey, _: Option<Vec<u8>>) -> Result<(), StorageError> {
        Ok(())
    }
}

struct World {
    accounts: BlockAccounts,
    slots: Vec<Slot>,
    fees: u64,
    protocol: Protocol,
    policy: Policy,
    capacity: Capacity,
    staked: Option<u8>,
    accounts_before: Option<u64>,
}

fn world(protocol: Protocol, balances: &[u64]) -> World {
    let mut accounts = BlockAccounts::default();
    let slots: Vec<Slot> = (0..balances.len()).map(|n| accounts.mention(Address([n as u8 + 1; 32]))).collect();
    for (&slot, &balance) in slots.iter().zip(balances) {
        accounts.set(slot, Account { balance, ..Account::default() });
    }
    World {
        accounts,
        slots,
        fees: 0,
        protocol,
        policy: Policy::default(),
        capacity: Capacity::DEFAULT,
        staked: None,
        accounts_before: None,
    }
}

impl World {
    fn run(&mut self, from: usize, to: usize, nonce: u64, fee: u64, amount: u64) -> Verdict {
        self.run_at(150_000, from, to, nonce, fee, amount)
    }

    fn run_at(&mut self, at: u64, from: usize, to: usize, nonce: u64, fee: u64, amount: u64) -> Verdict {
        let (sender, recipient) = (self.slots[from], self.slots[to]);
        let action = StepAction::Transfer { recipient, amount };
        let step = Step { sender, nonce, fee, expiry_height: 200_000, action, envelope: None };
        let mut registry =
            Registry::genesis(Vec::new(), Parameters::default(), self.policy, &mut Staked(None)).unwrap();
        registry.set_capacity(self.capacity, &mut Staked(None)).unwrap();
        let turn = OperationContext {
            rules: self.protocol.rules(),
            entries: &mut Staked(self.staked),
            height: at,
            recent_block: &|_| None,
            domain: &|_| Digest::default(),
            verify: &bizra_transaction::verify,
            proof_checks: &mut ProofChecks::default(),
            notes: &mut SideEffects::default(),
        };
        let mut money = StakeTotals::default();
        let mut context = ExecutionContext {
            fees: &mut self.fees,
            money: &mut money,
            registry: &mut registry,
            accounts_before: self.accounts_before,
            effects: Vec::new(),
            turn,
        };
        if self.protocol.rules().legacy.failures_are_free {
            return crate::legacy::transactions::apply(&step, at, &mut self.accounts, &mut context).unwrap();
        }
        apply(&step, at, &mut self.accounts, &mut context).unwrap()
    }

    fn total(&self) -> u64 {
        self.slots.iter().map(|&slot| self.accounts.get(slot).balance).sum::<u64>() + self.fees
    }

    fn account(&self, number: usize) -> (u64, u64) {
        let Account { balance, nonce, .. } = self.accounts.get(self.slots[number]);
        (balance, nonce)
    }
}

#[test]
fn a_transfer_moves_amount_and_fee_and_raises_the_nonce() {
    for protocol in Protocol::ALL {
        let mut world = world(protocol, &[10, 0]);
        world.policy.minimum_fee = 1;
        assert_eq!(world.run(0, 1, 0, 1, 5), Verdict::Applied);
        assert_eq!((world.account(0), world.account(1), world.fees), ((4, 1), (5, 0), 1));
    }
}

#[test]
fn failures_of_versions_1_and_2_change_nothing() {
    let mut world = world(Protocol::V2, &[10, 0]);
    assert_eq!(world.run(0, 1, 1, 0, 1), Verdict::Failed(Failure::BadNonce));
    assert_eq!(world.run(0, 1, 0, 1, 10), Verdict::Failed(Failure::InsufficientBalance));
    assert_eq!(world.run(0, 1, 0, u64::MAX, u64::MAX), Verdict::Failed(Failure::InsufficientBalance));
    assert_eq!(world.run_at(200_001, 0, 1, 0, 0, 1), Verdict::Failed(Failure::Expired));
    assert_eq!(world.run_at(99_999, 0, 1, 0, 0, 1), Verdict::Failed(Failure::ExpiryTooFar));
    assert_eq!((world.account(0), world.total()), ((10, 0), 10));
}

#[test]
fn included_transactions_use_nonce_and_fee_and_skipped_ones_have_no_effect() {
    let mut world = world(Protocol::V3, &[10, 0, 0]);
    assert_eq!(world.run(0, 1, 1, 1, 1), Verdict::Skipped(Skip::Early));
    assert_eq!(world.run_at(200_001, 0, 1, 0, 0, 1), Verdict::Skipped(Skip::Expired));
    assert_eq!(world.run(0, 1, 0, 11, 0), Verdict::Skipped(Skip::Unpaid));
    assert_eq!(world.run(1, 0, 0, 0, 0), Verdict::Skipped(Skip::UnknownSender));
    assert_eq!((world.account(0), world.account(1), world.fees), ((10, 0), (0, 0), 0));

    assert_eq!(world.run(0, 1, 0, 1, 10), Verdict::Failed(Failure::InsufficientBalance));
    assert_eq!((world.account(0), world.fees), ((9, 1), 1));
    assert_eq!(world.run(0, 1, 0, 1, 10), Verdict::Skipped(Skip::Used));
    assert_eq!(world.run_at(1, 0, 1, 1, 1, 8), Verdict::Applied);
    assert_eq!((world.account(0), world.account(1), world.fees), ((0, 2), (8, 0), 2));

    world.staked = Some(2);
    assert_eq!(world.run(2, 1, 0, 0, 1), Verdict::Failed(Failure::InsufficientBalance));
    assert_eq!(world.account(2), (0, 1));
}

#[test]
fn forwarding_the_last_unit_without_a_fee_creates_no_account() {
    let mut world = world(Protocol::V3, &[2, 0, 0]);
    assert_eq!(world.run(0, 1, 0, 0, 1), Verdict::Applied);
    assert_eq!(world.run(1, 2, 0, 0, 1), Verdict::Failed(Failure::FeeRequired));
    assert_eq!((world.account(1), world.account(2)), ((1, 1), (0, 0)));
    // The last unit can go to the sender itself or pay a fee. An empty account can still send a zero amount.
    assert_eq!(world.run(1, 1, 1, 0, 1), Verdict::Applied);
    assert_eq!(world.run(1, 2, 2, 1, 0), Verdict::Applied);
    assert_eq!(world.run(1, 2, 3, 0, 0), Verdict::Applied);

    let mut world = self::world(Protocol::V2, &[1, 0]);
    assert_eq!(world.run(0, 1, 0, 0, 1), Verdict::Applied);
}

#[test]
fn a_transfer_below_the_minimum_fee_is_skipped() {
    let mut world = world(Protocol::V4, &[10, 0]);
    world.policy.minimum_fee = 2;
    assert_eq!(world.run(0, 1, 0, 1, 1), Verdict::Skipped(Skip::FeeTooLow));
    assert_eq!(world.run(0, 1, 0, 2, 1), Verdict::Applied);
}

#[test]
fn funds_at_the_zero_address_cannot_be_spent_from_version_4() {
    for (protocol, expected) in
        [(Protocol::V3, Verdict::Applied), (Protocol::V4, Verdict::Skipped(Skip::UnknownSender))]
    {
        let mut world = world(protocol, &[10]);
        world.slots.push(world.accounts.mention(Address([0; 32])));
        assert_eq!(world.run(0, 1, 0, 0, 5), Verdict::Applied);
        assert_eq!(world.run(1, 0, 0, 0, 4), expected);
    }
}

#[test]
fn a_ledger_above_the_limit_fails_only_transfers_that_create_an_account() {
    let mut world = world(Protocol::V4, &[10, 1, 0, 0]);
    (world.accounts_before, world.staked) = (Some(u64::MAX), Some(3));
    assert_eq!(world.run(0, 2, 0, 1, 5), Verdict::Failed(Failure::AccountLimitReached));
    assert_eq!((world.account(0), world.account(2), world.total()), ((9, 1), (0, 0), 11));
    assert_eq!(world.run(0, 1, 1, 0, 5), Verdict::Applied);
    assert_eq!(world.run(0, 2, 2, 0, 0), Verdict::Applied);
    assert_eq!(world.run(3, 3, 0, 0, 0), Verdict::Applied, "an owner without an account can still send");
}

#[test]
fn paying_oneself_costs_the_fee_only() {
    let mut world = world(Protocol::V3, &[10]);
    assert_eq!(world.run(0, 0, 0, 2, 8), Verdict::Applied);
    assert_eq!(world.account(0), (8, 1));
}

#[test]
fn a_transaction_pays_the_minimum_fee_whatever_more_it_has_signed() {
    let mut world = world(Protocol::LATEST, &[10, 0]);
    world.policy.minimum_fee = 2;
    assert_eq!(world.run(0, 1, 0, u64::MAX, 5), Verdict::Applied);
    assert_eq!(world.run(0, 1, 1, u64::MAX, 5), Verdict::Failed(Failure::InsufficientBalance));
    assert_eq!(world.run(0, 1, 2, u64::MAX, 0), Verdict::Skipped(Skip::Unpaid));
    assert_eq!((world.account(0), world.fees), ((1, 2), 4));
}

#[test]
fn a_raised_price_fails_a_payment_unless_its_fee_covers_it() {
    let mut world = world(Protocol::LATEST, &[1_000, 0]);
    world.policy.minimum_fee = 1;
    world.capacity.entry_price = 100.try_into().unwrap();
    world.accounts_before = Some(1);
    assert_eq!(world.run(0, 1, 0, 99, 250), Verdict::Failed(Failure::EntryChargeUnpaid));
    assert_eq!(world.account(0), (999, 1));
    assert_eq!(world.run(0, 1, 1, 100, 250), Verdict::Applied);
    assert_eq!(world.account(0), (649, 2));
}

#[test]
fn a_fee_that_is_only_signed_does_not_pay_for_the_last_unit() {
    let mut world = world(Protocol::LATEST, &[5, 0]);
    assert_eq!(world.run(0, 1, 0, 9, 5), Verdict::Failed(Failure::FeeRequired));
    world.policy.minimum_fee = 1;
    assert_eq!(world.run(0, 1, 1, 9, 4), Verdict::Applied);
    assert_eq!((world.account(0), world.fees), ((0, 2), 1));
}

proptest! {
    #[test]
    fn funds_are_conserved_and_the_nonce_counts_charged_transactions(
        charges_failures: bool,
        balances in proptest::collection::vec(0..1000_u64, 3),
        steps in proptest::collection::vec((0..3_usize, 0..3_usize, 0..4_u64, 0..5_u64, 0..600_u64), 0..50),
    ) {
        let protocol = if charges_failures { Protocol::V3 } else { Protocol::V2 };
        let mut world = world(protocol, &balances);
        let mut charged = [0; 3];
        for (from, to, nonce, fee, amount) in steps {
            let fees = world.fees;
            let verdict = world.run(from, to, nonce, fee, amount);
            let is_charged = match verdict {
                Verdict::Applied => true,
                Verdict::Failed(_) => charges_failures,
                Verdict::Skipped(_) => false,
            };
            charged[from] += u64::from(is_charged);
            prop_assert_eq!(world.fees - fees, if is_charged { fee } else { 0 });
            prop_assert_eq!(world.account(from).1, charged[from]);
            prop_assert_eq!(world.total(), balances.iter().sum::<u64>());
        }
    }
}
