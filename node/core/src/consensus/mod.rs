//! Runs the consensus driver on a dedicated thread, with RocksDB, the signing record, the node's keys and the `p2p`
//! network. The verifier, the executor and the sealer work for it on their own threads.
//!
//! The inputs are peer frames and payloads from the `mempool`. The outputs are frames, executed blocks
//! ([`crate::state::BlockOutcome`], after they are applied) and the node's status.

mod clock_watch;
mod disk;
mod event_loop;
mod executor;
mod keys;
mod metrics;
mod record_file;
mod runtime;
mod stage;
mod status;
mod verifier;

pub use executor::ExecutedBlocks;
pub use keys::NodeKeys;
pub use metrics::ConsensusMetrics;
pub use record_file::{RecordFile, RecordFileError};
pub use runtime::{Consensus, ConsensusError, ConsensusSetup, DriverInbox, Ended, binding};
pub use runtime::{is_record_refused, open_record};
