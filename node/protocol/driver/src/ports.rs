//! The driver's interfaces to storage and keys. The node implements them with disks, keys and a ledger, and the
//! simulator with models.

use bizra_chain::{Batch, Member, PublicKey};
use bizra_simplex::types::{Digest, Epoch, Height, Signature};
use bizra_simplex::{Anchor, Block, Certificate, Checkpoint, ConflictingVotes, Record, SignedVote, Version};

use crate::signing_record::BlockWrite;

/// A storage failure. The node must stop without a retry, because after a failed write or sync nothing can be assumed
/// to be durable (S2).
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DiskError {
    /// The stored data differs from what was written. The database can be rebuilt from peers; the signing record
    /// cannot.
    #[error("stored data is corrupt: {0}")]
    Corrupt(String),
    /// A read, write or sync failed.
    #[error("storage failed: {0}")]
    Failed(String),
    /// A chain restart (E6) conflicts with the stored data, or too few owners have signed it.
    #[error("the chain cannot be restarted here: {0}")]
    Restart(String),
}

/// The address of the account that owns a validator. It stays the same when the validator's key changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Owner(pub [u8; 32]);

/// One change to the database. A turn's changes are applied atomically.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// A block or certificate above the last finalized block.
    Record(Record),
    /// A verified batch that no finalized block orders yet.
    Batch(Digest, Batch),
    /// These blocks, in ascending order, are final, and the certificate finalizes the last one. Records up to its view
    /// are obsolete, and the blocks' batches now count as ordered.
    Finalize(Vec<Block>, Certificate),
    /// Delete unordered batches that no block may order any more.
    Forget(Vec<Digest>),
    /// Two conflicting votes of this key (V6). They are stored permanently, once for each key and epoch.
    Evidence(PublicKey, SignedVote, SignedVote),
    /// The vote with the highest epoch and view seen from a key (S5).
    HighestVote(PublicKey, SignedVote),
}

/// What a disk holds when the node starts.
#[derive(Clone, Debug)]
pub struct Recovered {
    /// Last finalized block.
    pub anchor: Anchor,
    /// Its finalization; `None` for the genesis block.
    pub anchor_certificate: Option<Certificate>,
    /// Records above it.
    pub records: Vec<Record>,
    /// Verified batches that no finalized block orders.
    pub batches: Vec<Batch>,
    /// Height up to which the effects of blocks are written; at most the anchor's.
    pub executed: Height,
    /// Highest vote seen of each key.
    pub highest_votes: Vec<(PublicKey, SignedVote)>,
    /// The stored equivocations, each with the key that signed both votes.
    pub evidence: Vec<(PublicKey, ConflictingVotes)>,
}

/// Database and signing record. The queries about the ledger may be ahead of what the executor has reported.
pub trait Disk {
    /// Reads the state that was stored when the node started.
    fn recover(&mut self) -> Result<Recovered, DiskError>;

    /// Applies the changes atomically. With `sync`, returns only when they and all earlier changes are durable. The
    /// `signing` blocks are also written and synced, in parallel if possible. Syncing data that is already durable
    /// costs nothing.
    fn commit(&mut self, changes: Vec<Change>, signing: Vec<BlockWrite>, sync: bool) -> Result<(), DiskError>;

    /// A finalized block.
    fn finalized_block(&self, height: Height) -> Result<Option<Block>, DiskError>;

    /// Height of a finalized block.
    fn height_of(&self, block: Digest) -> Result<Option<Height>, DiskError>;

    /// The finalization of exactly this block, if one is stored.
    fn finalization(&self, height: Height) -> Result<Option<Certificate>, DiskError>;

    /// A stored batch.
    fn batch(&self, digest: Digest) -> Result<Option<Batch>, DiskError>;

    /// Returns true if a finalized block orders this batch.
    fn is_ordered(&self, batch: Digest) -> Result<bool, DiskError>;

    /// The checkpoint at an executed height divisible by [`bizra_simplex::block::CHECKPOINT_INTERVAL`]; `None` if that
    /// is not sealed, or pruned.
    fn checkpoint(&self, height: Height) -> Result<Option<Checkpoint>, DiskError>;

    /// Returns the validators of an epoch. For epoch 0 they come from the genesis. Otherwise they come from the state
    /// at the previous epoch's cut-off height (E1), and are `None` until that height is executed. For the
    /// first epoch after a restart, they come from the restart document (E6), once its block is executed and the
    /// document's claims about it are verified.
    fn validators(&self, epoch: Epoch) -> Result<Option<Vec<Member>>, DiskError>;

    /// Returns the owners of an epoch's validators, in the same order. It is `None` whenever [`Disk::validators`] is.
    fn owners(&self, epoch: Epoch) -> Result<Option<Vec<Owner>>, DiskError>;

    /// Returns the owners whose allowance is negative in the executed state (D8).
    fn overdrawn(&self) -> Vec<Owner>;

    /// Returns the cut-off of an epoch (E1, E9), which is the height that chose the next epoch's validators. It must be
    /// known once that height is sealed, because a validator concludes from `None` that the epoch continues.
    fn cutoff(&self, epoch: Epoch) -> Result<Option<Height>, DiskError>;

    /// Returns the Merkle root of the chunks of the snapshot at a scheduled cut-off (E1). It is `None` until the
    /// snapshot is complete, and after it is pruned.
    fn snapshot(&self, cutoff: Height) -> Result<Option<Digest>, DiskError>;

    /// Returns the protocol version of an epoch (P2). For epoch 0 it comes from the genesis, and otherwise from the
    /// state at the previous epoch's cut-off height. It is `None` whenever [`Disk::validators`] is.
    fn version(&self, epoch: Epoch) -> Result<Option<Version>, DiskError>;

    /// Returns true if, according to the executed state, a block of this epoch must not report this key (V7), because
    /// the key was punished or was already reported in this epoch.
    fn is_reported(&self, key: PublicKey, epoch: Epoch) -> Result<bool, DiskError>;
}

/// Signing and signature verification.
pub trait Keys {
    /// This node's consensus key; `None` for a node that never votes.
    fn public_key(&self) -> Option<PublicKey>;

    /// Signs with this node's consensus key. Called only if there is one.
    fn sign(&self, message: &[u8]) -> Signature;

    /// Verifies signatures as a batch. Returns true if all of them are valid.
    fn verify(&self, checks: &[(PublicKey, Vec<u8>, Signature)]) -> bool;

    /// Returns true if this node's consensus key made the signature, here or elsewhere (S5).
    fn has_signed(&self, message: Vec<u8>, signature: Signature) -> bool {
        self.public_key().is_some_and(|key| self.verify(&[(key, message, signature)]))
    }
}
