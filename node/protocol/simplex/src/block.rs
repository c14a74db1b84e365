//! Blocks, which order batches by digest. A block's digest does not depend on the view that decides it, so the same
//! block can be proposed again in a later view.
//!
//! [`crate::schedule`] defines the terms *cut-off* and *era*.

use sha2::{Digest as _, Sha256};

use crate::planted::{Bug, planted};
use crate::types::{Digest, Epoch, Height, ValidatorIndex, View};
use crate::version::{Protocol, Version};
use crate::vote::ConflictingVotes;

/// The maximum number of batches in a block. It limits a proposal to a few kilobytes.
pub const BATCHES_PER_BLOCK_MAX: usize = 256;

/// The executed state is committed to at heights divisible by this number (H1). The cost of a commitment grows with the
/// number of changed entries, so one commitment covers many blocks.
pub const CHECKPOINT_INTERVAL: u64 = 16;

/// A block more than this many heights above its checkpoint may not order batches (H1). If execution falls behind,
/// ordering waits for it, so validators never vote indefinitely on top of a state that no node has computed.
pub const CHECKPOINT_LAG_MAX: u64 = 64;

/// A block may report equivocations from this many epochs before its own (V7). Every node knows the validators of those
/// epochs without reading its state. Older equivocations must be reported with a ledger transaction.
pub const EQUIVOCATION_EPOCHS: u64 = 2;

const BLOCK_DOMAIN: &[u8] = b"bizra/v1/block\0";

/// The result of executing the chain up to a height.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Checkpoint {
    /// The last executed height. It is divisible by [`CHECKPOINT_INTERVAL`], and 0 for the genesis.
    pub height: Height,
    /// The commitment to the whole state after that height. It is zero for the genesis, whose state the genesis file
    /// defines.
    pub state: Digest,
    /// The Merkle root of the receipts of all blocks after the previous checkpoint, up to and including this one.
    pub receipts: Digest,
}

/// The description of the next epoch that the last block of an epoch carries (E1).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Boundary {
    /// The hash of the next epoch's validators, as determined by the state at this epoch's cut-off height.
    pub validators: Digest,
    /// The Merkle root of the chunks of the snapshot at the previous scheduled cut-off. It is zero if there is none, or
    /// if this epoch ends early (E9).
    pub snapshot: Digest,
    /// The protocol version of the next epoch (P2).
    pub version: Version,
}

/// A block: its position in the chain and the batches that it orders.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Block {
    /// The epoch whose validators may vote for it.
    pub epoch: Epoch,
    /// The parent's height plus one.
    pub height: Height,
    /// Digest of the parent block.
    pub parent: Digest,
    /// The view in which the block was first proposed, even if another leader proposes it again (E2). The views between
    /// the parent's view and this one were skipped (T2).
    pub view: View,
    /// The leader that created the block, even if another leader proposes it again (E2).
    pub proposer: ValidatorIndex,
    /// The highest protocol version that the proposer supports (P1).
    pub signals: Version,
    /// The proposer's clock in milliseconds since the Unix epoch. It is informational, and never below the parent's
    /// time.
    pub time_milliseconds: u64,
    /// The executed state that the block attests to (H1). It is never below the parent's checkpoint.
    pub checkpoint: Checkpoint,
    /// Set on the last block of an epoch, which is the first block whose checkpoint reaches the cut-off height.
    pub boundary: Option<Boundary>,
    /// The digests of the ordered batches, without duplicates.
    pub batches: Vec<Digest>,
    /// Equivocations that no ancestor reports (V7), in ascending order of epoch and signer.
    pub equivocations: Vec<ConflictingVotes>,
}

impl Block {
    /// Returns the block at height 0, the parent of the first proposal. It orders nothing and is final by definition.
    pub fn genesis(genesis_hash: Digest, time_milliseconds: u64) -> Self {
        Self {
            epoch: Epoch(0),
            height: Height(0),
            parent: genesis_hash,
            view: View(0),
            proposer: ValidatorIndex(0),
            signals: Version(1),
            time_milliseconds,
            checkpoint: Checkpoint::default(),
            boundary: None,
            batches: Vec::new(),
            equivocations: Vec::new(),
        }
    }

    /// Returns true if the header's fields are consistent with each other, with the epoch's highest possible cut-off and
    /// with its version (H1, E1, D3, P1, V7). This checks neither the parent nor whether the checkpoint, the boundary and
    /// the equivocation reports are true.
    pub fn is_well_formed(&self, cutoff_max: Height, protocol: Protocol) -> bool {
        let checkpoint = self.checkpoint.height;
        let boundary_fits = match self.boundary {
            Some(_) => self.may_end_epoch(cutoff_max, protocol),
            None => checkpoint < cutoff_max,
        };

        self.height > checkpoint
            && checkpoint.0.is_multiple_of(CHECKPOINT_INTERVAL)
            && boundary_fits
            && self.signals >= protocol.version()
            && self.equivocations_fit(protocol)
            && self.batches_fit()
    }

