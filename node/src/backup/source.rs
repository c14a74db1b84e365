//! What the writer reads from its node.

use std::sync::Arc;

use bizra_driver::light::Link;
use bizra_simplex::types::{Digest, Epoch, Height};
use bytes::Bytes;

use super::blocks::Run;
use super::layout::Layout;
use crate::block_store::BlockStore;
use crate::configuration::LoadedGenesis;
use crate::recovery::PinnedRestarts;
use crate::snapshot::SnapshotStore;
use crate::state::LedgerReader;
use crate::storage::StorageError;

/// The chain of a running node.
#[derive(Clone)]
pub struct BackupSource {
    /// The genesis.
    pub genesis: Arc<LoadedGenesis>,
    /// Its exact bytes.
    pub genesis_file: Bytes,
    /// The restarts that the node has pinned.
    pub restarts: PinnedRestarts,
    /// Its blocks.
    pub blocks: BlockStore,
    /// Its ledger.
    pub ledger: LedgerReader,
    /// Its snapshots.
    pub snapshots: SnapshotStore,
}

/// A snapshot that the last block of `epoch` names.
#[derive(Clone, Copy, Debug)]
pub(super) struct NamedSnapshot {
    pub(super) epoch: Epoch,
    pub(super) cutoff: u64,
    pub(super) root: Digest,
}

/// The domains of a chain, oldest first. Each but the last comes with the first height of the next one.
pub(super) fn domains(restarts: &PinnedRestarts, genesis_hash: Digest) -> Vec<(Digest, Option<u64>)> {
    let all = (1..=restarts.count()).filter_map(|number| restarts.get(number));
    let ends = all.clone().map(|restart| Some(restart.consensus.block.height.0 + 1)).chain([None]);
    std::iter::once(genesis_hash).chain(all.map(|restart| restart.hash)).zip(ends).collect()
}

impl BackupSource {
    pub(super) fn layout(&self) -> Layout {
        Layout(self.genesis.hash)
    }

    pub(super) fn executed(&self) -> Result<u64, StorageError> {
        Ok(self.ledger.totals()?.height)
    }

    /// The lowest block that the node keeps with its batches.
    pub(super) fn oldest(&self) -> Result<u64, StorageError> {
        Ok(self.ledger.oldest()?.max(1))
    }

    /// The blocks from `first` to the next certificate. Returns `None` if one is pruned, or above `executed`.
    pub(super) fn run(&self, first: u64, executed: u64) -> Result<Option<Run>, StorageError> {
        let mut blocks = Vec::new();
        for height in (first..=executed).map(Height) {
            let Some(stored) = self.blocks.get(height)? else { break };
            let batches = stored.block.batches.iter().map(|digest| self.blocks.batch(*digest));
            let Some(batches) = batches.collect::<Result<Option<Vec<_>>, _>>()? else { break };
            blocks.push((stored.block, batches));
            if let Some(certificate) = self.blocks.finalization(height)? {
                return Ok(Some(Run { blocks, certificate }));
            }
        }
        Ok(None)
    }

    /// The snapshot that this epoch's link proves to a reader, if it has ended and proves one.
    pub(super) fn named_snapshot(&self, epoch: Epoch) -> Result<Option<NamedSnapshot>, StorageError> {
        let restarts = self.restarts.consensus();
        if epoch == Epoch(0) || restarts.beginning(epoch).is_some() || restarts.ending(epoch).is_some() {
            return Ok(None);
        }
        let link = self.blocks.links(epoch, 1)?.pop().and_then(|link| Link::decode(link).ok());
        let cutoff = self.genesis.genesis.parameters.epoch_blocks.saturating_mul(epoch.0);
        Ok(link.and_then(|link| link.block.boundary).map(|boundary| NamedSnapshot {
            epoch,
            cutoff,
            root: boundary.snapshot,
        }))
    }
}
