//! Support code for the end-to-end tests: a dedicated namespace per test, polling, node queries, client load and fault
//! injection.
//!
//! The tests use the cluster that [`kubeconfig`] selects, in which the operator must be installed.
//! `tests/e2e/test.sh` sets up both.

pub mod audit;
pub mod hosts;
pub mod kubeconfig;
pub mod load;
pub mod monitor;
pub mod node;
pub mod operator;
pub mod outages;
pub mod owned;
pub mod payments;
pub mod process;
pub mod reach;
pub mod region;
pub mod scenario;
pub mod shell;
pub mod testbed;
pub mod traffic;
pub mod volume;
pub mod watch;
