//! What the tests of real processes share. Every test has its own devnet in a temporary folder and on its own ports.

pub(crate) mod devnet;
pub(crate) mod operator;
pub(crate) mod patience;
pub(crate) mod process;
