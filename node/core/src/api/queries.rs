//! Queries shared by gRPC and REST. Reads run on blocking threads, because a cold read may wait for the disk.
//!
//! The queries are methods of [`Api`]. They read the ledger and the block store, and return values that do not depend
//! on the transport, or a [`QueryError`]. A request may carry a [`MinHeight`], for which the node waits briefly before
//! it reads.

use std::time::Duration;

use bizra_ledger::{Payload, ValidatorSetRecord};
use bizra_proto::capacity::Capacity;
use bizra_proto::parameters::Parameters;
use bizra_proto::policy::Policy;
use bizra_proto::v1::{self, Freshness};
use bizra_simplex::Checkpoint;
use bizra_simplex::types::{Digest, Height};
use bizra_transaction::{Address, TransactionId};
use bytes::Bytes;
use tokio::time::Instant;

use super::{Api, fairness};
use crate::block_store::BlockView;
use crate::monitoring::StatusHandle;
use crate::state::{Account, AtHeight, InclusionProof, LedgerReader, Receipt, checkpoint_of};
use crate::storage::StorageError;

/// Maximum wait for the node to reach a client's minimum height. It is shorter than the request deadline.
const BEHIND_MAX: Duration = Duration::from_secs(2);

/// How often a request checks whether an executed checkpoint is sealed.
const SEAL_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Longest wait for a receipt.
pub(super) const WAIT_MAX: Duration = Duration::from_secs(30);

/// The lowest height at which a request may be answered, and how long the request waits for it.
#[derive(Clone, Copy, Debug)]
pub(super) struct MinHeight {
    pub(super) height: u64,
    pub(super) deadline: Instant,
}

impl MinHeight {
    pub(super) fn new(height: u64) -> Self {
        Self { height, deadline: Instant::now() + BEHIND_MAX }
    }
}

/// The reason that a query failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum QueryError {
    #[error("{0}")]
    NotFound(&'static str),
    /// The item will exist once the chain has advanced.
    #[error("{0}; retry later")]
    NotYet(&'static str),
    #[error(
        "this node keeps heights from {oldest} on, and no finalized transaction in them has this id; it may be \
         pending or in an older block, which a node with longer retention can tell"
    )]
    NoReceiptSince { oldest: u64 },
    #[error("this node keeps heights from {oldest} on; query a node with longer retention")]
    Pruned { oldest: u64 },
    #[error("this request needs height {needed}, but the last executed height is {executed}; retry later")]
    Future { needed: u64, executed: u64 },
    #[error("this node is at height {executed}, below {minimum}; retry shortly, or query another node")]
    Behind { executed: u64, minimum: u64 },
    #[error("the account history is at height {written}, below {minimum}; retry shortly")]
    HistoryBehind { written: u64, minimum: u64 },
    #[error("this node is still fetching the links of epochs {first} to {last}; retry later, or query another node")]
    LinksBehind { first: u64, last: u64 },
    #[error("this node's state may be outdated, so query another node ({0})")]
    Stale(String),
    #[error("too many requests are waiting; retry shortly")]
    Busy,
    #[error("the node could not read its database")]
    Storage(#[from] StorageError),
    #[error("the node is stopping")]
    Stopping,
    #[error("account history is unavailable: this node is not configured with a read model")]
    NoHistory,
    #[error("the account history read model is not responding; retry shortly")]
    HistoryAway,
    #[error("{0}")]
    HistoryPruned(String),
    #[error("{0}")]
    Invalid(String),
}

/// A finalized transaction.
pub(super) struct FinalizedTransaction {
    pub(super) receipt: Receipt,
    /// Its bytes; `None` if the batch that held it was pruned.
    pub(super) encoded: Option<Bytes>,
}

impl From<FinalizedTransaction> for v1::GetTransactionResponse {
    fn from(FinalizedTransaction { receipt, encoded }: FinalizedTransaction) -> Self {
        Self { receipt: Some(receipt.into()), transaction: encoded.map_or_default(Vec::from) }
    }
}

/// A finalized block and how many transactions it executed.
pub(super) struct FinalizedBlock {
    pub(super) block: BlockView,
    pub(super) transactions: u32,
}

/// The chain as a whole.
pub(super) struct Chain {
    pub(super) id: String,
    pub(super) genesis_hash: Digest,
    pub(super) height: Height,
    pub(super) hash: Digest,
    pub(super) transactions: u64,
    pub(super) oldest: u64,
    /// The parameters currently in effect.
    pub(super) parameters: Parameters,
    pub(super) policy: Policy,
    pub(super) capacity: Capacity,
    /// Entries in use, from protocol version 4.
    pub(super) entries: Option<u64>,
    /// The version of the current epoch. The parameters name a new one from the cut-off before its first epoch.
    pub(super) protocol_version: u32,
}

