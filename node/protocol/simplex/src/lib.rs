//! The consensus core: the Simplex protocol (Chan and Pass, 2023), weighted by stake. Blocks order batches of
//! transactions by digest, and the transactions are executed after they are ordered.
//!
//! The specification, with the safety and liveness arguments, is `docs/protocol.md` in the repository. Every rule there
//! has an identifier, such as V1. Comments cite the rule that the code implements, and tests cite the rule that they
//! check. If a rule proves wrong, change the specification and record the reason. Do not work around it in the code.
//!
//! # Interface
//!
//! The core is a pure state machine: [`State::step`] takes an [`Event`] and returns [`Effect`]s. It performs no I/O,
//! reads no clock, uses no randomness, and never panics on the contents of an event. One [`State`] covers one epoch.
//! The `bizra-driver` crate carries out the effects and implements the rules that need batch bodies, state or a disk.
//!
//! # A view
//!
//! A *quorum* is strictly more than 2/3 of the epoch's voting power, and Byzantine validators are assumed to hold less
//! than 1/3. Time is divided into *views*, each with one leader. In a view, a validator:
//!
//! 1. proposes one block on the highest certified parent, if it is the leader;
//! 2. votes to notarize the leader's block if its parent is certified, every view in between is nullified, and all its
//!    batches are held, verified and durable;
//! 3. votes to nullify the view if its timer expires or the block can never be valid;
//! 4. enters the next view on a notarization, and votes to finalize the block unless it voted to nullify the view;
//! 5. enters the next view on a nullification;
//! 6. commits the block and all its ancestors on a finalization.
//!
//! # Where the rules are implemented
//!
//! | Rules | Subject | Types |
//! | --- | --- | --- |
//! | V1 to V5 | Which votes may be signed | [`Safety`], [`Vote`], [`Proposal`] |
//! | V6, V7 | Equivocation | [`ConflictingVotes`], [`Effect::Evidence`], [`Block::equivocations`] |
//! | T1 to T4 | Views, leaders and timeouts | [`ValidatorSet`], [`Reputation`], [`Timing`] |
//! | R1 to R3 | Certificates, gaps and process restarts | [`Certificate`], [`Record`], [`Want`] |
//! | D2, D3 | Batches of a block | [`Effect::Check`], [`Verdict`] |
//! | H1, H4 | Headers | [`Block`], [`Checkpoint`] |
//! | E1, E2, E6 | The end of an epoch | [`Boundary`], [`Config`], [`Anchor`], [`schedule`] |
//! | P1 to P4 | Protocol versions | [`Protocol`], [`Rules`], [`Legacy`] |
//!
//! Everything that a peer can send is bounded (R4) by [`FUTURE_VIEWS_MAX`], [`PENDING_MAX`], [`TREE_BLOCKS_MAX`],
//! [`WALK_BLOCKS_MAX`], [`block::BATCHES_PER_BLOCK_MAX`], [`EQUIVOCATIONS_MAX`] and [`VALIDATORS_MAX`].

pub mod block;
mod certificate;
mod event;
mod legacy;
mod pacing;
pub mod planted;
mod proposal;
mod reputation;
mod round;
mod rules;
mod safety;
pub mod schedule;
mod state;
mod thresholds;
mod tree;
pub mod types;
mod validators;
mod version;
mod vote;

pub use block::{Block, Boundary, Checkpoint};
pub use certificate::Certificate;
pub use event::{Effect, Event, Message, Record, Token, Verdict, Want};
pub use legacy::Legacy;
pub use pacing::Timing;
pub use proposal::Proposal;
pub use reputation::{Reputation, Turns};
pub use safety::{Safety, ViewVotes};
pub use state::{BestTip, Config, FUTURE_VIEWS_MAX, PENDING_MAX, State, TREE_BLOCKS_MAX, WALK_BLOCKS_MAX};
pub use thresholds::Thresholds;
pub use tree::Anchor;
pub use validators::{VALIDATORS_MAX, VALIDATORS_MIN, ValidatorSet, ValidatorSetError};
pub use version::{EQUIVOCATIONS_MAX, Protocol, Rules, Version};
pub use vote::{ConflictingVotes, SignedVote, Vote, VoteKind};
