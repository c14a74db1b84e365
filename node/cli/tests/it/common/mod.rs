//! Helpers for tests that run real processes. Each test has its own devnet, temporary directory and ports.

pub(crate) mod devnet;
pub(crate) mod operator;
pub(crate) mod process;
pub(crate) mod waiting;
