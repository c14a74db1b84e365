//! Hosts that Kubernetes has lost sight of, read from the pods on them: a right to read `Node` objects would be one in the
//! whole cluster.

use k8s_openapi::{
    api::core::v1::{Pod, PodCondition},
    jiff::Timestamp,
};

/// What a kubelet says of a pod whose readiness gates are not open, while it is well itself.
const GATES_CLOSED: &str = "ReadinessGatesNotReady";

/// A host that is gone with what was on it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Loss {
    /// Since when.
    pub since: Timestamp,
    /// What is known of it, as a sentence without its end.
    pub what: String,
    /// Nothing of the node runs there any more. A host that is only out of sight may go on.
    pub is_certain: bool,
}

/// Whether the pod's host is lost: out of sight, or gone from the cluster with a volume that no other host can use.
pub fn loss(pod: &Pod) -> Option<Loss> {
    let out_of_sight = || {
        let since = unreachable_since(pod)?;
        let what = format!("host {} has been unreachable since {since}", host(pod));
        Some(Loss { since, what, is_certain: false })
    };
    let gone = || {
        let since = stranded_since(pod)?;
        Some(Loss { since, what: format!("the host of its volume has been gone since {since}"), is_certain: true })
    };
    out_of_sight().or_else(gone)
}

/// Since when Kubernetes has not heard of the pod's host; none while it does. The kubelet derives `Ready` from
/// `ContainersReady` and readiness gates, of which others may give a pod some; when it falls silent, the node lifecycle controller sets
/// `Ready` of its pods to false and touches nothing else (<https://kubernetes.io/docs/concepts/architecture/nodes/#node-controller>).
/// Only then the two differ in this way.
fn unreachable_since(pod: &Pod) -> Option<Timestamp> {
    condition(pod, "ContainersReady").filter(|condition| condition.status == "True")?;
    let ready = condition(pod, "Ready").filter(|condition| condition.status == "False")?;
    let by_its_kubelet = ready.reason.as_deref() == Some(GATES_CLOSED);
    ready.last_transition_time.as_ref().filter(|_| !by_its_kubelet).map(|time| time.0)
}

/// Since when no host can take a pod because of its volume. Clouds delete the object of a host that is gone, and its pods with it; the pod
/// that is made anew waits for a host that has its volume. One that is only closed, or has no room, says so to the scheduler.
fn stranded_since(pod: &Pod) -> Option<Timestamp> {
    let scheduled = condition(pod, "PodScheduled").filter(|condition| condition.status == "False")?;
    let said = scheduled.message.as_deref().filter(|_| scheduled.reason.as_deref() == Some("Unschedulable"))?;
    is_for_its_volume_alone(said).then(|| scheduled.last_transition_time.as_ref().map(|time| time.0))?
}

/// Reads `0/4 nodes are available: 1 node(s) had untolerated taint {…}, 3 node(s) had volume node affinity conflict. …`. Taints and selectors
/// keep a pod from hosts that were never its own.
fn is_for_its_volume_alone(said: &str) -> bool {
    let Some((_, reasons)) = said.split_once("available: ") else { return false };
    let reasons = reasons.split_once(". ").map_or(reasons, |(reasons, _)| reasons);
    let is_of_volume = |reason: &str| {
        reason.contains("volume node affinity conflict") || reason.contains("match PersistentVolume's node affinity")
    };
    let says_nothing =
        |reason: &str| reason.contains("untolerated taint") || reason.contains("match Pod's node affinity/selector");
    let mut reasons = reasons.split(", ");
    reasons.clone().any(is_of_volume) && reasons.all(|reason| is_of_volume(reason) || says_nothing(reason))
}

fn condition<'a>(pod: &'a Pod, type_: &str) -> Option<&'a PodCondition> {
    pod.status.as_ref()?.conditions.iter().flatten().find(|condition| condition.type_ == type_)
}

/// The host a pod was put on.
pub fn host(pod: &Pod) -> &str {
    pod.spec.as_ref().and_then(|spec| spec.node_name.as_deref()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::{Value, json};

    use super::*;

    fn pod(conditions: &Value) -> Pod {
        let mut conditions = conditions.clone();
        for condition in conditions.as_array_mut().unwrap() {
            condition["lastTransitionTime"] = json!("2026-01-01T00:00:00Z");
        }
        serde_json::from_value(
            json!({"spec": {"nodeName": "h1", "containers": []}, "status": {"conditions": conditions}}),
        )
        .unwrap()
    }

    #[test]
    fn a_silent_kubelet_is_told_from_a_closed_gate() {
        let ready = |reason: Option<&str>| json!([{"type": "ContainersReady", "status": "True"}, {"type": "Ready", "status": "False", "reason": reason}]);
        let lost = loss(&pod(&ready(None))).unwrap();
        assert_eq!(lost.what, "host h1 has been unreachable since 2026-01-01T00:00:00Z");
        assert_eq!(
            loss(&pod(&ready(Some("ReadinessGatesNotReady")))),
            None,
            "the pod is not yet registered with a load balancer"
        );
    }

    #[test]
    fn a_volume_that_no_host_can_use_is_told_from_hosts_that_are_closed_or_full() {
        let waiting = |said: &str| {
            loss(&pod(
                &json!([{"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": said}]),
            ))
        };
        for gone in [
            "0/3 nodes are available: 3 node(s) had volume node affinity conflict. preemption: 0/3 nodes are available: 3 Preemption is not helpful for scheduling.",
            "0/4 nodes are available: 1 node(s) had untolerated taint {node-role.kubernetes.io/control-plane: }, 3 node(s) didn't match PersistentVolume's node affinity.",
            "0/3 nodes are available: 1 node(s) didn't match Pod's node affinity/selector, 2 node(s) had volume node affinity conflict.",
        ] {
            assert!(waiting(gone).is_some(), "{gone}");
        }
        for there in [
            "0/3 nodes are available: 1 node(s) were unschedulable, 2 node(s) had volume node affinity conflict.",
            "0/3 nodes are available: 1 Insufficient cpu, 2 node(s) had volume node affinity conflict.",
            "0/3 nodes are available: 3 node(s) had untolerated taint {dedicated: gpu}.",
            "no nodes available to schedule pods",
            "",
        ] {
            assert_eq!(waiting(there), None, "{there}");
        }
    }
}
