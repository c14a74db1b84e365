//! Metrics of admission.

use bizra_monitoring::Registry;
use prometheus::{Histogram, IntCounter, IntCounterVec, IntGauge, exponential_buckets};

/// Prometheus metrics of admission.
#[derive(Clone)]
pub struct TransactionMetrics {
    pub(super) admitted: IntCounter,
    pub(super) rejected: IntCounterVec,
    pending: IntGauge,
    pub(super) cautious: IntGauge,
    pub(super) cached_keys: IntGauge,
    pub(super) released: IntCounter,
    pub(super) verified_at_once: Histogram,
    pub(super) verify_seconds: Histogram,
    pub(super) batch_bytes: Histogram,
    pub(super) batch_transactions: Histogram,
    pub(super) finality_seconds: Histogram,
}

/// Histogram buckets of the time to finality. The objectives are 0.2 s at percentile 95 and 0.5 s at percentile 99.
const FINALITY_SECONDS: [f64; 12] = [0.025, 0.05, 0.1, 0.15, 0.2, 0.3, 0.5, 1.0, 2.0, 5.0, 20.0, 120.0];

impl TransactionMetrics {
    /// Creates and registers the metrics. Fails if they are already registered.
    pub fn new(registry: &Registry) -> Result<Self, prometheus::Error> {
        Ok(Self {
            admitted: registry.counter("bizra_transaction_admitted_total", "Transactions accepted for ordering.")?,
            rejected: registry.counter_vec(
                "bizra_transaction_rejected_total",
                "Transactions not accepted, by reason.",
                &["reason"],
            )?,
            pending: registry
                .gauge("bizra_transaction_pending", "Admitted transactions that are not finalized yet.")?,
            cautious: registry.gauge(
                "bizra_transaction_cautious",
                "1 while this validator limits each sender, because skipped transactions endanger its owner's allowance.",
            )?,
            cached_keys: registry
                .gauge("bizra_transaction_cached_keys", "Senders' keys that are cached in decompressed form.")?,
            released: registry.counter(
                "bizra_transaction_released_total",
                "Admitted transactions dropped because their expiry height or the time limit passed.",
            )?,
            verified_at_once: registry.histogram(
                "bizra_transaction_verified_at_once",
                "Client signatures verified in one batch at admission.",
                &exponential_buckets(1.0, 2.0, 11)?,
            )?,
            verify_seconds: registry.histogram(
                "bizra_transaction_verify_seconds",
                "Time to verify the signatures of one admission round.",
                &exponential_buckets(0.000_05, 2.0, 12)?,
            )?,
            batch_bytes: registry.histogram(
                "bizra_transaction_batch_bytes",
                "Size of packed batches.",
                &exponential_buckets(256.0, 2.0, 12)?,
            )?,
            batch_transactions: registry.histogram(
                "bizra_transaction_batch_size",
                "Transactions in packed batches.",
                &exponential_buckets(1.0, 2.0, 12)?,
            )?,
            finality_seconds: registry.histogram(
                "bizra_transaction_finality_seconds",
                "Time from a transaction's admission at this node until its receipt is final and can be read.",
                &FINALITY_SECONDS,
            )?,
        })
    }

    pub(super) fn set_pending(&self, count: usize) {
        self.pending.set(i64::try_from(count).unwrap_or(i64::MAX));
    }
}
