#![allow(clippy::unwrap_used)]
use serde_json::{Value, json};

use super::*;
use crate::api::{BizraNodeSpec, NetworkReference, NodeTemplate};

fn built(template: NodeTemplate) -> Value {
    built_to_repair(template, None)
}

fn built_to_repair(template: NodeTemplate, repair: Option<PodRepair<'_>>) -> Value {
    built_as(labels::Component::Validator, template, repair)
}

fn built_as(component: labels::Component, template: NodeTemplate, repair: Option<PodRepair<'_>>) -> Value {
    built_on(Platform::default(), component, template, repair)
}

fn built_on(
    platform: Platform,
    component: labels::Component,
    template: NodeTemplate,
    repair: Option<PodRepair<'_>>,
) -> Value {
    let spec = BizraNodeSpec {
        network_ref: NetworkReference { name: "demo".to_owned() },
        reconciliation: crate::api::Reconciliation::default(),
        signing: crate::api::Signing::default(),
        template,
    };
    let node = BizraNode::new("demo-v0", spec);
    let image = node::parse_image("localhost/bizra:dev");
    let inputs = Inputs {
        namespace: "default",
        chain_id: "demo-1",
        volume_id: "volume-0",
        config: "x",
        image: &image,
        component,
        buckets: Buckets::default(),
        restarts: &[],
        platform,
        traces: None,
        traces_ca: None,
        history: (component == labels::Component::FullNode).then(|| "http://demo-history:7200".to_owned()),
        repair,
    };
    serde_json::to_value(pod(&node, "demo-v0", &inputs).unwrap()).unwrap()
}

#[test]
fn every_container_is_restricted() {
    let pod = built(NodeTemplate::default());
    assert_eq!(pod["spec"]["automountServiceAccountToken"], json!(false));
    assert_eq!(pod["spec"]["securityContext"]["runAsUser"], json!(65532));
    let containers = pod["spec"]["initContainers"].as_array().unwrap().iter();
    for container in containers.chain(pod["spec"]["containers"].as_array().unwrap()) {
        let security = &container["securityContext"];
        assert_eq!(security["readOnlyRootFilesystem"], json!(true));
        assert_eq!(security["allowPrivilegeEscalation"], json!(false));
        assert_eq!(security["capabilities"]["drop"], json!(["ALL"]));
        assert_eq!(security["seccompProfile"]["type"], json!("RuntimeDefault"));
        assert_eq!(container["resources"]["requests"]["memory"], container["resources"]["limits"]["memory"]);
    }
}

#[test]
fn a_start_is_detected_within_a_second_and_may_take_ten_minutes() {
    let pod = built(NodeTemplate::default());
    let probe = &pod["spec"]["containers"][0]["startupProbe"];
    assert_eq!((&probe["periodSeconds"], &probe["failureThreshold"]), (&json!(1), &json!(600)));
}

#[test]
fn restarts_are_applied_in_their_order_by_new_pods_alone() {
    let plain = built(NodeTemplate::default());
    let mut spec: PodSpec = serde_json::from_value(plain["spec"].clone()).unwrap();
    add_restarts(&mut spec, &["first".to_owned(), "second".to_owned()]);
    let spec = serde_json::to_value(spec).unwrap();
    let names = |list: &Value| {
        list.as_array().unwrap().iter().map(|one| one["name"].as_str().unwrap().to_owned()).collect::<Vec<_>>()
    };
    assert_eq!(names(&spec["initContainers"]), ["key", "genesis", "restart-1", "restart-2"]);
    let second = &spec["initContainers"][3];
    let arguments = [
        "recover",
        "apply",
        "--document",
        "/etc/bizra/restarts/2/restart.json",
        "--config",
        "/etc/bizra/config/node.toml",
    ];
    assert_eq!(second["args"], json!(arguments));
    assert_eq!(names(&second["volumeMounts"]), ["data", "genesis", "certificates", "config", "restart-2"]);
    assert_eq!(spec["volumes"][5]["configMap"]["name"], json!("second"));
}

#[test]
fn user_and_group_ids_are_unset_if_the_cluster_assigns_them() {
    let platform = Platform { gives_ids: true, ..Platform::default() };
    let pod = built_on(platform, labels::Component::Validator, NodeTemplate::default(), None);
    let security = pod["spec"]["securityContext"].as_object().unwrap();
    assert_eq!(security.keys().collect::<Vec<_>>(), ["fsGroupChangePolicy", "runAsNonRoot", "seccompProfile"]);
}

