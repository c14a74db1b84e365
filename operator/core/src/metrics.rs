//! The operator's metrics. Only those of faults and backups have object names in their labels.

use bizra_monitoring::Registry;
use prometheus::{HistogramVec, IntCounterVec, IntGauge, IntGaugeVec, TextEncoder, exponential_buckets};

/// All metrics.
#[derive(Clone)]
pub struct Metrics {
    registry: Registry,
    /// Reconciliations by kind and outcome.
    pub reconciliations: IntCounterVec,
    /// Their duration in seconds, by kind.
    pub reconcile_seconds: HistogramVec,
    /// How long objects were due before a worker took them, in seconds, by kind.
    pub queue_seconds: HistogramVec,
    /// Objects that are due and wait for a worker, by kind.
    pub queue_depth: IntGaugeVec,
    /// Objects in the caches, by kind.
    pub cached_objects: IntGaugeVec,
    /// Controller reads by source: a cache or the API server.
    pub cache_reads: IntCounterVec,
    /// Requests to the API server by verb, resource and result.
    pub api_calls: IntCounterVec,
    /// Writes by verb and result.
    pub writes: IntCounterVec,
    /// Status requests to nodes, by result.
    pub probes: IntCounterVec,
    /// Evictions for planned changes, by the result of their permit check.
    pub permits: IntCounterVec,
    /// Pods replaced to repair their node, by cause and action.
    pub repairs: IntCounterVec,
    /// Reported node faults, by reason of the `Degraded` condition.
    pub node_faults: IntCounterVec,
    /// 1 for each condition of an object that currently reports a fault.
    pub active_faults: IntGaugeVec,
    /// Age of the last block that each backup destination can restore, in seconds.
    pub backup_age: IntGaugeVec,
    /// 1 if the API server knows every field that this operator writes.
    pub definitions_current: IntGauge,
    /// 1 while this process leads.
    pub leader: IntGauge,
}

impl Metrics {
    /// Registers all metrics.
    pub fn new() -> Result<Self, prometheus::Error> {
        let registry = Registry::of_process()?;
        bizra_monitoring::version::register_metric(&registry, "bizra_operator_build_info")?;

        // From half a millisecond to half a minute.
        let seconds = exponential_buckets(0.0005, 2.0, 17)?;

        Ok(Self {
            reconciliations: registry.counter_vec(
                "bizra_operator_reconciliations_total",
                "Completed reconciles, by kind and outcome.",
                &["kind", "outcome"],
            )?,
            reconcile_seconds: registry.histogram_vec(
                "bizra_operator_reconcile_seconds",
                "Duration of a reconcile.",
                &["kind"],
                &seconds,
            )?,
            queue_seconds: registry.histogram_vec(
                "bizra_operator_queue_seconds",
                "Time that a due object waited for a worker.",
                &["kind"],
                &seconds,
            )?,
            queue_depth: registry.gauge_vec(
                "bizra_operator_queue_depth",
                "Objects that are due and waiting for a worker.",
                &["kind"],
            )?,
            cached_objects: registry.gauge_vec("bizra_operator_cached_objects", "Objects in the caches.", &["kind"])?,
            cache_reads: registry.counter_vec(
                "bizra_operator_reads_total",
                "Controller reads, by source: a cache or the API server.",
                &["source"],
            )?,
            api_calls: registry.counter_vec(
                "bizra_operator_api_calls_total",
                "Requests to the API server.",
                &["verb", "resource", "result"],
            )?,
            writes: registry.counter_vec(
                "bizra_operator_writes_total",
                "Writes to the API server.",
                &["verb", "result"],
            )?,
            probes: registry.counter_vec(
                "bizra_operator_probes_total",
                "Status requests to the admin ports of nodes.",
                &["result"],
            )?,
            permits: registry.counter_vec(
                "bizra_operator_permits_total",
                "Evictions for planned changes.",
                &["result"],
            )?,
            repairs: registry.counter_vec(
                "bizra_operator_repairs_total",
                "Pods replaced for a repair.",
                &["cause", "action"],
            )?,
            node_faults: registry.counter_vec(
                "bizra_operator_troubles_total",
                "Node faults, counted when they begin.",
                &["reason"],
            )?,
            active_faults: registry.gauge_vec(
                "bizra_operator_trouble",
                "1 while a condition of an object reports a fault: QuorumSafe, GatewayReady or ProjectionsReady is \
                 false, or Stalled, Degraded or JailedValidator is true.",
                &["namespace", "kind", "name", "condition", "reason"],
            )?,
            backup_age: registry.gauge_vec(
                "bizra_operator_backup_age_seconds",
                "Age of the last block that a backup destination can restore, or of the Network if there is none. \
                 It is 2^63 if that block is dated ahead of the clock, and absent during hibernation.",
                &["namespace", "network", "url"],
            )?,
            definitions_current: registry.gauge(
                "bizra_operator_definitions_current",
                "1 if the installed CRDs have every field of this operator version.",
            )?,
            leader: registry.gauge("bizra_operator_leader", "1 while this replica is the leader.")?,
            registry,
        })
    }

    /// Renders the metrics in the Prometheus text format.
    pub fn render(&self) -> Result<String, prometheus::Error> {
        TextEncoder::new().encode_to_string(&self.registry.gather())
    }

    /// Renders a Markdown table row for each metric.
    pub fn table(&self) -> String {
        self.registry.table()
    }
}
