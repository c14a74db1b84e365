#![allow(clippy::unwrap_used, clippy::panic)]
use bizra_proto::v1;
use serde_json::{Value, json};

use super::*;
use crate::{
    api::{NetworkStatus, condition},
    controllers::{
        fixtures::{claim_of, deleting, node, now, pod_of},
        validator::{
            plan::{Plan, Step, plan, tests as plans},
            saga::Operation,
        },
    },
    runtime::Write,
};

const OLD: [u8; 32] = [5; 32];
const NEW: [u8; 32] = [6; 32];

/// The Validator of `demo-v0`, with this status.
fn validator(status: &Value) -> Validator {
    let mut validator = plans::held(plans::validator(&json!({"nodeRef": {"name": "demo-v0"}})));
    validator.status = Some(serde_json::from_value(status.clone()).unwrap());
    validator
}

fn condition_of(type_: &str, holds: bool) -> Value {
    let status = if holds { "True" } else { "False" };
    json!({"type": type_, "status": status, "reason": "", "message": "", "lastTransitionTime": now().to_string()})
}

fn member(key: [u8; 32]) -> v1::ValidatorSetMember {
    let owner = plans::owner(7).address().0.to_vec();
    v1::ValidatorSetMember { owner, consensus_key: key.to_vec(), power: 1, ..Default::default() }
}

/// The node in the spec votes until its host is lost. The other validators keep a quorum.
fn observed() -> Observed {
    let mut observed = plans::observed(400);
    let view = plans::view(&mut observed);
    let chain = &mut view.validator;
    (chain.registered, chain.reserved_stake, chain.consensus_key) = (true, 600, OLD.to_vec());
    (chain.node_name, chain.status) = ("demo-v0".to_owned(), "Active".to_owned());
    view.set.members = vec![member(OLD)];
    view.before.members = vec![member(OLD)];
    let conditions = vec![serde_json::from_value(condition_of(condition::QUORUM_SAFE, true)).unwrap()];
    observed.network.as_mut().unwrap().status = Some(NetworkStatus { conditions, ..NetworkStatus::default() });
    let mut pod = pod_of(0, None);
    let pod_condition =
        |type_: &str, status: &str| json!({"type": type_, "status": status, "lastTransitionTime": now()});
    let status = json!({"conditions": [pod_condition("ContainersReady", "True"), pod_condition("Ready", "False")]});
    pod.status = Some(serde_json::from_value(status).unwrap());
    observed.related = RelatedResources { nodes: vec![node(0)], pods: vec![pod], claims: vec![claim_of(0)] };
    observed.reported = ReportedStatus::Unknown("timed out".to_owned());
    observed
}

fn later(mut observed: Observed, seconds: i64) -> Observed {
    observed.now = now() + SignedDuration::from_secs(seconds);
    observed
}

fn reporting(key: [u8; 32]) -> ReportedStatus {
    ReportedStatus::Status(Box::new(v1::NodeStatus { public_key: hex::encode(key), ..Default::default() }))
}

fn step(plan: &Plan) -> String {
    match &plan.step {
        Some(Step::Write(write, _)) => write.describe(),
        other => format!("{other:?}"),
    }
}

/// The node that the plan creates, as the API server would store it.
fn created(plan: &Plan) -> BizraNode {
    let Some(Step::Write(write, _)) = &plan.step else { panic!("{plan:?}") };
    let Write::Apply(manifest) = write.as_ref() else { panic!("{write:?}") };
    let mut node: BizraNode = serde_json::from_value(manifest.body.clone()).unwrap();
    (node.metadata.uid, node.metadata.resource_version) = (Some("r".to_owned()), Some("1".to_owned()));
    node
}

#[test]
fn replacement_needs_two_sources_the_grace_period_and_a_possible_key_rotation() {
    let fresh = validator(&json!({}));
    assert_eq!(plan(&fresh, &later(observed(), 299)).assignment, NodeAssignment::default());
    let lost = plan(&fresh, &later(observed(), 300));
    assert_eq!(lost.assignment.replacement.as_deref(), Some("demo-v0-r1"));
    assert_eq!(step(&lost), "apply BizraNode default/demo-v0-r1");
    let node = created(&lost);
    assert_eq!(ownership(&node.metadata, &fresh), Ownership::Ours);
    assert_eq!(
        (&node.spec.template, node.annotations()[labels::REPLACES].as_str()),
        (&observed().related.nodes[0].spec.template, "demo-v0")
    );

    let replaced = |change: &dyn Fn(&mut Observed)| {
        let mut observed = later(observed(), 300);
        change(&mut observed);
        plan(&fresh, &observed).assignment.replacement
    };
    assert_eq!(replaced(&|observed| observed.reported = reporting(OLD)), None, "only its kubelet is unreachable");
    assert_eq!(replaced(&|observed| observed.reported = ReportedStatus::Unasked), None);
    assert_eq!(
        replaced(&|observed| observed.owner = Some(Err(Reason::new("SecretMissing", "")))),
        None,
        "the key cannot be rotated"
    );
    assert_eq!(replaced(&|observed| plans::view(observed).validator.status = "Jailed".to_owned()), None);
    assert_eq!(replaced(&|observed| observed.network.as_mut().unwrap().status = None), None, "no quorum is known");
    let pause = |observed: &mut Observed| {
        observed.network.as_mut().unwrap().spec.reconciliation = Reconciliation::Paused;
    };
    assert_eq!(replaced(&pause), None);
    let leaving = deleting(validator(&json!({})));
    assert_eq!(plan(&leaving, &later(observed(), 300)).assignment.replacement, None);
}

