//! Chooses the next validator set at an epoch's cut-off (E3).
//!
//! A *cut-off* is the height whose state decides the validator set of the next epoch. *Scheduled* cut-offs are
//! `epoch_blocks` apart, and an *era* is the blocks from one of them to the next. An *early* cut-off ends an epoch
//! within an era, so that a validator change need not wait. See [`bizra_simplex::schedule`].

use std::collections::BTreeSet;
use std::sync::Arc;

use bizra_proto::policy::Admission;
use bizra_simplex::Rules;
use bizra_simplex::block::EQUIVOCATION_EPOCHS;
use bizra_simplex::planted::{Bug, planted};
use bizra_simplex::types::Epoch;
use bizra_transaction::Address;

use super::entry::{Domain, Entries, EntryKey};
use super::legacy;
use super::next_set::{self, Imposed, NextMembers, RequestedChange};
use super::record::{Member, Validator, ValidatorSetRecord, ValidatorStatus};
use super::registry::Registry;
use super::stake::read_stake;
use super::standing::{Probation, Standing};
use crate::stored::StorageError;

/// Validator sets are retained for this many eras more than the unbonding period, which begins only in the era after
/// the release of a stake. The retained sets are part of the state, so this number is part of the protocol.
const EXTRA_RETAINED_ERAS: u64 = 2;

/// The results of a cut-off that the registry does not show afterward.
#[derive(Debug, Default)]
pub struct CutoffOutcome {
    /// Owners whose change waits for a later cut-off, because it exceeds a limit of E3, E4 or E8, or their budget (E9).
    pub waiting: Vec<Address>,
    /// The power limits that took effect, by owner.
    pub limits: Vec<(Address, u64)>,
    /// Owners whose validator failed its probation.
    pub failed_probation: Vec<Address>,
}

/// Why an epoch ends.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum CutoffKind<'a> {
    /// Its era ends (E1).
    Scheduled,
    /// A vote or a validator change is pending (E9).
    Early,
    /// The same in protocol version 7. The `unpaid` owners have no [budget](super::budgets) for it.
    LegacyEarly { unpaid: &'a BTreeSet<Address> },
}

impl Registry {
    /// Processes a scheduled cut-off: adopts what owners have voted for and computes the next set. `epoch` and `rules`
    /// are those of the block at `height`.
    pub fn cut_off(
        &mut self,
        height: u64,
        epoch: Epoch,
        rules: Rules,
        entries: &mut impl Entries,
    ) -> Result<CutoffOutcome, StorageError> {
        self.choose_next_set(CutoffKind::Scheduled, height, epoch, rules, entries)
    }

    /// Computes and stores the next set. The order of the steps matters:
    ///
    /// 1. The votes are adopted first, because they set the price, the policy and the limits that determine power.
    /// 2. Probations are judged before the members are chosen, so that a validator that has failed can leave at once,
    ///    and before the reputations are updated, which resets the turn counts.
    /// 3. The protocol version is chosen last, because it needs a quorum of the next members too.
    pub(super) fn choose_next_set(
        &mut self,
        kind: CutoffKind<'_>,
        height: u64,
        epoch: Epoch,
        rules: Rules,
        entries: &mut impl Entries,
    ) -> Result<CutoffOutcome, StorageError> {
        let latest = Arc::clone(self.latest()?);
        self.adopt_parameters(&latest, rules, entries)?;
        let limits = self.adopt_ballots(&latest, entries)?;

        // Only the turns of a whole era are enough to judge a leader.
        let ends_era = kind == CutoffKind::Scheduled;
        let failed_probation =
            if ends_era { self.fail_probation(&latest, height, rules, entries)? } else { Vec::new() };

        let NextMembers { mut members, served, queued } = self.next_members(kind, &latest, height, rules, entries)?;
        if !rules.legacy.charges_any_change {
            self.charge_requests(&served, &latest, height, entries)?;
        }
        self.update_standings(&latest, &members, self.newcomer_probation(rules), entries)?;
        if ends_era {
            self.update_reputations(&mut members, entries)?;
        }
        if !rules.legacy.lacks_early_cutoffs {
            self.update_budgets(&latest, &members, height, entries)?;
        }

        let version = self.next_version(&latest, &members);
        self.set_protocol_version(version, entries)?;
        self.prune_signals(&members, entries)?;

        let set = ValidatorSetRecord { epoch: latest.epoch.saturating_add(1), cutoff: height, version, members };
        let oldest = self.oldest_retained_epoch(&set, epoch, rules);
        self.put_set(set, entries)?;
        self.remove_sets(|epoch| epoch < oldest, entries)?;
        Ok(CutoffOutcome { waiting: queued, limits, failed_probation })
    }

