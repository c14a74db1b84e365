//! Lists the metrics of all components without running a node.

use bizra_monitoring::Registry;

use crate::api::ApiMetrics;
use crate::backup;
use crate::connections::ConnectionMetrics;
use crate::consensus::ConsensusMetrics;
use crate::mempool::TransactionMetrics;
use crate::monitoring;
use crate::p2p;
use crate::peering;
use crate::retention;
use crate::state::LedgerMetrics;
use crate::storage;

/// Duplicates of `bizra_finalized_height` and `bizra_view`, kept for compatibility.
const DUPLICATES: [&str; 2] = ["`bizra_consensus_finalized_height`", "`bizra_consensus_view`"];

/// Returns a Markdown table with a row for each metric of a node.
pub fn table() -> Result<String, prometheus::Error> {
    let registry = Registry::of_process()?;
    monitoring::register_metrics(&registry)?;
    ConsensusMetrics::new(&registry)?;
    LedgerMetrics::new(&registry)?;
    TransactionMetrics::new(&registry)?;
    ApiMetrics::new(&registry)?;
    ConnectionMetrics::new(&registry)?;
    p2p::register_metrics(&registry)?;
    peering::register_metrics(&registry, None)?;
    retention::register_metrics(&registry)?;
    storage::register_metrics(&registry)?;
    backup::register_metrics(&registry, &monitoring::StatusHandle::new(bizra_proto::v1::NodeStatus::default()))?;
    let table = registry.table();
    let mut rows: Vec<&str> = table.lines().filter(|row| !DUPLICATES.iter().any(|name| row.contains(name))).collect();
    // End the last line with a newline.
    rows.push("");
    Ok(rows.join("\n"))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    #[test]
    fn the_reference_has_every_metric() {
        let page = std::fs::read_to_string("../../docs/reference/metrics.md").unwrap();
        let is_current = page.contains(&super::table().unwrap());
        assert!(is_current, "docs/reference/metrics.md is not up to date; run `make generate`");
    }
}
