//! A Prometheus that looks at the cluster, set up as the page on monitoring says.
#![allow(clippy::missing_panics_doc, clippy::unwrap_used, reason = "a test that cannot go on ends")]

use std::fs;

use bizra_monitoring_tests::{Alertmanager, Prometheus};
use k8s_openapi::api::core::v1::Pod;
use kube::api::DeleteParams;
use serde_json::{Value, json};

use crate::{
    hosts::{Cordon, run},
    operator,
    scene::{Scene, SceneError, from_root, small_network},
    stage::NETWORK,
    traffic,
};

/// Lets a Prometheus in that is no pod.
fn anybody() -> Value {
    json!([{"ipBlock": {"cidr": "0.0.0.0/0"}}])
}

/// Volumes that an hour of payments does not fill, which would rightly bring an alert.
pub fn roomy_storage() -> Value {
    json!({"size": "4Gi"})
}

/// Starts a Prometheus that looks at everything so often, and may tell an Alertmanager.
pub async fn watch(interval: &str, alertmanager: Option<&Alertmanager>) -> Result<Prometheus, SceneError> {
    let chart = from_root("charts/bizra-operator").display().to_string();
    let monitoring = format!("networkPolicy.monitoring={}", anybody());
    let upgrade = ["helm", "upgrade", "bizra", &chart, "--namespace", operator::NAMESPACE, "--reuse-values", "--wait"];
    let upgrade = [&upgrade[..], &["--set-json", &monitoring]].concat();
    run(&upgrade.into_iter().map(str::to_owned).collect::<Vec<_>>()).await?;

    let page = fs::read_to_string(from_root("docs/monitoring.md")).unwrap();
    let yaml = page.split("```yaml\n").nth(1).unwrap().split("```").next().unwrap();
    let mut configuration: Value = serde_yaml_ng::from_str(yaml).unwrap();
    for job in configuration["scrape_configs"].as_array_mut().unwrap() {
        // In a pod it would find the API server by itself.
        job["kubernetes_sd_configs"][0]["kubeconfig_file"] = json!(std::env::var("KUBECONFIG").unwrap());
    }
    Ok(Prometheus::look(&configuration["scrape_configs"], interval, alertmanager))
}

/// A network of four validators that any Prometheus may look at.
pub async fn watched_network(name: &str) -> Result<Scene, SceneError> {
    let scene = Scene::start(name).await?;
    let mut network = small_network(&format!("{name}-1"))?;
    network["spec"]["genesis"] = json!({ "accounts": traffic::accounts() });
    network["spec"]["storage"] = roomy_storage();
    network["spec"]["service"] = json!({ "type": "NodePort" });
    network["spec"]["networkPolicy"] = json!({ "monitoring": anybody() });
    scene.apply(&network).await?;
    scene.wait_ready(NETWORK, 120).await?;
    Ok(scene)
}

/// Validators die, and their hosts take no new pods until this is dropped.
pub async fn lose(scene: &Scene, validators: &[&str]) -> Result<Vec<Cordon>, SceneError> {
    let mut cordons = Vec::new();
    for validator in validators {
        cordons.push(Cordon::of(&scene.host_of(validator).await?));
        let now = DeleteParams { grace_period_seconds: Some(0), ..DeleteParams::default() };
        scene.api::<Pod>().delete(validator, &now).await?;
    }
    Ok(cordons)
}
