//! What nodes, projections and the operator share in showing themselves: the form of their logs, and a registry of metrics that can list
//! them.

pub mod logging;
mod registry;
mod renamed;

pub use logging::LogFormat;
pub use registry::Registry;
