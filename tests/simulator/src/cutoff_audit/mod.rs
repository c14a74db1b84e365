//! The oracle's invariants for the heights of cut-offs (E1, E9). It shares none of the ledger's rules.
//!
//! An early cut-off needs room and a cause, and an owner's request needs a budget. Conversely, no checkpoint with room may
//! pass while a quorum's decision waits, or a change that fits and whose owner has a budget. No owner's rotation precedes
//! the request of one with a fuller budget. In version 7, few cut-offs may prefer other changes to a repair instead.

mod budgets;
mod changes;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bizra_ledger::{Effect, Executed, ValidatorSetRecord};
use bizra_simplex::{Block, Version};

use self::budgets::Budgets;
use self::changes::{Request, changed_owners, fitting_requests, free_cause, rotated_owners};
use crate::ledger::Ledger;
use crate::schedule::Schedule;

/// The first version with early cut-offs.
const EARLY_FROM: Version = Version(7);

/// The first version in which only requests cost anything.
const FREE_FROM: Version = Version(8);

/// The distance between two checkpoints, in blocks.
const CHECKPOINT_BLOCKS: u64 = 16;

/// The least distance between an early cut-off and any other, in blocks.
const DISTANCE_MIN: u64 = 32;

/// The number of times that each member can precede a repair: with an older rotation, and by leaving (E3).
const PRECEDENCES_MAX: usize = 2;

/// The audit state of one chain.
pub(crate) struct CutoffAudit {
    schedule: Schedule,
    /// The latest set before the block that is checked.
    latest: Option<Arc<ValidatorSetRecord>>,
    /// The owners whose change only the latest set contains.
    incomplete: BTreeSet<usize>,
    budgets: Budgets,
    /// The number of consecutive cut-offs that have left each repair waiting.
    passed_over: BTreeMap<Request, usize>,
    unpaid_checkpoints: u64,
}

impl CutoffAudit {
    pub(crate) fn new(schedule: &Schedule, ledger: &Ledger) -> Self {
        Self {
            schedule: schedule.clone(),
            latest: ledger.latest().cloned(),
            incomplete: BTreeSet::new(),
            budgets: Budgets::new(schedule.blocks().unwrap_or_default()),
            passed_over: BTreeMap::new(),
            unpaid_checkpoints: 0,
        }
    }

    /// Returns the number of checkpoints at which a change waited, because its owner's budget was exhausted.
    pub(crate) fn unpaid_checkpoints(&self) -> u64 {
        self.unpaid_checkpoints
    }

    /// Checks the ledger after a block of this version.
    pub(crate) fn block(
        &mut self,
        version: Version,
        block: &Block,
        executed: &Executed,
        ledger: &Ledger,
    ) -> Vec<String> {
        let Some((before, after)) = self.latest.clone().zip(ledger.latest().cloned()) else { return Vec::new() };
        let has_room = version >= EARLY_FROM && self.has_room(block, &before);
        let is_scheduled = self.schedule.ends_era(block.height);

        let mut found = Vec::new();
        if after.epoch == before.epoch {
            found.extend(is_scheduled.then(|| "E1: the scheduled cut-off is missing".to_owned()));
            found.extend(has_room.then(|| self.check_continuation(version, &after, ledger)).flatten());
        } else {
            let changed = changed_owners(&before, &after);
            if !is_scheduled {
                found.extend((!has_room).then(|| "E9: there is no room for an early cut-off".to_owned()));
            }
            if version >= FREE_FROM {
                found.extend(self.check_requests(&before, &after, !is_scheduled, executed, ledger));
                self.budgets.note_joins(&before, &after, ledger);
            } else if version >= EARLY_FROM {
                found.extend((!is_scheduled).then(|| self.check_payment(&changed, executed, ledger)).flatten());
                self.budgets.note_joins(&before, &after, ledger);
                found.extend(self.check_repairs(&after, ledger));
            }
            self.incomplete = changed;
            self.latest = Some(after);
        }
        found.into_iter().map(|what| format!("{what} at height {}", block.height)).collect()
    }

