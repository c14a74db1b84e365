//! Reports whether a network's projections are at the head of the chain, and why any is behind.

use k8s_openapi::api::core::v1::{ContainerStatus, Pod};
use kube::ResourceExt as _;

use super::observe::{Observed, available};
use crate::{
    api::{Activity, BizraNode, Code, Network, condition},
    domain::conditions::{ConditionStatus, Reason, is_true},
    resources::{labels, names, pod, workload},
    runtime::named,
};

/// Computes the `ProjectionsReady` condition. The chain does not depend on projections, so it does not affect `Ready`.
pub(super) fn readiness(network: &Network, observed: &Observed) -> (ConditionStatus, Reason) {
    let parts = match &observed.projections {
        Ok(parts) => parts,
        Err(error) => return (ConditionStatus::Unknown, Reason::new(Code::ProjectionsUnreadable, error.clone())),
    };
    if network.spec.activity == Activity::Hibernated {
        return (
            ConditionStatus::False,
            Reason::new(Code::Hibernated, "projections have no source while the network is hibernated"),
        );
    }

    let name = network.name_any();
    let is_late = |projection: &&str| {
        named(&parts.deployments, &names::projection(&name, projection)).is_none_or(|live| available(live) == 0)
    };
    let all = network.spec.projections.iter().map(|projection| projection.name.as_str());
    let late: Vec<&str> = all.filter(is_late).collect();
    if late.is_empty() {
        return (ConditionStatus::True, Reason::new(Code::InSync, "all projections are at the head of the chain"));
    }

    let failures = late.iter().filter_map(|projection| {
        let rejection = named(&parts.deployments, &names::projection(&name, projection)).and_then(workload::rejection);
        let why = rejection.map(str::to_owned).or_else(|| failure(observed, projection))?;
        Some(format!("{projection}: {why}"))
    });
    let failures: Vec<String> = failures.collect();
    if !failures.is_empty() {
        return (ConditionStatus::False, Reason::new(Code::Failing, failures.join("; ")));
    }

    if !observed.nodes.iter().any(is_ready_full_node) {
        let message = "projections read from full nodes, and none is in sync; create a NodePool, or check the conditions of its nodes";
        return (ConditionStatus::False, Reason::new(Code::NoFullNode, message));
    }

    let first = names::projection(&name, late[0]);
    let message = format!(
        "these projections are more than a minute behind the chain: {}; see kubectl logs deployment/{first}",
        late.join(", ")
    );
    (ConditionStatus::False, Reason::new(Code::Behind, message))
}

fn is_ready_full_node(node: &BizraNode) -> bool {
    let is_full_node = pod::label(&node.metadata, labels::COMPONENT) == Some(labels::Component::FullNode.label());
    let conditions = node.status.as_ref().map_or_default(|status| status.conditions.as_slice());
    is_full_node && is_true(conditions, condition::READY)
}

/// True if the condition may change soon. No watch covers the projections' pods.
pub(super) fn are_late(network: &Network, observed: &Observed) -> bool {
    !network.spec.projections.is_empty() && readiness(network, observed).0 != ConditionStatus::True
}

/// A projection pod that still mounts a deleted genesis. While it exists, its kubelet serves that immutable `ConfigMap`
/// to every pod that mounts one with the same name.
pub(super) fn with_previous_genesis(observed: &Observed) -> Option<&Pod> {
    let has_none = observed.projections.as_ref().is_ok_and(|parts| parts.deployments.is_empty());
    if observed.genesis.is_some() || !has_none {
        return None;
    }
    let has_run = |container: &ContainerStatus| {
        let running = container.state.as_ref().is_some_and(|state| state.running.is_some());
        running || container.restart_count > 0
    };
    observed.projection_pods.iter().find(|pod| {
        let mut containers = pod.status.iter().flat_map(|status| status.container_statuses.iter().flatten());
        containers.any(has_run)
    })
}

/// Why a projection does not write, according to the scheduler, its kubelet, its termination message or itself.
fn failure(observed: &Observed, projection: &str) -> Option<String> {
    let is_own = |pod: &&Pod| pod::label(&pod.metadata, labels::COMPONENT) == Some(projection);
    let mut pods = observed.projection_pods.iter().filter(is_own);
    pods.find_map(|pod| pod_failure(pod).or_else(|| observed.store_errors.get(&pod.name_any()).cloned()))
}

/// Why a Deployment's pod does not run, according to the scheduler, its kubelet or its termination message.
pub(super) fn pod_failure(pod: &Pod) -> Option<String> {
    let status = pod.status.as_ref()?;
    let unscheduled = status.conditions.iter().flatten().find(|one| one.reason.as_deref() == Some("Unschedulable"));
    let container = || status.container_statuses.iter().flatten().find_map(container_failure);
    unscheduled.and_then(|condition| condition.message.clone()).or_else(container)
}

