//! Reports an eviction that the API server keeps rejecting. Performs no I/O.
//!
//! A permit expires after a minute and is granted again, so neither it nor an attempt shows how long the pod has been
//! due. The status therefore keeps the time of the first rejection for as long as that pod is to be evicted.

use k8s_openapi::{
    apimachinery::pkg::apis::meta::v1::Time,
    jiff::{SignedDuration, Timestamp},
};
use kube::ResourceExt;
use serde_json::json;

use super::{
    observe::Observed,
    plan::{Authorization, Plan},
};
use crate::{
    api::{BizraNode, Code, RefusedEviction, condition},
    controllers::network::roll::PERMIT_SECONDS,
    domain::{conditions::Reason, deadline::Wait},
    resources::labels,
    runtime::{Write, shorten},
};

/// Maximum length of the API server's message in the status, in bytes.
const MESSAGE_MAX_BYTES: usize = 512;

/// The interval at which a rejected eviction has its budget recounted.
const RECOUNT_SECONDS: i64 = 15;

/// What has become of the plan's eviction in one reconcile.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Attempt {
    /// There is none, it is not authorized, or the pod has changed since it was observed.
    NotMade,
    /// A final check failed, which may pass a moment later.
    Withheld,
    /// The API server rejected it with this message.
    Refused(String),
    /// The pod was evicted.
    Evicted,
}

/// The UID of the pod that the plan would evict.
fn pod_uid(plan: &Plan) -> Option<&str> {
    match &plan.eviction {
        Some((Write::Evict { uid, .. }, _)) => Some(uid),
        _ => None,
    }
}

/// Returns a change to the pod of a rejected eviction that makes Kubernetes recount the pod's budget.
///
/// A change to a pod updates only one of the budgets that select it. The operator's budget can therefore miss that a pod
/// became ready, and keep rejecting evictions after the other budget is deleted. The value is rounded, because each new
/// value causes a reconcile.
pub(super) fn budget_recount(eviction: &Write, now: Timestamp) -> Option<Write> {
    let Write::Evict { target, uid, .. } = eviction else { return None };
    let refused_at = now.as_second() / RECOUNT_SECONDS * RECOUNT_SECONDS;
    let patch = json!({"metadata": {"annotations": {labels::EVICTION_REFUSED_AT: refused_at.to_string()}}});
    Some(Write::Merge { target: target.clone(), patch, uid: uid.clone(), resource_version: None })
}

/// The rejection to record in the status.
pub(super) fn refusal(node: &BizraNode, plan: &Plan, now: Timestamp) -> Option<RefusedEviction> {
    let pod_uid = pod_uid(plan)?;
    let known = node.status.as_ref().and_then(|status| status.refused_eviction.as_ref());
    let known = known.filter(|known| known.pod_uid == pod_uid);
    match &plan.eviction_attempt {
        Attempt::NotMade | Attempt::Withheld => known.cloned(),
        Attempt::Evicted => None,
        Attempt::Refused(message) => Some(RefusedEviction {
            pod_uid: pod_uid.to_owned(),
            since: known.map_or(Time(now), |known| known.since.clone()),
            message: shorten(message, MESSAGE_MAX_BYTES),
        }),
    }
}

/// True if it is the node's turn, even if its permit has just expired. The wait for a turn is the Network's, which sees
/// the whole rollout.
fn is_due(observed: &Observed, plan: &Plan) -> bool {
    let Some((_, authorization)) = &plan.eviction else { return false };
    let permit = observed.network.as_ref().and_then(|network| network.status.as_ref()?.permit.as_ref());
    let has_permit = permit.is_some_and(|permit| Some(permit.pod_uid.as_str()) == pod_uid(plan));
    has_permit || *authorization != Authorization::Missing
}

fn describe(refusal: &RefusedEviction, observed: &Observed) -> Reason {
    let pod = observed.pod.as_ref().map_or_default(ResourceExt::name_any);
    let message = format!(
        "the API server has rejected every eviction of pod {pod} since {:.0} ({}); list the PodDisruptionBudgets with `kubectl get pdb`, and make sure that only the operator's selects this pod and that it allows a disruption",
        refusal.since.0, refusal.message
    );
    Reason::new(Code::EvictionRefused, message)
}

/// The wait for an eviction that is due.
pub(super) fn wait(observed: &Observed, plan: &Plan, refusal: Option<&RefusedEviction>) -> Option<Wait<'static>> {
    if !is_due(observed, plan) {
        return None;
    }
    let cause = match refusal {
        Some(refusal) => describe(refusal, observed),
        None => Reason::new(Code::RevisionPending, "the checks that precede the pod's eviction have not passed yet"),
    };
    Some(Wait::new(condition::UP_TO_DATE, cause))
}

/// The stall of a node whose eviction has been rejected for as long as its whole update may take.
pub(super) fn stall(observed: &Observed, plan: &Plan, refusal: &RefusedEviction) -> Option<Reason> {
    let update_seconds = i64::from(observed.network.as_ref()?.spec.update_deadline_seconds);
    let deadline = SignedDuration::from_secs(PERMIT_SECONDS + update_seconds);
    let is_overdue = observed.now.duration_since(refusal.since.0) >= deadline;
    (is_overdue && is_due(observed, plan)).then(|| describe(refusal, observed))
}
