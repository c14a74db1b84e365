//! The oracle's invariants for funds and validator sets, checked after every block and at every cut-off. The module
//! shares the stored formats with the ledger, but none of its rules.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bizra_ledger::{Member, Probation, ValidatorSetRecord, ValidatorStatus};
use bizra_proto::policy::Admission;
use bizra_simplex::Protocol;

use crate::accounts::account_of;
use crate::hostile_audit::HostileAudit;
use crate::ledger::{Ledger, STAKE_PER_POWER};
use crate::schedule::{Schedule, node_of};

/// A kind of change to the validator set between two epochs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChangeKind {
    /// A validator joined.
    Join,
    /// A validator left at its owner's request.
    Leave,
    /// A validator left because it was jailed.
    Jailing,
    /// A validator left because a quorum set its limit to zero.
    Expulsion,
    /// A cut-off found both a jailed and an expelled member.
    ExpulsionWithJailing,
    /// A validator rotated its key.
    Rotation,
    /// A validator's power increased.
    Raise,
    /// A validator's power decreased.
    Lowering,
    /// A change did not fit and waits for a later epoch (E3, E4).
    Wait,
}

impl ChangeKind {
    /// All kinds.
    pub const ALL: [Self; 9] = [
        Self::Join,
        Self::Leave,
        Self::Jailing,
        Self::Expulsion,
        Self::ExpulsionWithJailing,
        Self::Rotation,
        Self::Raise,
        Self::Lowering,
        Self::Wait,
    ];

    /// Name in reports.
    pub fn name(self) -> &'static str {
        match self {
            Self::Join => "join",
            Self::Leave => "leave",
            Self::Jailing => "jailing",
            Self::Expulsion => "expulsion",
            Self::ExpulsionWithJailing => "expulsion_with_jailing",
            Self::Rotation => "rotation",
            Self::Raise => "raise",
            Self::Lowering => "lowering",
            Self::Wait => "wait",
        }
    }
}

/// The number of validator changes of each kind.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Turnover([u64; ChangeKind::ALL.len()]);

impl Turnover {
    fn count(&mut self, turn: ChangeKind) {
        self.0[turn as usize] += 1;
    }

    /// Returns the number of changes of this kind.
    pub fn of(&self, turn: ChangeKind) -> u64 {
        self.0[turn as usize]
    }

    /// Adds the counts of another run.
    pub fn add(&mut self, other: &Self) {
        self.0.iter_mut().zip(other.0).for_each(|(sum, more)| *sum += more);
    }

    /// Returns the number of changes that took effect.
    pub fn changes(&self) -> u64 {
        self.by_kind()
            .filter(|(turn, _)| !matches!(turn, ChangeKind::Wait | ChangeKind::ExpulsionWithJailing))
            .map(|(_, count)| count)
            .sum()
    }

    /// Returns each kind with its count.
    pub fn by_kind(&self) -> impl Iterator<Item = (ChangeKind, u64)> + '_ {
        ChangeKind::ALL.into_iter().map(|turn| (turn, self.of(turn)))
    }
}

/// The audit state of one chain.
pub(crate) struct Audit {
    /// Power that the genesis grants each owner.
    granted: BTreeMap<usize, u64>,
    /// Every validator set, as its cut-off determined it.
    sets: Vec<Arc<ValidatorSetRecord>>,
    turnover: Turnover,
    hostile: HostileAudit,
}

fn total<'a>(members: impl IntoIterator<Item = &'a Member>) -> u128 {
    members.into_iter().map(|member| u128::from(member.power)).sum()
}

impl Audit {
    pub(crate) fn new(schedule: &Schedule, ledger: &Ledger) -> Self {
        let seats = schedule.of(bizra_simplex::types::Epoch(0));
        Self {
            granted: seats.iter().enumerate().map(|(owner, (_, power))| (owner, *power)).collect(),
            sets: ledger.set(0).cloned().into_iter().collect(),
            turnover: Turnover::default(),
            hostile: HostileAudit::default(),
        }
    }

    pub(crate) fn turnover(&self) -> &Turnover {
        &self.turnover
    }

    /// Checks, after every block, that the supply is conserved (H4) and that determined validator sets are unchanged
    /// (E3).
    pub(crate) fn block(&mut self, ledger: &Ledger) -> Vec<String> {
        let mut found = self.hostile.block(ledger);
        let (height, sums) = (ledger.height(), ledger.sums());
        if !sums.are_conserved() {
            found.push(format!("the supply is not conserved at height {height}: {sums:?}"));
        }
        for set in self.sets.iter().rev().take(3) {
            if ledger.set(set.epoch).is_some_and(|known| !Arc::ptr_eq(known, set) && known != set) {
                found.push(format!("E3: the validators of epoch {} changed at height {height}", set.epoch));
            }
        }
        found.extend(ledger.broken().map(|error| format!("the ledger failed at height {height}: {error}")));
        found
    }

