//! The metrics registry of a process, and the reference table generated from it.

use std::sync::Arc;

use parking_lot::Mutex;
use prometheus::core::Collector;
use prometheus::proto::{MetricFamily, MetricType};
use prometheus::{Histogram, HistogramOpts, HistogramVec, IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Opts};

/// A metrics registry. Clones share the same metrics. Registering a metric name twice is an error.
#[derive(Clone, Default)]
pub struct Registry {
    metrics: prometheus::Registry,
    /// Table rows, recorded at registration because a metric with labels is gathered only once it has a value.
    rows: Arc<Mutex<Vec<String>>>,
}

impl Registry {
    /// Creates an empty registry.
    pub fn new() -> Self {
        Self::default()
    }

    /// Creates a registry with the process metrics: dropped log lines and, on Linux, CPU seconds, memory and open files.
    pub fn of_process() -> Result<Self, prometheus::Error> {
        let registry = Self::new();
        registry.add(crate::logging::DROPPED_LINES.clone())?;
        #[cfg(target_os = "linux")]
        registry.register(Box::new(prometheus::process_collector::ProcessCollector::for_self()))?;
        Ok(registry)
    }

    /// Creates and registers a counter.
    pub fn counter(&self, name: &str, help: &str) -> prometheus::Result<IntCounter> {
        self.add(IntCounter::new(name, help)?)
    }

    /// Creates and registers a counter with labels.
    pub fn counter_vec(&self, name: &str, help: &str, labels: &[&str]) -> prometheus::Result<IntCounterVec> {
        self.add(IntCounterVec::new(Opts::new(name, help), labels)?)
    }

    /// Creates and registers a gauge.
    pub fn gauge(&self, name: &str, help: &str) -> prometheus::Result<IntGauge> {
        self.add(IntGauge::new(name, help)?)
    }

    /// Creates and registers a gauge with labels.
    pub fn gauge_vec(&self, name: &str, help: &str, labels: &[&str]) -> prometheus::Result<IntGaugeVec> {
        self.add(IntGaugeVec::new(Opts::new(name, help), labels)?)
    }

    /// Creates and registers a histogram. `buckets` are the upper bounds.
    pub fn histogram(&self, name: &str, help: &str, buckets: &[f64]) -> prometheus::Result<Histogram> {
        self.add(Histogram::with_opts(HistogramOpts::new(name, help).buckets(buckets.to_vec()))?)
    }

    /// Creates and registers a histogram with labels. `buckets` are the upper bounds.
    pub fn histogram_vec(
        &self,
        name: &str,
        help: &str,
        labels: &[&str],
        buckets: &[f64],
    ) -> prometheus::Result<HistogramVec> {
        self.add(HistogramVec::new(HistogramOpts::new(name, help).buckets(buckets.to_vec()), labels)?)
    }

    /// Registers a metric of any type, and returns it.
    pub fn add<M: Collector + Clone + 'static>(&self, metric: M) -> prometheus::Result<M> {
        self.register(Box::new(metric.clone()))?;
        Ok(metric)
    }

    /// Registers a collector that computes its own values.
    pub fn register(&self, collector: Box<dyn Collector>) -> Result<(), prometheus::Error> {
        let labels = collector.desc().first().map_or_default(|metric| metric.variable_labels.join(", "));
        let rows: Vec<String> = collector.collect().iter().map(|family| table_row(family, &labels)).collect();

        self.metrics.register(collector)?;
        self.rows.lock().extend(rows);
        Ok(())
    }

    /// Gathers all metrics that have a value.
    pub fn gather(&self) -> Vec<MetricFamily> {
        self.metrics.gather()
    }

    /// Returns one Markdown table row per metric, sorted by name: name, type, labels and help.
    pub fn table(&self) -> String {
        let mut rows = self.rows.lock().clone();
        rows.sort_unstable();
        rows.join("\n") + "\n"
    }
}

fn table_row(family: &MetricFamily, labels: &str) -> String {
    let kind = match family.get_field_type() {
        MetricType::COUNTER => "counter",
        MetricType::HISTOGRAM => "histogram",
        _ => "gauge",
    };
    format!("| `{}` | {kind} | {labels} | {} |", family.name(), family.help())
}
