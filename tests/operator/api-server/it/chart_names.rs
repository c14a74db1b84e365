//! Tests the chart with valid names that YAML reads as numbers or Booleans, or that only some kinds of object allow.

use bizra_test_kubernetes::scenario::Scenario;
use serde_json::Value;

use crate::scoped::{CHART, helm, objects_from, run_helm};

/// Renders every optional object, with `name` as the release, the namespaces and the other names among the values.
fn rendered_with(name: &str, is_scoped: bool) -> Vec<Value> {
    let verification = "backupVerifications[0]";
    let mut command = helm();
    command
        .args(["template", name, CHART, "--namespace", name])
        .arg("--set=crds.install=false,metrics.mode=Enabled,admissionPolicy.enabled=true")
        .arg(format!("--set-string=priorityClassName={name}"))
        .arg(format!("--set-string={verification}.name=weekly,{verification}.url=s3://bucket"))
        .arg(format!("--set-string={verification}.secretName={name},{verification}.genesisHash={}", "a".repeat(64)));
    if is_scoped {
        command.arg(format!("--set-string=watchNamespaces={{{name}}}"));
    }
    objects_from(&mut command)
}

#[test]
fn names_that_look_like_numbers_or_booleans_stay_strings() {
    const ORDINARY: &str = "ordinary";
    for is_scoped in [false, true] {
        let ordinary = serde_json::to_string(&rendered_with(ORDINARY, is_scoped)).unwrap();
        for name in ["2027", "true"] {
            let expected: Vec<Value> = serde_json::from_str(&ordinary.replace(ORDINARY, name)).unwrap();
            let objects = rendered_with(name, is_scoped);
            assert_eq!(objects.len(), expected.len());
            for (object, expected) in objects.iter().zip(&expected) {
                assert_eq!(object, expected);
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_release_with_a_dot_in_its_name_installs_in_a_numeric_namespace() {
    // Starts the API server.
    let _scenario = Scenario::new("chart-names").await;
    let watched = "--set-string=watchNamespaces={007}";
    run_helm(&["install", "ledger.eu", CHART, "--namespace=007", "--create-namespace", watched]).await;
    run_helm(&["uninstall", "ledger.eu", "--namespace=007"]).await;
}
