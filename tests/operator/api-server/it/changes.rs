//! Tests rolling updates: one node at a time, each with a permit, and a rollback on failure.

use std::collections::BTreeMap;

use bizra_operator::{
    api::{BizraNode, Network, condition},
    runtime::{Write, WriteOutcome, execute},
};
use bizra_test_kubernetes::{
    cluster::cluster,
    scenario::{Scenario, eventually},
};
use k8s_openapi::api::{core::v1::Pod, events::v1::Event, policy::v1::PodDisruptionBudget};
use kube::{
    ResourceExt,
    api::{DeleteParams, ListParams, Patch, PatchParams, PostParams},
};
use serde_json::json;

/// Returns the UID and image of every pod, by name.
async fn pods(scenario: &Scenario) -> BTreeMap<String, (String, String)> {
    let list = scenario.api::<Pod>().list(&ListParams::default()).await.unwrap().items;
    list.into_iter()
        .map(|pod| {
            let image = pod.spec.as_ref().unwrap().containers[0].image.clone().unwrap();
            (pod.name_any(), (pod.uid().unwrap(), image))
        })
        .collect()
}

async fn set_tag(scenario: &Scenario, tag: &str) {
    let patch = json!({"spec": {"image": {"repository": "localhost/bizra", "tag": tag}}});
    let networks = scenario.api::<Network>();
    networks.patch("demo", &PatchParams::default(), &Patch::Merge(patch)).await.unwrap();
}

