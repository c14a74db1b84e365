//! Integration tests of the node.
//!
//! All tests share this process. A test that measures memory or threads must measure a child process.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod common;
mod flood;
mod network;
mod processes;
