//! Calls the REST and monitoring APIs of nodes. A query returns `None` if the node does not respond.

use std::time::Duration;

use serde_json::Value;

use super::{Devnet, Service};
use crate::{Metrics, http, wait, wait_for_count};

/// The preload of keys starts within a second of readiness, and its metric changes several times per second.
const PRELOAD_POLL_INTERVAL: Duration = Duration::from_millis(1_500);

impl Devnet {
    /// Sends a GET request to a node's REST API, and returns the status and the body.
    pub fn get(&self, node: usize, path: &str) -> Option<(u16, String)> {
        http::get(self.port(node, Service::Rest), path)
    }

    /// Posts a JSON body to a node's REST API, and returns the status and the body.
    pub fn post(&self, node: usize, path: &str, body: &str) -> Option<(u16, String)> {
        http::post(self.port(node, Service::Rest), path, &[("Content-Type", "application/json")], body.as_bytes())
    }

    /// Fetches a JSON document from a node's REST API. It may describe an error.
    pub fn json(&self, node: usize, path: &str) -> Option<Value> {
        serde_json::from_str(&self.get(node, path)?.1).ok()
    }

    /// Returns a numeric field of `/v1/chain`, such as `oldestHeight` or `transactions`.
    pub fn chain_number(&self, node: usize, field: &str) -> Option<u64> {
        self.json(node, "/v1/chain")?[field].as_u64()
    }

    /// Returns a node's finalized height.
    pub fn height(&self, node: usize) -> Option<u64> {
        self.chain_number(node, "finalizedHeight")
    }

    /// Returns a node's metrics.
    pub fn metrics(&self, node: usize) -> Option<Metrics> {
        Metrics::scrape(self.port(node, Service::Monitoring))
    }

    /// Returns the value of a metric without labels, or `None` if the node does not report it.
    pub fn metric(&self, node: usize, name: &str) -> Option<f64> {
        self.metrics(node)?.value(name)
    }

    /// Returns the sum of all series of a counter or gauge.
    pub fn count(&self, node: usize, metric: &str) -> Option<u64> {
        Some(self.metrics(node)?.count(metric, &[]))
    }

    /// Returns a node's view of the other clusters.
    pub fn peers(&self, node: usize) -> Option<Value> {
        serde_json::from_str(&http::get(self.port(node, Service::Monitoring), "/peers")?.1).ok()
    }

    /// Returns the body of a node's readiness probe.
    pub fn readiness(&self, node: usize) -> Option<String> {
        Some(http::get(self.port(node, Service::Monitoring), "/readyz")?.1)
    }

    /// Returns true if a node is ready. It accepts no transactions before that.
    pub fn is_ready(&self, node: usize) -> bool {
        http::is_ok(self.port(node, Service::Monitoring), "/readyz")
    }

    /// Waits until a node is ready.
    pub fn wait_ready(&self, node: usize) {
        wait(&format!("{} to be ready", self.name(node)), || {
            self.assert_running();
            self.is_ready(node).then_some(())
        });
    }

    /// Waits until a node has finalized this height, and returns its actual height.
    pub fn wait_height(&self, node: usize, height: u64) -> u64 {
        wait_for_count(&format!("the height of {}", self.name(node)), height, || self.height(node))
    }

    /// Waits until a node has executed `count` transactions since it started, and returns the actual number.
    pub fn wait_executed(&self, node: usize, count: u64) -> u64 {
        let what = format!("the receipts of {}", self.name(node));
        wait_for_count(&what, count, || self.count(node, "bizra_ledger_receipts_total"))
    }

    /// Waits until the validators have preloaded their accounts' keys, which would disturb a measurement.
    pub fn wait_for_keys(&self) {
        let mut previous = None;
        loop {
            let keys: Option<f64> =
                self.validators().map(|node| self.metric(node, "bizra_transaction_cached_keys")).sum();
            if keys == previous {
                return;
            }
            previous = keys;
            std::thread::sleep(PRELOAD_POLL_INTERVAL);
        }
    }
}