/// The text is part of the revision, so another notation would restart the node.
#[test]
fn a_nodes_resources_are_completed_and_its_memory_request_equals_its_limit() {
    for (wanted, cpu, memory) in [
        (json!(null), "250m", "1Gi"),
        (json!({"requests": {"cpu": "0.5", "memory": "2Gi"}}), "0.5", "2Gi"),
        (json!({"limits": {"cpu": "2", "memory": "4Gi"}}), "2", "4Gi"),
        (json!({"requests": {"memory": "2Gi"}, "limits": {"memory": "2048Mi"}}), "250m", "2048Mi"),
    ] {
        let mut limits = json!({"memory": memory});
        if let Some(limit) = wanted["limits"].get("cpu") {
            limits["cpu"] = limit.clone();
        }
        let template = NodeTemplate { resources: serde_json::from_value(wanted).unwrap(), ..NodeTemplate::default() };

        let pod = built(template);

        let expected = json!({"requests": {"cpu": cpu, "memory": memory}, "limits": limits});
        assert_eq!(pod["spec"]["containers"][0]["resources"], expected);
    }
}

#[test]
fn a_node_avoids_meshes_and_non_linux_hosts_unless_overridden() {
    let pod = built(NodeTemplate::default());
    let (labels, annotations) = (&pod["metadata"]["labels"], &pod["metadata"]["annotations"]);
    assert_eq!(labels["sidecar.istio.io/inject"], json!("false"));
    assert_eq!(labels["istio.io/dataplane-mode"], json!("none"));
    assert_eq!(annotations["linkerd.io/inject"], json!("disabled"));
    assert_eq!(pod["spec"]["nodeSelector"], json!({"kubernetes.io/os": "linux"}));
    let mut template = NodeTemplate::default();
    template.pod.labels.insert("sidecar.istio.io/inject".to_owned(), "true".to_owned());
    template.node_selector.insert("disk".to_owned(), "fast".to_owned());
    let pod = built(template);
    assert_eq!(pod["metadata"]["labels"]["sidecar.istio.io/inject"], json!("true"));
    assert_eq!(pod["spec"]["nodeSelector"], json!({"disk": "fast", "kubernetes.io/os": "linux"}));
}

#[test]
fn kubernetes_does_not_move_a_node_and_hosts_are_not_shared() {
    let pod = built(NodeTemplate::default());
    for taint in ["node.kubernetes.io/not-ready", "node.kubernetes.io/unreachable"] {
        let wanted = json!({"key": taint, "operator": "Exists", "effect": "NoExecute"});
        assert!(pod["spec"]["tolerations"].as_array().unwrap().contains(&wanted));
    }
    let apart = &pod["spec"]["affinity"]["podAntiAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"][0];
    assert_eq!(apart["topologyKey"], json!("kubernetes.io/hostname"));
    assert_eq!(apart["labelSelector"]["matchLabels"][labels::NETWORK], json!("demo"));
    let zones = &pod["spec"]["topologySpreadConstraints"][0];
    assert_eq!(zones["topologyKey"], json!("topology.kubernetes.io/zone"));
    assert_eq!(zones["whenUnsatisfiable"], json!("ScheduleAnyway"), "a missing zone does not block scheduling");
    assert_eq!(zones["labelSelector"], apart["labelSelector"]);
    let soft = built(NodeTemplate { host_spread: HostSpread::Preferred, ..NodeTemplate::default() });
    let apart = &soft["spec"]["affinity"]["podAntiAffinity"];
    assert!(apart["requiredDuringSchedulingIgnoredDuringExecution"].is_null());
    assert_eq!(apart["preferredDuringSchedulingIgnoredDuringExecution"][0]["weight"], json!(100));
}

#[test]
fn the_cluster_autoscaler_may_evict_full_nodes_but_not_validators() {
    let safe = |component| {
        let pod = built_as(component, NodeTemplate::default(), None);
        pod["metadata"]["annotations"]["cluster-autoscaler.kubernetes.io/safe-to-evict"].clone()
    };
    assert_eq!(safe(labels::Component::FullNode), json!("true"));
    assert_eq!(safe(labels::Component::Validator), Value::Null);
}

#[test]
fn the_containers_run_the_expected_node_commands() {
    let pod = built(NodeTemplate::default());
    assert_eq!(
        pod["spec"]["initContainers"][0]["args"],
        json!([
            "init-key",
            "--data-dir",
            "/var/lib/bizra",
            "--chain-id",
            "demo-1",
            "--node-name",
            "demo-v0",
            "--volume-id",
            "volume-0"
        ])
    );
    assert_eq!(
        pod["spec"]["initContainers"][1]["args"],
        json!([
            "init-genesis",
            "--data-dir",
            "/var/lib/bizra",
            "--genesis-dir",
            "/etc/bizra/genesis",
            "--certificates-dir",
            "/etc/bizra/certificates",
            "--node-name",
            "demo-v0"
        ])
    );
    assert_eq!(pod["spec"]["containers"][0]["args"], json!(["run", "--config", "/etc/bizra/config/node.toml"]));
    assert_eq!(pod["spec"]["subdomain"], json!("demo-nodes"));
    assert_eq!(pod["spec"]["hostname"], json!("demo-v0"));
}

