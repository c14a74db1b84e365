//! Tests of the scripts behind `make`. They create namespaces, so they run as root:
//! `tests/cargo-test.sh --as-root --test scripts`.
#![allow(clippy::unwrap_used)]

mod affected;
mod check;
mod clusters;
mod downloads;
mod harm;
mod interrupted;
mod runner;
mod shards;
mod suites;