    /// Checks, at a cut-off, that the change from the current set to the next one is allowed.
    pub(crate) fn cutoff(
        &mut self,
        next: &Arc<ValidatorSetRecord>,
        ledger: &Ledger,
        is_bad: impl Fn(usize) -> bool,
    ) -> Vec<String> {
        let Some(present) = self.sets.last().cloned() else { return Vec::new() };
        let mut found = HostileAudit::cutoff(&self.sets, next, ledger);
        self.sets.push(Arc::clone(next));
        let epoch = next.epoch;
        let mut report_violation = |what: String| found.push(format!("at the cut-off before epoch {epoch}: {what}"));
        let owner = |member: &Member| account_of(member.owner).unwrap_or(usize::MAX);
        let validator = |member: &Member| ledger.validator(owner(member));
        let is_jailed =
            |member: &Member| validator(member).is_some_and(|known| known.status == ValidatorStatus::Jailed);
        let has_expulsions = ledger.protocol() >= Protocol::V8 && ledger.policy().admission == Admission::Approval;
        let is_expelled =
            |member: &Member| has_expulsions && ledger.standing(owner(member)).power_limit == 0 && !is_jailed(member);
        let is_removed =
            |member: &Member| is_jailed(member) || (is_expelled(member) && next.of_owner(&member.owner).is_none());
        if present.members.iter().any(is_jailed) && present.members.iter().any(is_expelled) {
            self.turnover.count(ChangeKind::ExpulsionWithJailing);
        }
        let remaining: Vec<&Member> = present.members.iter().filter(|member| !is_removed(member)).collect();
        let (old, left, new) = (total(&present.members), total(remaining.iter().copied()), total(&next.members));

        // E3: the total power that joined, left, rotated its key or changed.
        let mut changed = 0;
        for before in &present.members {
            let after = next.of_owner(&before.owner);
            changed += match after {
                None => u128::from(before.power),
                Some(after) if after.consensus_key != before.consensus_key => before.power.max(after.power).into(),
                Some(after) => before.power.abs_diff(after.power).into(),
            };
            let Some(after) = after else {
                self.turnover.count(match before {
                    _ if is_jailed(before) => ChangeKind::Jailing,
                    _ if is_expelled(before) => ChangeKind::Expulsion,
                    _ => ChangeKind::Leave,
                });
                continue;
            };
            if after.consensus_key != before.consensus_key {
                self.turnover.count(ChangeKind::Rotation);
            }
            if after.power > before.power {
                self.turnover.count(ChangeKind::Raise);
            }
            if after.power < before.power {
                self.turnover.count(ChangeKind::Lowering);
            }
        }
        for after in next.members.iter().filter(|member| present.of_owner(&member.owner).is_none()) {
            changed += u128::from(after.power);
            self.turnover.count(ChangeKind::Join);
            if ledger.protocol() >= Protocol::V8 && ledger.standing(owner(after)).probation != Probation::Serving {
                report_violation(format!("E8: {} joins without probation", owner(after)));
            }
        }
        // Jailings and expulsions are exempt from the limit on the new total, which they reduce themselves.
        let only_jailed = changed == old - left;
        // A set of fewer than four is exempt from the limit on the old total.
        let may_grow = present.members.len() < 4 && ledger.protocol() >= Protocol::V7;
        let exceeds_old = 3 * changed >= old && !may_grow;
        let exceeds_new = 3 * changed >= new && !only_jailed;
        if changed > 0 && (exceeds_old || exceeds_new) {
            report_violation(format!("E3: power {changed} changed between totals {old} and {new}"));
        }

        // E4: they remove less than a third. Apart from them, four validators remain, and none reaches a third.
        if 3 * (old - left) >= old {
            report_violation(format!("E4: jailings and expulsions leave power {left} of {old}"));
        }
        if next.members.len() < remaining.len().min(4) {
            report_violation(format!("E4: {} validators of {} are left", next.members.len(), remaining.len()));
        }
        for member in &next.members {
            let had = remaining.iter().find(|before| before.owner == member.owner).map_or(0, |before| before.power);
            let power = u128::from(member.power);
            if 3 * power >= new && power * left > u128::from(had) * new {
                report_violation(format!("E4: {} of {new} reaches a third of the power", member.power));
            }
        }

        // Each validator either is unchanged or has the key and power that its owner requested and paid for, within
        // its limit.
        let mut keys = BTreeSet::new();
        for member in &next.members {
            let owner = owner(member);
            let granted = self
                .granted
                .get(&owner)
                .copied()
                .filter(|_| validator(member).is_some_and(|known| known.granted_power > 0));
            let paid = granted.unwrap_or_default() + ledger.stake(owner).reserved / STAKE_PER_POWER;
            let paid = match ledger.policy().admission {
                Admission::Approval => paid.min(ledger.standing(owner).power_limit),
                Admission::Stake => paid,
            };
            let before = present.of_owner(&member.owner);
            let as_before =
                before.is_some_and(|old| (old.consensus_key, old.power) == (member.consensus_key, member.power));
            let wanted = validator(member).is_some_and(|known| {
                known.status == ValidatorStatus::Active && known.consensus_key == Some(member.consensus_key)
            });
            if !as_before && (!wanted || member.power != paid) {
                report_violation(format!("{owner} has power {}, paid for {paid}, wanted: {wanted}", member.power));
            }
            if as_before && !(wanted && member.power == paid) {
                self.turnover.count(ChangeKind::Wait);
            }
            if is_jailed(member) {
                report_violation(format!("{owner} is jailed but still a validator"));
            }
            if !keys.insert(member.consensus_key) {
                report_violation(format!("{owner} votes with another validator's key"));
            }
        }
        for member in present.members.iter().filter(|member| is_jailed(member)) {
            if !is_bad(node_of(member.consensus_key)) {
                report_violation(format!("honest validator {} is jailed", owner(member)));
            }
        }
        let bad: u64 =
            next.members.iter().filter(|member| is_bad(node_of(member.consensus_key))).map(|member| member.power).sum();
        if 3 * u128::from(bad) >= new {
            report_violation(format!("the scenario gives Byzantine validators power {bad} of {new}"));
        }
        found
    }
}
