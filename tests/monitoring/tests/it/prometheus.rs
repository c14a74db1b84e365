//! Checks the chart's Prometheus rules and Grafana dashboards against a real Prometheus and real nodes.

use std::collections::BTreeSet;
use std::fs;
use std::process::Command;

use bizra_monitoring_tests::{FILES, Prometheus, dashboard, program};
use bizra_projections::Chain;
use bizra_test_support::wait;
use serde_json::Value;

/// Alerts that a slow machine or a full disk raises correctly. `make e2e-alerts` checks that a healthy network fires
/// none of them.
const MACHINE_DEPENDENT_ALERTS: &str =
    "BizraSlowFinality|BizraChainUnavailable|BizraChainErrorBudget|BizraVolumeFilling";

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
        let page = rule["annotations"]["runbook_url"].as_str().unwrap();
        let page =
            fs::read_to_string(format!("../../{page}")).unwrap_or_else(|error| panic!("{name}: {page}: {error}"));
        assert!(page.contains(name), "the runbook of {name} does not name it");
    }
}

#[test]
fn rules_and_dashboards_query_only_existing_metrics() {
    let reference = metrics(&fs::read_to_string("../../docs/reference/metrics.md").unwrap());
    let asked = ["network", "node", "members", "operator"].into_iter().flat_map(expressions);
    let asked = asked.chain(rules().into_iter().map(|rule| rule["expr"].as_str().unwrap().to_owned()));
    let unknown: Vec<String> = asked.flat_map(|text| metrics(&text)).filter(|name| !reference.contains(name)).collect();
    assert!(unknown.is_empty(), "docs/reference/metrics.md has no {unknown:?}");
}

#[test]
fn a_healthy_network_fills_every_panel_and_raises_no_alert() {
    let bucket = tempfile::tempdir().unwrap();
    let chain = Chain::start_backed_up(&format!("file://{}", bucket.path().display()));
    let ports: Vec<u16> = (0..4).map(|node| chain.monitoring_port(node)).collect();
    let prometheus = Prometheus::start(&ports);
    let _load = chain.load(600);
    // Send one transaction that is rejected.
    let headers = [("Content-Type", "application/octet-stream")];
    let refused =
        bizra_test_support::http::post(chain.rest_port(0), "/v1/transactions", &headers, b"no transaction").unwrap();
    assert_eq!(refused.0, 400, "{refused:?}");
    for expression in ["network", "node"].into_iter().flat_map(expressions) {
        wait(&expression, || (!prometheus.ask(&expression).is_empty()).then_some(()));
    }
    for record in rules().iter().filter_map(|rule| rule["record"].as_str()) {
        wait(record, || (!prometheus.ask(record).is_empty()).then_some(()));
    }
    for ratio in ["bizra:slow:ratio_rate5m < 1", "bizra:unavailable:ratio_rate5m < 1"] {
        wait(ratio, || (!prometheus.ask(ratio).is_empty()).then_some(()));
    }
    let query = format!(r#"ALERTS{{alertname!~"BizraOperatorAbsent|{MACHINE_DEPENDENT_ALERTS}"}}"#);
    let alerts = || prometheus.ask(&query);
    // A node may lag briefly on a busy machine. Only an alert that persists would page an administrator.
    for alert in alerts() {
        let name = &alert["metric"]["alertname"];
        wait(&format!("the end of {name}"), || {
            alerts().iter().all(|other| other["metric"]["alertname"] != *name).then_some(())
        });
    }
}