    /// E1, E9: returns true if the block's checkpoint can be the epoch's cut-off. Only execution shows whether an earlier
    /// checkpoint than `cutoff_max` is.
    pub fn may_end_epoch(&self, cutoff_max: Height, protocol: Protocol) -> bool {
        self.checkpoint.height >= cutoff_max || protocol.rules().has_early_cutoffs()
    }

    /// H1, D3: the block may order its batches, their number is within the limit, and none is listed twice.
    fn batches_fit(&self) -> bool {
        let mut sorted = self.batches.clone();
        sorted.sort_unstable();

        (self.batches.is_empty() || self.may_order())
            && self.batches.len() <= BATCHES_PER_BLOCK_MAX
            && sorted.windows(2).all(|pair| pair[0] != pair[1])
    }

    /// V7: the number of reports is within the version's limit, each concerns a reportable epoch, and there is at most
    /// one for each validator and epoch.
    fn equivocations_fit(&self, protocol: Protocol) -> bool {
        let oldest = self.epoch.0.saturating_sub(EQUIVOCATION_EPOCHS);
        let reportable = oldest..=self.epoch.0;

        self.equivocations.len() <= protocol.rules().equivocations_max()
            && self.equivocations.is_sorted_by(|left, right| left.of() < right.of())
            && self
                .equivocations
                .iter()
                .all(|report| report.is_well_formed() && reportable.contains(&report.first.vote.epoch.0))
    }

    /// Returns true if this block and `ancestor` report the same validator for the same epoch (V7).
    pub fn reports_again(&self, ancestor: &Self) -> bool {
        self.equivocations.iter().any(|report| ancestor.equivocations.iter().any(|known| known.of() == report.of()))
    }

    /// Returns true if the block is close enough to its checkpoint to order batches.
    pub fn may_order(&self) -> bool {
        self.height.0.saturating_sub(self.checkpoint.height.0) <= CHECKPOINT_LAG_MAX
    }

    /// Returns true if the block may directly follow `parent`. Heights and the views of an epoch increase, and time
    /// never decreases. No checkpoint may be skipped, so that every receipt is covered by a root in some header.
    pub fn follows(&self, parent: &Self) -> bool {
        let view_advances = self.view > parent.view || self.epoch != parent.epoch;
        let time_is_monotonic = self.time_milliseconds >= parent.time_milliseconds || planted(Bug::TimeNotMonotone);
        let next_checkpoint = parent.checkpoint.height.0.checked_add(CHECKPOINT_INTERVAL);
        let checkpoint_follows =
            self.checkpoint == parent.checkpoint || next_checkpoint == Some(self.checkpoint.height.0);

        self.height == parent.height.next() && view_advances && time_is_monotonic && checkpoint_follows
    }

    /// Returns the block's identifier: SHA-256 over the fixed layout of all its fields.
    pub fn digest(&self) -> Digest {
        let mut hash = Sha256::new();
        hash.update(BLOCK_DOMAIN);

        hash.update(self.epoch.0.to_be_bytes());
        hash.update(self.height.0.to_be_bytes());
        hash.update(self.parent.0);
        hash.update(self.view.0.to_be_bytes());
        hash.update(self.proposer.0.to_be_bytes());
        hash.update(self.signals.0.to_be_bytes());
        hash.update(self.time_milliseconds.to_be_bytes());

        hash.update(self.checkpoint.height.0.to_be_bytes());
        hash.update(self.checkpoint.state.0);
        hash.update(self.checkpoint.receipts.0);

        hash.update([u8::from(self.boundary.is_some())]);
        if let Some(boundary) = &self.boundary {
            hash.update(boundary.validators.0);
            hash.update(boundary.snapshot.0);
            hash.update(boundary.version.0.to_be_bytes());
        }

        hash.update((self.batches.len() as u64).to_be_bytes());
        for batch in &self.batches {
            hash.update(batch.0);
        }

        hash.update((self.equivocations.len() as u64).to_be_bytes());
        for signed in self.equivocations.iter().flat_map(|report| [report.first, report.second]) {
            hash.update(signed.signer.0.to_be_bytes());
            hash.update(signed.vote.epoch.0.to_be_bytes());
            hash.update(signed.vote.view.0.to_be_bytes());
            hash.update([signed.vote.kind as u8]);
            hash.update(signed.vote.digest.0);
            hash.update(signed.signature.0);
        }

        Digest(hash.finalize().into())
    }
}
