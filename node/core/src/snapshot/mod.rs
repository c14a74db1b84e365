//! Snapshots let an empty node join a long chain without replaying it, even if its peers have pruned the early blocks
//! (E1, E5, G4).
//!
//! At each scheduled cut-off, every node creates the canonical snapshot of the ledger on a dedicated thread, and it keeps
//! the last [`store::SNAPSHOTS_KEPT`]. The *next* scheduled boundary carries the Merkle root over the snapshot's
//! chunks. Validators vote for that block only if they computed the same root. A node that is empty or far behind
//! verifies the boundaries from the genesis, downloads the newest snapshot that they prove, checks the commitment of
//! the resulting state, and then catches up on finalized blocks as usual. It skips old boundaries, and fetches them
//! while it runs.
//!
//! The inputs are peer requests and responses, and executed cut-offs. The outputs are snapshot roots, responses and
//! requests, and a complete database in a separate directory that the next start installs. `signer/` is never touched:
//! the signing record and the peers determine what this key may sign (S5), regardless of the database.

mod carry_over;
pub mod chunk;
mod folders;
mod gap;
mod join;
mod lease;
mod links;
mod maker;
mod manifest;
mod service;
pub mod store;
mod walk;

pub use folders::{DatabaseFolders, KeepAside, ResetOutcome, ResetWhen};
pub(crate) use gap::{fill_gap, walk_at};
pub use join::Progress;
pub(crate) use links::VerifiedLinks;
pub use maker::{SnapshotCallback, SnapshotMaker, SnapshotMetrics};
pub use service::{SnapshotService, SnapshotSetup};
pub use store::{OpenSnapshot, SnapshotError, SnapshotStore};
pub(crate) use walk::Destination;
pub use walk::{Chain, EpochWalk, Proven};
