//! `/healthz`, `/readyz` and `/metrics`. Served from the start, by a replica that waits for leadership too.

use std::sync::{Arc, Mutex, PoisonError};

use axum::{Router, extract::State, http::StatusCode, routing::get};

use crate::metrics::Metrics;

/// What the endpoints tell.
#[derive(Clone)]
pub struct Health {
    lacks: Arc<Mutex<Option<String>>>,
    metrics: Metrics,
}

impl Health {
    /// Not ready: the custom resources have yet to be found in the API server.
    pub fn new(metrics: Metrics) -> Self {
        let lacks = "the CRDs of bizra.io are not installed; apply crds/ or the Helm chart";
        Self { lacks: Arc::new(Mutex::new(Some(lacks.to_owned()))), metrics }
    }

    /// Notes what keeps the operator from working; none if nothing does.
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
