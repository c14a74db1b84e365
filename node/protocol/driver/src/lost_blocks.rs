//! Finds out whether the database is behind the signing record (S7), because it was reset or restored.
//!
//! Validators that lose their databases together would otherwise confirm each other's old height. A finalize vote is
//! recorded only after its notarization is durable (S4), so an intact database explains every such vote.

use bizra_chain::Restarts;
use bizra_simplex::planted::{Bug, planted};
use bizra_simplex::types::{Epoch, Height};
use bizra_simplex::{State, Vote, VoteKind};

use crate::driver::{Destination, Driver};
use crate::ports::{Disk, Keys};
use crate::signing_record::SigningRecord;
use crate::wire::PeerMessage;

/// The finalize votes of earlier processes for which the database has neither the notarization nor a later finalization.
pub(crate) struct LostBlocks(Vec<Vote>);

impl LostBlocks {
    /// Compares the record with the core that was recovered from the database.
    pub(crate) fn find(record: Option<&SigningRecord>, restarts: &Restarts, core: &State) -> Self {
        // A restart may have discarded the blocks of earlier votes (E6).
        let first_epoch = restarts.last().map_or(Epoch(0), |restart| restart.epoch);
        let votes = record.into_iter().flat_map(SigningRecord::votes).copied();
        let votes = votes.filter(|vote| vote.kind == VoteKind::Finalize && vote.epoch >= first_epoch);

        let mut lost = Self(votes.collect());
        lost.forget_recovered(core);
        lost
    }

    /// Drops the votes that the core explains by now.
    pub(crate) fn forget_recovered(&mut self, core: &State) {
        self.0.retain(|vote| !explains(core, vote));
    }
}

fn explains(core: &State, vote: &Vote) -> bool {
    let epoch = core.config().epoch;
    if vote.epoch != epoch {
        return vote.epoch < epoch;
    }

    // The last block of an epoch may be proposed again after the view that finalizes it (E2).
    let is_finalized = vote.view <= core.anchor().view || core.is_over();
    is_finalized || core.certificates(vote.view).any(|certificate| certificate.vote.digest == vote.digest)
}

impl<D: Disk, K: Keys> Driver<D, K> {
    /// Returns true while this node's key has voted to finalize blocks that its database lacks (S7). The node's state is
    /// then outdated, whatever its peers report.
    pub fn is_behind_record(&self) -> bool {
        !self.lost_blocks.0.is_empty()
    }

    /// Returns true if this node's own files prove that the chain has blocks above its `height`.
    pub(crate) fn knows_later_blocks(&self, height: Height) -> bool {
        self.is_behind_record() || self.precedes_restart(height)
    }

    /// Sends this node's finalized height, unless peers would take an outdated one as a confirmation of theirs.
    pub(crate) fn report_height(&mut self, to: Destination) {
        if !self.is_behind_record() || planted(Bug::RecordDisbelieved) {
            self.turn.send(to, PeerMessage::Status(self.core.anchor().height()));
        }
    }
}
