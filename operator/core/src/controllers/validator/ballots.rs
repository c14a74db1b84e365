//! Decides how a member's owner votes: for the Network's policy, and for the power of the network's Validators and
//! members. Performs no I/O.
//!
//! A Validator signs only with its own owner's key. A candidate publishes its request in its status, and each member's
//! Validator casts that member's vote as one more step of its own saga. Every account therefore has one writer and one
//! pending transaction, and a vote never competes with a stake transaction for a nonce. Like the other steps, votes are
//! derived from the finalized state.

use std::sync::Arc;

use bizra_proto::{
    capacity::CAPACITY_PROTOCOL_VERSION,
    policy::{Admission, POLICY_PROTOCOL_VERSION},
    v1::GetValidatorResponse,
};
use bizra_simplex::Thresholds;
use bizra_transaction::{Address, Ballot};

use super::{
    observe::known_address,
    rejection,
    saga::{self, Operation},
};
use crate::{
    api::{Code, MemberSpec, Network, Reconciliation, Validator, condition},
    controllers::jailings,
    domain::conditions::{Reason, find},
    ledger::OwnerView,
};

/// Maximum number of pending approvals per voter, as set by the chain. A further one would replace the oldest.
const APPROVALS_MAX: usize = 16;

/// The power limit that a Validator's owner should have, given its record on the chain.
///
/// Only a validator that is active exactly as specified is approved, so an owner cannot obtain more power by staking
/// outside the operator. Deregistering deletes the limit, but votes cast before may still restore it, so a deleted
/// Validator asks for zero. No other does, because that would expel it even from a set of four (E4).
fn wanted_limit(validator: &Validator, record: &GetValidatorResponse) -> Option<u64> {
    if validator.metadata.deletion_timestamp.is_some() {
        return (!record.registered).then_some(0);
    }
    let is_as_specified = record.status == saga::ACTIVE
        && record.node_name == validator.spec.node_ref.name
        && validator.spec.stake.parse() == Ok(record.reserved_stake);
    (is_as_specified && record.power > 0).then_some(record.power)
}

/// True if the latest set is newer than the owner's record, and shows that the wanted power has been approved since.
fn is_approved_since(view: &OwnerView, owner: Address, record: &GetValidatorResponse, wanted: u64) -> bool {
    view.set.cutoff > view.height
        && wanted > record.power_limit
        && view.member(&owner.0).is_some_and(|member| member.power == wanted)
}

/// The value for `status.requestedPowerLimit`.
pub fn request(validator: &Validator, owner: Address, view: &OwnerView) -> Option<u64> {
    if view.policy.admission != Admission::Approval {
        return None;
    }

    let record = &view.validator;
    let wanted = wanted_limit(validator, record)?;
    // Zero stays requested, because members may have pending votes to withdraw.
    let is_open = wanted != record.power_limit || wanted == 0;
    (is_open && !is_approved_since(view, owner, record, wanted)).then_some(wanted)
}

/// The Validators that request a power limit, and their owners.
pub fn candidates(peers: &[Arc<Validator>]) -> impl Iterator<Item = (Address, &Validator)> {
    peers.iter().filter_map(|peer| {
        peer.status.as_ref()?.requested_power_limit.as_ref()?;
        Some((known_address(peer)?, peer.as_ref()))
    })
}

/// The owners in `spec.members` and their power limits. The owner of a Validator is approved through that instead, so
/// all members can share one list.
pub fn members(network: &Network, peers: &[Arc<Validator>]) -> impl Iterator<Item = (Address, u64)> {
    let members = network.spec.members.iter().filter_map(MemberSpec::parse);
    members.filter(|(owner, _)| peers.iter().all(|peer| known_address(peer) != Some(*owner)))
}

/// Why the operator casts no votes on this network.
pub fn suspension(network: &Network) -> Option<Reason> {
    let paused = || {
        Reason::new(
            Code::Paused,
            "the operator does not vote while the Network is paused; set its spec.reconciliation to Active",
        )
    };
    (network.spec.reconciliation == Reconciliation::Paused).then(paused).or_else(|| jailings::suspension_of(network))
}

