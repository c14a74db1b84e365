//! The registration saga, which chooses the owner's next transaction. Performs no I/O.
//!
//! The saga has no program state to lose: every step is derived from the finalized state. What is reserved, registered
//! and activated determines what remains, in either direction, so any operator can resume and repeating a step has no
//! further effect.
//!
//! * Joining: `ReserveStake → RegisterValidator → ActivateValidator`, then any approval that the chain needs.
//! * Leaving: `DeactivateValidator → DeregisterValidator → ReleaseStake → CollectStake`. A Network's own validator
//!   stops after the second step.
//! * Moving to another node does both.

use bizra_proto::{
    capacity::Capacity,
    policy::{Admission, Policy},
};
use bizra_simplex::{Protocol, Thresholds, Version};
use bizra_transaction::{Address, Ballot};

use crate::{
    api::{Code, SagaStep},
    domain::conditions::Reason,
    ledger::OwnerView,
};

/// The owner's desired state on the chain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DesiredState<'a> {
    /// Validate with this node.
    Member {
        /// Its name.
        node: &'a str,
        /// The consensus key that the node reports. `None` until it reports one.
        key: Option<[u8; 32]>,
        /// Stake in base units.
        stake: u64,
    },
    /// Leave, and return the stake to the balance.
    Out,
    /// Leave, and keep the stake reserved for the next time that the validator joins.
    Standby,
}

/// The saga's next action.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Next {
    /// Send this transaction.
    Step(Operation),
    /// Send this transaction once the owner can pay for it.
    Short(Shortfall),
    /// Wait for a temporary condition to clear.
    Wait(Reason),
    /// Wait until the members' owners have approved this power.
    Approval(u64),
    /// Stop until a person intervenes.
    Stop(Reason),
    /// The desired state is reached.
    Done,
}

/// A transaction that costs more than the owner's balance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shortfall {
    /// The transaction.
    pub operation: Operation,
    /// The amount that the balance lacks, in base units.
    pub missing: u64,
}

impl Shortfall {
    /// Explains how to fund the owner.
    pub fn reason(&self, view: &OwnerView, owner: Address) -> Reason {
        let Self { operation, missing } = self;
        let unbonding = view.validator.unbonding.iter().map(|part| part.amount).fold(0, u64::saturating_add);
        let or_wait = if unbonding >= *missing && operation.step() == SagaStep::ReserveStake {
            format!(", or wait until its released stake of {unbonding} has unbonded")
        } else {
            String::new()
        };

        let message = format!(
            "the owner's account has {} and needs {} for {:?}; transfer at least {missing} to {}{or_wait}",
            view.balance,
            view.balance.saturating_add(*missing),
            operation.step(),
            owner.to_bech32m(),
        );
        Reason::new(Code::InsufficientBalance, message)
    }
}

/// A transaction without its terms and, if it needs one, without its key proof.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operation {
    /// Reserves this additional amount.
    Reserve(u64),
    /// Registers under the name of this node.
    Register(String),
    /// Activates with the node's key.
    Activate,
    /// Rotates to the node's key.
    Rotate,
    /// Leaves the set.
    Deactivate,
    /// Leaves the registry.
    Deregister,
    /// Starts unbonding this amount.
    Release(u64),
    /// Collects the unbonded stake.
    Collect,
    /// Casts a vote.
    Vote(Ballot),
    /// Casts a policy vote that includes a capacity.
    VoteCapacity(Policy, Capacity),
}

impl Operation {
    /// Its name in a status.
    pub fn step(&self) -> SagaStep {
        match self {
            Self::Reserve(_) => SagaStep::ReserveStake,
            Self::Register(_) => SagaStep::RegisterValidator,
            Self::Activate => SagaStep::ActivateValidator,
            Self::Rotate => SagaStep::RotateConsensusKey,
            Self::Deactivate => SagaStep::DeactivateValidator,
            Self::Deregister => SagaStep::DeregisterValidator,
            Self::Release(_) => SagaStep::ReleaseStake,
            Self::Collect => SagaStep::CollectStake,
            Self::Vote(Ballot::ApproveValidator { .. }) => SagaStep::ApproveValidator,
            Self::Vote(Ballot::UpdatePolicy(_)) | Self::VoteCapacity(..) => SagaStep::UpdatePolicy,
        }
    }
}