    /// Returns the probation with which a validator joins.
    fn newcomer_probation(&self, rules: Rules) -> Probation {
        let is_approved = self.policy.admission == Admission::Approval;
        let approval_exempts = rules.legacy.approval_skips_probation || planted(Bug::ApprovalSkipsProbation);
        if rules.legacy.lacks_probation || (is_approved && approval_exempts) {
            Probation::None
        } else {
            Probation::Serving
        }
    }

    /// Applies the pending changes to the latest set, within the limits of [`next_set`]. Writes nothing.
    pub(super) fn next_members(
        &self,
        kind: CutoffKind<'_>,
        latest: &ValidatorSetRecord,
        height: u64,
        rules: Rules,
        entries: &impl Entries,
    ) -> Result<NextMembers, StorageError> {
        let jailed = self.validators.keys().copied().filter(|owner| self.is_jailed(owner)).collect();
        let limits = if rules.legacy.charges_any_change { Vec::new() } else { self.exceeded_limits(latest) };
        let wanted = self.requested_changes(kind, latest, height, rules, entries)?;
        Ok(next_set::next_members(latest, &Imposed { jailed, limits }, wanted, rules))
    }

    /// Returns the members with more power than their limit, each with that limit (E7).
    fn exceeded_limits(&self, latest: &ValidatorSetRecord) -> Vec<(Address, u64)> {
        let exceeding = latest.members.iter().filter(|member| member.power > self.power_limit(member.owner));
        exceeding.map(|member| (member.owner, self.power_limit(member.owner))).collect()
    }

    /// Returns the membership that each validator requests, unless it is jailed.
    fn requested_changes(
        &self,
        kind: CutoffKind<'_>,
        latest: &ValidatorSetRecord,
        height: u64,
        rules: Rules,
        entries: &impl Entries,
    ) -> Result<Vec<RequestedChange>, StorageError> {
        let mut wanted = Vec::new();
        for (&owner, validator) in &self.validators {
            let stake = read_stake(entries, owner)?;
            let power = self.power(owner, validator, &stake).min(self.power_limit(owner));
            if validator.status == ValidatorStatus::Jailed {
                continue;
            }

            let current = latest.of_owner(&owner);
            let leader_record = current.map_or_default(|member| member.leader_record);
            let is_candidate = validator.status == ValidatorStatus::Active && power > 0;
            let key = if is_candidate { validator.consensus_key } else { None };
            let name = validator.name.clone();
            let member = key.map(|consensus_key| Member { owner, name, consensus_key, power, leader_record });

            let on_probation = match current {
                Some(_) => self.standing(owner).probation != Probation::None,
                None => self.newcomer_probation(rules) == Probation::Serving,
            };
            let rank = if rules.legacy.charges_any_change {
                Some(legacy::rank(kind, owner, current, member.as_ref(), rules))
            } else {
                self.rank(kind, owner, latest, height)
            };
            wanted.push(RequestedChange { owner, queued_at: validator.queued_at, member, on_probation, rank });
        }
        Ok(wanted)
    }

    /// Returns the first epoch whose set is retained when a block of epoch `running` chooses the `next` set.
    fn oldest_retained_epoch(&self, next: &ValidatorSetRecord, running: Epoch, rules: Rules) -> u64 {
        // Evidence for an epoch remains valid as long as the stakes that backed that epoch are unbonding.
        // Despite their names, `unbonding_epochs` counts eras, and `epoch_blocks` is the length of an era.
        let eras = u64::from(self.parameters.unbonding_epochs) + EXTRA_RETAINED_ERAS;
        let slashable = if rules.legacy.lacks_early_cutoffs {
            next.epoch.saturating_sub(eras)
        } else {
            let since = next.cutoff.saturating_sub(eras.saturating_mul(self.parameters.epoch_blocks));
            self.latest_at(since).map_or(0, |set| set.epoch)
        };

        let reportable = running.0.saturating_sub(EQUIVOCATION_EPOCHS);
        if rules.legacy.drops_running_set { slashable } else { slashable.min(reportable) }
    }

    pub(super) fn set_protocol_version(
        &mut self,
        version: u32,
        entries: &mut impl Entries,
    ) -> Result<(), StorageError> {
        if version == self.parameters.protocol_version {
            return Ok(());
        }
        self.parameters.protocol_version = version;
        entries.set(EntryKey::single(Domain::Parameters), Some(self.parameters.encode().to_vec()))
    }