/// The next vote of this owner. Without a pending vote, a member stands for the value in force, and a vote for that
/// value withdraws a pending one.
pub fn next(view: &OwnerView, owner: &[u8; 32], network: &Network, peers: &[Arc<Validator>]) -> Option<Operation> {
    // The version's first epoch begins a few blocks after its set is computed. Nodes reject the vote until then, and it
    // is resubmitted.
    if view.member(owner).is_none()
        || view.set.protocol_version < POLICY_PROTOCOL_VERSION
        || suspension(network).is_some()
    {
        return None;
    }

    let policy = network.spec.policy(view.policy.minimum_fee);
    if view.set.protocol_version >= CAPACITY_PROTOCOL_VERSION
        && let Some(capacity) = network.spec.capacity()
        && view.validator.capacity_vote.as_ref().map_or(view.capacity != capacity, |vote| *vote != capacity.into())
    {
        return Some(Operation::VoteCapacity(policy, capacity));
    }
    if view.validator.policy_vote.as_ref().map_or(view.policy != policy, |vote| *vote != policy.into()) {
        return Some(Operation::Vote(Ballot::UpdatePolicy(policy)));
    }

    if view.policy.admission != Admission::Approval {
        return None;
    }
    next_approval(view, network, peers)
}

/// The next vote of this owner on the power limit of another.
fn next_approval(view: &OwnerView, network: &Network, peers: &[Arc<Validator>]) -> Option<Operation> {
    let pending =
        |owner: Address| view.validator.approvals.iter().find(|vote| vote.owner == owner.0).map(|vote| vote.power_max);

    // The request only selects a Validator. The limit comes from its spec and the chain.
    let own =
        candidates(peers).filter_map(|(owner, peer)| Some((owner, wanted_limit(peer, view.candidates.get(&owner)?)?)));
    let open = own.chain(members(network, peers)).filter(|&(owner, wanted)| {
        view.candidates.get(&owner).is_some_and(|record| {
            !is_approved_since(view, owner, record, wanted)
                && (wanted != record.power_limit || pending(owner).is_some())
        })
    });

    let (owner, power_max) = open.take(APPROVALS_MAX).find(|(owner, wanted)| pending(*owner) != Some(*wanted))?;
    Some(Operation::Vote(Ballot::ApproveValidator { owner, power_max }))
}

/// True if the operator could sign for this Validator's owner at the last check.
pub fn has_key(validator: &Validator) -> bool {
    let signs = validator.status.as_ref().and_then(|status| find(&status.conditions, condition::KEY_REPLACEABLE));
    // Votes are free.
    signs.is_some_and(|signs| signs.status == "True" || signs.reason == Code::InsufficientBalance)
}

/// What other owners must do if the operator's owners, with power `held` of `total`, cannot decide a vote.
pub fn outside_votes(held: u128, total: u128, arguments: &str) -> Option<String> {
    let missing = Thresholds::of(total).needed().checked_sub(held).filter(|missing| *missing > 0)?;
    Some(format!(
        "the owner keys that the operator can read have power {held} of {total}, and more than two thirds must vote; other owners with power of at least {missing} must each run: bizra-node validator {arguments}"
    ))
}

/// Explains what the approval of this owner's power is waiting for.
pub fn awaited(view: &OwnerView, owner: Address, power: u64, network: &Network, peers: &[Arc<Validator>]) -> Reason {
    if let Some(reason) = suspension(network).or_else(|| rejection::of_votes(peers.iter().map(Arc::as_ref))) {
        return reason;
    }

    let voters: Vec<Address> =
        peers.iter().filter(|peer| has_key(peer)).filter_map(|peer| known_address(peer)).collect();
    let mut held = 0;
    let mut total = 0;
    for member in &view.set.members {
        total += u128::from(member.power);
        if voters.iter().any(|voter| member.owner == voter.0) {
            held += u128::from(member.power);
        }
    }

    match outside_votes(held, total, &format!("approve {owner} --power {power}")) {
        Some(remedy) if network.spec.peering.is_some() => {
            let entry = format!("{{owner: {}, powerMax: {power}}}", owner.to_bech32m());
            let message =
                format!("power {power} needs approval; ask the other members to add {entry} to spec.members; {remedy}");
            Reason::new(Code::AwaitingApproval, message)
        }
        Some(remedy) => Reason::new(Code::AwaitingApproval, format!("power {power} needs approval; {remedy}")),
        None => Reason::new(
            Code::Approving,
            format!(
                "the operator votes for power {power} with the members' owner keys; the approval takes effect with the next validator set"
            ),
        ),
    }
}

#[cfg(test)]
#[path = "ballots_tests.rs"]
mod tests;
