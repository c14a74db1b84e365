#![allow(clippy::unwrap_used)]

use std::collections::BTreeMap;

use bizra_proto::capacity::{AssetCreators, Capacity};
use bizra_proto::parameters::Parameters;
use bizra_proto::policy::Policy;
use bizra_simplex::Protocol;
use bizra_simplex::types::Digest;
use bizra_transaction::Instruction::{Burn, Clawback, CreateAsset, Mint, Pay, SetAsset, SetHolder, SetKeys};
use bizra_transaction::{AssetCode, AssetDefinition, Envelope, KeyList, Powers, Roles, SUPPLY_MAX};
use proptest::sample::select;
use proptest::strategy::{Strategy as _, ValueTree as _};

use super::*;
use crate::Failure::*;
use crate::*;

const ISSUER: Address = Address([1; 32]);
const HOLDER: Address = Address([2; 32]);
const NEW: Address = Address([3; 32]);
const EUR: AssetId = AssetId(1);
const CONTROLS: Powers = Powers { allowlist: false, freeze: true, clawback: true, pause: true };

#[derive(Clone, Debug, Default, PartialEq)]
struct World {
    accounts: BTreeMap<Address, Account>,
    entries: BTreeMap<EntryKey, Vec<u8>>,
    fees: u64,
    count: u64,
    /// The fee and the genesis hash of the next transactions.
    fee: u64,
    genesis: Digest,
}

fn world(powers: Powers) -> World {
    let accounts = [ISSUER, HOLDER].map(|address| (address, Account { balance: 100, ..Account::default() })).into();
    let (mut world, code) = (World { accounts, count: 2, ..World::default() }, AssetCode::new("EUR").unwrap());
    world.applies(&[CreateAsset(AssetDefinition {
        code,
        decimals: 2,
        cap: SUPPLY_MAX,
        powers,
        roles: Roles::all(ISSUER),
    })
    .by(ISSUER)]);
    world
}

impl World {
    /// Executes a transaction that the issuer sends.
    fn run(&mut self, actions: &[PartyAction], signers: &[Address]) -> (Verdict, Vec<Effect>) {
        let mut accounts = BlockAccounts::default();
        let sender = accounts.mention(ISSUER);
        mention(actions, &mut accounts, &mut Mentions::default());
        accounts.load(|address| self.accounts.get(address).copied(), |_| Ok(Vec::new())).unwrap();
        let step = Step {
            sender,
            nonce: self.accounts[&ISSUER].nonce,
            fee: self.fee,
            expiry_height: 9,
            action: StepAction::Atomic(ISSUER, actions.to_vec()),
            envelope: Some(Envelope::new(self.genesis, signers.iter().copied())),
        };
        let registry = Registry::genesis(Vec::new(), Parameters::default(), Policy::default(), &mut BTreeMap::new());
        let mut context = ExecutionContext {
            fees: &mut self.fees,
            money: &mut StakeTotals::default(),
            registry: &mut registry.unwrap(),
            accounts_before: Some(self.count),
            effects: Vec::new(),
            turn: OperationContext {
                rules: Protocol::V5.rules(),
                entries: &mut self.entries,
                height: 1,
                recent_block: &|_| None,
                domain: &|_| Digest::default(),
                verify: &bizra_transaction::verify,
                proof_checks: &mut ProofChecks::default(),
                notes: &mut SideEffects::default(),
            },
        };
        let verdict = apply(&step, 1, &mut accounts, &mut context).unwrap();
        self.count = context.account_count(&accounts).unwrap();
        self.accounts
            .extend(accounts.touched().iter().filter(|one| one.changed()).map(|one| (one.address, one.account)));
        assert_eq!(self.accounts.values().map(|account| account.balance).sum::<u64>() + *context.fees, 200);
        (verdict, context.effects)
    }

    #[track_caller]
    fn applies(&mut self, actions: &[PartyAction]) {
        assert_eq!(self.run(actions, &[ISSUER, HOLDER, NEW]).0, Verdict::Applied);
    }

