//! The changes that owners have requested, and those that a cut-off has made.

use std::collections::BTreeSet;

use bizra_ledger::{Ballots, Member, Probation, Validator, ValidatorSetRecord, ValidatorStatus};
use bizra_proto::policy::Admission;
use bizra_simplex::Protocol;

use crate::accounts::{ACCOUNTS, account_of, address};
use crate::ledger::{Ledger, STAKE_PER_POWER};

/// No member may leave a set of this size (E4).
const MEMBERS_MIN: usize = 4;

/// An owner's request for a change.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Request {
    pub(super) owner: usize,
    /// The height of the request.
    queued_at: u64,
    /// It removes a member or replaces its key.
    pub(super) is_repair: bool,
}

/// The key and the power with which a validator votes.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Seat {
    key: [u8; 32],
    power: u64,
}

fn seat_in(set: &ValidatorSetRecord, owner: usize) -> Option<Seat> {
    set.of_owner(&address(owner)).map(|member| Seat { key: member.consensus_key, power: member.power })
}

fn owner_of(member: &Member) -> Option<usize> {
    account_of(member.owner)
}

/// Returns the owners whose seats differ between two sets.
pub(super) fn changed_owners(before: &ValidatorSetRecord, after: &ValidatorSetRecord) -> BTreeSet<usize> {
    let owners = before.members.iter().chain(&after.members).filter_map(owner_of);
    owners.filter(|owner| seat_in(before, *owner) != seat_in(after, *owner)).collect()
}

/// Returns the owners whose key differs between two sets. No quorum imposes such a change.
pub(super) fn rotated_owners(before: &ValidatorSetRecord, after: &ValidatorSetRecord) -> BTreeSet<usize> {
    let keys = |owner: usize| seat_in(before, owner).zip(seat_in(after, owner));
    let is_rotated = |owner: &usize| keys(*owner).is_some_and(|(old, new)| old.key != new.key);
    changed_owners(before, after).into_iter().filter(is_rotated).collect()
}

/// Returns a reason for which a checkpoint must be a cut-off that no budget pays for.
pub(super) fn free_cause(latest: &ValidatorSetRecord, ledger: &Ledger) -> Option<&'static str> {
    let members = || latest.members.iter().filter_map(|member| Some((owner_of(member)?, member.power)));
    let is_jailed = |owner: usize| ledger.validator(owner).is_some_and(|known| known.status == ValidatorStatus::Jailed);
    if members().any(|(owner, _)| is_jailed(owner)) {
        return Some("a member is jailed");
    }

    let has_quorum = |votes_for: &dyn Fn(&Ballots) -> bool| {
        let power: u64 =
            members().filter(|(owner, _)| votes_for(&ledger.ballots(*owner))).map(|(_, power)| power).sum();
        3 * power > 2 * latest.total_power()
    };
    for Ballots { policy, approvals, .. } in members().map(|(owner, _)| ledger.ballots(owner)) {
        let adopts_policy = policy.is_some() && has_quorum(&|other| other.policy == policy);
        if adopts_policy || approvals.iter().any(|vote| has_quorum(&|other| other.approvals.contains(vote))) {
            return Some("a vote has a quorum");
        }
    }

    // Members on probation can delay an expulsion (E8).
    let are_proven = members().all(|(owner, _)| ledger.standing(owner).probation == Probation::None);
    let may_leave =
        |(owner, power): (usize, u64)| ledger.standing(owner).power_limit == 0 && 3 * power < latest.total_power();
    (ledger.policy().admission == Admission::Approval && are_proven && members().any(may_leave))
        .then_some("a member is expelled")
}

/// Returns requests that a cut-off would certainly apply if each were the only one.
pub(super) fn fitting_requests(latest: &ValidatorSetRecord, ledger: &Ledger) -> Vec<Request> {
    let is_jailed = |owner: usize| ledger.validator(owner).is_some_and(|known| known.status == ValidatorStatus::Jailed);
    // A jailed member always leaves, and other changes may not fit beside it.
    let has_jailed = latest.members.iter().filter_map(owner_of).any(is_jailed);

    let request_of = |owner: usize| {
        let validator = ledger.validator(owner)?;
        let now = seat_in(latest, owner);
        let wanted = wanted_seat(owner, &validator, ledger);

        let is_due = now != wanted && if has_jailed { is_jailed(owner) } else { fits(owner, wanted, latest, ledger) };
        let is_repair = now.is_some_and(|now| wanted.is_none_or(|wanted| wanted.key != now.key));
        is_due.then_some(Request { owner, queued_at: validator.queued_at, is_repair })
    };
    ACCOUNTS.filter_map(request_of).collect()
}

/// Returns the seat that an owner has requested, paid for and been approved for.
fn wanted_seat(owner: usize, validator: &Validator, ledger: &Ledger) -> Option<Seat> {
    let paid = validator.granted_power + ledger.stake(owner).reserved / STAKE_PER_POWER;
    let power = match ledger.policy().admission {
        Admission::Approval => paid.min(ledger.standing(owner).power_limit),
        Admission::Stake => paid,
    };

    let key = validator.consensus_key?;
    (validator.status == ValidatorStatus::Active && power > 0).then_some(Seat { key, power })
}

/// Returns true if the change keeps the limits of E3, E4 and E8, without the exceptions for a set that exceeds them.
fn fits(owner: usize, wanted: Option<Seat>, latest: &ValidatorSetRecord, ledger: &Ledger) -> bool {
    let now = seat_in(latest, owner);
    let old_power = now.map_or(0, |seat| seat.power);
    let new_power = wanted.map_or(0, |seat| seat.power);
    let keeps_key = now.map(|seat| seat.key) == wanted.map(|seat| seat.key);
    let moved = if keeps_key { old_power.abs_diff(new_power) } else { old_power.max(new_power) };
    let new_total = latest.total_power() - old_power + new_power;

    let is_on_probation = |account: usize| ledger.standing(account).probation != Probation::None;
    let all_serve = ledger.protocol() >= Protocol::V8 || ledger.policy().admission == Admission::Stake;
    let mut unproven = if (now.is_none() && all_serve) || is_on_probation(owner) { new_power } else { 0 };
    let mut largest = new_power;
    for other in latest.members.iter().filter(|member| member.owner != address(owner)) {
        unproven += if owner_of(other).is_some_and(is_on_probation) { other.power } else { 0 };
        largest = largest.max(other.power);
    }

    (wanted.is_some() || latest.members.len() > MEMBERS_MIN)
        && 3 * moved < latest.total_power().min(new_total)
        && 3 * largest.max(unproven) < new_total
}
