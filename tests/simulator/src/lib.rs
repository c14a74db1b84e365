//! Deterministic simulation of the production core and driver: many nodes, one thread, one seed.
//!
//! A [`Scenario`] is derived from the seed, and a [`World`] runs it. The world has a virtual clock in milliseconds and
//! one event queue, ordered by (time, sequence). Its disks lose unsynced writes, its network drops, duplicates, delays
//! and partitions, and Byzantine validators hold less than a third of the power.
//!
//! Faults last until `heal_at`. After that, all nodes are up and the network is reliable, and all pending work must be
//! finalized and executed within [`LIVENESS_BOUND`]. The [`oracle`] checks safety at every start, commit and send, and
//! checks liveness at the end. The same seed gives the same run on every machine.
//!
//! # Faults
//!
//! Each kind of [`Fault`] is counted. A campaign of at least [`campaign::COVERING_SEEDS`] seeds fails if a kind never
//! occurred, because that kind would be untested.
//!
//! * *Power* fails for one node or for all. It can fail between turns, during a commit (with any part of it on disk and
//!   torn blocks in the signing record), after a commit, or while messages are being sent. A killed process leaves its
//!   unsynced writes, which a power failure soon afterward may still lose.
//! * *Disks* are slow, corrupt one copy of a slot, or lose the database. Writes, syncs and reads fail, which stops the
//!   process. A volume is replaced with an old copy, once every quorum has an honest witness of a later vote (S5).
//! * *Clocks* are wrong by minutes, jump by minutes, and run up to five percent too fast or too slow.
//! * *Processes* pause.
//! * *Links* drop, duplicate, delay and reorder messages. Partitions affect both directions or only one. A link
//!   with limited capacity or a stalled direction queues messages. [`catch_up`] bounds the recovery on such a link.
//! * *Byzantine validators* use the strategies in [`Behavior`].
//!
//! # Reverted nodes
//!
//! Each run ends by reverting a random subset of the honest nodes to snapshots of their volumes. A node that then
//! receives one of its own later votes must never sign again, and no other node may stop for that reason (S5).
//!
//! # Validator changes
//!
//! In most networks, epochs are short and owners continually request changes, which every node handles with the
//! production rules of `bizra-ledger`. Each kind of change is counted ([`ChangeKind`]) and must occur, like a fault.
//! The oracle sums all funds after every block and checks every validator set independently (E3, E4).
//!
//! A fifth of the networks have eras with room for several early cut-offs (E9). In most of them, a hostile owner keeps
//! changing its validator, and Byzantine leaders misplace boundaries. The oracle checks the height of every cut-off, the
//! budgets, and the unbonding period in blocks. An early epoch and an exhausted budget must occur, like a fault.
//!
//! In some networks, the honest owners also expel members, and in some the Byzantine owners begin overdrawn (D10).
//! [`customers`] is a separate model for the allowances of honest owners, and [`wallets`] one for tags.
//!
//! # Assets
//!
//! In every run, traders use the actions of protocol version 5, and the oracle checks them against the model in
//! [`assets`]. Each case is counted and must occur, like a fault.
//!
//! # Pace
//!
//! [`pace`] checks what a Byzantine validator can cost. The chain must keep a fifth of its normal block rate, and no
//! honest node may have to send, verify or store much more. [`outage`] bounds the latency while validators are down.
//!
//! # Run length
//!
//! Half of the seeds are short and have many faults. The others run for up to twenty virtual minutes with few faults.

pub mod absence;
mod accounts;
mod accusing;
mod adversary;
mod allowance_audit;
pub mod assets;
mod audit;
mod balances;
pub mod campaign;
pub mod catch_up;
pub mod clients;
pub mod customers;
mod cutoff_audit;
mod disk;
mod disruptions;
mod drafts;
mod expulsions;
mod falsify;
mod faults;
mod hostile;
mod hostile_audit;
mod hostile_owner;
mod keys;
mod leaders;
mod ledger;
mod links;
mod lost_blocks;
pub mod model;
mod network;
mod node;
pub mod oracle;
pub mod outage;
mod owners;
pub mod pace;
mod payloads;
mod progress;
mod proposals;
mod queue;
mod random;
mod reversion;
mod rig;
pub mod scale;
mod scenario;
mod schedule;
mod sent_votes;
mod stages;
mod starving;
mod store;
pub mod twins;
mod unbonding_audit;
pub mod wallets;
mod witness;
mod world;

pub use adversary::Behavior;
pub use audit::{ChangeKind, Turnover};
pub use faults::{Fault, Faults};
pub use keys::KeyBook;
pub use leaders::Turns;
pub use network::{Conditions, Order};
pub use oracle::Violation;
pub use random::Random;
pub use scenario::{Disruption, Ending, Scenario};
pub use schedule::{Schedule, Seats, key_of};
pub use world::{LIVENESS_BLOCKS, LIVENESS_BOUND, Report, Trace, World};
