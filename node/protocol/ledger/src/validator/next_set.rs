//! Computes the next epoch's validator set from the current set and the pending changes (E3, E4). Pure.
//!
//! What a jailing or a quorum imposes comes first. Jailed members leave, and so do expelled ones while all of them
//! together have less than a third of the old power. Lower power limits follow, and then the owners' requests by rank
//! and age. Each of these is applied as long as:
//! - all changes together stay below a third of both the old and the new total power, or of the new total alone if the
//!   set has fewer than four members (E3);
//! - no member leaves a set of four or fewer, and no member reaches a third of the power (E4);
//! - members on probation together stay below a third of the power (E8).
//!
//! A change that does not fit stays queued for the next epoch. A network that started with fewer than four validators,
//! or with a validator that holds a third, keeps running and may grow: E4 and E8 forbid only changes for the worse.

use std::collections::BTreeSet;

use bizra_proto::ceremony::VALIDATORS_MAX;
use bizra_simplex::planted::{Bug, planted};
use bizra_simplex::{Rules, Thresholds, VALIDATORS_MIN};

use super::record::{Member, ValidatorSetRecord};
use bizra_transaction::Address;

/// The next set, and the changes that remain queued.
pub(super) struct NextMembers {
    /// Members of the next set.
    pub(super) members: Vec<Member>,
    /// Owners whose request is applied.
    pub(super) served: Vec<Address>,
    /// Owners whose change waits.
    pub(super) queued: Vec<Address>,
}

/// The changes that no owner has requested.
#[derive(Default)]
pub(super) struct Imposed {
    pub(super) jailed: BTreeSet<Address>,
    /// The members with more power than a quorum allows them, and their limits. A limit of zero expels.
    pub(super) limits: Vec<(Address, u64)>,
}

/// The membership that an owner requests. `member` is `None` if the validator should not be in the set.
pub(super) struct RequestedChange {
    pub(super) owner: Address,
    pub(super) queued_at: u64,
    pub(super) member: Option<Member>,
    /// The validator is on probation, or will be if it joins.
    pub(super) on_probation: bool,
    /// The lowest rank goes first. A request without one waits for a later cut-off.
    pub(super) rank: Option<u64>,
}

fn total_power(members: &[Member]) -> u128 {
    members.iter().map(|member| u128::from(member.power)).sum()
}

/// The power that a change moves: the full power if the key changes, otherwise the difference.
fn moved_power(old: Option<&Member>, new: Option<&Member>) -> u128 {
    match (old, new) {
        (None, None) => 0,
        (Some(member), None) | (None, Some(member)) => member.power.into(),
        (Some(old), Some(new)) if old.consensus_key == new.consensus_key => old.power.abs_diff(new.power).into(),
        (Some(old), Some(new)) => old.power.max(new.power).into(),
    }
}

/// True if the selected members together hold less than a third of the power, or no larger share than before.
fn gains_no_third(before: &[Member], after: &[Member], selected: impl Fn(&Member) -> bool) -> bool {
    let held_by = |members: &[Member]| -> u128 {
        members.iter().filter(|member| selected(member)).map(|member| u128::from(member.power)).sum()
    };
    let held_after = held_by(after);
    let holds_a_third = Thresholds::of(total_power(after)).can_halt(held_after);
    // The products compare the two shares without a division.
    !holds_a_third || held_after * total_power(before) <= held_by(before) * total_power(after)
}

/// True if the change brings no single member to a third of the power (E4).
fn limits_each_member(before: &[Member], after: &[Member]) -> bool {
    after.iter().all(|each| gains_no_third(before, after, |member| member.owner == each.owner))
        || planted(Bug::ThirdHeld)
}

/// True if the change does not bring the members on probation to a third of the power (E8).
fn limits_probation(before: &[Member], after: &[Member], on_probation: &BTreeSet<Address>) -> bool {
    gains_no_third(before, after, |member| on_probation.contains(&member.owner)) || planted(Bug::ProbationUncapped)
}

/// The next set while the changes are applied.
struct Draft<'a> {
    current: &'a ValidatorSetRecord,
    on_probation: BTreeSet<Address>,
    rules: Rules,
    members: Vec<Member>,
    /// The power that the changes so far have moved.
    moved: u128,
}