/// A changed revision restarts pods. If this test fails because of an intended change, note it in the changelog and
/// update the value.
#[test]
fn a_new_operator_does_not_change_the_revision_of_an_unchanged_node() {
    let pod = built(NodeTemplate::default());
    assert_eq!(pod["metadata"]["annotations"][labels::REVISION], json!("a042e0cd532e0c78"));
}

#[test]
fn custom_metadata_never_overrides_ours() {
    let mut template = NodeTemplate::default();
    template.pod.labels.insert("team".to_owned(), "ledger".to_owned());
    template.pod.labels.insert(labels::NETWORK.to_owned(), "other".to_owned());
    let pod = built(template);
    assert_eq!(pod["metadata"]["labels"]["team"], json!("ledger"));
    assert_eq!(pod["metadata"]["labels"][labels::NETWORK], json!("demo"));
}

#[test]
fn key_replacement_changes_only_the_key_container_and_not_the_revision() {
    let plain = built(NodeTemplate::default());
    let repair =
        PodRepair { replaces: "pod-1", database: DatabaseAction::Keep, keeps_history: false, replaces_keys: true };
    let mut pod = built_to_repair(NodeTemplate::default(), Some(repair));
    let revision = |pod: &Value| pod["metadata"]["annotations"]["bizra.io/revision"].clone();
    assert_eq!(revision(&pod), revision(&plain));
    let arguments = pod["spec"]["initContainers"][0]["args"].as_array_mut().unwrap();
    assert_eq!(arguments.split_off(arguments.len() - 2), ["--replace-refused", "pod-1"]);
    assert_eq!(pod["spec"], plain["spec"], "nothing else changes");
}

#[test]
fn a_database_reset_follows_the_key_container_and_keeps_the_revision() {
    let plain = built(NodeTemplate::default());
    let revision = |pod: &Value| pod["metadata"]["annotations"]["bizra.io/revision"].clone();
    for (database, condition) in [
        (DatabaseAction::Keep, None),
        (DatabaseAction::ResetIfCorrupt, Some("--if-corrupt")),
        (DatabaseAction::Reset, None),
    ] {
        let repair = PodRepair { replaces: "pod-1", database, keeps_history: false, replaces_keys: false };
        let pod = built_to_repair(NodeTemplate::default(), Some(repair));
        assert_eq!(revision(&pod), revision(&plain));
        assert_eq!(pod["metadata"]["annotations"]["bizra.io/repair"], json!("pod-1"));
        let init = pod["spec"]["initContainers"].as_array().unwrap();
        let names: Vec<&str> = init.iter().map(|container| container["name"].as_str().unwrap()).collect();
        if database == DatabaseAction::Keep {
            assert_eq!(names, ["key", "genesis"]);
            continue;
        }
        assert_eq!(names, ["key", "reset", "genesis"]);
        let mut arguments = vec!["reset-database", "--data-dir", DATA_DIR, "--order", "pod-1"];
        arguments.extend(condition);
        assert_eq!(init[1]["args"], json!(arguments));
        assert_eq!(init[1]["securityContext"], init[0]["securityContext"]);
    }
}

#[test]
fn a_spread_constraint_replaces_the_default_with_its_key_and_selects_the_own_role() {
    let spread = |constraints: Value| {
        let template: NodeTemplate = serde_json::from_value(json!({"topologySpreadConstraints": constraints})).unwrap();
        (revision::of_template(&template).unwrap(), built(template)["spec"]["topologySpreadConstraints"].clone())
    };
    let (before, default) = spread(json!([]));
    let mut zones = json!({"maxSkew": 1, "minDomains": 4, "topologyKey": ZONE, "whenUnsatisfiable": "DoNotSchedule"});
    let (after, strict) = spread(json!([zones]));
    zones["labelSelector"] = default[0]["labelSelector"].clone();
    assert_eq!(strict, json!([zones]));
    assert_ne!(before, after);
    let racks = json!({"maxSkew": 2, "topologyKey": "rack", "whenUnsatisfiable": "DoNotSchedule", "labelSelector": {}});
    assert_eq!(spread(json!([racks])).1, json!([racks, default[0]]));
}