fn container_failure(container: &ContainerStatus) -> Option<String> {
    let state = container.state.as_ref()?;
    // The container is running again, so the previous failure may be resolved.
    if state.running.is_some() {
        return None;
    }
    let ends =
        [&container.state, &container.last_state].into_iter().flatten().filter_map(|state| state.terminated.as_ref());
    let termination_message = ends.filter_map(|end| end.message.clone()).find(|message| !message.trim().is_empty());
    let waiting = state.waiting.as_ref().filter(|waiting| waiting.reason.as_deref() != Some("ContainerCreating"));
    termination_message.or_else(|| waiting?.message.clone().or_else(|| waiting?.reason.clone()))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::{Value, json};

    use super::*;
    use crate::controllers::fixtures;

    fn network() -> Network {
        let mut network = fixtures::network("demo-1");
        let projections = json!([{"name": "sql", "sink": "PostgreSQL", "secret": {"name": "store"}}]);
        network.spec.projections = serde_json::from_value(projections).unwrap();
        network
    }

    /// The condition for one projection with this many available pods and a container in this state.
    fn condition_text(available: i32, container: Option<&Value>) -> String {
        let mut observed = fixtures::network_observed();
        let deployment = json!({
            "metadata": {"name": "demo-projection-sql"}, "spec": {"selector": {}, "template": {}},
            "status": {"availableReplicas": available},
        });
        observed.projections.as_mut().unwrap().deployments.push(serde_json::from_value(deployment).unwrap());
        observed.projection_pods = container
            .map(|container| {
                let mut container = container.clone();
                for (key, value) in [("name", json!("projection")), ("ready", json!(false)), ("restartCount", json!(3))]
                {
                    container[key] = value;
                }
                for key in ["image", "imageID"] {
                    container[key] = json!("i");
                }
                let labels = json!({"app.kubernetes.io/component": "sql"});
                serde_json::from_value(
                    json!({"metadata": {"labels": labels}, "status": {"containerStatuses": [container]}}),
                )
                .unwrap()
            })
            .into_iter()
            .collect();
        let (_, reason) = readiness(&network(), &observed);
        format!("{}: {}", reason.code, reason.message)
    }

    #[test]
    fn the_condition_names_a_rejected_or_unschedulable_pod() {
        let mut observed = fixtures::network_observed();
        let pending =
            json!({"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": "no host"});
        let pod = json!({"metadata": {"labels": {labels::COMPONENT: "sql"}}, "status": {"conditions": [pending]}});
        observed.projection_pods = vec![serde_json::from_value(pod).unwrap()];
        assert_eq!(readiness(&network(), &observed).1, Reason::new(Code::Failing, "sql: no host"));
        let deployment = json!({
            "metadata": {"name": "demo-projection-sql"}, "spec": {"selector": {}, "template": {}},
            "status": {"conditions": [{"type": "ReplicaFailure", "status": "True", "message": "no service account"}]},
        });
        observed.projections.as_mut().unwrap().deployments.push(serde_json::from_value(deployment).unwrap());
        assert_eq!(readiness(&network(), &observed).1, Reason::new(Code::Failing, "sql: no service account"));
    }

    #[test]
    fn the_condition_names_the_error_of_a_store_that_is_down() {
        let mut observed = fixtures::network_observed();
        let pod = json!({"metadata": {"name": "sql-1", "labels": {labels::COMPONENT: "sql"}}, "status": {}});
        observed.projection_pods = vec![serde_json::from_value(pod).unwrap()];
        observed.store_errors.insert("sql-1".to_owned(), "Connection refused".to_owned());
        assert_eq!(readiness(&network(), &observed).1, Reason::new(Code::Failing, "sql: Connection refused"));
    }

    #[test]
    fn the_condition_explains_why_a_projection_is_behind() {
        assert!(condition_text(1, None).starts_with("InSync"));
        assert!(condition_text(0, Some(&json!({"state": {"running": {}}}))).starts_with("NoFullNode"));
        let wrong = "PostgreSQL says: password authentication failed";
        let ended = json!({"terminated": {"exitCode": 1, "message": wrong}});
        let again = json!({"waiting": {"reason": "CrashLoopBackOff", "message": "back-off 10s"}});
        assert_eq!(
            condition_text(0, Some(&json!({"state": again, "lastState": ended}))),
            format!("Failing: sql: {wrong}")
        );
        let missing =
            json!({"waiting": {"reason": "CreateContainerConfigError", "message": "secret \"store\" not found"}});
        assert_eq!(condition_text(0, Some(&json!({"state": missing}))), "Failing: sql: secret \"store\" not found");
        assert!(!condition_text(0, Some(&json!({"state": {"running": {}}, "lastState": ended}))).contains(wrong));
    }
}