    /// The last action fails, and only the sender's nonce and the fee change. `NEW` does not sign.
    #[track_caller]
    fn fails(&mut self, actions: &[PartyAction], failure: Failure) {
        let mut expected = Self { fees: self.fees + self.fee, ..self.clone() };
        let sender = expected.accounts.get_mut(&ISSUER).unwrap();
        (sender.nonce, sender.balance) = (sender.nonce + 1, sender.balance - self.fee);
        let effects = vec![Effect::ActionFailed { action: actions.len() as u8 - 1 }];
        assert_eq!(self.run(actions, &[ISSUER, HOLDER]), (Verdict::Failed(failure), effects));
        assert_eq!(*self, expected);
    }

    fn holding(&self, holder: Address) -> Holding {
        Holding::decode(&self.entries[&Holding::key(EUR, holder)]).unwrap()
    }
}

fn mint(recipient: Address, amount: u64) -> PartyAction {
    Mint { asset: EUR, recipient, amount }.by(ISSUER)
}

fn pay(asset: AssetId, from: Address, recipient: Address, amount: u64) -> PartyAction {
    Pay { asset, recipient, amount }.by(from)
}

fn set_holder(holder: Address, allowed: Option<bool>, frozen: Option<bool>) -> PartyAction {
    SetHolder { asset: EUR, holder, allowed, frozen }.by(ISSUER)
}

fn pause() -> PartyAction {
    SetAsset { asset: EUR, roles: Roles::all(None), paused: Some(true) }.by(ISSUER)
}

fn claw_back(amount: u64) -> PartyAction {
    Clawback { asset: EUR, holder: HOLDER, recipient: ISSUER, amount }.by(ISSUER)
}

#[test]
fn a_swap_whose_last_transfer_fails_changes_only_the_nonce_and_the_fee() {
    let mut world = World { fee: 3, ..world(CONTROLS) };
    world.applies(&[mint(ISSUER, 50)]);
    let swap = |price| [pay(EUR, ISSUER, HOLDER, 50), pay(AssetId::COIN, HOLDER, ISSUER, price)];
    world.fails(&swap(101), InsufficientBalance);
    world.applies(&swap(60));
    assert_eq!(
        (world.holding(HOLDER).balance, world.accounts[&HOLDER].balance, world.accounts[&HOLDER].nonce),
        (50, 40, 0)
    );
}

#[test]
fn repeated_payments_and_self_payments_see_the_earlier_actions() {
    let mut world = world(CONTROLS);
    world.applies(&[mint(HOLDER, 100)]);
    for asset in [EUR, AssetId::COIN] {
        world.fails(&[pay(asset, HOLDER, NEW, 60), pay(asset, HOLDER, NEW, 60)], InsufficientBalance);
        world.fails(&[pay(asset, HOLDER, HOLDER, 101)], InsufficientBalance);
        world.applies(&[pay(asset, HOLDER, HOLDER, 100), pay(asset, HOLDER, NEW, 30), pay(asset, HOLDER, NEW, 30)]);
    }
    assert_eq!([HOLDER, NEW].map(|one| [world.holding(one).balance, world.accounts[&one].balance]), [[40; 2], [60; 2]]);
}

#[test]
fn a_mint_beyond_the_cap_only_fails_and_a_burn_makes_room() {
    let mut world = world(CONTROLS);
    world.applies(&[mint(ISSUER, SUPPLY_MAX)]);
    world.fails(&[mint(HOLDER, 1)], CapExceeded);
    world.fails(&[mint(HOLDER, u64::MAX)], CapExceeded);
    world.applies(&[Burn { asset: EUR, amount: 1 }.by(ISSUER), mint(HOLDER, 1)]);
    world.fails(&[Mint { asset: AssetId::COIN, recipient: ISSUER, amount: 1 }.by(ISSUER)], UnknownAsset);
}

