//! Effects: changes made by a block that its transactions do not imply. The event log stores them, because they cannot
//! be derived from the blocks afterwards.

use bizra_proto::capacity::Capacity;
use bizra_proto::parameters::Parameters;
use bizra_proto::policy::Policy;
use bizra_simplex::types::Digest;
use bizra_transaction::{Address, AssetId, Equivocation, Operation};

use crate::failure::Failure;
use crate::validator::{CutoffOutcome, Member, Registry, Report, SideEffects, StakeTotals};

/// When in a block something happened.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Moment {
    /// Before the first transaction, when the block's own reports are processed.
    BeforeTransactions,
    /// During the transaction with this receipt index.
    With(u32),
    /// After the last transaction: the cut-off of an epoch.
    AfterTransactions,
}

/// A change that cannot be derived from the transactions alone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// The transaction paid less than the fee that it signed (A9). It precedes the other effects.
    FeePaid {
        /// Base units, without the charge for entries.
        amount: u64,
    },
    /// An atomic transaction failed.
    ActionFailed {
        /// Index of the action that failed.
        action: u8,
    },
    /// The transaction's sender paid the fee pool for new state entries. It precedes the actions' effects.
    EntriesCharged {
        /// Base units, above 0.
        amount: u64,
    },
    /// An atomic transaction created an asset.
    AssetCreated {
        /// Its number.
        asset: AssetId,
    },
    /// Unbonded stake was returned to the balance of the transaction's sender.
    StakePaidOut {
        /// Base units, above 0.
        amount: u64,
    },
    /// The transaction's sender released stake.
    StakeMatures {
        /// The epoch from which it is paid out.
        epoch: u64,
    },
    /// The validator that the transaction registers displaced one that was never active.
    RegistrationDisplaced {
        /// Its owner, who keeps the stake.
        owner: Address,
    },
    /// A validator that equivocated was jailed.
    ValidatorJailed {
        /// Its owner.
        owner: Address,
        /// The key that equivocated.
        consensus_key: [u8; 32],
        /// Amount slashed from the stake, in base units.
        slashed: u64,
        /// The part of `slashed` that was reserved; the rest was unbonding. Earlier versions did not record it.
        slashed_reserved: Option<u64>,
    },
    /// A block reported a validator that was not jailed.
    ReportRefused {
        /// Its owner.
        owner: Address,
        /// The key that the report is about.
        consensus_key: [u8; 32],
        /// Why it was not jailed.
        failure: Failure,
    },
    /// Parameters approved by more than two thirds of the power take effect.
    ParametersUpdated(Parameters),
    /// A policy approved by more than two thirds of the power takes effect.
    PolicyUpdated(Policy),
    /// A capacity approved by more than two thirds of the power takes effect.
    CapacityUpdated(Capacity),
    /// A power limit approved by more than two thirds of the power takes effect.
    PowerLimitUpdated {
        /// The owner whose validator it limits.
        owner: Address,
        /// The limit.
        power_max: u64,
    },
    /// A validator was deactivated because it missed all its turns on probation.
    ProbationFailed {
        /// Its owner.
        owner: Address,
    },
    /// The validator set of the next epoch was chosen, either at this cut-off or by the first block of a chain restart.
    ValidatorSetChosen {
        /// The epoch in which they will vote.
        epoch: u64,
        /// Hash of the set, which the boundary header will contain.
        hash: Digest,
        /// Number of members.
        members: u16,
        /// Total voting power.
        power: u64,
        /// Owners whose change is deferred to a later epoch.
        waiting: Vec<Address>,
        /// The members, in index order. Earlier versions did not record them.
        named: Vec<Member>,
    },
}

