//! Runs the consensus core. In a *turn*, the [`Driver`] takes its inputs, lets the core decide, makes the decisions
//! durable, and only then returns the output that may leave the node. The driver owns no thread, socket, file or clock.
//! The node supplies real ones and the simulator supplies models, so both run the same code.
//!
//! # Parts
//!
//! | Module | Owns |
//! | --- | --- |
//! | `turn` | The events, changes, votes and messages of the current turn |
//! | `signer` | The signing record, the startup lock and the highest vote of each key |
//! | `catch_up` | The heights of peers and the schedule of range requests |
//! | `requests`, [`scheduler`], `window`, `pushes` | The requests in flight for bodies and ranges |
//! | `execution` | The queue of finalized blocks, and the progress of the executor and the sealer |
//! | `pacing` | The load that was last reported to the core |
//! | `alignment` | The recent load, and the wait for the batches of a tick (T6) |
//! | `data` | The bodies of batches that are not executed yet |
//!
//! # Rules
//!
//! The specification is `docs/protocol.md` in the repository. The driver implements the following rules.
//!
//! ## Votes
//! * **V6**, **V7** (`evidence`) An equivocation is stored once for each key and epoch, broadcast once, and offered to
//!   the core for every block that this node proposes until the chain contains it. A report in a block is checked
//!   before the vote: the key belongs to the signer in its epoch, both signatures are valid, no finalized block of the
//!   epoch has reported it, and the ledger has not punished it. If a leader cannot know yet whether a report from the
//!   previous epoch led to a punishment, it waits for the execution.
//!
//! ## Certificates
//! * **R1** (`forwarding`) Nullifications and the finalization that ends an epoch are forwarded immediately. Other
//!   certificates wait 100 ms, counted from the first that waits. The newest finalization is then sent, and the newest
//!   notarization if it is for a later view. The next leader gets each certificate immediately until it has proposed,
//!   with the block if it is not among the signers.
//!
//! ## Data
//! * **D1** (`peers`, `data`) A batch's digest does not cover its origin's signature, so a copy with a wrong signature
//!   proves nothing and is dropped. The validity of a signed batch depends only on its encoding under the version of
//!   its own epoch, its chain ID and the signature of every transaction (ZIP-215). The origin of an invalid batch is
//!   listed in [`Output::blamed`].
//! * **D2** (`driver`, `turn`) Bodies are written in the turn that accepts them, and synced before a vote is sent. They
//!   are kept until they are executed and past retention. Unordered bodies are kept until no block may order them.
//! * **D3** (`bodies`, `origin_queues`) A block is invalid if it orders a batch of a finalized block, or a batch from
//!   an epoch other than its own and the preceding one. The core checks the unfinalized ancestors. A leader lists each
//!   origin's batches in the order of their creation. A batch that is missing or may not be listed delays the
//!   following ones for 250 ms. After the same time, an origin announces its unordered batches to its peers. It
//!   resubmits the payloads of batches that no block may order any more.
//! * **D4** (`availability`, `data`) After a nullified view, batches from that view's origins are listed only when a
//!   quorum reports that it holds them, until enough of them are finalized. A request for such reports takes one batch
//!   from each origin in turn, so that no origin waits behind another. Each origin has a quota of batches and bytes
//!   (`quotas`). A batch beyond it is accepted only for a block that lists it, and is dropped with that block.
//!   A batch beyond its author's rate (`batch_rates`) is also accepted only for a block that lists it.
//! * **D5** (`verification`) The handler of [`Output::verify`] checks transaction signatures, once for each batch. A
//!   full node may rely on a certificate instead ([`Verification`]).
//! * **D6** (`selection`) A leader divides its block among the origins in equal shares.
//! * **D10** (`acceptance`, `restrictions`) The batches of an owner that is overdrawn, or that has caused too many dropped
//!   ones, are accepted only for a block. While the volumes are nearly full, each owner has a small daily limit.
//!
//! ## Headers, epochs and versions
//! * **H1**, **E1** (`epochs`, `execution`) Before a vote, the header's state, next validators, next version and
//!   snapshot are compared with the locally sealed results. A finalized header that differs stops the node
//!   ([`Halt::Diverged`]). A block reaches [`Output::execute`] only after it and its bodies are synced.
//! * **H4** (`block_time`) The vote for a block from the future waits for its time or its notarization. A leader whose
//!   time was not reached falls back to the parent's. A leader follows a jump of its clock only once that has lasted.
//! * **H5** (`attestations`) A validator signs the result of each block with receipts, and every node collects a quorum
//!   of such signatures ([`Output::attested`]).
//! * **E2** The next epoch starts once the boundary is final and its effects are written.
//! * **E6** (`epochs`) A restart ends its epoch at the block that the owners chose, once that block is executed and
//!   the node has checked the restart against its state ([`Disk::validators`]). Later votes use a new domain.
//! * **P3** The node does not enter an epoch whose version is above [`Versions::supported`]
//!   ([`Halt::UpgradeRequired`]). This is checked at the boundary and at startup. All earlier data is durable.
//!
//! ## Keys and the signing record
//! * **S2**, **S4** (`driver`) A vote is reserved, synced, signed and sent, in that order. A turn syncs the database
//!   and the signing record once, in parallel. For a finalize vote, the notarization that justifies it is made durable
//!   first. A failed sync stops the driver without a retry, and nothing from that turn is sent.
//! * **S3** ([`signing_record`]) The record has checksummed slots, two copies of each, and a floor.
//! * **S5** (`own_votes`) A verified vote of this node's key that the record lacks stops the node, from any peer and at
//!   any time ([`Halt::SignedElsewhere`]). The record keeps this finding, so the node also stops at every later start.
//! * **S5** (`startup`, `signer`) After startup, nothing new is signed until a quorum, including this node, has
//!   reported the highest vote of this node's key. A fenced node ([`Fence`]) sends no such request and signs nothing;
//!   lifting the fence counts as a startup. The highest votes of other keys are persisted with the next write, and
//!   within one second.
//! * **S7** (`lost_blocks`) While the record has a finalize vote that the database does not explain, the node reports no
//!   height, and fetches blocks from any peer that has them ([`Driver::is_behind_record`]).
//!
//! ## Bounds (R4)
//!
//! | Bound | Protects against |
//! | --- | --- |
//! | `EARLY_MESSAGES_MAX`, `EARLY_BYTES_MAX` for each peer | Filling memory with an epoch that may never start |
//! | [`UNORDERED_BYTES_PER_ORIGIN_MAX`] | A flood of batches that uses other origins' memory and verification time |
//! | [`UNORDERED_BATCHES_PER_ORIGIN_MAX`], `LISTED_PER_ORIGIN_MAX` | The same with tiny batches |
//! | [`BLOCK_BYTES_MAX`] | A block that takes longer than a view to fetch and execute |
//! | [`UNSEALED_BLOCKS_MAX`] | Effects that pile up in memory while the sealer is slow |
//! | `INVALID_MAX` remembered digests | Verifying the same invalid batch for every message |
//! | One window of requests for each block | A block of unknown batches that makes followers flood a peer |
//! | `HELD_MAX`, `COUNTED_MAX`, `DOUBTED_MAX` (D4) | Unsolicited responses and unbounded requests |
//! | `HELD_MAX` hinted batches in `HINTS_INTERVAL` | A peer that makes others request nonexistent batches |
//! | `WAITING_BLOCKS_MAX` finalized blocks without bodies | A peer that serves blocks and withholds their bodies |
//! | `RANGE_BLOCKS_MAX`, `RANGE_INTERVAL` | Cheap requests with expensive responses |
//! | One message of attestations for each peer and recent block | Signature checks and memory for invented attestations |
//! | One highest vote for each key, one equivocation for each key and epoch | Unbounded signing by a validator |

