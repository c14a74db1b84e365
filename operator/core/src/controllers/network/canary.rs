//! Holds back a new image from validators until it has run on the full nodes of the canary pool. Performs no I/O.

use k8s_openapi::{
    api::core::v1::Pod,
    jiff::{SignedDuration, Timestamp},
};
use kube::ResourceExt as _;

use super::{observe::Observed, roll::Progress};
use crate::{
    api::{BizraNode, Code, ImageSpec, Network, condition},
    controllers::bizra_node::images,
    domain::{
        conditions::{Reason, find},
        ownership::{Ownership, ownership},
        quorum,
        soak::{Candidate, Rule, Soak},
    },
    resources::{
        labels,
        node::{image_reference, settled_image, template},
        pod,
    },
    runtime::named,
};

/// True if the node receives new images before the validators do.
pub fn is_canary(network: &Network, node: &BizraNode) -> bool {
    let canary = network.spec.canary.as_ref();
    canary.is_some_and(|canary| pod::label(&node.metadata, labels::POOL) == Some(&canary.pool))
        && !quorum::has_power(node)
}

/// True if the node is a canary whose pod has the network's desired image, while none of the network's own validators
/// (found in `nodes`) has it.
pub fn is_on_trial<'a>(
    network: &Network,
    node: &BizraNode,
    pod: &Pod,
    nodes: impl Iterator<Item = &'a BizraNode> + Clone,
    default_image: &ImageSpec,
) -> bool {
    if !is_canary(network, node) {
        return false;
    }
    let mut validators = nodes.filter(|other| ownership(&other.metadata, network) == Ownership::Ours);
    let wanted = template(network, settled_image(validators.clone()).as_ref().unwrap_or(default_image)).image;
    let runs = |image: &ImageSpec| pod::image(pod) == Some(&image_reference(image));
    runs(&wanted) && !validators.any(|other| runs(&other.spec.template.image))
}

/// Why validators must not get this image yet. `None` if they may, or if the network has no canary.
pub fn objection(network: &Network, observed: &Observed, image: &ImageSpec) -> Option<Progress> {
    let canary = network.spec.canary.as_ref()?;
    let pool = &canary.pool;
    let reference = image_reference(image);

    let nodes: Vec<&BizraNode> = observed.nodes.iter().filter(|node| is_canary(network, node)).collect();
    if nodes.is_empty() {
        let message = format!(
            "spec.canary names NodePool {pool}, which has no full node, so validators are not updated to image {reference}; add a node to the pool, or change spec.canary"
        );
        return Some(Progress::Stalled(Reason::new(Code::CanaryMissing, message)));
    }

    let rule = Rule::of_canary(canary, observed.now);
    let overdue = observed.now - SignedDuration::from_secs(i64::from(network.spec.update_deadline_seconds));
    let mut due = None;
    let mut waiting = None;
    for node in nodes {
        if let Some(refusal) = images::refusal(node, image) {
            return Some(Progress::Stalled(refusal));
        }
        let name = node.name_any();
        match evaluate(&rule, node, named(&observed.pods, &name), &reference, overdue) {
            Ok(()) => {}
            Err(NotPassed::Soaking(end)) => due = due.max(Some(end)),
            Err(NotPassed::Pending(what)) => {
                waiting.get_or_insert(format!("{name} of NodePool {pool} {what}"));
            }
            Err(NotPassed::Failure(what)) => {
                let message = format!(
                    "canary {name} of NodePool {pool} with image {reference} {what}; validators are not updated; change spec.image, or delete the canary's pod to retry"
                );
                return Some(Progress::Stalled(Reason::new(Code::CanaryFailed, message)));
            }
        }
    }

    let soaking =
        |due| format!("NodePool {pool} is running image {reference}; the validator rollout starts at {due:.0}");
    let message = waiting.or_else(|| due.map(soaking))?;
    Some(Progress::Waiting(Reason::new(Code::WaitingForCanary, message)))
}

/// Why a canary has not passed: its soak has not started, it ends at this time, or the image has failed.
enum NotPassed {
    Pending(String),
    Soaking(Timestamp),
    Failure(String),
}

/// Checks that the node has passed the soak with this image. A node that is out of sync has failed if its pod was
/// created before `overdue`.
fn evaluate(
    rule: &Rule,
    node: &BizraNode,
    pod: Option<&Pod>,
    reference: &str,
    overdue: Timestamp,
) -> Result<(), NotPassed> {
    let pending = |what: &str| Err(NotPassed::Pending(what.to_owned()));
    let Some(pod) = pod.filter(|pod| pod.metadata.deletion_timestamp.is_none()) else {
        return pending("has no running pod");
    };
    if pod::image(pod) != Some(reference) {
        return match image_reference(&node.spec.template.image) {
            own if own == reference => pending("is being updated to the image"),
            own => pending(&format!("has image {own}; remove spec.image from that pool, or update it too")),
        };
    }

    let ready = node.current_status().and_then(|status| find(&status.conditions, condition::READY));
    let candidate = Candidate { node, pod, is_in_sync: ready.is_some_and(|ready| ready.status == "True") };
    let is_overdue = pod.metadata.creation_timestamp.as_ref().is_some_and(|created| created.0 <= overdue);

    // No status records a canary's failure, so every restart of the pod counts.
    match rule.apply(&candidate, 0) {
        Soak::Passed => Ok(()),
        Soak::Until(end) => Err(NotPassed::Soaking(end)),
        Soak::Restarted(cause) => Err(NotPassed::Failure(format!("has restarted ({cause})"))),
        Soak::NotRunning if !is_overdue => pending("is not in sync yet"),
        Soak::NotRunning => {
            let why = ready.map_or_default(|ready| format!(" ({}: {})", ready.reason, ready.message));
            Err(NotPassed::Failure(format!("did not sync within spec.updateDeadlineSeconds{why}")))
        }
    }
}

#[cfg(test)]
#[path = "canary_tests.rs"]
mod tests;