async fn wait_for_several_budgets_to_refuse_an_eviction(scenario: &Scenario) {
    eventually("the rejection is reported", || async {
        let events = scenario.api::<Event>().list(&ListParams::default()).await.unwrap().items;
        let refused = events.into_iter().find(|event| event.reason.as_deref() == Some("EvictionRefused"));
        refused.filter(|event| event.note.as_ref().unwrap().contains("more than one PodDisruptionBudget")).ok_or("none")
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_eviction_does_not_affect_a_later_pod_with_the_same_name() {
    let scenario = Scenario::new("evict").await;
    let pods = scenario.api::<Pod>();
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a"},
        "spec": {"containers": [{"name": "a", "image": "localhost/a:1"}]},
    });
    let pod = pods.create(&PostParams::default(), &serde_json::from_value(pod).unwrap()).await.unwrap();
    let mut former = pod.clone();
    former.metadata.uid = Some("0a77b7c6-0000-4000-8000-000000000000".to_owned());
    let client = cluster().operator();
    assert_eq!(execute(&client, &Write::evict(&former)).await.unwrap().outcome, WriteOutcome::Superseded);
    let mut earlier = pod.clone();
    earlier.metadata.resource_version = Some("1".to_owned());
    assert_eq!(execute(&client, &Write::evict_unchanged(&earlier)).await.unwrap().outcome, WriteOutcome::Superseded);
    assert_eq!(pods.get("a").await.unwrap().uid(), pod.uid());
    assert_eq!(execute(&client, &Write::evict(&pod)).await.unwrap().outcome, WriteOutcome::Written);
    assert!(pods.get_opt("a").await.unwrap().is_none());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rejected_eviction_is_reported_and_retried_soon() {
    let scenario = Scenario::new("eviction-refused").await;
    let _simulation = scenario.simulation();
    let _operator = scenario.operator();
    scenario.create_network("demo", json!({"chainId": "demo-1"})).await;
    scenario.wait_for_condition("demo", condition::READY, "True", None).await;
    // A third-party budget covers all pods in the namespace. The API server does not evict a pod that two budgets
    // cover.
    let budgets = scenario.api::<PodDisruptionBudget>();
    let budget = json!({
        "apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": {"name": "of-a-policy"},
        "spec": {"minAvailable": 1, "selector": {}},
    });
    budgets.create(&PostParams::default(), &serde_json::from_value(budget).unwrap()).await.unwrap();
    let before = pods(&scenario).await;
    set_tag(&scenario, "next").await;
    wait_for_several_budgets_to_refuse_an_eviction(&scenario).await;
    assert_eq!(pods(&scenario).await, before);
    budgets.delete("of-a-policy", &DeleteParams::default()).await.unwrap();
    scenario.wait_for_condition("demo", condition::UP_TO_DATE, "True", Some("RevisionCurrent")).await;
    assert!(pods(&scenario).await.values().all(|(_, image)| image == "localhost/bizra:next"));
}

/// For a change to a pod, Kubernetes recounts only one of the budgets that select it, which it chooses arbitrarily.
#[tokio::test(flavor = "multi_thread")]
async fn an_update_continues_although_other_budgets_left_the_operators_budget_outdated() {
    let scenario = Scenario::new("outdated-budget").await;
    let simulation = scenario.simulation();
    let _operator = scenario.operator();
    scenario.create_network("demo", json!({"chainId": "demo-1"})).await;
    scenario.wait_for_condition("demo", condition::READY, "True", None).await;

    let budgets = scenario.api::<PodDisruptionBudget>();
    simulation.lock().faults.stranded.insert("demo-v3".to_owned());
    scenario.api::<Pod>().delete("demo-v3", &DeleteParams::default()).await.unwrap();
    scenario.wait_for_condition("demo", condition::READY, "False", None).await;
    eventually("the budget counts three ready pods", || async {
        let status = budgets.get("demo-validators").await.unwrap().status.unwrap_or_default();
        if status.current_healthy == Some(3) { Ok(()) } else { Err(format!("{status:?}")) }
    })
    .await;

    let others: Vec<_> = (0..40).map(|number| format!("other-{number}")).collect();
    for name in &others {
        let budget = json!({"metadata": {"name": name}, "spec": {"minAvailable": 1, "selector": {}}});
        budgets.create(&PostParams::default(), &serde_json::from_value(budget).unwrap()).await.unwrap();
    }
    simulation.lock().faults.stranded.clear();
    scenario.api::<Pod>().delete("demo-v3", &DeleteParams::default()).await.unwrap();
    scenario.wait_for_condition("demo", condition::READY, "True", None).await;

    set_tag(&scenario, "next").await;
    wait_for_several_budgets_to_refuse_an_eviction(&scenario).await;
    for name in &others {
        budgets.delete(name, &DeleteParams::default()).await.unwrap();
    }
    scenario.wait_for_condition("demo", condition::UP_TO_DATE, "True", Some("RevisionCurrent")).await;
    assert!(pods(&scenario).await.values().all(|(_, image)| image == "localhost/bizra:next"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_node_that_claims_all_power_neither_allows_nor_blocks_a_rollout() {
    let scenario = Scenario::new("boastful").await;
    let simulation = scenario.simulation();
    let _operator = scenario.operator();
    scenario.create_network("demo", json!({"chainId": "demo-1"})).await;
    scenario.wait_for_condition("demo", condition::READY, "True", None).await;
    simulation.lock().faults.boastful.insert("reader".to_owned());
    let reader = json!({
        "apiVersion": "bizra.io/v1alpha1", "kind": "BizraNode", "metadata": {"name": "reader"},
        "spec": {"networkRef": {"name": "demo"}},
    });
    let nodes = scenario.api::<BizraNode>();
    nodes.create(&PostParams::default(), &serde_json::from_value(reader).unwrap()).await.unwrap();
    let reader = scenario.wait_for_node("reader", condition::READY, "True", "InSync").await;
    assert_eq!(reader.status.unwrap().power.as_deref(), Some("0"));

    // With two of four validators unreachable, no eviction can leave a quorum.
    for name in ["demo-v2", "demo-v3"] {
        simulation.lock().faults.silent.insert(name.to_owned());
        scenario.wait_for_node(name, condition::READY, "Unknown", "Unreachable").await;
    }
    let before = pods(&scenario).await;
    set_tag(&scenario, "next").await;
    scenario.wait_for_condition("demo", condition::UP_TO_DATE, "False", Some("WaitingForQuorum")).await;
    scenario.reconcile("demo").await;
    assert_eq!(pods(&scenario).await, before);
    simulation.lock().faults.silent.clear();
    let network = scenario.wait_for_condition("demo", condition::UP_TO_DATE, "True", Some("RevisionCurrent")).await;
    assert!(network.status.unwrap().height.unwrap() < 1 << 62);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_image_rolls_out_one_node_at_a_time_and_a_broken_one_is_rolled_back_after_one_node() {
    let scenario = Scenario::new("roll").await;
    let _simulation = scenario.simulation();
    let _operator = scenario.operator();
    scenario.create_network("demo", json!({"chainId": "demo-1"})).await;
    scenario.wait_for_condition("demo", condition::READY, "True", None).await;
    let before = pods(&scenario).await;

    set_tag(&scenario, "next").await;
    eventually("all nodes run the new image", || async {
        let network = scenario.api::<Network>().get("demo").await.unwrap();
        let now = pods(&scenario).await;
        let status = network.status.unwrap_or_default();
        // Only the node with the permit may be down or out of sync.
        let nodes = scenario.api::<BizraNode>().list(&ListParams::default()).await.unwrap().items;
        let down: Vec<String> = nodes
            .iter()
            .filter(|node| {
                let reported = &node.status.as_ref().unwrap().conditions;
                !bizra_operator::domain::conditions::is_true(reported, condition::READY)
            })
            .map(ResourceExt::name_any)
            .collect();
        assert!(down.len() <= 1, "{down:?} are down at once");
        let done = now.len() == 4 && now.values().all(|(_, image)| image == "localhost/bizra:next");
        if done && status.permit.is_none() { Ok(()) } else { Err(format!("{now:?} {:?}", status.permit)) }
    })
    .await;
    let network = scenario.wait_for_condition("demo", condition::UP_TO_DATE, "True", Some("RevisionCurrent")).await;
    scenario.wait_for_condition("demo", condition::READY, "True", None).await;
    let status = network.status.unwrap();
    assert_eq!(status.rollout.good_revision, status.revision);
    let good = status.rollout.good_revision.unwrap();
    let after = pods(&scenario).await;
    assert!(before.iter().all(|(name, (uid, _))| after[name].0 != *uid), "every pod must be recreated");

    // An image that cannot be pulled. Only now is the deadline short, so a slow machine rolls back no working image.
    let deadline = Patch::Merge(json!({"spec": {"updateDeadlineSeconds": 10}}));
    let networks = scenario.api::<Network>();
    networks.patch("demo", &PatchParams::default(), &deadline).await.unwrap();
    set_tag(&scenario, "broken").await;
    let stopped = {
        let stopped = scenario.wait_for_failure("demo").await;
        scenario.wait_for_condition("demo", condition::STALLED, "True", Some("RolledBack")).await;
        stopped
    };
    let failed = stopped.status.unwrap().rollout.failed_revision.unwrap();
    assert!(failed.message.contains("ErrImagePull"), "{}", failed.message);
    assert_eq!(failed.rolled_back_to.as_ref(), Some(&good));
    eventually("the node runs the previous image again", || async {
        let now = pods(&scenario).await;
        let back = now.len() == 4 && now.values().all(|(_, image)| image == "localhost/bizra:next");
        if back { Ok(()) } else { Err(format!("{now:?}")) }
    })
    .await;
    scenario.wait_for_node(&failed.node, condition::READY, "True", "InSync").await;
    let now = pods(&scenario).await;
    let touched: Vec<&String> =
        now.iter().filter(|(name, (uid, _))| after[*name].0 != *uid).map(|(name, _)| name).collect();
    assert_eq!(touched, [&failed.node], "no second node was touched");

    // The rollout resumes automatically once the spec works again.
    set_tag(&scenario, "next").await;
    scenario.wait_for_condition("demo", condition::STALLED, "False", None).await;
    scenario.wait_for_condition("demo", condition::READY, "True", None).await;
}
