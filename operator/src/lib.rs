//! The BIZRA operator, which turns a `Network` resource into a running Byzantine-fault-tolerant validator network.
//!
//! Every controller works in four steps:
//!
//! * *Observe* reads the API server and the status that the nodes report.
//! * *Plan* is a pure function from the spec and the observation to an ordered list of actions.
//! * *Act* performs one idempotent write at a time.
//! * *Report* writes the status last, and only if it changed.
//!
//! The process can crash between any two writes. Its successor observes the current state and plans the remaining work.

pub mod api;
pub mod certificates;
pub mod chain;
pub mod command;
pub mod controllers;
pub mod domain;
pub mod ledger;
mod memo;
pub mod metrics;
pub mod operator;
pub mod planted;
pub mod plugin;
pub mod probe;
pub mod resources;
pub mod runtime;
pub mod server;
