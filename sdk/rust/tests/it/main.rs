//! Generates `sdk/vectors.json`, and checks this crate against it as the other SDKs do.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod atomic;
mod fees;
mod receipts;
mod retry;
mod tags;
mod transactions;
mod vectors;
