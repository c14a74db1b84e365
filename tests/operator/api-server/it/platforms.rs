//! Tests common actions of users and platform teams: quotas, reformatted manifests, reverted mistakes and a second
//! operator.

use std::collections::BTreeMap;

use bizra_operator::{
    api::{BizraNode, Network, NodePool, condition, definitions},
    domain::conditions::find,
    resources::platform::Platform,
    runtime::unknown_fields,
};
use bizra_test_kubernetes::scenario::{Scenario, eventually};
use k8s_openapi::api::{
    admissionregistration::v1::{ValidatingAdmissionPolicy, ValidatingAdmissionPolicyBinding},
    core::v1::{ConfigMap, Namespace, PersistentVolumeClaim, Pod, ResourceQuota, Secret},
    events::v1::Event,
    storage::v1::StorageClass,
};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::JSONSchemaProps;
use kube::{
    Api, ResourceExt as _,
    api::{DeleteParams, ListParams, ObjectMeta, Patch, PatchParams, PostParams},
};
use serde_json::{Value, json};

pub(crate) async fn change(scenario: &Scenario, spec: Value) {
    let patch = Patch::Merge(json!({"spec": spec}));
    scenario.api::<Network>().patch("demo", &PatchParams::default(), &patch).await.unwrap();
}