#[test]
fn a_name_with_a_former_key_on_its_volume_is_not_used_again() {
    let fresh = validator(&json!({}));
    let mut observed = later(observed(), 300);
    let mut claim = claim_of(1);
    claim.metadata.name = Some(names::claim("demo-v0-r1"));
    observed.related.claims.push(claim);
    assert_eq!(plan(&fresh, &observed).assignment.replacement.as_deref(), Some("demo-v0-r2"));
    // A replacement that an operator created but failed to record is reused.
    let mut unrecorded = later(self::observed(), 300);
    unrecorded.related.nodes.push(created(&plan(&fresh, &unrecorded)));
    let again = plan(&fresh, &unrecorded);
    assert_eq!((again.assignment.replacement.as_deref(), step(&again).contains("apply")), (Some("demo-v0-r1"), false));
}

#[test]
fn the_old_node_is_retired_only_when_no_set_contains_its_key() {
    let in_progress = validator(&json!({"replacement": "demo-v0-r1"}));
    let mut observed = later(observed(), 400);
    let node_of = created(&plan(&in_progress, &observed));
    observed.related.nodes.push(node_of.clone());
    let old = observed.related.nodes[0].clone();
    // The replacement is not in sync yet, so neither node is changed.
    assert_eq!(step(&plan(&in_progress, &observed)), "None");

    observed.reported = reporting(NEW);
    let rotating = plan(&in_progress, &observed);
    assert_eq!(rotating.step, Some(Step::Prepare(Operation::Rotate)), "under the registered name");
    assert_eq!(successor(&in_progress, &old), None);
    plans::view(&mut observed).validator.consensus_key = NEW.to_vec();
    assert_eq!(plan(&in_progress, &observed).assignment.node, None);
    plans::view(&mut observed).set.members = vec![member(NEW)];
    let queued = plan(&in_progress, &observed);
    assert_eq!((queued.assignment.node.as_ref(), queued.is_done), (None, false), "the previous set may still vote");
    plans::view(&mut observed).before.members = vec![member(NEW)];
    let done = plan(&in_progress, &observed);
    assert_eq!(
        (done.assignment.node.as_deref(), done.assignment.replacement.as_deref(), done.is_done),
        (Some("demo-v0-r1"), None, true)
    );

    let replaced = validator(&json!({"node": "demo-v0-r1"}));
    assert_eq!(successor(&replaced, &old).as_deref(), Some("demo-v0-r1"));
    assert_eq!(successor(&replaced, &node_of), None);
    assert_eq!(successor(&replaced, &node(1)), None, "the node of another validator");
    assert_eq!(nodes(&replaced).collect::<Vec<_>>(), ["demo-v0", "demo-v0-r1", "demo-v0-r1"]);
    assert_eq!(plan(&replaced, &observed).step, None, "no step in the steady state");
}

#[test]
fn a_lost_replacement_is_itself_replaced_and_deleted_once_the_next_one_validates() {
    let replaced = validator(&json!({"node": "demo-v0-r1"}));
    let mut observed = later(observed(), 400);
    let first = created(&plan(&replaced, &observed));
    observed.related.nodes.push(first.clone());
    let mut pod = observed.related.pods[0].clone();
    pod.metadata.name = Some("demo-v0-r1".to_owned());
    observed.related.pods.push(pod);
    let lost = plan(&replaced, &observed);
    assert_eq!(
        (lost.assignment.node.as_deref(), lost.assignment.replacement.as_deref()),
        (Some("demo-v0-r1"), Some("demo-v0-r2"))
    );
    observed.related.nodes.push(created(&lost));
    observed.reported = reporting(NEW);
    let view = plans::view(&mut observed);
    view.validator.consensus_key = NEW.to_vec();
    (view.set.members, view.before.members) = (vec![member(NEW)], vec![member(NEW)]);
    let next = validator(&json!({"node": "demo-v0-r1", "replacement": "demo-v0-r2"}));
    assert_eq!(step(&plan(&next, &observed)), "delete BizraNode default/demo-v0-r1");
    let then = validator(&json!({"node": "demo-v0-r2"}));
    assert_eq!(successor(&then, &first).as_deref(), Some("demo-v0-r2"));
    assert_eq!(successor(&then, &node(0)).as_deref(), Some("demo-v0-r2"));
}

#[test]
fn changing_the_node_in_the_spec_discards_the_previous_nodes_replacements() {
    let mut moved = validator(&json!({"node": "demo-v0-r1", "replacement": "demo-v0-r2"}));
    moved.spec.node_ref.name = "demo-v1".to_owned();
    assert_eq!((present(&moved), target_node(&moved)), ("demo-v1", "demo-v1"));
    assert_eq!(successor(&moved, &node(1)), None);
}

#[test]
fn a_key_is_replaceable_only_if_its_validator_can_rotate_it() {
    let able = |holds: bool| validator(&json!({"conditions": [condition_of(condition::KEY_REPLACEABLE, holds)]}));
    assert!(may_rotate(&able(true), "demo-v0"));
    assert!(!may_rotate(&able(true), "demo-v1"));
    assert!(!may_rotate(&able(false), "demo-v0"));
    assert!(!may_rotate(&validator(&json!({})), "demo-v0"));
    assert!(!may_rotate(&deleting(able(true)), "demo-v0"));
}