/// The proof of a finalized transaction, and the heights that explain its absence.
struct ProofLookup {
    proof: Option<InclusionProof>,
    /// Height of the transaction's block.
    height: u64,
    executed: u64,
    oldest: u64,
}

impl Api {
    pub(super) async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Self) -> Result<T, StorageError> + Send + 'static,
    ) -> Result<T, QueryError> {
        let client_permit = self.read_limits.take(fairness::client()).await?;
        let node_permit = self.reads.clone().acquire_owned().await.map_err(|_| QueryError::Stopping)?;

        let api = self.clone();
        let read = move |api: &Self| {
            // The thread holds the permits, because it continues if the request is canceled.
            let _held = (client_permit, node_permit);
            read(api)
        };
        let result = tokio::task::spawn_blocking(move || read(&api)).await.map_err(|_| QueryError::Stopping)?;

        result.map_err(|error| {
            tracing::error!(%error, "cannot read the database for a request");
            QueryError::Storage(error)
        })
    }

    /// Like [`Self::read`], for a query that can also fail for other reasons than the storage.
    pub(super) async fn read_query<T: Send + 'static>(
        &self,
        query: impl FnOnce(&Self) -> Result<T, QueryError> + Send + 'static,
    ) -> Result<T, QueryError> {
        self.read(move |api| match query(api) {
            // `read` logs the storage errors.
            Err(QueryError::Storage(error)) => Err(error),
            result => Ok(result),
        })
        .await?
    }

    /// Fails unless the node is current.
    pub(super) fn check_current(&self) -> Result<(), QueryError> {
        self.status.as_ref().map_or(Ok(()), StatusHandle::check_current).map_err(QueryError::Stale)
    }

    /// Like [`Self::check_current`], but waits briefly for a starting node. Call it before reading the latest state.
    pub(super) async fn ensure_current(&self) -> Result<(), QueryError> {
        if let Some(status) = self.status.as_ref().filter(|status| status.check_current().is_err()) {
            let started = status.wait_for(|status| status.freshness() != Freshness::Unspecified);
            let _ = tokio::time::timeout(BEHIND_MAX, started).await;
        }
        self.check_current()
    }

    /// Reads the state at a height. Only a current node serves the default, which is the last executed height.
    pub(super) async fn read_state<T: Send + 'static>(
        &self,
        height: Option<u64>,
        read: impl FnOnce(&LedgerReader) -> Result<AtHeight<T>, StorageError> + Send + 'static,
    ) -> Result<(T, u64), QueryError> {
        if height.is_none() {
            self.ensure_current().await?;
        }
        match self.read(move |api| read(&api.ledger)).await? {
            AtHeight::Found(value, height) => Ok((value, height)),
            AtHeight::Pruned { oldest } => Err(QueryError::Pruned { oldest }),
            AtHeight::Future { executed } => {
                Err(QueryError::Future { needed: height.unwrap_or(executed + 1), executed })
            }
        }
    }

    /// Waits briefly until the node has executed the `minimum` height.
    pub(super) async fn wait_for_height(
        &self,
        MinHeight { height: minimum, deadline }: MinHeight,
    ) -> Result<(), QueryError> {
        if let Ok(reached) = tokio::time::timeout_at(deadline, self.pool.wait_for_height(minimum)).await {
            return reached.map_err(|_| QueryError::Stopping);
        }
        let executed = self.read(|api| Ok(api.ledger.totals()?.height)).await?;
        Err(QueryError::Behind { executed, minimum })
    }

    /// A finalized transaction, waiting up to `wait` (at most [`WAIT_MAX`]) for it to become final.
    pub(super) async fn transaction(
        &self,
        id: TransactionId,
        wait: Duration,
    ) -> Result<FinalizedTransaction, QueryError> {
        // A receipt is final on any node, but only a node that was current before the lookup knows of its absence.
        let current = self.ensure_current().await;

        // Register before the first read, so that finalization between the read and the wait is not missed.
        let mut waiter = match wait {
            Duration::ZERO => None,
            _ => Some(self.pool.wait_for(id).ok_or(QueryError::Busy)?),
        };
        if let Some(found) = self.read(move |api| api.find_transaction(id)).await? {
            return Ok(found);
        }
        current?;

        if let Some(waiter) = &mut waiter
            && let Ok(notice) = tokio::time::timeout(wait.min(WAIT_MAX), waiter.receipt()).await
        {
            notice.ok_or(QueryError::Stopping)?;
            if let Some(found) = self.read(move |api| api.find_transaction(id)).await? {
                return Ok(found);
            }
        }

        // The node may have been cut off during the wait.
        self.check_current()?;
        self.no_receipt().await
    }

    /// The error for a missing receipt. Call it after the lookup, so that it accounts for pruning in between.
    async fn no_receipt<T>(&self) -> Result<T, QueryError> {
        Err(match self.read(|api| api.ledger.oldest()).await? {
            0 => QueryError::NotFound("no finalized transaction has this id; it may still be pending"),
            oldest => QueryError::NoReceiptSince { oldest },
        })
    }

    fn find_transaction(&self, id: TransactionId) -> Result<Option<FinalizedTransaction>, StorageError> {
        let Some(record) = self.ledger.transaction(&id)? else {
            return Ok(None);
        };

        let block = self.blocks.block(Height(record.receipt.height))?;
        let batch = block.and_then(|block| block.header.batches.get(usize::from(record.batch)).copied());
        let payload = batch.map_or(Ok(None), |batch| self.blocks.batch(&batch))?.map(|batch| batch.payload);

        let start = record.offset as usize;
        let range = start..start.saturating_add(usize::from(record.length));
        let encoded = payload.filter(|payload| range.end <= payload.len()).map(|payload| payload.slice(range));
        Ok(Some(FinalizedTransaction { receipt: record.receipt, encoded }))
    }

    /// An account as of a height, by default the last executed one.
    pub(super) async fn account(&self, address: Address, height: Option<u64>) -> Result<(Account, u64), QueryError> {
        self.read_state(height, move |ledger| ledger.account(&address, height)).await
    }

    /// The nonce that the account's next transaction needs.
    pub(super) fn next_nonce(&self, address: &Address, account: &Account) -> u64 {
        self.pool.next_nonce(address, account.nonce)
    }

    /// The state of a validator's owner as of a height, by default the last executed one.
    pub(super) async fn validator(
        &self,
        owner: Address,
        height: Option<u64>,
    ) -> Result<(crate::state::OwnerState, u64), QueryError> {
        self.read_state(height, move |ledger| ledger.validator(&owner, height)).await
    }

    /// Base units of stake for one unit of power, by the parameters in force.
    pub(super) async fn stake_per_power(&self) -> Result<u64, QueryError> {
        Ok(self.read(|api| api.ledger.parameters()).await?.stake_per_power)
    }

    /// The validator set of an epoch, by default the one computed last, which only a current node serves.
    pub(super) async fn validator_set(&self, epoch: Option<u64>) -> Result<ValidatorSetRecord, QueryError> {
        if epoch.is_none() {
            self.ensure_current().await?;
        }
        let set = self.read(move |api| api.ledger.validator_set(epoch)).await?;
        set.ok_or(QueryError::NotFound("no validator set of this epoch is kept"))
    }

    /// The commitment at a checkpoint height, by default the last executed one. Waits briefly until it is sealed.
    pub(super) async fn checkpoint(&self, height: Option<u64>) -> Result<Checkpoint, QueryError> {
        let executed = self.read(|api| Ok(api.ledger.totals()?.height)).await?;
        let height = height.unwrap_or(executed - executed % checkpoint_of(1));

        let deadline = Instant::now() + BEHIND_MAX;
        loop {
            let found = self.read(move |api| Ok((api.ledger.checkpoint(height)?, api.ledger.oldest()?)));
            let (checkpoint, oldest) = found.await?;
            if let Some(checkpoint) = checkpoint {
                return Ok(checkpoint);
            }

            if height > executed {
                return Err(QueryError::Future { needed: height, executed });
            }
            if height < oldest {
                return Err(QueryError::Pruned { oldest });
            }
            if !height.is_multiple_of(checkpoint_of(1)) {
                return Err(QueryError::NotFound("only heights divisible by 16 are checkpoints"));
            }

            // The checkpoint is executed, but not sealed yet.
            if Instant::now() >= deadline {
                return Err(QueryError::Future { needed: height, executed: height.saturating_sub(1) });
            }
            tokio::time::sleep(SEAL_POLL_INTERVAL).await;
        }
    }

    /// Proves that a transaction was executed.
    pub(super) async fn proof(&self, id: TransactionId) -> Result<InclusionProof, QueryError> {
        let current = self.ensure_current().await;
        let Some(lookup) = self.read(move |api| api.find_proof(id)).await? else {
            return current.and(self.no_receipt().await);
        };

        let ProofLookup { proof, height, executed, oldest } = lookup;
        match proof {
            Some(proof) => Ok(proof),
            None if checkpoint_of(height) > executed => {
                Err(QueryError::Future { needed: checkpoint_of(height), executed })
            }
            None => Err(QueryError::Pruned { oldest }),
        }
    }

    /// Returns `None` if the transaction has no receipt.
    fn find_proof(&self, id: TransactionId) -> Result<Option<ProofLookup>, StorageError> {
        let Some(record) = self.ledger.transaction(&id)? else { return Ok(None) };
        let height = record.receipt.height;

        // If this were read last, a checkpoint that is executed in between would make the proof seem pruned.
        let executed = self.ledger.totals()?.height;
        let ids = self.ordered_transactions(height)?;
        let proof = ids.map_or(Ok(None), |ids| self.ledger.proof(&id, &ids))?;
        Ok(Some(ProofLookup { proof, height, executed, oldest: self.ledger.oldest()? }))
    }

    /// Ids of all transactions a block orders; `None` if a body was pruned.
    pub(super) fn ordered_transactions(&self, height: u64) -> Result<Option<Vec<TransactionId>>, StorageError> {
        Ok(self.ordered_bytes(height)?.map(|all| all.iter().map(|bytes| TransactionId::of(bytes)).collect()))
    }

    /// All transactions that a block orders; `None` if a body was pruned.
    pub(super) fn ordered_bytes(&self, height: u64) -> Result<Option<Vec<Bytes>>, StorageError> {
        let Some(block) = self.blocks.block(Height(height))? else { return Ok(None) };
        let mut transactions = Vec::new();
        for batch in &block.header.batches {
            let Some(body) = self.blocks.batch(batch)? else { return Ok(None) };
            let payload = Payload::parse(&body.payload)
                .map_err(|error| StorageError::Corrupt(format!("batch {batch} of block {height}: {error}")))?;
            transactions.extend(payload.entries().map(|entry| body.payload.slice_ref(entry.transaction)));
        }
        Ok(Some(transactions))
    }

    /// At most `limit` finalized blocks from `from` upwards; from the end of the chain if `from` is `None`.
    pub(super) async fn blocks(&self, from: Option<u64>, limit: u64) -> Result<Vec<FinalizedBlock>, QueryError> {
        self.read(move |api| {
            let (Height(last), _) = api.readable_tip()?;
            let first = from.unwrap_or_else(|| last.saturating_sub(limit.saturating_sub(1)));
            let end = first.saturating_add(limit).min(last.saturating_add(1));

            let oldest = api.ledger.oldest()?;
            if first < oldest && from.is_some() {
                return Ok(Err(QueryError::Pruned { oldest }));
            }

            let first = first.max(oldest);
            (first..end).map_while(|height| api.find_block(height).transpose()).collect::<Result<_, _>>().map(Ok)
        })
        .await?
    }

    /// The last finalized block whose effects are readable. Clients never see a height that they cannot query.
    fn readable_tip(&self) -> Result<(Height, Digest), StorageError> {
        let finalized = self.blocks.finalized();
        let executed = Height(self.ledger.totals()?.height);
        let summary = if executed < finalized.0 { self.ledger.block_summary(executed.0)? } else { None };
        Ok(summary.map_or(finalized, |summary| (executed, summary.hash)))
    }

    fn find_block(&self, height: u64) -> Result<Option<FinalizedBlock>, StorageError> {
        let block = self.blocks.block(Height(height))?;
        let transactions = self.ledger.block_transactions(height)?;
        Ok(block.zip(transactions).map(|(block, transactions)| FinalizedBlock { block, transactions }))
    }

    /// The finalized block at a height.
    pub(super) async fn block(&self, height: u64) -> Result<FinalizedBlock, QueryError> {
        let found = self.read(move |api| Ok((api.find_block(height)?, api.ledger.oldest()?)));
        match found.await? {
            (Some(block), _) => Ok(block),
            (None, oldest) if height < oldest => Err(QueryError::Pruned { oldest }),
            (None, _) => Err(QueryError::NotYet("no finalized block has this height")),
        }
    }

    /// Returns the chain's identity and current position.
    pub(super) async fn chain(&self) -> Result<Chain, QueryError> {
        self.read(Self::read_chain).await
    }

    pub(super) fn read_chain(&self) -> Result<Chain, StorageError> {
        let (height, hash) = self.readable_tip()?;
        let parameters = self.ledger.parameters()?;
        // The mempool follows this status, which has no version until consensus has started.
        let running = self.status.as_ref().map(StatusHandle::protocol_version).filter(|version| *version > 0);
        Ok(Chain {
            id: self.chain.to_string(),
            genesis_hash: self.genesis_hash,
            height,
            hash,
            transactions: self.ledger.totals()?.transactions,
            oldest: self.ledger.oldest()?,
            parameters,
            policy: self.ledger.policy()?,
            capacity: self.ledger.capacity()?,
            entries: self.ledger.entry_count()?,
            protocol_version: running.unwrap_or(parameters.protocol_version),
        })
    }
}
