//! `kubectl bizra top`: current block rate, transaction rate and resource usage.

use std::time::Duration;

use super::{
    NetworkHealth, NodeMetrics,
    show::{or_unknown, table},
};

const HEAD: [&str; 8] = ["NODE", "HEIGHT", "BLOCKS/S", "TRANSACTIONS/S", "NULLIFIED VIEWS", "CPU", "MEMORY", "PEERS"];

/// Formats a summary line and one row per node from two samples.
pub fn pace(before: &NetworkHealth, now: &NetworkHealth, apart: Duration) -> String {
    let cells = |name: &str, now: &NodeMetrics| {
        let earlier = before.nodes.iter().find(|node| node.name == name).and_then(|node| node.says.as_ref());
        figures(earlier, now, apart.as_secs_f64()).into()
    };
    let trouble = now.troubles.first().map_or_else(String::new, |trouble| format!("! {trouble}\n"));
    format!("{}, chain {}\n{trouble}\n{}", now.network, now.chain_id, table(&HEAD, &now.nodes, cells))
}

/// The cells that follow a node's name.
fn figures(before: Option<&NodeMetrics>, now: &NodeMetrics, seconds: f64) -> [String; 7] {
    // A counter that decreased means that the process restarted.
    let risen = |of: fn(&NodeMetrics) -> Option<f64>| Some(of(now)? - of(before?)?).filter(|risen| *risen >= 0.0);
    let rate = |of| risen(of).map(|risen| risen / seconds);
    let height = |figures: &NodeMetrics| Some(figures.height as f64);
    let given_up = risen(|figures| figures.view.map(|view| view as f64)).zip(risen(height));
    [
        now.height.to_string(),
        or_unknown(rate(height).map(|rate| format!("{rate:.1}"))),
        or_unknown(rate(|figures| figures.applied.map(|applied| applied as f64)).map(|rate| format!("{rate:.0}"))),
        or_unknown(given_up.map(|(views, blocks)| format!("{:.0}", (views - blocks).max(0.0)))),
        or_unknown(rate(|figures| figures.cpu_seconds).map(|rate| format!("{:.0} %", rate * 100.0))),
        or_unknown(now.resident_bytes.map(|bytes| format!("{} MiB", bytes >> 20))),
        or_unknown(now.connected_peers.map(|peers| peers.to_string())),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plugin::{NodeSample, Verdict};

    #[test]
    fn rates_are_computed_from_two_samples() {
        let picture = |figures| NetworkHealth {
            network: "default/demo".to_owned(),
            chain_id: "demo-1".to_owned(),
            verdict: Verdict::Well,
            troubles: Vec::new(),
            height: None,
            power: None,
            nodes: vec![NodeSample { name: "demo-v0".to_owned(), says: figures, error: None }],
        };
        let said = |height: u64, applied, cpu_seconds| NodeMetrics {
            height,
            view: Some(height + applied / 100),
            applied: Some(applied),
            cpu_seconds: Some(cpu_seconds),
            resident_bytes: Some(64 << 20),
            connected_peers: Some(3),
            ..NodeMetrics::default()
        };
        let apart = Duration::from_secs(2);
        let text = pace(&picture(Some(said(10, 100, 1.0))), &picture(Some(said(13, 300, 1.5))), apart);
        assert!(
            text.ends_with("demo-v0  13      1.5       100             2                25 %  64 MiB  3\n"),
            "{text}"
        );
        // The process restarted.
        let text = pace(&picture(Some(said(10, 100, 1.0))), &picture(Some(said(13, 0, 0.5))), apart);
        assert!(
            text.ends_with("demo-v0  13      1.5       ?               0                ?    64 MiB  3\n"),
            "{text}"
        );
        let text = pace(&picture(None), &picture(None), apart);
        assert!(text.contains("demo-v0  ? "), "{text}");
    }
}