#[test]
fn each_action_needs_its_own_role_and_its_power() {
    let (none, some) = (Roles::all(None), Some(HOLDER));
    for (action, roles) in [
        (mint(NEW, 1), Roles { minter: some, ..none }),
        (Burn { asset: EUR, amount: 0 }.by(ISSUER), Roles { minter: some, ..none }),
        (set_holder(NEW, None, Some(true)), Roles { controller: some, ..none }),
        (claw_back(0), Roles { controller: some, ..none }),
        (pause(), Roles { administrator: some, ..none }),
    ] {
        let mut world = world(CONTROLS);
        world.applies(&[SetAsset { asset: EUR, roles, paused: None }.by(ISSUER)]);
        world.fails(std::slice::from_ref(&action), RoleRequired);
        world.applies(&[action.instruction.by(HOLDER)]);
    }
    for action in [pause(), claw_back(0), set_holder(NEW, Some(true), None), set_holder(NEW, None, Some(true))] {
        world(Powers::default()).fails(&[action], PowerDisabled);
    }
}

#[test]
fn a_freeze_a_pause_and_the_allowlist_stop_everything_but_a_clawback() {
    for (stop, failure) in [
        (set_holder(HOLDER, None, Some(true)), HolderFrozen),
        (set_holder(HOLDER, Some(false), None), HolderNotAllowed),
        (pause(), AssetPaused),
    ] {
        let mut world = world(Powers { allowlist: true, ..CONTROLS });
        world.applies(&[ISSUER, HOLDER].map(|holder| set_holder(holder, Some(true), None)));
        world.applies(&[mint(HOLDER, 9), stop]);
        world.fails(&[pay(EUR, HOLDER, ISSUER, 1)], failure);
        world.applies(&[claw_back(9)]);
        // The holding is empty now, and keeps its flags.
        world.fails(&[pay(EUR, ISSUER, HOLDER, 1)], failure);
        world.fails(&[mint(HOLDER, 1)], failure);
    }
}

#[test]
fn only_the_current_keys_act_for_an_account_and_others_cost_it_nothing() {
    let mut world = world(CONTROLS);
    let rotate = SetKeys(KeyList::new(2, vec![HOLDER, NEW]).unwrap()).by(ISSUER);
    world.fails(&[mint(NEW, 1), pay(EUR, NEW, ISSUER, 1)], PartyUnauthorized);
    world.fails(std::slice::from_ref(&rotate), NewKeyUnsigned);
    world.applies(&[rotate]);
    assert_eq!(world.run(&[mint(NEW, 1)], &[HOLDER, NEW]).0, Verdict::Applied);
    for (signers, genesis) in [([ISSUER, HOLDER], Digest::default()), ([HOLDER, NEW], Digest([1; 32]))] {
        (world.fee, world.genesis) = (5, genesis);
        let before = world.clone();
        assert_eq!(world.run(&[mint(NEW, 1)], &signers).0, Verdict::Skipped(Skip::Unauthorized));
        assert_eq!(world, before);
    }
}

#[test]
fn every_entry_is_paid_for_once_and_counts_toward_the_account_limit() {
    let mut world = world(CONTROLS);
    world.applies(&[mint(HOLDER, 1), mint(HOLDER, 1), mint(NEW, 0)]);
    assert_eq!((world.fees, world.count), (9, 11));
    // An account without a nonce leaves the state when it is emptied, so moving a unit along creates nothing for free.
    world.applies(&[pay(AssetId::COIN, HOLDER, NEW, 100)]);
    assert_eq!(world.count, 11);
    world.fails(&[pay(AssetId::COIN, ISSUER, NEW, 91)], FeeRequired);
    world.count = ACCOUNTS_MAX - 1;
    world.fails(&[mint(NEW, 1), mint(ISSUER, 1)], AccountLimitReached);
    world.fails(&[mint(NEW, 1), pay(AssetId::COIN, ISSUER, HOLDER, 1)], AccountLimitReached);
    world.fee = 1;
    world.fails(&[pay(AssetId::COIN, ISSUER, NEW, 90), mint(NEW, 1)], EntryChargeUnpaid);
}

