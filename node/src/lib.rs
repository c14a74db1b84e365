//! A BIZRA node: one folder a bounded context, wired together in [`node`].

pub mod api;
mod background;
pub mod block_store;
#[cfg(test)]
mod chain_testing;
pub mod cli;
pub mod configuration;
pub mod connections;
pub mod consensus;
pub mod event_store;
mod folder;
mod generations;
#[cfg(test)]
mod golden;
mod hexadecimal;
pub mod identity;
pub mod light;
pub mod mempool;
mod metrics;
pub mod monitoring;
pub mod node;
pub mod p2p;
pub mod recovery;
pub mod relay;
pub mod replay;
pub mod retention;
mod shutdown;
pub mod snapshot;
pub mod state;
pub mod storage;
#[cfg(test)]
mod structure_tests;

// What ships cannot plant bugs, whatever features a workspace build unites: that takes this crate's own feature.
const _: () = assert!(
    !bizra_simplex::planted::PLANTABLE || cfg!(feature = "planted"),
    "the feature `planted` is for the simulator and for the test of a copied key"
);
