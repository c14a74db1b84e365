//! Chooses the contents of the blocks that this node proposes (D3, D4, H1, H4, E1, V7).

use bizra_simplex::block::CHECKPOINT_INTERVAL;
use bizra_simplex::types::{Digest, Height, View};
use bizra_simplex::{Block, Boundary, Checkpoint, Event};

use crate::driver::Driver;
use crate::ports::{Disk, DiskError, Keys};

/// The fields of a parent block on which its child depends.
#[derive(Clone, Copy, Default)]
struct Parent {
    height: Height,
    checkpoint: Height,
    time_milliseconds: u64,
}

impl Parent {
    fn of(block: &Block) -> Self {
        Self { height: block.height, checkpoint: block.checkpoint.height, time_milliseconds: block.time_milliseconds }
    }
}

/// The results of execution that a header attests to.
#[derive(Default)]
struct Attested {
    checkpoint: Checkpoint,
    /// Set if the checkpoint is the epoch's cut-off.
    boundary: Option<Boundary>,
}

impl<D: Disk, K: Keys> Driver<D, K> {
    /// Responds to [`bizra_simplex::Effect::Build`].
    pub(crate) fn build(&mut self, view: View, parent_digest: Digest, ancestors: &[Block]) -> Result<(), DiskError> {
        let batches = self.select(view, ancestors);

        let parent = self.core.block(parent_digest).map_or_default(Parent::of);
        let Attested { checkpoint, boundary } = self.next_checkpoint(parent)?.unwrap_or_default();
        let equivocations = self.reportable(ancestors)?;

        let turn = (self.core.config().epoch, view);
        let time_milliseconds = self.leader_clock.propose(turn, parent.time_milliseconds);

        self.turn.push_event(Event::Built {
            view,
            parent: parent_digest,
            batches,
            time_milliseconds,
            // The core replaces the default with the parent's checkpoint.
            checkpoint,
            boundary,
            equivocations,
        });
        Ok(())
    }

    /// Returns the part of a jump of the wall clock that this node's blocks do not follow yet, in milliseconds (H4).
    pub fn clock_jump_milliseconds(&self) -> u64 {
        self.leader_clock.held_back_milliseconds()
    }

    /// Returns the checkpoint after the parent's, or `None` if the block should repeat the parent's.
    fn next_checkpoint(&self, parent: Parent) -> Result<Option<Attested>, DiskError> {
        let next = Height(parent.checkpoint.0.saturating_add(CHECKPOINT_INTERVAL));
        if self.execution.is_too_recent(self.now, next, parent.height) {
            return Ok(None);
        }
        let Some(checkpoint) = self.execution.checkpoint_at(&self.disk, next)? else { return Ok(None) };
        let Some(cutoff) = self.reached_cutoff(next)? else {
            return Ok(Some(Attested { checkpoint, boundary: None }));
        };

        // The last block of the epoch needs a boundary, which is unknown until the snapshot is complete.
        let boundary = self.boundary(cutoff)?;
        Ok(boundary.is_some().then_some(Attested { checkpoint, boundary }))
    }
}