/// How to handle a transaction that the chain rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailureKind {
    /// The observed state was stale. The next reconcile decides again.
    Retry,
    /// The transaction will be rejected again until a person changes something.
    Definite,
}

/// Classifies a receipt's failure.
pub fn classify_failure(step: SagaStep, failure: &str) -> FailureKind {
    match failure {
        // The nonce was used elsewhere, the transaction or proof came too late, the block was busy, or the step was
        // already done.
        "BadNonce"
        | "Expired"
        | "StaleKeyProof"
        | "BlockBusy"
        | "AlreadyRegistered"
        | "AlreadyActive"
        | "NotActive"
        | "NotRegistered"
        | "StillValidating"
        | "TooManyReleases"
        | "InsufficientBalance" => FailureKind::Retry,
        // The funds moved between the read and the block.
        "InsufficientStake" if step == SagaStep::ReleaseStake => FailureKind::Retry,
        // The voter has left the set or the policy has changed. Neither is a fault of this validator.
        _ if step.is_ballot() => FailureKind::Retry,
        _ => FailureKind::Definite,
    }
}

/// Maximum number of concurrent unbonding entries per stake, as set by the chain.
const UNBONDING_MAX: usize = 32;

const INACTIVE: &str = "Inactive";
/// The chain's status for a validator that is in the set or queued for it.
pub const ACTIVE: &str = "Active";
/// The chain's status for a validator that signed two conflicting votes.
pub const JAILED: &str = "Jailed";

/// The next action for this owner. `fee` is offered with each transaction.
pub fn next(view: &OwnerView, owner: &[u8; 32], desired: &DesiredState<'_>, fee: u64) -> Next {
    let next = match desired {
        DesiredState::Member { node, key, stake } => toward_membership(view, owner, node, *key, *stake),
        DesiredState::Out | DesiredState::Standby if view.validator.registered => leave(view, owner),
        DesiredState::Out => return_stake(view, owner),
        DesiredState::Standby => Next::Done,
    };
    let Next::Step(operation) = next else { return next };

    let amount = if let Operation::Reserve(amount) = operation { amount } else { 0 };
    match amount.saturating_add(view.fee(owner, fee)).saturating_sub(view.balance) {
        0 => Next::Step(operation),
        missing => Next::Short(Shortfall { operation, missing }),
    }
}

/// True if a collection would pay out stake. The chain holds it back while the set has more power than the reserved
/// stake gives (E4), and the collection would be repeated without end.
fn can_collect(view: &OwnerView, owner: &[u8; 32]) -> bool {
    let validator = &view.validator;
    let has_matured = validator.unbonding.iter().any(|part| part.amount > 0 && part.epoch <= view.epoch_at_height());
    // Earlier node versions do not report the power that the stake gives.
    let is_bound = validator.power > 0 && view.member(owner).is_some_and(|member| member.power > validator.power);
    has_matured && !is_bound
}

fn toward_membership(view: &OwnerView, owner: &[u8; 32], node: &str, key: Option<[u8; 32]>, stake: u64) -> Next {
    let validator = &view.validator;
    if validator.status == JAILED {
        let message = "the validator is jailed for signing two conflicting votes, and its key can never vote again. Find the cause, acknowledge the jailing in the Network's spec.acknowledgedJailings, and delete this Validator";
        return Next::Stop(Reason::new(Code::Jailed, message));
    }
    if validator.registered && validator.node_name != node {
        // Leave first, so that the keys of both nodes are never in the set together.
        return leave(view, owner);
    }

    if validator.reserved_stake < stake {
        // Nodes admit a reservation only if the balance alone covers it.
        if can_collect(view, owner) {
            return Next::Step(Operation::Collect);
        }
        return Next::Step(Operation::Reserve(stake - validator.reserved_stake));
    }
    if !validator.registered {
        return Next::Step(Operation::Register(node.to_owned()));
    }

    let Some(key) = key else {
        // During a replacement, the registered name is not that of the awaited node.
        let message = "waiting for the validator's node to sync and report its key";
        return Next::Wait(Reason::new(Code::NodeNotReady, message));
    };
    match validator.status.as_str() {
        INACTIVE => return Next::Step(Operation::Activate),
        ACTIVE if validator.consensus_key != key => return Next::Step(Operation::Rotate),
        _ => {}
    }

    if validator.reserved_stake > stake {
        return release(view, owner, validator.reserved_stake - stake);
    }
    if can_collect(view, owner) {
        return Next::Step(Operation::Collect);
    }

    let member = view.member(owner);
    let power = validator.power;
    match member {
        // Earlier node versions do not report the power that the stake gives.
        Some(member) if member.consensus_key == key && (power == 0 || member.power == power) => Next::Done,
        _ => queued(view, member.map_or(0, |member| member.power), power),
    }
}

