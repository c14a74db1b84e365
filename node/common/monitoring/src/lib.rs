//! Observability code shared by nodes, projections and the operator: the log format, a metrics registry that can list
//! its metrics, and a parser for them.

mod log_queue;
pub mod logging;
mod registry;
mod renamed;
pub mod samples;
pub mod version;

pub use logging::LogFormat;
pub use registry::Registry;
