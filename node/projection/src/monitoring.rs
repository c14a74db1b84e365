//! `/livez`, `/readyz` and `/metrics` of a projection.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use axum::Router;
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use bizra_monitoring::Registry;
use bizra_proto::port::on_this_host;
use prometheus::{Gauge, Histogram, HistogramOpts, IntCounter, IntGauge, TextEncoder};
use tokio::net::TcpListener;

use crate::sink::Tip;

/// A projection that lags this much is not ready, because readers would see stale data.
const READY_LAG_MAX: Duration = Duration::from_mins(1);

/// The metrics of a projection. Cheap to clone.
#[derive(Clone)]
pub struct Metrics {
    registry: Registry,
    height: IntGauge,
    lag_blocks: IntGauge,
    lag_seconds: Gauge,
    /// Duration of writes.
    pub write_seconds: Histogram,
    /// Rows written.
    pub rows: IntCounter,
    /// Accounts that were compared with a node's state.
    pub compared: IntCounter,
    /// Compared accounts that differed from the node's state.
    pub differing: IntCounter,
    /// Time of the last block written, in milliseconds since the Unix epoch; 0 before the first.
    written: Arc<AtomicU64>,
}

fn now_milliseconds() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as u64)
}

impl Metrics {
    /// Creates and registers the metrics.
    pub fn new() -> Result<Self, prometheus::Error> {
        let buckets = vec![0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0];
        let write =
            HistogramOpts::new("bizra_projection_write_seconds", "Duration of writes to the store, in seconds.");
        let metrics = Self {
            registry: Registry::of_process()?,
            height: IntGauge::new("bizra_projection_height", "Height of the last block in the store.")?,
            lag_blocks: IntGauge::new("bizra_projection_lag_blocks", "Finalized blocks not yet in the store.")?,
            lag_seconds: Gauge::new("bizra_projection_lag_seconds", "Age of the last block when it was written.")?,
            write_seconds: Histogram::with_opts(write.buckets(buckets))?,
            rows: IntCounter::new("bizra_projection_rows_total", "Rows written to the store.")?,
            compared: IntCounter::new(
                "bizra_projection_compared_total",
                "Accounts in the store that were compared with a node's state.",
            )?,
            differing: IntCounter::new(
                "bizra_projection_differing_total",
                "Compared accounts that differed from the node's state.",
            )?,
            written: Arc::default(),
        };
        metrics.registry.register(Box::new(metrics.height.clone()))?;
        metrics.registry.register(Box::new(metrics.lag_blocks.clone()))?;
        metrics.registry.register(Box::new(metrics.lag_seconds.clone()))?;
        metrics.registry.register(Box::new(metrics.write_seconds.clone()))?;
        metrics.registry.register(Box::new(metrics.rows.clone()))?;
        metrics.registry.register(Box::new(metrics.compared.clone()))?;
        metrics.registry.register(Box::new(metrics.differing.clone()))?;
        Ok(metrics)
    }

    /// Returns one Markdown table row per metric.
    pub fn table(&self) -> String {
        self.registry.table()
    }

    /// Records the last block that was written.
    pub fn wrote(&self, last: &Tip) {
        self.height.set(last.height.cast_signed());
        self.lag_blocks.set(last.finalized_height.saturating_sub(last.height).cast_signed());
        self.lag_seconds.set(now_milliseconds().saturating_sub(last.time_milliseconds) as f64 / 1_000.0);
        self.written.store(last.time_milliseconds, Ordering::Relaxed);
    }

    fn is_ready(&self) -> bool {
        let age = now_milliseconds().saturating_sub(self.written.load(Ordering::Relaxed));
        Duration::from_millis(age) < READY_LAG_MAX
    }
}

/// Serves until the process ends.
pub async fn serve(listen: SocketAddr, metrics: Metrics) -> std::io::Result<()> {
    let router = Router::new()
        .route("/livez", get(async || "alive\n"))
        .route("/readyz", get(ready))
        .route("/metrics", get(text))
        .with_state(metrics);
    axum::serve(TcpListener::bind(on_this_host(listen)).await?, router).await
}

async fn ready(State(metrics): State<Metrics>) -> Response {
    if metrics.is_ready() {
        return "ready\n".into_response();
    }
    (StatusCode::SERVICE_UNAVAILABLE, "the last block in the store is older than a minute\n").into_response()
}

async fn text(State(metrics): State<Metrics>) -> Response {
    match TextEncoder::new().encode_to_string(&metrics.registry.gather()) {
        Ok(text) => ([(header::CONTENT_TYPE, prometheus::TEXT_FORMAT)], text).into_response(),
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response(),
    }
}