impl Draft<'_> {
    fn member(&self, owner: Address) -> Option<&Member> {
        self.members.iter().find(|member| member.owner == owner)
    }

    /// Returns the members after a change, and the power that all changes would then have moved.
    fn with(&self, owner: Address, member: Option<Member>) -> (Vec<Member>, u128) {
        let moved = self.moved + moved_power(self.member(owner), member.as_ref());
        let mut members = self.members.clone();
        match (members.iter().position(|member| member.owner == owner), member) {
            (Some(position), Some(member)) => members[position] = member,
            (Some(position), None) => drop(members.remove(position)),
            (None, Some(member)) => members.push(member),
            (None, None) => {}
        }
        (members, moved)
    }

    fn remove_jailed(&mut self, jailed: &BTreeSet<Address>) {
        self.members.retain(|member| !jailed.contains(&member.owner) || planted(Bug::JailedStays));
        if self.members.is_empty() {
            // Every member is jailed. That cannot happen, because jailing stops before a third of the power (E4). If it
            // did, keeping the set would be better than a network without validators.
            self.members.clone_from(&self.current.members);
        }
        self.moved = total_power(&self.current.members) - total_power(&self.members);
    }

    /// Removes a member from a set of any size, unless that reaches a third of the old power (E4).
    fn expel(&mut self, owner: Address) {
        let (members, moved) = self.with(owner, None);
        let within_a_third =
            !Thresholds::of(total_power(&self.current.members)).can_halt(moved) || planted(Bug::ExpulsionsUnbounded);
        if within_a_third && limits_probation(&self.members, &members, &self.on_probation) {
            self.members = members;
            self.moved = moved;
        }
    }

    /// Applies a change if it keeps all limits. Returns false otherwise.
    fn change(&mut self, owner: Address, member: Option<Member>) -> bool {
        let (members, moved) = self.with(owner, member);
        let new_total = total_power(&members);

        let limit = self.rules.change_limit(self.current.members.len(), total_power(&self.current.members), new_total);
        let within_a_third = !limit.can_halt(moved) || planted(Bug::ChangeUnbounded);
        let keeps_enough_members = members.len() >= self.members.len() || members.len() >= VALIDATORS_MIN;
        let is_valid_set = members.len() <= VALIDATORS_MAX && i64::try_from(new_total).is_ok();
        let is_allowed = within_a_third
            && keeps_enough_members
            && is_valid_set
            && limits_probation(&self.members, &members, &self.on_probation)
            && limits_each_member(&self.members, &members);

        if is_allowed {
            self.members = members;
            self.moved = moved;
        }
        is_allowed
    }
}

/// Applies the imposed changes to the current set, and then each wanted change that stays within the limits.
pub(super) fn next_members(
    current: &ValidatorSetRecord,
    imposed: &Imposed,
    mut wanted: Vec<RequestedChange>,
    rules: Rules,
) -> NextMembers {
    let on_probation = wanted.iter().filter(|change| change.on_probation).map(|change| change.owner).collect();
    let mut draft = Draft { current, on_probation, rules, members: current.members.clone(), moved: 0 };

    draft.remove_jailed(&imposed.jailed);
    for &(owner, _) in imposed.limits.iter().filter(|(_, limit)| *limit == 0) {
        draft.expel(owner);
    }
    // A limit applies apart from its owner's request, which the owner could choose so that it never fits.
    for &(owner, power) in imposed.limits.iter().filter(|(_, limit)| *limit > 0) {
        if let Some(member) = draft.member(owner).cloned() {
            draft.change(owner, Some(Member { power, ..member }));
        }
    }

    let mut served = Vec::new();
    let mut queued = Vec::new();
    wanted.sort_by_key(|change| (change.rank, change.queued_at, change.owner));
    for RequestedChange { owner, member, rank, .. } in wanted {
        if draft.member(owner) == member.as_ref() {
            continue;
        }
        if rank.is_some() && draft.change(owner, member) {
            served.push(owner);
        } else {
            queued.push(owner);
        }
    }
    NextMembers { members: draft.members, served, queued }
}

#[cfg(test)]
mod tests {
    use bizra_simplex::Protocol;
    use proptest::prelude::*;

    use super::super::reputation::LeaderRecord;
    use super::*;

    fn member(owner: u8, key: u8, power: u64) -> Member {
        let (name, leader_record) = (format!("v{owner}"), LeaderRecord::default());
        Member { owner: Address([owner; 32]), name, consensus_key: [key; 32], power, leader_record }
    }