/// Derives the effects of an applied operation from its notes and from the totals before and after it.
pub(super) fn of_operation(
    operation: &Operation,
    before: StakeTotals,
    after: StakeTotals,
    notes: SideEffects,
    registry: &Registry,
) -> Vec<Effect> {
    let effect = match operation {
        Operation::ReserveStake { amount } => {
            paid_out(before.staked.saturating_add(*amount).saturating_sub(after.staked))
        }
        Operation::ReleaseStake { .. } => paid_out(before.staked.saturating_sub(after.staked)),
        Operation::ReportEquivocation(evidence) => {
            signer_of(evidence, registry).map(|member| Effect::ValidatorJailed {
                owner: member.owner,
                consensus_key: evidence.public_key,
                slashed: after.slashed.saturating_sub(before.slashed),
                slashed_reserved: Some(notes.slashed_reserved),
            })
        }
        Operation::RegisterValidator { .. } => notes.displaced.map(|owner| Effect::RegistrationDisplaced { owner }),
        Operation::DeregisterValidator
        | Operation::ActivateValidator(_)
        | Operation::DeactivateValidator
        | Operation::RotateConsensusKey(_)
        | Operation::UpdateParameters(_) => None,
    };

    let matures = notes.matures.map(|epoch| Effect::StakeMatures { epoch });
    matures.into_iter().chain(effect).collect()
}

fn paid_out(amount: u64) -> Option<Effect> {
    (amount > 0).then_some(Effect::StakePaidOut { amount })
}

/// Returns the member that signed both votes.
fn signer_of<'r>(evidence: &Equivocation, registry: &'r Registry) -> Option<&'r Member> {
    let (vote, _) = &evidence.first;
    let set = registry.set(vote.epoch.0)?;
    set.members.iter().find(|member| member.consensus_key == evidence.public_key)
}

/// Returns the effect of an equivocation report in a block.
pub(super) fn of_report(report: Report) -> Effect {
    let Report { owner, consensus_key, slashed, slashed_reserved, failure } = report;
    match failure {
        None => Effect::ValidatorJailed { owner, consensus_key, slashed, slashed_reserved: Some(slashed_reserved) },
        Some(failure) => Effect::ReportRefused { owner, consensus_key, failure },
    }
}

/// The chain-wide values that a cut-off may change by the owners' votes.
#[derive(Clone, Copy)]
pub(super) struct VotedValues {
    parameters: Parameters,
    policy: Policy,
    capacity: Capacity,
}

impl VotedValues {
    /// Returns the values in force.
    pub(super) fn of(registry: &Registry) -> Self {
        Self { parameters: *registry.parameters(), policy: registry.policy(), capacity: registry.capacity() }
    }
}

/// Returns the effects of the cut-off at `height`. `before` holds the values in force before the cut-off.
pub(super) fn of_cutoff(
    before: VotedValues,
    registry: &Registry,
    height: u64,
    CutoffOutcome { waiting, limits, failed_probation }: CutoffOutcome,
) -> impl Iterator<Item = Effect> {
    let VotedValues { parameters, policy, capacity } = VotedValues::of(registry);
    let updates = [
        (parameters != before.parameters).then_some(Effect::ParametersUpdated(parameters)),
        (policy != before.policy).then_some(Effect::PolicyUpdated(policy)),
        (capacity != before.capacity).then_some(Effect::CapacityUpdated(capacity)),
    ];

    updates
        .into_iter()
        .flatten()
        .chain(limits.into_iter().map(|(owner, power_max)| Effect::PowerLimitUpdated { owner, power_max }))
        .chain(failed_probation.into_iter().map(|owner| Effect::ProbationFailed { owner }))
        .chain(of_set(registry, height, waiting))
}

/// Returns the effect for the validator set that was chosen at `height`.
pub fn of_set(registry: &Registry, height: u64, waiting: Vec<Address>) -> Option<Effect> {
    registry.set_at_cutoff(height).map(|set| Effect::ValidatorSetChosen {
        epoch: set.epoch,
        hash: set.hash(),
        members: set.members.len() as u16,
        power: set.total_power(),
        waiting,
        named: set.members.clone(),
    })
}
