//! Read models: finalised blocks, written into databases in their order.
//!
//! A projection follows the blocks of a full node ([`source`]), makes their events with the node's own code, and hands them to a store
//! ([`sink`]). A store keeps how far it has come together with the data, so that a crash on either side loses nothing and doubles nothing, and
//! two projections that write into one store do no harm: the second one's write finds that the position has moved, and changes nothing.
//!
//! No validator ever holds a database's client: this is a program of its own, and reads from full nodes.

#[cfg(feature = "all-stores")]
pub mod cassandra;
pub mod command;
pub mod kafka;
#[cfg(feature = "all-stores")]
pub mod mongodb;
pub mod monitoring;
pub mod postgres;
#[cfg(feature = "all-stores")]
pub mod redis;
pub mod run;
pub mod sink;
pub mod source;
