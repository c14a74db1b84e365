//! Builds the proof that a transaction was executed with a given outcome.

use bizra_ledger::merkle::{self, Tree};
use bizra_ledger::{InclusionProof, Receipt};
use bizra_simplex::block::CHECKPOINT_INTERVAL;
use bizra_simplex::types::Digest;
use bizra_transaction::TransactionId;

use super::checkpoint::{BlockSummary, checkpoint_of, covered};
use super::reader::LedgerReader;
use crate::storage::StorageError;

fn in_hex(path: &[Digest]) -> Vec<String> {
    path.iter().map(ToString::to_string).collect()
}

impl LedgerReader {
    /// Builds the proof of an executed transaction. `ordered` holds the ids of all transactions that its block orders,
    /// in order. Returns `None` until the checkpoint that covers the block is executed, or if required data was pruned.
    pub fn proof(&self, id: &TransactionId, ordered: &[TransactionId]) -> Result<Option<InclusionProof>, StorageError> {
        let Some(record) = self.transaction(id)? else { return Ok(None) };
        let Receipt { height, index, failure, .. } = record.receipt;
        let Some(block_path) = self.block_path(height)? else { return Ok(None) };
        let Some(receipts) = self.block_receipts(height, ordered)? else { return Ok(None) };

        let path = |leaf: fn(&Receipt) -> Digest| {
            in_hex(&Tree::new(receipts.iter().map(leaf).collect()).path(index as usize).unwrap_or_default())
        };
        Ok(Some(InclusionProof {
            transaction_id: id.to_string(),
            height,
            index,
            outcome: failure.map_or(0, |failure| failure as u8),
            transactions: receipts.len() as u32,
            transaction_path: path(|receipt| merkle::leaf(&receipt.id.0)),
            receipt_path: path(|receipt| merkle::leaf(&receipt.encode())),
            checkpoint: checkpoint_of(height),
            block_path: in_hex(&block_path),
        }))
    }

    /// All receipts of an executed block that orders these transactions. Returns `None` if some were pruned.
    pub fn block_receipts(&self, height: u64, ordered: &[TransactionId]) -> Result<Option<Vec<Receipt>>, StorageError> {
        let mut receipts = Vec::with_capacity(ordered.len());
        for record in self.transactions(ordered)?.into_iter().flatten() {
            // Only the first copy of a duplicate is executed, and none is if an earlier block executed it.
            if record.receipt.height == height && record.receipt.index as usize == receipts.len() {
                receipts.push(record.receipt);
            }
        }

        let is_complete =
            self.block_summary(height)?.is_some_and(|block| block == BlockSummary::of(block.hash, &receipts));
        Ok(is_complete.then_some(receipts))
    }

    /// The path from a block above the genesis to the receipts root of its checkpoint. Returns `None` until that
    /// checkpoint is executed, or if one of its blocks was pruned.
    pub fn block_path(&self, height: u64) -> Result<Option<Vec<Digest>>, StorageError> {
        let mut leaves = Vec::new();
        for height in covered(checkpoint_of(height)) {
            let Some(block) = self.block_summary(height)? else { return Ok(None) };
            leaves.push(BlockSummary::leaf(height, block.transactions_root, block.receipts_root));
        }
        Ok(Tree::new(leaves).path(((height - 1) % CHECKPOINT_INTERVAL) as usize))
    }
}
