//! Compares the chain's policy and capacity with the spec. Performs no I/O. The members' Validators cast the
//! votes (see [`ballots`]).

use bizra_proto::{
    capacity::{CAPACITY_PROTOCOL_VERSION, Capacity},
    policy::{POLICY_PROTOCOL_VERSION, Policy},
    v1::{NodeStatus, SyncState},
};

use super::observe::Observed;
use crate::{
    api::{Code, Network, NetworkSpec, Validator, condition::POLICY_APPLIED},
    controllers::validator::{ballots, rejection},
    domain::{
        conditions::{ConditionStatus, Reason, find},
        remote::reporters,
    },
    ledger::{agreed, majority_weights, read_capacity, read_policy},
};

/// What validators with more than a third of the power report.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct InForce {
    pub(super) policy: Policy,
    pub(super) capacity: Capacity,
    protocol_version: u32,
    total_power: u64,
}

impl InForce {
    /// True if the spec differs in a setting on which owners can vote.
    pub(super) fn needs_votes(self, spec: &NetworkSpec) -> bool {
        self.protocol_version >= POLICY_PROTOCOL_VERSION && self.policy != spec.policy(self.policy.minimum_fee)
            || self.protocol_version >= CAPACITY_PROTOCOL_VERSION && self.missing_capacity(spec).is_some()
    }

    /// The spec's capacity, if the chain has another.
    fn missing_capacity(self, spec: &NetworkSpec) -> Option<Capacity> {
        spec.capacity().filter(|wanted| *wanted != self.capacity)
    }
}

/// The policy in force, if enough validators agree on it.
pub(super) fn in_force(observed: &Observed) -> Option<InForce> {
    let polled = || observed.statuses.values().filter_map(|reported| reported.status());
    let total_power = polled().map(|status| status.total_power).max()?;
    let report = |status: &NodeStatus| {
        let policy = read_policy(status.policy.as_ref())?;
        let capacity = read_capacity(status.capacity.as_ref())?;
        Some((status.power, InForce { policy, capacity, protocol_version: status.protocol_version, total_power }))
    };

    let reporters = reporters(&observed.nodes.iter().collect::<Vec<_>>(), &observed.statuses);
    let own = reporters.into_iter().map(|(_, status)| status).filter(|status| status.sync_state() == SyncState::InSync);
    let own: Vec<InForce> = own.filter_map(report).map(|(_, in_force)| in_force).collect();
    if !own.is_empty() {
        let (weight, total) = majority_weights(own.len());
        return agreed(own.into_iter().map(|in_force| (weight, in_force)).collect(), total).ok();
    }

    agreed(polled().filter(|status| status.protocol_version > 0).filter_map(report).collect(), total_power).ok()
}

/// Computes the `PolicyApplied` condition. It does not affect `Ready`, because the chain runs under either policy.
pub(super) fn condition(
    network: &Network,
    observed: &Observed,
    in_force: Option<InForce>,
) -> (ConditionStatus, Reason) {
    let Some(in_force @ InForce { policy, capacity, protocol_version, total_power }) = in_force else {
        return last_known(network);
    };
    let wanted = network.spec.policy(policy.minimum_fee);
    let missing = in_force.missing_capacity(&network.spec);
    if policy == wanted && missing.is_none() {
        return applied(policy, &network.spec);
    }

    let voters = observed.validators.iter().filter(|validator| {
        network.metadata.name.as_ref() == Some(&validator.spec.network_ref.name) && ballots::has_key(validator)
    });
    let power = |validator: &Validator| validator.status.as_ref()?.power.as_ref()?.parse::<u64>().ok();
    let held = voters.clone().filter_map(power).map(u128::from).sum();

    let admission = wanted.admission.name().to_lowercase();
    let options = missing.map_or_default(capacity_options);
    let arguments = format!("approve-policy --admission {admission} --minimum-fee {}{options}", wanted.minimum_fee);

    let needed = if missing.is_some() { CAPACITY_PROTOCOL_VERSION } else { POLICY_PROTOCOL_VERSION };
    let cause = if protocol_version < needed {
        let message = format!(
            "a change requires protocol version {needed}, and the chain runs version {protocol_version}; set spec.image to an image that supports it, which the chain adopts in the epoch after more than two thirds of the power run it"
        );
        Reason::new(Code::ProtocolTooOld, message)
    } else if let Some(suspension) = ballots::suspension(network) {
        suspension
    } else if let Some(rejection) = rejection::of_votes(voters) {
        rejection
    } else if let Some(remedy) = ballots::outside_votes(held, total_power.into(), &arguments) {
        Reason::new(Code::AwaitingApproval, remedy)
    } else {
        let message =
            "the operator votes with the members' owner keys; the change takes effect with the next validator set";
        Reason::new(Code::Approving, message)
    };

    let message = format!(
        "the chain has {}, but the spec has {}: {}",
        describe(policy, missing.and(Some(capacity))),
        describe(wanted, missing),
        cause.message
    );
    (ConditionStatus::False, Reason { message, ..cause })
}

fn capacity_options(Capacity { entry_price, entries_max, asset_creators }: Capacity) -> String {
    let creators = asset_creators.name().to_lowercase();
    format!(" --entry-price {entry_price} --entries-max {entries_max} --asset-creators {creators}")
}

fn applied(policy: Policy, spec: &NetworkSpec) -> (ConditionStatus, Reason) {
    let settings = describe(policy, spec.capacity());
    (ConditionStatus::True, Reason::new(Code::PolicyInForce, format!("the chain has {settings}")))
}

/// The condition according to the previous status. The policy rarely changes, so an operator that has not polled the
/// nodes yet, or cannot reach them, keeps reporting it.
fn last_known(network: &Network) -> (ConditionStatus, Reason) {
    let spec = &network.spec;
    let old = network.status.as_ref();
    if let Some(old) = old
        && let Some(fee) = old.minimum_fee.as_ref().and_then(|fee| fee.parse().ok())
        && old.admission == Some(spec.admission)
        && spec.policy(fee).minimum_fee == fee
        && spec.capacity().is_none_or(|wanted| old.capacity == Some(wanted.into()))
    {
        return applied(spec.policy(fee), spec);
    }

    let previous = old.and_then(|old| find(&old.conditions, POLICY_APPLIED));
    if let Some(previous) = previous
        && previous.status == "False"
        && previous.observed_generation == network.metadata.generation
    {
        return (ConditionStatus::False, Reason::new(Code::of(&previous.reason), &previous.message));
    }
    let message = "validators with more than a third of the power have not reported the same policy";
    (ConditionStatus::Unknown, Reason::new(Code::ChainSilent, message))
}

fn describe(policy: Policy, capacity: Option<Capacity>) -> String {
    let capacity = capacity.map_or_default(|capacity| format!(" ({capacity})"));
    format!("admission by {} and a minimum fee of {}{capacity}", policy.admission, policy.minimum_fee)
}

#[cfg(test)]
#[path = "policy_tests.rs"]
mod tests;