/// Explains why the validator set differs from the registry (E3, E4).
fn queued(view: &OwnerView, held: u64, power: u64) -> Next {
    let total: u128 = view.set.members.iter().map(|member| u128::from(member.power)).sum();
    let held = u128::from(held);
    let power = u128::from(power);
    let after = total.saturating_sub(held).saturating_add(power);
    if Thresholds::of(after).can_halt(power) && power * total > held * after {
        let message = format!(
            "the stake would give it power {power} of {after}, but no validator may reach a third; it keeps power {held} until the others have more; wait, or lower spec.stake"
        );
        return Next::Wait(Reason::new(Code::ShareTooLarge, message));
    }

    // Nodes that report no version have the rules of the first one.
    let version = Version(view.set.protocol_version).min(Protocol::LATEST.version());
    let rules = Protocol::known(version).unwrap_or(Protocol::V1).rules();
    let moved = power.abs_diff(held);
    if power > 0 && rules.change_limit(view.set.members.len(), total, after).can_halt(moved) {
        let message = format!(
            "the change moves power {moved} in a set of power {total}, but the chain never moves a third at once; change spec.stake in smaller steps, or else restart the chain with a new set (docs/runbooks/mass-loss.md)"
        );
        return Next::Wait(Reason::new(Code::ShareTooLarge, message));
    }

    if view.policy.admission == Admission::Approval && view.validator.power > view.validator.power_limit {
        return Next::Approval(view.validator.power);
    }
    let epoch = view.set.epoch.saturating_add(1);
    let message = format!(
        "its current power is {held}; the change takes effect in epoch {epoch}, or later while the changes queued before it and the validators on probation amount to a third of the power, or while its owner has no budget for an early epoch"
    );
    Next::Wait(Reason::new(Code::Queued, message))
}

/// Removes a registered validator from the set and then from the registry.
fn leave(view: &OwnerView, owner: &[u8; 32]) -> Next {
    if view.validator.status == ACTIVE {
        return Next::Step(Operation::Deactivate);
    }
    if view.may_vote(owner) {
        let epoch = view.set.epoch;
        let message = format!(
            "the validator can still vote (latest validator set: epoch {epoch}); it leaves in the first epoch whose changes stay below a third of the power and leave at least four validators"
        );
        return Next::Wait(Reason::new(Code::Leaving, message));
    }
    Next::Step(Operation::Deregister)
}

/// Releases stake. The chain limits the number of unbonding entries, and matured entries free their slots.
fn release(view: &OwnerView, owner: &[u8; 32], amount: u64) -> Next {
    if view.validator.unbonding.len() < UNBONDING_MAX || can_collect(view, owner) {
        return Next::Step(Operation::Release(amount));
    }
    let message =
        format!("{UNBONDING_MAX} stake releases are already unbonding; the next starts when one of them completes");
    Next::Wait(Reason::new(Code::Unbonding, message))
}

/// Returns the stake of an owner that has no registered validator to its balance.
fn return_stake(view: &OwnerView, owner: &[u8; 32]) -> Next {
    let validator = &view.validator;
    if validator.reserved_stake > 0 {
        return release(view, owner, validator.reserved_stake);
    }
    if can_collect(view, owner) {
        return Next::Step(Operation::Collect);
    }
    match validator.unbonding.iter().filter(|part| part.amount > 0).map(|part| part.epoch).max() {
        None => Next::Done,
        Some(last) => {
            let message = format!(
                "the stake returns to the balance after the unbonding period, in epoch {last} or later; the latest validator set is for epoch {}; to finish now and leave the stake for its owner to collect, set the Validator's spec.deletionPolicy to Abandon",
                view.set.epoch
            );
            Next::Wait(Reason::new(Code::Unbonding, message))
        }
    }
}

#[cfg(test)]
#[path = "saga_tests.rs"]
mod tests;