/// Waits until the operator has observed the current spec.
async fn wait_until_observed(scenario: &Scenario) -> Network {
    eventually("the spec is observed", || async {
        let network = scenario.api::<Network>().get("demo").await.unwrap();
        let seen = network.status.as_ref().map(|status| status.observed_generation);
        if seen == network.metadata.generation { Ok(network) } else { Err(format!("{seen:?}")) }
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_network_blocked_by_a_quota_names_the_quota() {
    let scenario = Scenario::new("quota").await;
    let _simulation = scenario.simulation();
    let hard = json!({"limits.cpu": "8"});
    let quota = json!({"metadata": {"name": "team"}, "spec": {"hard": hard}});
    let quotas = scenario.api::<ResourceQuota>();
    quotas.create(&PostParams::default(), &serde_json::from_value(quota).unwrap()).await.unwrap();
    // Set the status as the quota controller does.
    let counted = json!({"status": {"hard": hard, "used": {"limits.cpu": "0"}}});
    quotas.patch_status("team", &PatchParams::default(), &Patch::Merge(counted)).await.unwrap();

    let _operator = scenario.operator();
    scenario.create_network("demo", json!({"chainId": "demo-1"})).await;
    eventually("the Network names the quota", || async {
        let network = scenario.api::<Network>().get("demo").await.unwrap();
        let reported = network.status.unwrap_or_default().conditions;
        let ready = find(&reported, condition::READY).ok_or("no condition")?;
        if ready.message.contains("limits.cpu") { Ok(()) } else { Err(ready.message.clone()) }
    })
    .await;
    change(&scenario, json!({"resources": {"limits": {"cpu": "1"}}})).await;
    scenario.wait_for_condition("demo", condition::READY, "True", None).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn equal_quantities_in_another_notation_restart_no_pod() {
    let scenario = Scenario::new("words").await;
    let _simulation = scenario.simulation();
    let _operator = scenario.operator();
    let resources =
        |cpu: Value, memory: &str| json!({"resources": {"requests": {"cpu": cpu}, "limits": {"memory": memory}}});
    let mut spec = resources(json!("1000m"), "1024Mi");
    spec["chainId"] = json!("demo-1");
    scenario.create_network("demo", spec).await;
    let before = scenario.wait_for_condition("demo", condition::UP_TO_DATE, "True", None).await;
    scenario.wait_for_condition("demo", condition::READY, "True", None).await;
    change(&scenario, resources(json!(1), "1Gi")).await;
    let after = wait_until_observed(&scenario).await;
    let revision = |network: &Network| network.status.as_ref().unwrap().revision.clone();
    assert_eq!(revision(&after), revision(&before));
    assert_eq!(find(&after.status.unwrap().conditions, condition::UP_TO_DATE).unwrap().status, "True");
    // A different quantity creates a new revision.
    change(&scenario, resources(json!(1), "1G")).await;
    assert_ne!(revision(&wait_until_observed(&scenario).await), revision(&before));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mistaken_volume_size_can_be_reverted() {
    let scenario = Scenario::new("typo").await;
    let class = json!({
        "metadata": {"name": "typo"}, "provisioner": "test.bizra.io/none", "allowVolumeExpansion": true,
    });
    let classes: Api<StorageClass> = Api::all(scenario.admin.clone());
    classes.create(&PostParams::default(), &serde_json::from_value(class).unwrap()).await.unwrap();
    let simulation = scenario.simulation();
    simulation.lock().faults.capacity_bytes = Some(1 << 40);
    let _operator = scenario.operator();
    let sized = |size: &str| json!({"storage": {"className": "typo", "size": size}});
    let mut spec = sized("10Gi");
    spec["chainId"] = json!("demo-1");
    scenario.create_network("demo", spec).await;
    scenario.wait_for_condition("demo", condition::READY, "True", None).await;
    let asked = async |wanted: &str| {
        eventually(&format!("every PVC requests {wanted}"), || async {
            let all = scenario.api::<PersistentVolumeClaim>().list(&ListParams::default()).await.unwrap().items;
            let request = |claim: PersistentVolumeClaim| claim.spec?.resources?.requests?.get("storage").cloned();
            let found: Vec<String> = all.into_iter().filter_map(request).map(|size| size.0).collect();
            if found == [wanted; 4] { Ok(()) } else { Err(found.join(", ")) }
        })
        .await;
    };
    change(&scenario, sized("100Ti")).await;
    asked("100Ti").await;
    change(&scenario, sized("10Gi")).await;
    if !scenario.has_kubernetes(32).await {
        // Before Kubernetes 1.32, the request of a PVC cannot be reduced. That must not block other changes.
        change(&scenario, json!({"log": "debug"})).await;
        wait_until_observed(&scenario).await;
        scenario.wait_for_condition("demo", condition::UP_TO_DATE, "True", None).await;
        scenario.wait_for_condition("demo", condition::READY, "True", None).await;
        return;
    }
    asked("10241Mi").await;
    // A volume that has already grown keeps its size.
    change(&scenario, sized("20Gi")).await;
    asked("20Gi").await;
    change(&scenario, sized("10Gi")).await;
    wait_until_observed(&scenario).await;
    asked("20Gi").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_second_operator_leaves_the_networks_of_the_first_alone() {
    let scenario = Scenario::new("twice").await;
    let _simulation = scenario.simulation();
    let _first = scenario.operator();
    scenario.create_network("demo", json!({"chainId": "demo-1"})).await;
    let network = scenario.wait_for_condition("demo", condition::READY, "True", None).await;
    assert_eq!(network.status.unwrap().operator.as_deref(), Some(bizra_test_kubernetes::cluster::OPERATOR_NAMESPACE));
    let state = || async {
        let pods = scenario.api::<Pod>().list(&ListParams::default()).await.unwrap().items;
        let pods: BTreeMap<String, Option<String>> = pods.iter().map(|pod| (pod.name_any(), pod.uid())).collect();
        let certificates = scenario.api::<ConfigMap>().get("demo-certificates").await.unwrap();
        (pods, certificates.data)
    };
    let before = state().await;

    let elsewhere = "twice-elsewhere";
    let namespace = ObjectMeta { name: Some(elsewhere.to_owned()), ..ObjectMeta::default() };
    let namespace = Namespace { metadata: namespace, ..Namespace::default() };
    Api::<Namespace>::all(scenario.admin.clone()).create(&PostParams::default(), &namespace).await.unwrap();
    let _second = scenario.operator_installed_in(elsewhere);
    eventually("the second operator reports that it ignores the network", || async {
        let events = scenario.api::<Event>().list(&ListParams::default()).await.unwrap().items;
        let reasons: Vec<String> = events.into_iter().filter_map(|event| event.reason).collect();
        if reasons.iter().any(|reason| reason == "OperatedElsewhere") { Ok(()) } else { Err(reasons.join(", ")) }
    })
    .await;
    scenario.reconcile("demo").await;
    assert_eq!(state().await, before);
    let secrets = Api::<Secret>::namespaced(scenario.admin.clone(), elsewhere).list(&ListParams::default()).await;
    assert!(secrets.unwrap().items.is_empty(), "the second operator created its own CA");
    let nodes = scenario.api::<BizraNode>().list(&ListParams::default()).await.unwrap();
    assert_eq!(nodes.items.len(), 4);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_one_of_two_running_operators_manages_a_new_or_moved_network() {
    let scenario = Scenario::new("race").await;
    let homes = [Scenario::new("race-one").await, Scenario::new("race-two").await];
    let _operators = homes.each_ref().map(|home| scenario.operator_installed_in(&home.namespace));
    scenario.create_network("demo", json!({"chainId": "demo-1"})).await;
    let network = wait_until_observed(&scenario).await;
    eventually("the other operator reports that it ignores the network", || async {
        let events = scenario.api::<Event>().list(&ListParams::default()).await.unwrap();
        let is_reported = events.iter().any(|event| event.reason.as_deref() == Some("OperatedElsewhere"));
        if is_reported { Ok(()) } else { Err("not yet") }
    })
    .await;
    for home in &homes {
        let secrets = home.api::<Secret>().list(&ListParams::default()).await.unwrap().items;
        assert_eq!(!secrets.is_empty(), network.operator() == Some(&home.namespace), "Secrets in {}", home.namespace);
    }

    // Copying the Secrets hands the network over, although the first operator keeps running.
    let [one, two] = &homes;
    let (from, to) = if network.operator() == Some(&one.namespace) { (one, two) } else { (two, one) };
    for mut secret in from.api::<Secret>().list(&ListParams::default()).await.unwrap() {
        (secret.metadata.namespace, secret.metadata.resource_version) = (None, None);
        to.api::<Secret>().create(&PostParams::default(), &secret).await.unwrap();
    }
    change(&scenario, json!({"updateDeadlineSeconds": 600})).await;
    eventually("the first operator reports that it ignores the network", || async {
        let events = scenario.api::<Event>().list(&ListParams::default()).await.unwrap();
        let text = format!("the operator in {} ignores it", from.namespace);
        let is_reported = events.iter().any(|event| event.note.as_ref().is_some_and(|note| note.contains(&text)));
        if is_reported { Ok(()) } else { Err("not yet") }
    })
    .await;
    assert_eq!(wait_until_observed(&scenario).await.operator(), Some(to.namespace.as_str()));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_node_whose_host_was_deleted_is_replaced() {
    let scenario = Scenario::new("deleted-host").await;
    let simulation = scenario.simulation();
    let _operator = scenario.operator();
    scenario.create_network("demo", json!({"chainId": "demo-1"})).await;
    let pool = json!({
        "apiVersion": "bizra.io/v1alpha1", "kind": "NodePool", "metadata": {"name": "readers"},
        "spec": {"networkRef": {"name": "demo"}, "hostGraceSeconds": 10},
    });
    let pools = scenario.api::<NodePool>();
    pools.create(&PostParams::default(), &serde_json::from_value(pool).unwrap()).await.unwrap();
    scenario.wait_for_node("readers-0", condition::READY, "True", "InSync").await;
    // Deleting a Kubernetes node also deletes its pods.
    simulation.lock().faults.stranded.insert("readers-0".to_owned());
    scenario.api::<Pod>().delete("readers-0", &DeleteParams::default().grace_period(0)).await.unwrap();
    scenario.wait_for_node("readers-0", condition::DEGRADED, "True", "HostUnreachable").await;
    scenario.wait_for_node("readers-1", condition::READY, "True", "InSync").await;
    eventually("the lost BizraNode is deleted", || async {
        let node = scenario.api::<BizraNode>().get_opt("readers-0").await.unwrap();
        if node.is_none() { Ok(()) } else { Err("still there") }
    })
    .await;
    scenario.api::<PersistentVolumeClaim>().get("readers-0-data").await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn pods_are_admitted_on_a_platform_that_assigns_user_ids() {
    let scenario = Scenario::new("ids").await;
    let _simulation = scenario.simulation();
    // Approximate OpenShift's restricted profile with an admission policy.
    let policy = json!({
        "metadata": {"name": "no-own-ids"},
        "spec": {
            "matchConstraints": {"resourceRules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}]},
            "validations": [{
                "expression": "!has(object.spec.securityContext.runAsUser) && !has(object.spec.securityContext.fsGroup)",
                "message": "users and groups are given by the namespace",
            }],
        },
    });
    let binding = json!({
        "metadata": {"name": "no-own-ids"},
        "spec": {
            "policyName": "no-own-ids", "validationActions": ["Deny"],
            "matchResources": {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "ids"}}},
        },
    });
    let policies: Api<ValidatingAdmissionPolicy> = Api::all(scenario.admin.clone());
    policies.create(&PostParams::default(), &serde_json::from_value(policy).unwrap()).await.unwrap();
    let bindings: Api<ValidatingAdmissionPolicyBinding> = Api::all(scenario.admin.clone());
    bindings.create(&PostParams::default(), &serde_json::from_value(binding).unwrap()).await.unwrap();
    // A policy takes effect shortly after it is created.
    let own = json!({"metadata": {"name": "own"}, "spec": {"securityContext": {"runAsUser": 1}, "containers": [{"name": "a", "image": "a"}]}});
    let own: Pod = serde_json::from_value(own).unwrap();
    let dry_run = PostParams { dry_run: true, ..PostParams::default() };
    eventually("the policy takes effect", || async {
        if scenario.api::<Pod>().create(&dry_run, &own).await.is_err() { Ok(()) } else { Err("not yet") }
    })
    .await;

    let fixed = scenario.operator();
    scenario.create_network("demo", json!({"chainId": "demo-1"})).await;
    scenario.wait_for_node("demo-v0", condition::READY, "False", "WriteRefused").await;
    drop(fixed);
    let _operator = scenario.operator_on(Platform { gives_ids: true, ..Platform::default() });
    scenario.wait_for_condition("demo", condition::READY, "True", None).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn fields_missing_from_the_installed_crds_are_detected() {
    let scenario = Scenario::new("fields").await;
    let mut ours = definitions().unwrap();
    assert_eq!(unknown_fields(&scenario.admin, &ours).await.unwrap(), Vec::<String>::new());
    let schema = ours[0].spec.versions[0].schema.as_mut().unwrap().open_api_v3_schema.as_mut().unwrap();
    let spec = schema.properties.as_mut().unwrap().get_mut("spec").unwrap();
    spec.properties.as_mut().unwrap().insert("colour".to_owned(), JSONSchemaProps::default());
    assert_eq!(unknown_fields(&scenario.admin, &ours).await.unwrap(), ["Network.spec.colour"]);
}
