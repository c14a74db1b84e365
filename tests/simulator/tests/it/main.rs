//! Integration tests of the simulator, grouped by topic.
#![allow(clippy::unwrap_used, clippy::panic, missing_docs)]

mod assets;
mod campaign;
mod catch_up;
mod clients;
mod clocks;
mod customers;
mod early_epochs;
mod model;
mod oracle;
mod outage;
mod pace;
mod scale;
mod twins;
