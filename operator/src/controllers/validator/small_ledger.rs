//! A minimal ledger for tests. It models one owner's view, and is small enough to enumerate millions of states. A
//! property test checks it against the node's registry.

use bizra_proto::v1;
use bizra_simplex::types::{Digest, Signature};
use bizra_transaction::{Action, KeyProof, Operation, Transaction};

use super::saga;
use crate::ledger::OwnerView;

pub(super) const OWNER_SEED: u8 = 7;
pub(super) const KEY: [u8; 32] = [5; 32];
/// Epochs until a released stake can be collected.
pub(super) const UNBONDING: u64 = 2;

/// One owner's account, stake and validator, with the fees paid.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct SmallLedger {
    pub owner: [u8; 32],
    pub view: OwnerView,
    pub fees: u64,
    /// An operation kind that is always rejected, and the failure reason.
    pub refuses: Option<(u8, &'static str)>,
}

/// The operation as encoded in a transaction. The node's own tests cover the proof's signature.
pub(super) fn operation(wanted: &saga::Operation, key: [u8; 32]) -> Operation {
    let proof = KeyProof { public_key: key, height: 1, block: Digest([1; 32]), signature: Signature([1; 64]) };
    match wanted {
        saga::Operation::Reserve(amount) => Operation::ReserveStake { amount: *amount },
        saga::Operation::Register(name) => Operation::RegisterValidator { name: name.clone() },
        saga::Operation::Activate => Operation::ActivateValidator(proof),
        saga::Operation::Rotate => Operation::RotateConsensusKey(proof),
        saga::Operation::Deactivate => Operation::DeactivateValidator,
        saga::Operation::Deregister => Operation::DeregisterValidator,
        saga::Operation::Release(amount) => Operation::ReleaseStake { amount: *amount },
        saga::Operation::Collect => Operation::ReleaseStake { amount: 0 },
    }
}

impl SmallLedger {
    pub(super) fn new(owner: [u8; 32], balance: u64) -> Self {
        let set = v1::GetValidatorSetResponse { epoch: 1, ..Default::default() };
        let view = OwnerView { height: 1, balance, set, ..OwnerView::default() };
        Self { owner, view, fees: 0, refuses: None }
    }

    /// The owner's total funds, including fees paid.
    pub(super) fn total_funds(&self) -> u64 {
        let validator = &self.view.validator;
        let unbonding: u64 = validator.unbonding.iter().map(|part| part.amount).sum();
        self.view.balance + self.fees + validator.reserved_stake + unbonding
    }

    fn collect(&mut self) {
        let epoch = self.view.set.epoch;
        let parts = std::mem::take(&mut self.view.validator.unbonding);
        let (mature, rest): (Vec<v1::Unbonding>, _) = parts.into_iter().partition(|part| part.epoch <= epoch);
        self.view.validator.unbonding = rest;
        self.view.balance += mature.iter().map(|part| part.amount).sum::<u64>();
    }

