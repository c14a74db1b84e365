//! Random incidents and the API requests that cause them, for the lifecycle tests on simulated and on real hosts.

pub mod administrator;
pub mod api;
pub mod manifests;
pub mod operations;
pub mod webhook;