    fn set(powers: &[u64]) -> ValidatorSetRecord {
        let members = (1..).zip(powers).map(|(owner, &power)| member(owner, owner, power)).collect();
        ValidatorSetRecord { epoch: 0, cutoff: 0, version: 1, members }
    }

    fn join(owner: u8, queued_at: u64, power: u64) -> RequestedChange {
        RequestedChange {
            owner: Address([owner; 32]),
            queued_at,
            member: Some(member(owner, owner, power)),
            on_probation: false,
            rank: Some(0),
        }
    }

    fn leave(owner: u8) -> RequestedChange {
        RequestedChange { member: None, ..join(owner, 0, 0) }
    }

    fn next(current: &ValidatorSetRecord, jailed: &[u8], wanted: Vec<RequestedChange>) -> (Vec<u8>, Vec<u8>) {
        let jailed = jailed.iter().map(|&owner| Address([owner; 32])).collect();
        let imposed = Imposed { jailed, ..Imposed::default() };
        let NextMembers { members, queued, .. } = next_members(current, &imposed, wanted, Protocol::LATEST.rules());
        (members.iter().map(|member| member.owner.0[0]).collect(), queued.iter().map(|owner| owner.0[0]).collect())
    }

    #[test]
    fn changes_below_a_third_happen_in_their_order_and_the_rest_queues() {
        let four = set(&[1; 4]);
        assert_eq!(next(&four, &[], vec![join(6, 8, 1), join(5, 7, 1)]), (vec![1, 2, 3, 4, 5], vec![6]));
        // Exactly a third of the old total is too much.
        assert_eq!(next(&set(&[1; 6]), &[], vec![join(7, 1, 2)]).1, [7]);
        let rotated = RequestedChange { member: Some(member(2, 99, 1)), ..join(2, 3, 0) };
        let result = next_members(&four, &Imposed::default(), vec![rotated], Protocol::LATEST.rules());
        assert_eq!((result.members[1].consensus_key, result.members.len()), ([99; 32], 4));
    }

    #[test]
    fn no_member_leaves_a_set_of_four_or_reaches_a_third() {
        assert_eq!(next(&set(&[1; 4]), &[], vec![leave(4)]), (vec![1, 2, 3, 4], vec![4]));
        assert_eq!(next(&set(&[1; 5]), &[], vec![leave(4)]), (vec![1, 2, 3, 5], vec![]));
        let five = set(&[30, 30, 30, 30, 30]);
        let raise = |power| vec![RequestedChange { member: Some(member(1, 1, power)), ..join(1, 1, 0) }];
        assert_eq!(next(&five, &[], raise(59)).1, Vec::<u8>::new());
        assert_eq!(next(&five, &[], raise(60)).1, [1]);
    }

    #[test]
    fn a_network_of_one_can_grow() {
        let one = set(&[100]);
        assert_eq!(next(&one, &[], vec![join(2, 1, 49)]), (vec![1, 2], vec![]));
        assert_eq!(next(&one, &[], vec![join(2, 1, 50)]), (vec![1], vec![2]));

        let queued_in_version_6 =
            |power| next_members(&one, &Imposed::default(), vec![join(2, 1, power)], Protocol::V6.rules()).queued.len();
        assert_eq!((queued_in_version_6(33), queued_in_version_6(34)), (0, 1));
    }

    #[test]
    fn three_equal_validators_admit_one_more_from_version_7() {
        let three = set(&[1; 3]);
        assert_eq!(next(&three, &[], vec![join(4, 1, 1), join(5, 2, 1)]), (vec![1, 2, 3, 4], vec![5]));

        let before = next_members(&three, &Imposed::default(), vec![join(4, 1, 1)], Protocol::V6.rules());
        assert_eq!(before.queued, [Address([4; 32])]);
    }

    #[test]
    fn jailing_is_exempt_but_counts_as_change() {
        assert_eq!(next(&set(&[1; 4]), &[2], vec![join(5, 1, 1)]), (vec![1, 3, 4], vec![5]));
    }

    #[test]
    fn the_lowest_rank_goes_first_and_a_request_without_one_waits() {
        let ranked = |owner, queued_at, rank| RequestedChange { rank, ..join(owner, queued_at, 1) };
        assert_eq!(next(&set(&[1; 4]), &[], vec![ranked(5, 1, Some(9)), ranked(6, 2, Some(8))]).1, [5]);
        assert_eq!(next(&set(&[1; 4]), &[], vec![ranked(5, 1, None)]).1, [5]);
    }