mod acceptance;
mod alignment;
mod attestations;
mod availability;
mod batch_rates;
mod block_time;
mod bodies;
mod catch_up;
mod data;
mod driver;
mod epochs;
mod evidence;
mod execution;
mod forwarding;
#[cfg(test)]
mod golden;
mod lost_blocks;
mod origin_queues;
mod own_votes;
mod pacing;
mod peers;
mod ports;
mod proposing;
mod pushes;
mod quotas;
mod requests;
mod restrictions;
mod roster;
pub mod scheduler;
mod selection;
mod signer;
pub mod signing_record;
mod startup;
mod turn;
mod verification;
mod versions;
mod window;
pub mod wire;

pub use alignment::{ALIGNED_FROM_BYTES, TICK_MILLISECONDS};
pub use batch_rates::BATCH_INTERVAL_MILLISECONDS;
pub use data::BLOCK_BYTES_MAX;
pub use driver::{
    Destination, Driver, Fence, Halt, Input, NodeIndex, Output, Settings, Signing, Unverified, Verification,
};
pub use execution::{Executable, UNSEALED_BLOCKS_MAX};
pub use ports::{Change, Disk, DiskError, Keys, Owner, Recovered};
pub use quotas::{UNORDERED_BATCHES_PER_ORIGIN_MAX, UNORDERED_BYTES_PER_ORIGIN_MAX};
pub use restrictions::{DROPPED_BYTES_PER_DAY, DailyLimit, RESERVE_BYTES_PER_DAY};
pub use startup::stamp;
pub use versions::Versions;
