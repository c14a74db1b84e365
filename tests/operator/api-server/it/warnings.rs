//! Tests the chart's warnings about Networks, as `kubectl apply` prints them.

use std::process::Command;

use bizra_test_kubernetes::{
    cluster::{OPERATOR_NAMESPACE, cluster},
    scenario::{Scenario, eventually},
};
use bizra_test_support::named;
use serde_json::{Value, json};

use crate::{
    scoped::{CHART, of_kind, rendered_in},
    validation::filled_in,
};

fn policy_name() -> String {
    format!("bizra-operator.{OPERATOR_NAMESPACE}.warnings")
}

/// Returns the chart's objects for warnings.
fn warning_objects(values: &[&str]) -> Vec<Value> {
    let mut objects = rendered_in(OPERATOR_NAMESPACE, CHART.as_ref(), values);
    objects.retain(|object| object["metadata"]["name"] == policy_name());
    objects
}

/// Applies an object in the scenario's namespace, and returns the warnings.
fn apply(scenario: &Scenario, object: &Value, dry_run: &str) -> Vec<String> {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("kubeconfig"), cluster().kubeconfig("admin")).unwrap();
    std::fs::write(folder.path().join("object.json"), object.to_string()).unwrap();

    let mut kubectl = Command::new(named("BIZRA_CLUSTER_BIN").join("kubectl"));
    kubectl.current_dir(&folder).args(["--kubeconfig", "kubeconfig", "--namespace", &scenario.namespace]);
    kubectl.args(["apply", "--filename", "object.json", &format!("--dry-run={dry_run}")]);
    let output = tokio::task::block_in_place(|| kubectl.output().unwrap());

    let errors = String::from_utf8(output.stderr).unwrap();
    assert!(output.status.success(), "{object}: {errors}");
    errors.lines().filter(|line| !is_from_another_release(line)).map(str::to_owned).collect()
}

/// Other tests install releases whose policies warn about every namespace.
fn is_from_another_release(warning: &str) -> bool {
    warning.contains(".warnings' with binding") && !warning.contains(&format!("'{}'", policy_name()))
}

fn network(spec: &Value) -> Value {
    json!({"apiVersion": "bizra.io/v1alpha1", "kind": "Network", "metadata": {"name": "demo"}, "spec": spec})
}

fn parse(text: &str) -> Value {
    filled_in(&serde_yaml_ng::from_str(text).unwrap(), None)
}

#[test]
fn an_installation_for_some_namespaces_creates_the_policy_only_on_request() {
    assert_eq!(of_kind(&warning_objects(&[]), "ValidatingAdmissionPolicy").count(), 1);
    assert_eq!(warning_objects(&["admissionPolicy.warnings=Disabled"]).len(), 0);
    assert_eq!(warning_objects(&["watchNamespaces={one}"]).len(), 0);
    assert_eq!(warning_objects(&["watchNamespaces={one}", "admissionPolicy.warnings=Enabled"]).len(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn kubectl_apply_warns_about_each_mistake_and_not_about_the_recommended_manifests() {
    let scenario = Scenario::new("warnings").await;
    let watched = format!("watchNamespaces={{{}}}", scenario.namespace);
    for object in tokio::task::block_in_place(|| warning_objects(&[&watched, "admissionPolicy.warnings=Enabled"])) {
        apply(&scenario, &object, "none");
    }
    let smallest = network(&json!({"chainId": "demo-1"}));
    eventually("the policy is in force", || async {
        let warnings = apply(&scenario, &smallest, "server");
        if warnings.len() == 2 { Ok(()) } else { Err(format!("{warnings:?}")) }
    })
    .await;

    let readme = include_str!("../../../../README.md").split("```yaml\n").nth(1).unwrap().split("```").next().unwrap();
    let starter = parse(include_str!("../../../../config/samples/network-starter.yaml"));
    let production = include_str!("../../../../config/samples/network-production.yaml").split("\n---").next().unwrap();
    for manifest in [&parse(readme), &starter, &parse(production)] {
        assert_eq!(apply(&scenario, manifest, "server"), [""; 0], "{manifest}");
    }

    let accounts = &starter["spec"]["genesis"]["accounts"];
    let unfunded = json!([{"address": accounts[0]["address"], "balance": "0"}]);
    for (change, expected) in [
        (json!({"genesis": {}}), Some("funds no account")),
        (json!({"genesis": {"accounts": unfunded}}), Some("funds no account")),
        (json!({"genesis": {}, "genesisHash": "ab".repeat(32)}), None),
        (json!({"genesis": {"accounts": accounts, "parameters": {"slashPerMille": 100}}}), Some("109 minutes")),
        (
            json!({"genesis": {"accounts": accounts, "parameters": {"epochBlocks": 10_240, "unbondingEpochs": 1_024}}}),
            None,
        ),
        (json!({"retention": {"blocks": 100_000}}), Some("can fill up")),
        (json!({"retention": null, "storage": {"autoGrow": {"limit": "500Gi"}}}), None),
        (json!({"service": {"type": "LoadBalancer"}}), Some("from outside the cluster")),
        (json!({"service": {"type": "NodePort"}, "gateway": {}}), None),
    ] {
        let mut spec = starter["spec"].clone();
        spec.as_object_mut().unwrap().extend(change.as_object().unwrap().clone());
        let warnings = apply(&scenario, &network(&spec), "server");
        assert_eq!(warnings.len(), usize::from(expected.is_some()), "{change}: {warnings:?}");
        assert!(warnings.concat().contains(expected.unwrap_or_default()), "{change}: {warnings:?}");
    }

    // Once the chain exists, only what can still be corrected is mentioned.
    apply(&scenario, &smallest, "none");
    let warnings = apply(&scenario, &network(&json!({"chainId": "demo-1", "validators": 5})), "server");
    assert!(matches!(warnings.as_slice(), [only] if only.contains("can fill up")), "{warnings:?}");
}
