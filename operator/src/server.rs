//! Serves `/healthz`, `/readyz` and `/metrics` from startup, including on a replica that is waiting for leadership.

use std::sync::{Arc, Mutex, PoisonError};

use axum::{Router, extract::State, http::StatusCode, routing::get};

use crate::metrics::Metrics;

/// The state that the endpoints report.
#[derive(Clone)]
pub struct Health {
    lacks: Arc<Mutex<Option<String>>>,
    metrics: Metrics,
}

impl Health {
    /// Starts as not ready, until the CRDs are found in the API server.
    pub fn new(metrics: Metrics) -> Self {
        let lacks = "the CRDs of bizra.io are not installed; apply crds/ or the Helm chart";
        Self { lacks: Arc::new(Mutex::new(Some(lacks.to_owned()))), metrics }
    }

    /// Records what prevents the operator from working, or `None` if it is ready.
    pub fn lacks(&self, what: Option<String>) {
        *self.lacks.lock().unwrap_or_else(PoisonError::into_inner) = what;
    }
}

/// The endpoints.
pub fn router(health: Health) -> Router {
    Router::new()
        .route("/healthz", get(|| async { "ok" }))
        .route("/readyz", get(ready))
        .route("/metrics", get(metrics))
        .with_state(health)
}

async fn ready(State(health): State<Health>) -> (StatusCode, String) {
    let lacks = health.lacks.lock().unwrap_or_else(PoisonError::into_inner).clone();
    lacks.map_or_else(|| (StatusCode::OK, "ok".to_owned()), |what| (StatusCode::SERVICE_UNAVAILABLE, what))
}

async fn metrics(State(health): State<Health>) -> Result<String, StatusCode> {
    health.metrics.render().map_err(|error| {
        tracing::warn!(%error, "metrics could not be rendered");
        StatusCode::INTERNAL_SERVER_ERROR
    })
}
