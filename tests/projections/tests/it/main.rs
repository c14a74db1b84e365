//! Tests projections and the explorer against a real chain.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod browser;
mod postgres;
mod released;
mod retention;
#[cfg(feature = "all-stores")]
mod stores;
mod topics;