/// One payment of the coin by the issuer, and the ledger that it meets.
#[derive(Clone, Copy, Debug)]
struct PlainPayment {
    protocol: Protocol,
    policy: Policy,
    capacity: Capacity,
    balance: u64,
    fee: u64,
    recipient: Address,
}

impl PlainPayment {
    /// Returns the verdict, the effects apart from the index of a failed action, and the state afterward.
    fn execute(self, action: impl FnOnce(Slot) -> StepAction) -> (Verdict, Vec<Effect>, World) {
        let funded = [(ISSUER, self.balance), (HOLDER, 1)];
        let funded = funded.map(|(address, balance)| (address, Account { balance, ..Account::default() }));
        let mut world = World { accounts: funded.into(), ..World::default() };

        let mut accounts = BlockAccounts::default();
        let sender = accounts.mention(ISSUER);
        let action = action(accounts.mention(self.recipient));
        accounts.load(|address| world.accounts.get(address).copied(), |_| Ok(Vec::new())).unwrap();
        let envelope = Some(Envelope::new(Digest::default(), [ISSUER]));
        let step = Step { sender, nonce: 0, fee: self.fee, expiry_height: 9, action, envelope };

        let mut registry =
            Registry::genesis(Vec::new(), Parameters::default(), self.policy, &mut world.entries).unwrap();
        registry.set_capacity(self.capacity, &mut world.entries).unwrap();
        let mut context = ExecutionContext {
            fees: &mut world.fees,
            money: &mut StakeTotals::default(),
            registry: &mut registry,
            accounts_before: Some(2),
            effects: Vec::new(),
            turn: OperationContext {
                rules: self.protocol.rules(),
                entries: &mut world.entries,
                height: 1,
                recent_block: &|_| None,
                domain: &|_| Digest::default(),
                verify: &bizra_transaction::verify,
                proof_checks: &mut ProofChecks::default(),
                notes: &mut SideEffects::default(),
            },
        };
        let verdict = apply(&step, 1, &mut accounts, &mut context).unwrap();

        world.count = context.account_count(&accounts).unwrap();
        let mut effects = context.effects;
        effects.retain(|effect| !matches!(effect, Effect::ActionFailed { .. }));
        world.accounts.extend(accounts.touched().iter().map(|one| (one.address, one.account)));
        (verdict, effects, world)
    }
}

/// Older releases execute a plain payment in format 2 as an atomic transaction, and this one as a transfer.
#[test]
fn a_plain_payment_has_the_same_result_as_a_transfer_and_as_an_action() {
    let mut random = proptest::test_runner::TestRunner::deterministic();
    let protocols = Protocol::ALL.into_iter().filter(|protocol| protocol.rules().has_format_2()).collect::<Vec<_>>();
    let ledgers = (select(protocols), 0..3_u64, 1..4_u64, 2..4_u64);
    let payments = (ledgers, 0..7_u64, 0..5_u64, select(vec![ISSUER, HOLDER, NEW]), 0..6_u64);

    let mut verdicts = Vec::new();
    for _ in 0..20_000 {
        let (ledger, balance, fee, recipient, amount) = payments.new_tree(&mut random).unwrap().current();
        let (protocol, minimum_fee, entry_price, entries_max) = ledger;
        let policy = Policy { minimum_fee, ..Policy::default() };
        let capacity = Capacity::new(entry_price, entries_max, AssetCreators::Anyone).unwrap();
        let payment = PlainPayment { protocol, policy, capacity, balance, fee, recipient };

        let as_transfer = payment.execute(|recipient| StepAction::Transfer { recipient, amount });
        let as_action =
            payment.execute(|_| StepAction::Atomic(ISSUER, vec![pay(AssetId::COIN, ISSUER, recipient, amount)]));
        assert_eq!(as_transfer, as_action, "{amount} in {payment:?}");
        verdicts.push(as_transfer.0);
    }

    for failure in [InsufficientBalance, FeeRequired, AccountLimitReached, EntryChargeUnpaid] {
        assert!(verdicts.contains(&Verdict::Failed(failure)), "{failure:?}");
    }
    assert!(verdicts.contains(&Verdict::Applied));
}
