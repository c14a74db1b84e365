//! Runs the `kubectl bizra` binary with the kubeconfig files, flags, names and durations that kubectl accepts.

use std::process::Command;

use bizra_operator::api::{Network, condition};
use bizra_plugin::{
    arguments::Reference,
    logs::{Selection, logs},
};
use bizra_test_kubernetes::{cluster::cluster, scenario::Scenario};
use k8s_openapi::api::core::v1::Pod;
use kube::api::{Patch, PatchParams, PostParams};
use serde_json::{Value, json};

/// Runs the plugin with only this value of `KUBECONFIG`, and returns its exit code and output.
fn plugin(kubeconfig: &str, arguments: &str) -> (Option<i32>, String) {
    let mut plugin = Command::new(bizra_test_support::program("kubectl-bizra"));
    let output = plugin.env_clear().env("KUBECONFIG", kubeconfig).args(arguments.split(' ')).output().unwrap();
    (output.status.code(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_plugin_follows_the_conventions_of_kubectl() {
    let scenario = Scenario::new("plugin").await;
    scenario.create_network("ledger", json!({"chainId": "ledger-1"})).await;
    let ready = json!({"type": "Ready", "status": "True", "reason": "A", "message": "", "lastTransitionTime": "2026-01-01T00:00:00Z"});
    let status = Patch::Merge(json!({"status": {"observedGeneration": 1, "conditions": [ready]}}));
    let networks = scenario.api::<Network>();
    networks.patch_status("ledger", &PatchParams::default(), &status).await.unwrap();
    // The pod has no host, so its log is empty.
    let labels = json!({"bizra.io/network": "ledger", "bizra.io/node": "ledger-v0"});
    let pod = json!({"metadata": {"name": "ledger-v0", "labels": labels}, "spec": {"containers": [{"name": "node", "image": "a"}]}});
    scenario.api::<Pod>().create(&PostParams::default(), &serde_json::from_value(pod).unwrap()).await.unwrap();

    let directory = tempfile::tempdir().unwrap();
    let (contexts, gone) = (directory.path().join("contexts"), directory.path().join("gone"));
    let context =
        |name, namespace| json!({"name": name, "context": {"cluster": "test", "user": "test", "namespace": namespace}});
    let file = json!({"current-context": "empty", "contexts": [context("empty", "none"), context("here", "plugin")]});
    std::fs::write(&contexts, file.to_string()).unwrap();
    let (own, gone) = (cluster().folder().join("kubeconfig").display().to_string(), gone.display().to_string());
    let list = format!("{gone}:{}:{own}:", contexts.display());
    let server = cluster().operator_config().cluster_url;

    for (kubeconfig, arguments, code, text) in [
        (&list, "wait ledger --context here", 0, ""),
        (&list, "-n plugin wait ledger --cluster test --user test --request-timeout=30s", 0, ""),
        (&list, "status", 2, "in namespace none"),
        (&list, "status -A -n none network.bizra.io/ledger -o yaml", 2, "network: plugin/ledger"),
        (&gone, &format!("wait ledger -n plugin --kubeconfig {own}"), 0, ""),
        (&list, &format!("wait ledger -n plugin --kubeconfig {gone}"), 2, "gone"),
        (&gone, &format!("wait ledger -n plugin -s {server} --token admin --insecure-skip-tls-verify"), 0, ""),
        (&own, "wait ledger -n plugin --insecure-skip-tls-verify=false", 2, "error"),
        (&own, "wait ledger -n plugin --as guest", 2, "\"guest\" cannot get"),
        (&own, "wait ledger -n plugin --as guest --as-group system:masters", 0, ""),
        (&own, "wait network/ledger -n plugin --timeout=1m --for=condition=ready", 0, ""),
        (&own, "wait bnet/ledger -n plugin --timeout 0 --for=condition=Ready=False", 1, "Ready is True"),
        (&own, "wait bizranode/ledger -n plugin", 2, "the name of a Network"),
        (&own, "logs ledger -n plugin --since=5m --tail -1", 0, ""),
        (&own, "logs ledger-v0 -n plugin --since 300 --tail 5", 0, ""),
        (&own, "logs pod/ledger-v0 -n plugin --since-time=2026-01-01T00:00:00Z", 0, ""),
        (&own, "logs network/ledger-v0 -n plugin", 2, "named ledger-v0"),
    ] {
        let (exit_code, output) = tokio::task::block_in_place(|| plugin(kubeconfig, arguments));
        assert!(exit_code == Some(code) && output.contains(text), "{arguments}: {exit_code:?}, {output}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn doctor_shows_the_checklist_and_fails_a_development_network_only_on_request() {
    let scenario = Scenario::new("doctor").await;
    let _simulation = scenario.simulation();
    let _operator = scenario.operator();
    let genesis = json!({"accounts": [{"address": "ab".repeat(32), "balance": "1"}]});
    let spec = json!({
        "chainId": "doctor-1", "genesis": genesis, "minimumFee": "0", "service": {"type": "NodePort"},
        "networkPolicy": {"clients": []},
    });
    scenario.create_network("demo", spec).await;
    scenario.wait_for_condition("demo", condition::READY, "True", None).await;
    let kubeconfig = cluster().folder().join("kubeconfig").display().to_string();
    let doctor =
        |flags: &str| tokio::task::block_in_place(|| plugin(&kubeconfig, &format!("doctor -n doctor {flags}")));

    let found: Value = serde_json::from_str(&doctor("-o json --waive fee").1).unwrap();
    let items = found[0]["checklist"].as_array().unwrap();
    let expected =
        [("chain-id", "Met"), ("accounts", "Met"), ("fee", "Waived"), ("clients", "Unmet"), ("alerts", "NotSeen")];
    for (id, outcome) in expected {
        assert!(items.iter().any(|item| item["id"] == id && item["outcome"] == outcome), "{id}: {found:#}");
    }
    for (flags, code, text) in [
        ("demo", 0, "doctor/demo: not ready for production"),
        ("--production", 1, "set spec.backup"),
        ("--waive fee,zone", 2, "invalid value 'zone'"),
    ] {
        let (exit_code, output) = doctor(flags);
        assert!(exit_code == Some(code) && output.contains(text), "{flags}: {exit_code:?}, {output}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unreadable_log_is_a_warning_if_another_can_be_read() {
    let scenario = Scenario::new("plugin-logs").await;
    let target = Reference::network("demo");
    // The first pod's host does not exist. The second has no host, so its log is empty.
    for (name, host, succeeds) in [("demo-v0", Some("removed-host"), false), ("demo-v1", None, true)] {
        let pod = json!({
            "metadata": {"name": name, "labels": {"bizra.io/network": "demo"}},
            "spec": {"nodeName": host, "containers": [{"name": "node", "image": "a"}]},
        });
        scenario.api::<Pod>().create(&PostParams::default(), &serde_json::from_value(pod).unwrap()).await.unwrap();
        let mut warnings = Vec::new();
        let outcome = logs(
            &scenario.admin,
            &scenario.namespace,
            &target,
            Selection::default(),
            |_| true,
            |one| warnings.push(one),
        )
        .await;
        assert_eq!(outcome.is_ok(), succeeds, "{outcome:?}");
        assert!(warnings.len() == 1 && warnings[0].contains("demo-v0"), "{warnings:?}");
    }
}
