//! What the node shows of itself: metrics, liveness, readiness and its status.
//!
//! The room owns the status that consensus fills; it never asks consensus anything.

mod gauges;
pub mod http;
mod stalls;
pub mod status;
mod traces;

use bizra_monitoring::Registry;

pub use http::{MonitoringEndpoint, MonitoringError};
pub use status::StatusHandle;
pub use traces::{TraceParent, Traces};

/// Registers the metrics of an endpoint that is not started.
pub(crate) fn register_metrics(registry: &Registry) -> Result<(), prometheus::Error> {
    gauges::StatusGauges::register(registry)?;
    traces::dropped_spans(registry)?;
    stalls::stalled_seconds(registry).map(drop)
}
