//! What a chain consists of, for the programs that read it as well as for the node: the encoding of blocks, batches and
//! certificates, the validators of an epoch, restarts by the owners (E6), and verification without execution (E5). The
//! crate performs no I/O, and all its input is untrusted.
//!
//! Codes such as E3 in the comments refer to the rules in `docs/protocol.md` in the repository.

mod attestation;
pub mod batch;
pub mod codec;
pub mod light;
mod member;
mod restart;

pub use attestation::{Attested, BlockResult, Signatures};
pub use batch::Batch;
pub use member::{Member, PublicKey, validator_set, validators_hash};
pub use restart::{RESTART_EPOCHS, Restart, Restarts};
