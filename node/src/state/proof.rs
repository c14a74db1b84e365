//! Proofs that a transaction was executed with a given outcome. Verifying one needs only a header's receipts root.

use bizra_ledger::{Failure, Receipt, merkle};
use bizra_proto::ceremony::decode_hex;
use bizra_simplex::block::CHECKPOINT_INTERVAL;
use bizra_simplex::types::Digest;
use bizra_transaction::{TraceId, TransactionId};
use serde::{Deserialize, Serialize};

use super::checkpoint::{BlockSummary, checkpoint_of, covered};
use super::reader::LedgerReader;
use crate::storage::StorageError;

/// Maximum Merkle path length within a block, which holds fewer than 2^32 transactions.
const PATH_MAX: usize = 32;

/// Merkle proof from a receipt to the receipts root of the checkpoint that covers its block. Bytes are lowercase hex.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct InclusionProof {
    /// ID of the transaction.
    pub transaction_id: String,
    /// Height of the block that executed the transaction.
    pub height: u64,
    /// Position among the transactions that the block executed.
    pub index: u32,
    /// Failure code, or 0 if the transaction was applied.
    pub outcome: u8,
    /// Number of transactions that the block executed.
    pub transactions: u32,
    /// Merkle path from the transaction ID to the block's transactions root.
    pub transaction_path: Vec<String>,
    /// Merkle path from the receipt to the block's receipts root.
    pub receipt_path: Vec<String>,
    /// Height of the checkpoint.
    pub checkpoint: u64,
    /// Merkle path from the block to the checkpoint's receipts root.
    pub block_path: Vec<String>,
}

/// Why a proof is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProofError {
    /// A field has an invalid value.
    #[error("the proof is malformed: {0}")]
    Malformed(&'static str),
    /// The proof leads to a different root.
    #[error("the proof leads to receipts root {found}, not to {wanted}")]
    AnotherRoot {
        /// The computed root.
        found: Digest,
        /// The expected root.
        wanted: Digest,
    },
}

fn hex_path(path: &[Digest]) -> Vec<String> {
    path.iter().map(ToString::to_string).collect()
}

fn digests(path: &[String]) -> Option<Vec<Digest>> {
    let within = path.get(..path.len().min(PATH_MAX + 1))?;
    within.iter().map(|text| decode_hex(text).map(Digest)).collect()
}

impl InclusionProof {
    /// Checks the proof against `receipts`, the receipts root that a header names for [`Self::checkpoint`]. Returns
    /// the outcome it proves: `None` if the transaction was applied.
    pub fn verify(&self, receipts: Digest) -> Result<Option<Failure>, ProofError> {
        let malformed = |what| move || ProofError::Malformed(what);
        let id = decode_hex(&self.transaction_id).map(TransactionId).ok_or_else(malformed("transactionId"))?;
        let failure = match self.outcome {
            0 => None,
            code => Some(Failure::from_number(code).ok_or_else(malformed("outcome"))?),
        };
        let receipt = Receipt { id, height: self.height, index: self.index, failure, trace: TraceId::default() };
        let climb =
            |leaf, path: &[String]| merkle::climb(leaf, self.index.into(), self.transactions.into(), &digests(path)?);
        let transactions_root =
            climb(merkle::leaf(&id.0), &self.transaction_path).ok_or_else(malformed("transactionPath"))?;
        let receipts_root =
            climb(merkle::leaf(&receipt.encode()), &self.receipt_path).ok_or_else(malformed("receiptPath"))?;
        if self.height == 0 || checkpoint_of(self.height) != self.checkpoint {
            return Err(ProofError::Malformed("checkpoint"));
        }
        let block = BlockSummary::leaf(self.height, transactions_root, receipts_root);
        let position = (self.height - 1) % CHECKPOINT_INTERVAL;
        let path = digests(&self.block_path).ok_or_else(malformed("blockPath"))?;
        let found = merkle::climb(block, position, CHECKPOINT_INTERVAL, &path).ok_or_else(malformed("blockPath"))?;
        if found == receipts { Ok(failure) } else { Err(ProofError::AnotherRoot { found, wanted: receipts }) }
    }
}

impl LedgerReader {
    /// Builds the proof of an executed transaction. `ordered` holds the ids of all transactions that its block orders,
    /// in order. Returns `None` until the checkpoint that covers the block is executed, or if required data was pruned.
    pub fn proof(&self, id: &TransactionId, ordered: &[TransactionId]) -> Result<Option<InclusionProof>, StorageError> {
        let Some(record) = self.transaction(id)? else { return Ok(None) };
        let Receipt { height, index, failure, .. } = record.receipt;
        let mut receipts = Vec::with_capacity(ordered.len());
        for record in self.transactions(ordered)?.into_iter().flatten() {
            // Only the first copy of a duplicate is executed, and none is if an earlier block executed it.
            if record.receipt.height == height && record.receipt.index as usize == receipts.len() {
                receipts.push(record.receipt);
            }
        }
        let checkpoint = checkpoint_of(height);
        let mut blocks = Vec::new();
        for height in covered(checkpoint) {
            let Some(summary) = self.block_summary(height)? else { return Ok(None) };
            blocks.push(summary);
        }
        let position = ((height - 1) % CHECKPOINT_INTERVAL) as usize;
        if blocks.get(position) != blocks.get(position).map(|block| BlockSummary::of(block.hash, &receipts)).as_ref() {
            // Some batches or receipts of the block were pruned.
            return Ok(None);
        }
        let ids: Vec<Digest> = receipts.iter().map(|receipt| merkle::leaf(&receipt.id.0)).collect();
        let outcomes: Vec<Digest> = receipts.iter().map(|receipt| merkle::leaf(&receipt.encode())).collect();
        let leaves: Vec<Digest> = covered(checkpoint)
            .zip(&blocks)
            .map(|(height, block)| BlockSummary::leaf(height, block.transactions_root, block.receipts_root))
            .collect();
        let path = |leaves: &[Digest], index| merkle::path(leaves, index).as_deref().map(hex_path).unwrap_or_default();
        Ok(Some(InclusionProof {
            transaction_id: id.to_string(),
            height,
            index,
            outcome: failure.map_or(0, |failure| failure as u8),
            transactions: receipts.len() as u32,
            transaction_path: path(&ids, index as usize),
            receipt_path: path(&outcomes, index as usize),
            checkpoint,
            block_path: path(&leaves, position),
        }))
    }
}
