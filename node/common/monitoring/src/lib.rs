//! Observability code shared by nodes, projections and the operator: the log format, a metrics registry that can list
//! its metrics, a parser for them, and the age of a block.

mod block_age;
mod log_queue;
pub mod logging;
mod registry;
mod renamed;
pub mod samples;
pub mod version;

pub use block_age::{DatedAhead, block_age};
pub use logging::LogFormat;
pub use registry::Registry;