    /// Applies a block with this transaction. Returns the failure reason, or an empty string.
    pub(super) fn include(&mut self, bytes: &[u8]) -> &'static str {
        self.view.height += 1;
        let transaction = Transaction::decode(bytes).unwrap();
        let Action::Operation(operation) = &transaction.action else { panic!("the saga transfers nothing") };
        let terms = transaction.terms;
        if self.view.height > terms.expiry_height {
            return "Expired";
        }
        if terms.nonce != self.view.nonce {
            return "BadNonce";
        }
        let Some(rest) = self.view.balance.checked_sub(terms.fee) else { return "InsufficientBalance" };
        (self.view.balance, self.fees) = (rest, self.fees + terms.fee);
        let before = self.clone();
        let result = self.execute(operation);
        if result.is_err() {
            *self = before;
        }
        // The nonce and the fee are consumed even if the operation fails.
        self.view.nonce += 1;
        result.err().unwrap_or_default()
    }

    /// Executes as the registry does.
    pub(super) fn execute(&mut self, operation: &Operation) -> Result<(), &'static str> {
        if let Some((kind, failure)) = self.refuses
            && operation.kind() == kind
        {
            return Err(failure);
        }
        let may_vote = self.view.may_vote(&self.owner);
        let validator = &mut self.view.validator;
        match operation {
            Operation::ReserveStake { amount } => {
                self.collect();
                self.view.balance = self.view.balance.checked_sub(*amount).ok_or("InsufficientBalance")?;
                self.view.validator.reserved_stake += amount;
            }
            Operation::RegisterValidator { name } => {
                match () {
                    () if validator.registered => return Err("AlreadyRegistered"),
                    () if validator.reserved_stake == 0 => return Err("InsufficientStake"),
                    () => {}
                }
                validator.registered = true;
                validator.node_name.clone_from(name);
                "Inactive".clone_into(&mut validator.status);
            }
            Operation::ActivateValidator(proof) => {
                match validator.status.as_str() {
                    "Inactive" => {}
                    "Active" => return Err("AlreadyActive"),
                    saga::JAILED => return Err("Jailed"),
                    _ => return Err("NotRegistered"),
                }
                "Active".clone_into(&mut validator.status);
                validator.consensus_key = proof.public_key.to_vec();
            }
            Operation::RotateConsensusKey(proof) => {
                check_active(validator)?;
                validator.consensus_key = proof.public_key.to_vec();
            }
            Operation::DeactivateValidator => {
                check_active(validator)?;
                "Inactive".clone_into(&mut validator.status);
            }
            Operation::DeregisterValidator => {
                match () {
                    () if !validator.registered => return Err("NotRegistered"),
                    () if validator.status == "Active" || may_vote => return Err("StillValidating"),
                    () => {}
                }
                validator.registered = false;
                validator.status.clear();
                validator.consensus_key.clear();
                validator.node_name.clear();
            }
            Operation::ReleaseStake { amount } => {
                self.collect();
                let validator = &mut self.view.validator;
                let left = validator.reserved_stake.checked_sub(*amount).ok_or("InsufficientStake")?;
                if *amount > 0 {
                    if validator.registered && left == 0 {
                        return Err("StakeInUse");
                    }
                    validator.reserved_stake = left;
                    let epoch = self.view.set.epoch + 1 + UNBONDING;
                    validator.unbonding.push(v1::Unbonding { epoch, amount: *amount });
                }
            }
            Operation::ReportEquivocation(_) | Operation::UpdateParameters(_) => panic!("no step of the saga"),
        }
        let validator = &mut self.view.validator;
        validator.power = if validator.registered { validator.reserved_stake } else { 0 };
        Ok(())
    }

    /// Computes the next epoch's set. Other validators are unchanged.
    pub(super) fn cut_off(&mut self) {
        let validator = &self.view.validator;
        let owned = (validator.status == "Active").then(|| v1::ValidatorSetMember {
            owner: self.owner.to_vec(),
            consensus_key: validator.consensus_key.clone(),
            power: validator.power,
            ..Default::default()
        });
        let others = self.view.set.members.iter().filter(|member| member.owner != self.owner).cloned();
        let members = others.chain(owned).collect();
        let next = v1::GetValidatorSetResponse { epoch: self.view.set.epoch + 1, members, ..Default::default() };
        self.view.before = std::mem::replace(&mut self.view.set, next);
        self.view.height += 1;
    }
}

fn check_active(validator: &v1::GetValidatorResponse) -> Result<(), &'static str> {
    match validator.status.as_str() {
        "Active" => Ok(()),
        "Inactive" => Err("NotActive"),
        saga::JAILED => Err("Jailed"),
        _ => Err("NotRegistered"),
    }
}

mod tests {
    use std::collections::BTreeMap;

    use bizra_ledger::{
        Domain, EntryKey, LeaderRecord, Member, OperationContext, OperationError, Registry, SideEffects, Stake,
        StakeTotals, Validator,
    };
    use bizra_proto::parameters::Parameters;
    use bizra_simplex::Protocol;
    use bizra_simplex::types::Epoch;
    use bizra_transaction::Address;
    use proptest::prelude::*;

    use super::*;

    const OWNER: Address = Address([OWNER_SEED; 32]);
    /// Other validators, with so much power that the owner's changes are never queued.
    const OTHERS: std::ops::Range<u8> = 20..25;
    const BALANCE: u64 = 100;

    type Entries = BTreeMap<EntryKey, Vec<u8>>;

    /// The node's registry, with the owner's balance.
    struct Real {
        registry: Registry,
        entries: Entries,
        balance: u64,
        totals: StakeTotals,
        height: u64,
    }

