//! Evidence of equivocation. It is stored and broadcast once (V6), and reported in blocks until the chain contains it
//! (V7).

use std::collections::BTreeSet;

use bizra_chain::PublicKey;
use bizra_simplex::planted::{Bug, planted};
use bizra_simplex::types::Epoch;
use bizra_simplex::{Block, ConflictingVotes, EQUIVOCATIONS_MAX, SignedVote};

use crate::driver::{Destination, Driver};
use crate::ports::{Change, Disk, DiskError, Keys};
use crate::wire::PeerMessage;

/// Which finalized blocks that await execution are searched for a report.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Scope {
    CurrentEpoch,
    AnyEpoch,
}

impl<D: Disk, K: Keys> Driver<D, K> {
    /// Handles two votes that a peer claims are in conflict. The claim is untrusted, so both signatures are verified.
    /// One equivocation for each key and epoch is enough.
    pub(crate) fn receive_evidence(&mut self, first: SignedVote, second: SignedVote) {
        let report = ConflictingVotes::new(first, second);
        let Some(key) = self.contradicting_key(&report) else { return };
        if !self.evidence.contains_key(&(key, report.of().0)) && self.is_signed_by(key, &report) {
            self.accuse(key, report);
        }
    }

    /// Returns the signer's key if the evidence is well formed and concerns a validator of a recent epoch.
    fn contradicting_key(&self, report: &ConflictingVotes) -> Option<PublicKey> {
        let (epoch, signer) = report.of();
        let roster = self.rosters.get(&epoch)?;
        if report.is_well_formed() { roster.key(signer) } else { None }
    }

    fn is_signed_by(&self, key: PublicKey, report: &ConflictingVotes) -> bool {
        let check = |vote: &SignedVote| (key, self.signed_bytes(vote), vote.signature);
        self.keys.verify(&[check(&report.first), check(&report.second)])
    }

    /// Records an equivocation whose signatures are verified.
    pub(crate) fn accuse(&mut self, key: PublicKey, report: ConflictingVotes) {
        let ConflictingVotes { first, second } = report;
        if self.evidence.insert((key, report.of().0), report).is_none() {
            self.turn.push_change(Change::Evidence(key, first, second));
            self.turn.send(Destination::All, PeerMessage::Evidence(first, second));
            self.turn.report_evidence((first, second));
        }
    }

    /// V7: returns the equivocations that a block on these ancestors should report, in ascending order.
    pub(crate) fn reportable(&self, ancestors: &[Block]) -> Result<Vec<ConflictingVotes>, DiskError> {
        let mut chosen = Vec::new();
        if self.core.config().protocol.rules().equivocations_max() == 0 {
            return Ok(chosen);
        }

        let above = ancestors.iter().flat_map(|block| &block.equivocations);
        let mut named: BTreeSet<PublicKey> = above.filter_map(|report| self.contradicting_key(report)).collect();
        for ((key, _), report) in &self.evidence {
            // A key that was reported in the previous epoch may be punished when that block is executed, so the leader
            // waits.
            let fits = chosen.len() < EQUIVOCATIONS_MAX && !named.contains(key);
            if fits && !self.is_reported(*key, Scope::AnyEpoch)? {
                named.insert(*key);
                chosen.push(*report);
            }
        }

        chosen.sort_unstable_by_key(ConflictingVotes::of);
        Ok(chosen)
    }

    /// V7: returns true if every report in the block is valid, unique, and new to the finalized chain. The reports are
    /// stored, so that this node can repeat them if the block is not finalized.
    pub(crate) fn verify_reports(&mut self, block: &Block) -> Result<bool, DiskError> {
        let mut proven: Vec<(PublicKey, ConflictingVotes)> = Vec::new();
        for report in &block.equivocations {
            let Some(key) = self.contradicting_key(report) else { return Ok(false) };
            let is_duplicate = proven.iter().any(|(other, _)| *other == key);
            if is_duplicate || self.is_reported(key, Scope::CurrentEpoch)? {
                return Ok(false);
            }

            let is_known = self.evidence.get(&(key, report.of().0)) == Some(report);
            let is_authentic = is_known || self.is_signed_by(key, report);
            if !is_authentic && !planted(Bug::ReportUnchecked) {
                return Ok(false);
            }
            proven.push((key, *report));
        }

        for (key, report) in proven {
            if !self.evidence.contains_key(&(key, report.of().0)) {
                self.accuse(key, report);
            }
        }
        Ok(true)
    }

    /// Returns true if a finalized block of the current epoch reports this key, or the ledger has punished it. The
    /// state covers the executed blocks. Later blocks are searched directly, including those that the executor has
    /// received and, depending on the `scope`, those of the previous epoch.
    fn is_reported(&self, key: PublicKey, scope: Scope) -> Result<bool, DiskError> {
        let epoch = self.core.config().epoch;
        let of_key = |report: &ConflictingVotes| self.contradicting_key(report) == Some(key);
        let is_in_scope = |block: &Block| scope == Scope::AnyEpoch || block.epoch == epoch;
        let reports = |block: &Block| is_in_scope(block) && block.equivocations.iter().any(of_key);

        let is_queued = if planted(Bug::ReportInFlightIgnored) {
            self.execution.undispatched().any(reports)
        } else {
            self.execution.queue().iter().any(reports)
        };
        Ok(is_queued || self.disk.is_reported(key, epoch)?)
    }

    /// Drops from memory the evidence that is too old to report. It remains on disk.
    pub(crate) fn forget_old_evidence(&mut self) {
        let rosters = &self.rosters;
        self.evidence.retain(|(_, epoch), _| rosters.contains_key(epoch));
    }

    /// Returns the key and epoch of each held equivocation that may still be reported on the chain.
    pub fn evidence(&self) -> impl Iterator<Item = (PublicKey, Epoch)> + '_ {
        self.evidence.keys().copied()
    }
}
