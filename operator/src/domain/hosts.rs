//! Detects lost hosts from the status of their pods. Reading `Node` objects would require a cluster-wide permission.

use k8s_openapi::{
    api::core::v1::{Pod, PodCondition},
    jiff::Timestamp,
};

/// The reason that a healthy kubelet sets on a pod whose readiness gates are not satisfied.
const GATES_CLOSED: &str = "ReadinessGatesNotReady";

/// A lost host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Loss {
    /// When the host was lost.
    pub since: Timestamp,
    /// A description of the loss, without final punctuation.
    pub what: String,
    /// True if the node certainly no longer runs there. On a host that is only unreachable, it may still run.
    pub is_certain: bool,
}

/// Returns the loss of the pod's host, if the host is unreachable or was removed from the cluster with a volume that no
/// other host can use.
pub fn loss(pod: &Pod) -> Option<Loss> {
    let unreachable = || {
        let since = unreachable_since(pod)?;
        let what = format!("host {} has been unreachable since {since}", host(pod));
        Some(Loss { since, what, is_certain: false })
    };
    let gone = || {
        let since = stranded_since(pod, &[])?;
        Some(Loss { since, what: format!("the host of its volume has been gone since {since}"), is_certain: true })
    };
    unreachable().or_else(gone)
}

/// Returns the loss of the pod's host if that host is either gone or cordoned. The scheduler does not say which.
pub fn possible_loss(pod: &Pod) -> Option<Loss> {
    let since = stranded_since(pod, &["were unschedulable"])?;
    Some(Loss {
        since,
        what: format!("the host of its volume has been gone or cordoned since {since}"),
        is_certain: true,
    })
}

/// Returns the time since which the pod's host has been unreachable, if it is.
///
/// The kubelet derives `Ready` from `ContainersReady` and from readiness gates, which other controllers may add. When a
/// kubelet stops reporting, the node lifecycle controller sets `Ready` to false on its pods and changes nothing else
/// (<https://kubernetes.io/docs/concepts/architecture/nodes/#node-controller>). No other case makes the two conditions
/// differ in this way.
fn unreachable_since(pod: &Pod) -> Option<Timestamp> {
    condition(pod, "ContainersReady").filter(|condition| condition.status == "True")?;
    let ready = condition(pod, "Ready").filter(|condition| condition.status == "False")?;
    let by_its_kubelet = ready.reason.as_deref() == Some(GATES_CLOSED);
    ready.last_transition_time.as_ref().filter(|_| !by_its_kubelet).map(|time| time.0)
}

/// Returns the time since which the pod's volume has made it unschedulable. Cloud providers delete the `Node` object of
/// a lost host together with its pods, and the recreated pod waits for a host that has its volume. A host that is only
/// cordoned or full appears with that reason in the scheduler's message, unless the reason is `ignored`.
fn stranded_since(pod: &Pod, ignored: &[&str]) -> Option<Timestamp> {
    let scheduled = condition(pod, "PodScheduled").filter(|condition| condition.status == "False")?;
    let message = scheduled.message.as_deref().filter(|_| scheduled.reason.as_deref() == Some("Unschedulable"))?;
    is_for_its_volume_alone(message, ignored).then(|| scheduled.last_transition_time.as_ref().map(|time| time.0))?
}

/// Parses a message such as
/// `0/4 nodes are available: 1 node(s) had untolerated taint {…}, 3 node(s) had volume node affinity conflict. …`.
/// Taints and selectors are ignored, because they exclude hosts that never ran the pod.
fn is_for_its_volume_alone(message: &str, ignored: &[&str]) -> bool {
    let Some((_, reasons)) = message.split_once("available: ") else { return false };
    let reasons = reasons.split_once(". ").map_or(reasons, |(reasons, _)| reasons);
    let is_of_volume = |reason: &str| {
        reason.contains("volume node affinity conflict") || reason.contains("match PersistentVolume's node affinity")
    };
    let irrelevant = ["untolerated taint", "match Pod's node affinity/selector"];
    let is_irrelevant = |reason: &str| irrelevant.iter().chain(ignored).any(|part| reason.contains(part));
    let mut reasons = reasons.split(", ");
    reasons.clone().any(is_of_volume) && reasons.all(|reason| is_of_volume(reason) || is_irrelevant(reason))
}

fn condition<'a>(pod: &'a Pod, type_: &str) -> Option<&'a PodCondition> {
    pod.status.as_ref()?.conditions.iter().flatten().find(|condition| condition.type_ == type_)
}

/// The host that a pod is scheduled on.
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
    fn a_silent_kubelet_is_distinguished_from_a_closed_readiness_gate() {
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
    fn a_stranded_volume_is_distinguished_from_cordoned_or_full_hosts() {
        let waiting = |message: &str| {
            loss(&pod(
                &json!([{"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": message}]),
            ))
        };
        for gone in [
            "0/3 nodes are available: 3 node(s) had volume node affinity conflict. preemption: 0/3 nodes are available: 3 Preemption is not helpful for scheduling.",
            "0/4 nodes are available: 1 node(s) had untolerated taint {node-role.kubernetes.io/control-plane: }, 3 node(s) didn't match PersistentVolume's node affinity.",
            "0/3 nodes are available: 1 node(s) didn't match Pod's node affinity/selector, 2 node(s) had volume node affinity conflict.",
        ] {
            assert!(waiting(gone).is_some(), "{gone}");
        }
        for present in [
            "0/3 nodes are available: 1 node(s) were unschedulable, 2 node(s) had volume node affinity conflict.",
            "0/3 nodes are available: 1 Insufficient cpu, 2 node(s) had volume node affinity conflict.",
            "0/3 nodes are available: 3 node(s) had untolerated taint {dedicated: gpu}.",
            "no nodes available to schedule pods",
            "",
        ] {
            assert_eq!(waiting(present), None, "{present}");
        }
    }
}