    impl Real {
        fn new() -> Self {
            let mut entries = Entries::default();
            let other = |seed: u8| {
                let (owner, name, conduct) = (Address([seed; 32]), format!("other{seed}"), LeaderRecord::default());
                (Member { owner, name, consensus_key: [seed; 32], power: 1_000_000, conduct }, 0)
            };
            let unbonding_epochs = UNBONDING as u32;
            let parameters = Parameters { stake_per_power: 1, unbonding_epochs, ..Parameters::default() };
            let registry = Registry::genesis(
                OTHERS.map(other).collect(),
                parameters,
                bizra_proto::policy::Policy::default(),
                &mut entries,
            )
            .unwrap();
            let mut real = Self { registry, entries, balance: BALANCE, totals: StakeTotals::default(), height: 0 };
            real.cut_off();
            real
        }

        fn cut_off(&mut self) {
            self.height += 1;
            let epoch = Epoch(self.registry.latest().unwrap().epoch);
            let rules = (epoch, Protocol::LATEST.rules());
            self.registry.cut_off(self.height, rules, &mut self.entries).unwrap();
        }

        fn execute(&mut self, operation: &Operation) -> Result<(), &'static str> {
            let mut turn = OperationContext {
                rules: Protocol::LATEST.rules(),
                entries: &mut self.entries,
                height: self.height,
                recent_block: &|_| Some(Digest([1; 32])),
                domain: &|_| Digest::default(),
                verify: &|_, _, _| true,
                proof_checks: &mut bizra_ledger::ProofChecks::default(),
                notes: &mut SideEffects::default(),
            };
            match self.registry.execute(operation, OWNER, &mut self.balance, &mut self.totals, &mut turn) {
                Ok(()) => Ok(()),
                Err(OperationError::Failed(failure)) => Err(failure.reason()),
                Err(OperationError::Storage(error)) => panic!("{error}"),
            }
        }

        /// Balance, reserved, unbonding by epoch, then name, status and key of the validator.
        fn snapshot(&self) -> Snapshot {
            let entry = |domain| self.entries.get(&EntryKey::of(domain, OWNER));
            let stake = entry(Domain::Stake).map(|bytes| Stake::decode(bytes).unwrap()).unwrap_or_default();
            let unbonding = stake.unbonding.iter().map(|part| (part.epoch, part.amount)).collect();
            let validator = entry(Domain::Validator).map(|bytes| {
                let Validator { name, status, consensus_key, .. } = Validator::decode(bytes).unwrap();
                (name, status.name().to_owned(), consensus_key.map(|key| key.to_vec()).unwrap_or_default())
            });
            (self.balance, stake.reserved, unbonding, validator)
        }
    }

    type Snapshot = (u64, u64, BTreeMap<u64, u64>, Option<(String, String, Vec<u8>)>);

    fn snapshot(small: &SmallLedger) -> Snapshot {
        let validator = &small.view.validator;
        let mut unbonding = BTreeMap::new();
        for part in &validator.unbonding {
            *unbonding.entry(part.epoch).or_default() += part.amount;
        }
        let registered = || (validator.node_name.clone(), validator.status.clone(), validator.consensus_key.clone());
        (small.view.balance, validator.reserved_stake, unbonding, validator.registered.then(registered))
    }

    /// An operation of the owner, or the end of an epoch.
    fn step() -> impl Strategy<Value = Option<saga::Operation>> {
        use saga::Operation::{Activate, Collect, Deactivate, Deregister, Register, Release, Reserve, Rotate};
        prop_oneof![
            3 => Just(None),
            2 => (1..80_u64).prop_map(|amount| Some(Reserve(amount))),
            2 => (1..80_u64).prop_map(|amount| Some(Release(amount))),
            2 => Just(Some(Register("demo-v4".to_owned()))),
            2 => Just(Some(Activate)),
            1 => Just(Some(Rotate)),
            1 => Just(Some(Deactivate)),
            1 => Just(Some(Deregister)),
            1 => Just(Some(Collect)),
        ]
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(1_000))]

        #[test]
        fn the_small_ledger_matches_the_nodes_registry(steps in prop::collection::vec(step(), 1..40)) {
            let (mut real, mut small) = (Real::new(), SmallLedger::new(OWNER.0, BALANCE));
            for step in steps {
                let Some(wanted) = step else {
                    real.cut_off();
                    small.cut_off();
                    continue;
                };
                let operation = operation(&wanted, KEY);
                let before = small.clone();
                let result = small.execute(&operation);
                if result.is_err() {
                    small = before;
                }
                prop_assert_eq!(real.execute(&operation), result, "{:?}", wanted);
                prop_assert_eq!(real.snapshot(), snapshot(&small), "{:?}", wanted);
            }
        }
    }
}
