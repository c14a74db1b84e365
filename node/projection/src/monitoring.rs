//! `/livez`, `/readyz` and `/metrics` of a projection.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use axum::Router;
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use bizra_monitoring::{Registry, block_age};
use bizra_proto::port::on_this_host;
use parking_lot::Mutex;
use prometheus::{Gauge, Histogram, IntCounter, IntGauge, TextEncoder};
use tokio::net::TcpListener;

use crate::sink::{Position, SinkError, Tip};
use crate::source::Source;

/// A projection that lags this much is not ready, because readers would see stale data.
const READY_LAG_MAX: Duration = Duration::from_mins(1);

/// Interval at which the nodes are asked for their height, which a projection that cannot write would not learn.
const HEIGHT_INTERVAL: Duration = Duration::from_secs(5);

/// Histogram buckets of the duration of a write.
const WRITE_SECONDS: [f64; 11] = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0];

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
    started: Instant,
    progress: Arc<Mutex<Progress>>,
}

/// What the gauges and the readiness are computed from when they are requested.
#[derive(Default)]
struct Progress {
    height: u64,
    /// The highest finalized height that a node has reported.
    finalized_height: u64,
    /// The last block that this process has written.
    written: Option<Written>,
    /// Why the last attempt to write has failed.
    failure: Option<String>,
}

/// A block in the store.
struct Written {
    /// Its time, in milliseconds since the Unix epoch.
    time_milliseconds: u64,
    at: Instant,
    /// The finalized blocks that followed it at that moment.
    later_blocks: u64,
}

impl Written {
    /// Readers need the projection also while the chain's time is wrong. The age is then estimated without that time,
    /// because a running chain has at least one block per second.
    fn age(&self) -> Duration {
        let estimate = || self.at.elapsed().saturating_add(Duration::from_secs(self.later_blocks));
        block_age(self.time_milliseconds, now_milliseconds()).unwrap_or_else(|_| estimate())
    }
}

fn now_milliseconds() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as u64)
}

impl Metrics {
    /// Creates and registers the metrics.
    pub fn new() -> Result<Self, prometheus::Error> {
        let registry = Registry::of_process()?;
        Ok(Self {
            height: registry.gauge("bizra_projection_height", "Height of the last block in the store.")?,
            lag_blocks: registry.gauge("bizra_projection_lag_blocks", "Finalized blocks not yet in the store.")?,
            lag_seconds: registry.add(Gauge::new(
                "bizra_projection_lag_seconds",
                "Age of the last block in the store, or of the process until it has written one.",
            )?)?,
            write_seconds: registry.histogram(
                "bizra_projection_write_seconds",
                "Duration of writes to the store, in seconds.",
                &WRITE_SECONDS,
            )?,
            rows: registry.counter("bizra_projection_rows_total", "Rows written to the store.")?,
            compared: registry.counter(
                "bizra_projection_compared_total",
                "Accounts in the store that were compared with a node's state.",
            )?,
            differing: registry.counter(
                "bizra_projection_differing_total",
                "Compared accounts that differed from the node's state.",
            )?,
            started: Instant::now(),
            progress: Arc::default(),
            registry,
        })
    }

    /// Returns one Markdown table row per metric.
    pub fn table(&self) -> String {
        self.registry.table()
    }

    /// Records the position of a store that was just opened.
    pub(crate) fn opened(&self, position: Position) {
        self.progress.lock().height = position.height;
    }

    /// Records the last block that was written.
    pub(crate) fn wrote(&self, last: &Tip) {
        let later_blocks = last.finalized_height.saturating_sub(last.height);
        let mut progress = self.progress.lock();
        *progress = Progress {
            height: last.height,
            finalized_height: progress.finalized_height.max(last.finalized_height),
            written: Some(Written { time_milliseconds: last.time_milliseconds, at: Instant::now(), later_blocks }),
            failure: None,
        };
    }

    /// Records why the store cannot be written.
    pub(crate) fn failed(&self, error: &SinkError) {
        self.progress.lock().failure = Some(error.to_string());
    }

    /// Keeps the chain's height current.
    pub(crate) async fn follow_height(&self, source: &Source) -> std::convert::Infallible {
        loop {
            if let Some(end) = source.end().await {
                let mut progress = self.progress.lock();
                progress.finalized_height = progress.finalized_height.max(end.height);
            }
            tokio::time::sleep(HEIGHT_INTERVAL).await;
        }
    }

    fn update_gauges(&self) {
        let progress = self.progress.lock();
        self.height.set(progress.height.cast_signed());
        self.lag_blocks.set(progress.finalized_height.saturating_sub(progress.height).cast_signed());
        let lag = progress.written.as_ref().map_or_else(|| self.started.elapsed(), Written::age);
        self.lag_seconds.set(lag.as_secs_f64());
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
    let progress = metrics.progress.lock();
    if progress.written.as_ref().is_some_and(|written| written.age() < READY_LAG_MAX) {
        return "ready\n".into_response();
    }

    // The operator copies the cause into the Network's status.
    let cause = progress.failure.as_ref().map_or_default(|failure| format!("cause: {failure}\n"));
    let text = format!("the last block in the store is older than a minute\n{cause}");
    (StatusCode::SERVICE_UNAVAILABLE, text).into_response()
}

async fn text(State(metrics): State<Metrics>) -> Response {
    metrics.update_gauges();
    match TextEncoder::new().encode_to_string(&metrics.registry.gather()) {
        Ok(text) => ([(header::CONTENT_TYPE, prometheus::TEXT_FORMAT)], text).into_response(),
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response(),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_block_from_the_future_hides_neither_a_stopped_store_nor_missing_blocks() {
        let is_current = |written_ago, later_blocks| {
            let at = Instant::now().checked_sub(Duration::from_secs(written_ago)).unwrap();
            Written { time_milliseconds: u64::MAX, at, later_blocks }.age() < READY_LAG_MAX
        };
        assert!(is_current(0, 2));
        assert!(!is_current(70, 0));
        assert!(!is_current(0, 70));
    }
}
