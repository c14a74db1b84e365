//! Observability code shared by nodes, projections and the operator: the log format, and a metrics registry that can
//! list its metrics.

pub mod logging;
mod registry;
mod renamed;
pub mod version;

pub use logging::LogFormat;
pub use registry::Registry;