    /// Returns the owners and powers after a jailing and these limits.
    fn impose(powers: &[u64], jailed: &[u8], limits: &[(u8, u64)], wanted: Vec<RequestedChange>) -> Vec<(u8, u64)> {
        let jailed = jailed.iter().map(|&owner| Address([owner; 32])).collect();
        let limits = limits.iter().map(|&(owner, limit)| (Address([owner; 32]), limit)).collect();
        let next = next_members(&set(powers), &Imposed { jailed, limits }, wanted, Rules::CURRENT);
        next.members.iter().map(|member| (member.owner.0[0], member.power)).collect()
    }

    #[test]
    fn expelled_and_jailed_members_leave_any_set_but_never_with_a_third_together() {
        assert_eq!(impose(&[1; 4], &[], &[(4, 0)], vec![leave(4)]), [(1, 1), (2, 1), (3, 1)]);
        assert_eq!(impose(&[1; 4], &[2], &[(4, 0)], vec![leave(4)]), [(1, 1), (3, 1), (4, 1)]);
        assert_eq!(impose(&[1; 4], &[], &[(3, 0), (4, 0)], Vec::new()).len(), 3);
        assert_eq!(impose(&[1; 7], &[2], &[(4, 0)], Vec::new()).len(), 5);
        assert_eq!(impose(&[1; 3], &[], &[(3, 0)], Vec::new()).len(), 3);
    }

    #[test]
    fn a_request_that_never_fits_does_not_keep_a_lower_limit_from_applying() {
        assert_eq!(impose(&[10; 4], &[], &[(4, 2)], vec![leave(4)]), [(1, 10), (2, 10), (3, 10), (4, 2)]);
    }

    #[test]
    fn no_change_brings_members_on_probation_to_a_third() {
        let serving = |owner, power| RequestedChange { on_probation: true, ..join(owner, 1, power) };
        // Joining, raising the power, and the departure of a proven member.
        assert_eq!(next(&set(&[1; 5]), &[], vec![serving(5, 1), serving(6, 1)]).1, [6]);
        let seven = set(&[10; 7]);
        assert_eq!(next(&seven, &[], vec![serving(6, 10), serving(7, 14)]).1, [0_u8; 0]);
        assert_eq!(next(&seven, &[], vec![serving(6, 10), serving(7, 15)]).1, [7]);
        assert_eq!(next(&seven, &[], vec![serving(6, 10), serving(7, 10), leave(1)]).1, [1]);
        // After a jailing, they may already hold a third. A change that lowers their share is still made.
        let jailed =
            next(&set(&[10, 10, 10, 10, 10, 10, 10]), &[1], vec![serving(6, 10), serving(7, 9), serving(5, 10)]);
        assert_eq!(jailed.1, [0_u8; 0]);
    }

    proptest! {
        #[test]
        fn every_next_set_keeps_the_limits(
            powers in prop::collection::vec(1_u64..50, 1..9),
            changes in prop::collection::vec((1_u8..14, 0_u64..60, any::<bool>(), 0_u64..5), 0..12),
        ) {
            let current = set(&powers);
            let mut seen = BTreeSet::new();
            let wanted = changes.into_iter().filter(|(owner, ..)| seen.insert(*owner)).map(|(owner, power, key, at)| {
                let key = if key { owner } else { owner + 100 };
                let member = (power > 0).then(|| member(owner, key, power));
                RequestedChange { member, ..join(owner, at, 0) }
            }).collect();
            let next = next_members(&current, &Imposed::default(), wanted, Protocol::LATEST.rules()).members;
            let find = |members: &[Member], owner: u8| members.iter().find(|m| m.owner.0[0] == owner).cloned();
            let changed: u128 = (1..14)
                .map(|owner| moved_power(find(&current.members, owner).as_ref(), find(&next, owner).as_ref())).sum();
            prop_assert!(3 * changed < total_power(&next));
            prop_assert!(3 * changed < total_power(&current.members) || current.members.len() < 4);
            prop_assert!(next.len() >= current.members.len().min(VALIDATORS_MIN));
            let third = |members: &[Member]| members.iter().any(|m| 3 * u128::from(m.power) >= total_power(members));
            prop_assert!(third(&current.members) || !third(&next));
        }
    }
}