    /// Returns true if the block is a checkpoint of the `latest` set's epoch that is far enough from other cut-offs.
    fn has_room(&self, block: &Block, latest: &ValidatorSetRecord) -> bool {
        let Some(era_blocks) = self.schedule.blocks() else { return false };
        let height = block.height.0;

        height.is_multiple_of(CHECKPOINT_BLOCKS)
            && block.epoch.0 == latest.epoch
            && height >= latest.cutoff + DISTANCE_MIN
            && (1..=era_blocks.saturating_sub(DISTANCE_MIN)).contains(&(height % era_blocks))
    }

    /// Checks that no owner could have paid for a cut-off at a checkpoint that had room for one.
    fn check_continuation(&mut self, version: Version, latest: &ValidatorSetRecord, ledger: &Ledger) -> Option<String> {
        if version >= FREE_FROM {
            let incomplete = (!self.incomplete.is_empty()).then_some("a change is incomplete");
            if let Some(cause) = incomplete.or_else(|| free_cause(latest, ledger)) {
                return Some(format!("E9: {cause}, but the epoch continues"));
            }
        }

        let requests = fitting_requests(latest, ledger);
        self.unpaid_checkpoints += u64::from(!requests.is_empty());

        let mut pending = requests.iter().map(|request| request.owner).chain(self.incomplete.iter().copied());
        let owner = pending.find(|owner| self.budgets.can_surely_pay(*owner, ledger))?;
        Some(format!("E9: owner {owner} has a pending change and a budget, but the epoch continues"))
    }

    /// Checks the cause of a cut-off from version 8, and the order and the payment of the requests that it has applied.
    fn check_requests(
        &mut self,
        before: &ValidatorSetRecord,
        after: &ValidatorSetRecord,
        is_early: bool,
        executed: &Executed,
        ledger: &Ledger,
    ) -> Vec<String> {
        let changed = changed_owners(before, after);
        let rotated = rotated_owners(before, after);
        let adopts_vote = adopts_vote(executed);
        let mut found = Vec::new();
        if is_early && !adopts_vote && changed.is_empty() && self.incomplete.is_empty() {
            found.push("E9: an epoch ends early without a cause".to_owned());
        }

        // Only then did every fitting request compete with that one alone.
        let has_one_rotation = is_early && changed.len() == 1 && changed == rotated;
        if let Some(&served) = rotated.first().filter(|_| has_one_rotation) {
            let is_fuller = |request: &&Request| self.budgets.is_surely_fuller(request.owner, served, ledger.height());
            let passed_over = fitting_requests(before, ledger).iter().find(is_fuller).copied();
            found.extend(
                passed_over.map(|it| format!("E3: owner {served} precedes {}, whose budget is fuller", it.owner)),
            );
        }

        found.extend(self.budgets.charge_requests(&changed, &rotated, is_early, ledger));
        found
    }

    /// Checks that an early cut-off of version 7, which changed the members of these owners, had an owner that could pay.
    fn check_payment(&mut self, changed: &BTreeSet<usize>, executed: &Executed, ledger: &Ledger) -> Option<String> {
        if adopts_vote(executed) {
            // The new set does not show which changes were pending before the votes took effect.
            self.budgets.charge_any_owner(ledger.height());
            return None;
        }

        let pending = changed | &self.incomplete;
        if pending.is_empty() {
            return Some("E9: an epoch ends early without a pending change".to_owned());
        }
        self.budgets.charge_one_of(&pending, ledger)
    }

    /// Checks, after a cut-off, that no repair of an owner with a budget has waited for too many cut-offs.
    fn check_repairs(&mut self, latest: &ValidatorSetRecord, ledger: &Ledger) -> Option<String> {
        let before = std::mem::take(&mut self.passed_over);
        for request in fitting_requests(latest, ledger) {
            if request.is_repair && self.budgets.can_surely_pay(request.owner, ledger) {
                self.passed_over.insert(request, before.get(&request).map_or(1, |count| count + 1));
            }
        }

        let limit = PRECEDENCES_MAX * latest.members.len();
        let (request, count) = self.passed_over.iter().find(|(_, count)| **count > limit)?;
        Some(format!("E9: the repair of owner {} has waited for {count} cut-offs", request.owner))
    }
}

fn adopts_vote(executed: &Executed) -> bool {
    let is_vote = |effect: &Effect| matches!(effect, Effect::PowerLimitUpdated { .. } | Effect::PolicyUpdated(_));
    executed.effects.iter().any(|(_, effect)| is_vote(effect))
}
