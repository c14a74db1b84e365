//! Integration tests of the driver, grouped by topic.
#![allow(clippy::unwrap_used, clippy::panic, missing_docs)]

mod attestations;
mod boundaries;
mod lost_blocks;
mod own_votes;
mod restart;
mod restrictions;
mod scheduler;
mod scripted;
mod turns;
