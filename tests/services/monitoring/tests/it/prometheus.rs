//! Checks the chart's Prometheus rules and Grafana dashboards against a real Prometheus and real nodes.

use std::collections::BTreeSet;
use std::fs;
use std::process::Command;

use bizra_test_services::Chain;
use bizra_test_services::monitoring::{FILES, Prometheus, dashboard, program};
use bizra_test_support::devnet::Service;
use bizra_test_support::wait;
use serde_json::Value;

/// The expressions of a dashboard's panels.
pub(crate) fn expressions(dashboard: &str) -> Vec<String> {
    dashboard::read(dashboard, "default")
        .panels
        .into_iter()
        .flat_map(|panel| panel.targets)
        .map(|(expression, _)| expression)
        .collect()
}

fn rules() -> Vec<Value> {
    let text = fs::read_to_string(format!("{FILES}/rules.yaml")).unwrap();
    let rules: Value = serde_yaml_ng::from_str(&text).unwrap();
    rules["groups"].as_array().unwrap().iter().flat_map(|group| group["rules"].as_array().unwrap().clone()).collect()
}

/// Returns the BIZRA and process metric names in a text. As in the reference, all series of a histogram have one name.
fn metrics(text: &str) -> BTreeSet<String> {
    let words = text.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_' && letter != ':');
    let own = words.filter(|word| word.starts_with("bizra_") || word.starts_with("process_"));
    let whole = |word: &str| {
        let base = ["_bucket", "_sum", "_count"].iter().find_map(|part| word.strip_suffix(part));
        base.unwrap_or(word).to_owned()
    };
    own.map(whole).collect()
}

#[test]
fn each_alert_has_a_passing_test_and_a_runbook() {
    let tested = Command::new(program("promtool")).args(["test", "rules", "rules.yaml"]).output().unwrap();
    assert!(tested.status.success(), "{}", String::from_utf8_lossy(&tested.stderr));
    let tests = fs::read_to_string("rules.yaml").unwrap();
    for rule in rules().iter().filter(|rule| rule["alert"].is_string()) {
        let name = rule["alert"].as_str().unwrap();
        assert!(tests.contains(&format!("alertname=\"{name}\"")), "rules.yaml has no test in which {name} fires");

        let link = rule["annotations"]["runbook_url"].as_str().unwrap();
        let (path, section) = link.split_once('#').unwrap_or((link, ""));
        let page =
            fs::read_to_string(format!("../../../{path}")).unwrap_or_else(|error| panic!("{name}: {path}: {error}"));
        assert!(page.contains(name), "the runbook of {name} does not name it");

        let heading = format!("# {}", section.replace('-', " "));
        assert!(page.to_lowercase().contains(&heading), "{name}: {path} has no section {section}");
    }
}

#[test]
fn rules_and_dashboards_query_only_existing_metrics() {
    let reference = metrics(&fs::read_to_string("../../../docs/reference/metrics.md").unwrap());
    let asked = ["network", "node", "members", "operator"].into_iter().flat_map(expressions);
    let asked = asked.chain(rules().into_iter().map(|rule| rule["expr"].as_str().unwrap().to_owned()));
    let unknown: Vec<String> = asked.flat_map(|text| metrics(&text)).filter(|name| !reference.contains(name)).collect();
    assert!(unknown.is_empty(), "docs/reference/metrics.md has no {unknown:?}");
}

/// Returns an expression for the growth of a counter. Unlike the rules, it does not use `rate`.
fn growth(counter: &str, window: &str) -> String {
    format!("(max_over_time({counter}[{window}]) - min_over_time({counter}[{window}]))")
}

/// Returns an expression for the share of transactions that were slow or dropped, according to the raw counters.
fn slow_share() -> String {
    let [fast, finalized, dropped] =
        [r#"finality_seconds_bucket{le="0.5"}"#, "finality_seconds_count", "released_total"]
            .map(|name| format!("sum{}", growth(&format!("bizra_transaction_{name}"), "5m")));
    format!("(({finalized} - {fast} + {dropped}) / ({finalized} + {dropped}))")
}

/// Returns an expression for the share of a window in which all nodes counted a stall or missed scrapes.
fn unavailable_share(seconds: u32) -> String {
    let stalled = growth("bizra_consensus_stalled_seconds_total", &format!("{seconds}s"));
    format!("clamp_min(min{stalled} / {seconds}, scalar(1 - max(avg_over_time(up[{seconds}s]))))")
}

/// Returns queries that have a result if the recorded ratios agree with the raw counters, at any speed of the machine.
/// The tolerances allow for the extrapolation in `rate`.
fn ratio_checks() -> [String; 4] {
    let stalled = growth("bizra_consensus_stalled_seconds_total", "5m");
    [
        // With fewer samples, a wrong ratio could be within the tolerance.
        "min(changes(bizra_transaction_finality_seconds_count[5m])) >= 10".to_owned(),
        format!("abs((bizra:slow:ratio_rate5m < 1) - scalar({})) < 0.02", slow_share()),
        format!("abs((bizra:unavailable:ratio_rate5m < 1) - scalar({})) < 0.003", unavailable_share(300)),
        // A second in which a node finalized transactions is not a stall.
        format!(
            "min(count_over_time(up[5m:1s]) - changes(bizra_transaction_finality_seconds_count[5m]) - {stalled}) >= 0"
        ),
    ]
}

/// Returns a query for the alerts that the raw counters do not justify. A busy machine can be slow or stall. No operator
/// runs, and the volume alert depends on the machine's disk.
fn false_alerts() -> String {
    format!(
        r#"ALERTS{{alertname!~"BizraOperatorAbsent|BizraVolumeFilling"}}
        unless (ALERTS{{alertname="BizraSlowFinality"}} and on () {} > 0.1)
        unless (ALERTS{{alertname=~"BizraChainUnavailable|BizraChainErrorBudget"}} and on () {} > 0)"#,
        slow_share(),
        unavailable_share(3_600)
    )
}

#[test]
fn a_healthy_network_fills_every_panel_and_raises_no_alert() {
    let bucket = tempfile::tempdir().unwrap();
    let chain = Chain::start_backed_up(&format!("file://{}", bucket.path().display()));
    let ports: Vec<u16> = (0..4).map(|node| chain.devnet.port(node, Service::Monitoring)).collect();
    let prometheus = Prometheus::start(&ports);
    let _load = chain.load(600);
    // Send one transaction that is rejected.
    let headers = [("Content-Type", "application/octet-stream")];
    let refused = bizra_test_support::http::post(
        chain.devnet.port(0, Service::Rest),
        "/v1/transactions",
        &headers,
        b"no transaction",
    )
    .unwrap();
    assert_eq!(refused.0, 400, "{refused:?}");
    let panels = ["network", "node"].into_iter().flat_map(expressions);
    let records = rules().into_iter().filter_map(|rule| rule["record"].as_str().map(str::to_owned));
    for expression in panels.chain(records).chain(ratio_checks()) {
        wait(&expression, || (!prometheus.ask(&expression).is_empty()).then_some(()));
    }
    let query = false_alerts();
    let alerts = || prometheus.ask(&query);
    // A node may lag briefly on a busy machine. Only an alert that persists would page an administrator.
    for alert in alerts() {
        let name = &alert["metric"]["alertname"];
        wait(&format!("the end of {name}"), || {
            alerts().iter().all(|other| other["metric"]["alertname"] != *name).then_some(())
        });
    }
}