    pub(super) fn put_set(&mut self, set: ValidatorSetRecord, entries: &mut impl Entries) -> Result<(), StorageError> {
        entries.set(EntryKey::numbered(Domain::ValidatorSet, set.epoch), Some(set.encode()))?;
        self.sets_mut().insert(set.epoch, Arc::new(set));
        Ok(())
    }

    /// Removes the sets of the selected epochs, in ascending order.
    pub(super) fn remove_sets(
        &mut self,
        is_selected: impl Fn(u64) -> bool,
        entries: &mut impl Entries,
    ) -> Result<(), StorageError> {
        let epochs: Vec<u64> = self.sets_mut().keys().copied().filter(|epoch| is_selected(*epoch)).collect();
        for epoch in epochs {
            entries.set(EntryKey::numbered(Domain::ValidatorSet, epoch), None)?;
            self.sets_mut().remove(&epoch);
        }
        Ok(())
    }

    /// Deactivates each member on probation that has missed all its turns in a whole era (E8).
    /// A member without a turn stays on probation. Nothing is slashed, because others can make a leader miss its turns.
    fn fail_probation(
        &mut self,
        latest: &ValidatorSetRecord,
        height: u64,
        rules: Rules,
        entries: &mut impl Entries,
    ) -> Result<Vec<Address>, StorageError> {
        let Some(oldest_set) = self.set_voting_at_era_start(latest, height, rules).cloned() else {
            return Ok(Vec::new());
        };

        let mut failed = Vec::new();
        for owner in latest.members.iter().map(|member| member.owner) {
            let is_on_probation = self.standing(owner).probation != Probation::None;
            let had_whole_era = self.sets_from(oldest_set.epoch).all(|set| set.of_owner(&owner).is_some());
            // Leading a block ends a probation, so a member that is still on it has led none.
            let has_missed = self.turn_counts.of(owner).missed > 0;
            let has_failed = is_on_probation && had_whole_era && has_missed;
            if has_failed
                && !planted(Bug::ProbationEndless)
                && let Some(validator) = self.validators.get(&owner)
                && validator.status == ValidatorStatus::Active
            {
                let inactive = Validator { status: ValidatorStatus::Inactive, queued_at: height, ..validator.clone() };
                self.put(owner, inactive, entries)?;
                self.change_standing(owner, entries, |standing| standing.probation = Probation::Failed)?;
                failed.push(owner);
            }
        }
        Ok(failed)
    }

    /// Returns the set that produced the first blocks of the era that ends at `height`, if that set is retained.
    fn set_voting_at_era_start(
        &self,
        latest: &ValidatorSetRecord,
        height: u64,
        rules: Rules,
    ) -> Option<&Arc<ValidatorSetRecord>> {
        let era_start = height.saturating_sub(self.parameters.epoch_blocks);
        let chosen_at_start: &ValidatorSetRecord =
            if rules.legacy.lacks_early_cutoffs { latest } else { self.latest_at(era_start)? };

        // A set takes over a few blocks after its cut-off. Until then, the previous set still votes.
        self.set_before(chosen_at_start)
    }

    /// Updates the standing of the owners who join and leave the set.
    fn update_standings(
        &mut self,
        latest: &ValidatorSetRecord,
        next: &[Member],
        newcomer_probation: Probation,
        entries: &mut impl Entries,
    ) -> Result<(), StorageError> {
        let is_vouched = newcomer_probation == Probation::Serving && self.policy.admission == Admission::Approval;
        for joining in next.iter().filter(|member| latest.of_owner(&member.owner).is_none()) {
            self.change_standing(joining.owner, entries, |standing| {
                standing.probation = newcomer_probation;
                standing.is_vouched = is_vouched;
            })?;
        }

        let is_leaving = |old: &&Member| next.iter().all(|member| member.owner != old.owner);
        for leaving in latest.members.iter().filter(is_leaving) {
            let jailed = self.is_jailed(&leaving.owner);
            self.change_standing(leaving.owner, entries, |standing| {
                let failed = standing.probation == Probation::Failed;
                let keeps_limit = !jailed && (standing.probation == Probation::None || standing.is_vouched);
                *standing = Standing {
                    power_limit: if keeps_limit { standing.power_limit } else { 0 },
                    probation: if failed { Probation::Failed } else { Probation::None },
                    ..Standing::default()
                };
            })?;
        }
        Ok(())
    }
}
