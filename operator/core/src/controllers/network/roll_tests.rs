#![allow(clippy::unwrap_used, clippy::panic)]
use bizra_proto::v1::{NodeStatus, SigningState, SyncState};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use serde_json::json;

use super::*;
use crate::{
    api::{BizraNode, ImageSpec, condition},
    controllers::{
        fixtures::{container, default_image, genesis_map, network, network_observed, node, now, pod_of, report},
        jailings,
    },
    domain::quorum::{self, Freshness},
    probe::ReportedStatus,
    resources::{
        labels,
        node::{self as node_builder, image_reference},
        pod, revision,
    },
};

#[path = "roll/full_node_tests.rs"]
mod full_node;
#[path = "roll/interrupted_tests.rs"]
mod interrupted;
#[path = "roll/rejected_tests.rs"]
mod rejected;
#[path = "roll/replaced_tests.rs"]
mod replaced;
#[path = "roll/soak_tests.rs"]
mod soak;

/// A simulated network: the API server's objects, advanced manually by the test.
struct World {
    network: Network,
    observed: Observed,
}

impl World {
    /// Four synced validators that match the current spec. One moment in sync proves a revision, except in `soak`.
    fn new() -> Self {
        let mut observed = network_observed();
        let reports: Vec<_> = (1..=4).map(|seed| report(seed, "demo-1", None)).collect();
        observed.genesis = Some(genesis_map(&reports));
        let mut world = Self { network: network("demo-1"), observed };
        world.network.spec.update_soak_seconds = 0;
        for (index, ordinal) in (0..4).enumerate() {
            world.observed.nodes.push(node(ordinal));
            let mut pod = pod_of(ordinal, None);
            let running =
                json!({"phase": "Running", "containerStatuses": [container("node", &json!({"running": {}}))]});
            pod.status = Some(serde_json::from_value(running).unwrap());
            world.observed.pods.push(pod);
            world.settle(index);
        }
        world.decide();
        world
    }

    /// Marks the node's pod as current and the node as in sync.
    fn settle(&mut self, ordinal: usize) {
        let revision = pod::annotation(&self.observed.pods[ordinal].metadata, labels::REVISION).unwrap().to_owned();
        self.report(ordinal, &revision);
        let reported = ReportedStatus::Status(Box::new(NodeStatus {
            sync_state: SyncState::InSync.into(),
            signing_state: SigningState::Allowed.into(),
            power: 1,
            total_power: 4,
            ..NodeStatus::default()
        }));
        self.observed.statuses.insert(self.observed.nodes[ordinal].name_any(), reported);
    }

    fn report(&mut self, ordinal: usize, revision: &str) {
        let generation = self.observed.nodes[ordinal].metadata.generation;
        let status = json!({"observedGeneration": generation, "revision": revision, "conditions": []});
        self.observed.nodes[ordinal].status = Some(serde_json::from_value(status).unwrap());
    }

    fn silence(&mut self, ordinal: usize) {
        self.observed
            .statuses
            .insert(self.observed.nodes[ordinal].name_any(), ReportedStatus::Unknown("no response".to_owned()));
    }

    /// A rollout whose first validator has just restarted with this image.
    fn updating_to(tag: &str) -> Self {
        let mut world = Self::new();
        world.image(tag);
        world.decide();
        world.decide();
        world.restart(0, "pod-0b");
        world
    }

    fn image(&mut self, tag: &str) {
        self.network.spec.template.image.tag = Some(tag.to_owned());
    }

    /// Decides once, records the decision in the status and assigns the templates to the `BizraNode`s.
    fn decide(&mut self) -> Roll {
        let genesis: bizra_proto::ceremony::Genesis = {
            let data = self.observed.genesis.as_ref().unwrap().data.as_ref().unwrap();
            bizra_proto::ceremony::Genesis::parse(data.values().next().unwrap().as_bytes()).unwrap()
        };
        let nodes: Vec<&BizraNode> = self.observed.nodes.iter().collect();
        let statuses = &self.observed.statuses;
        let census = Census::take(Some(&genesis), &nodes, &self.observed.pods, statuses, Freshness::Polled);
        let template = node_builder::template(&self.network, &default_image());
        let jailings = jailings::known(&self.network, &self.observed);
        let suspension = jailings::suspension(&self.network, &jailings);
        let names = super::super::ceremony::wanted_names(&self.network);
        let roll = decide(&self.network, &self.observed, Some(&census), &names, suspension.as_ref(), template).unwrap();
        self.network.status.get_or_insert_default().jailings = jailings;
        for index in 0..self.observed.nodes.len() {
            let node = &self.observed.nodes[index];
            let name = node.annotations().get(labels::REPLACES).cloned().unwrap_or_else(|| node.name_any());
            let template = roll.template(&name).clone();
            let assigned = revision::of_template(&template).unwrap();
            let live = &mut self.observed.nodes[index];
            live.metadata.annotations.get_or_insert_default().insert(labels::TEMPLATE_REVISION.to_owned(), assigned);
            if live.spec.template != template {
                live.metadata.generation = live.metadata.generation.map(|generation| generation + 1);
                live.spec.template = template;
            }
        }
        let status = self.network.status.get_or_insert_default();
        status.permit.clone_from(&roll.permit);
        status.rollout = roll.rollout.record();
        roll
    }

    fn tags(&self) -> Vec<String> {
        let serving = self.observed.nodes.iter().filter(|node| !quorum::is_replaced(node));
        serving.map(|node| node.spec.template.image.tag.clone().unwrap()).collect()
    }

    /// Recreates this node's pod from its `BizraNode`.
    fn restart(&mut self, ordinal: usize, uid: &str) {
        let pod = &mut self.observed.pods[ordinal];
        pod.metadata.uid = Some(uid.to_owned());
        let tag = self.observed.nodes[ordinal].spec.template.image.tag.clone().unwrap();
        pod.metadata.annotations.get_or_insert_default().insert(labels::REVISION.to_owned(), tag.clone());
        self.report(ordinal, &tag);
    }

    fn later(&mut self, seconds: i64) {
        self.observed.now = Timestamp::from_second(self.observed.now.as_second() + seconds).unwrap();
    }
}

#[test]
fn an_update_starts_once_its_permit_is_recorded_and_continues_when_the_node_is_back() {
    let mut world = World::new();
    world.image("next");
    let roll = world.decide();
    assert_eq!(roll.permit.as_ref().map(|permit| permit.node.as_str()), Some("demo-v0"));
    assert_eq!(world.tags(), ["dev", "dev", "dev", "dev"], "a new permit is not acted on yet");
    world.decide();
    assert_eq!(world.tags(), ["next", "dev", "dev", "dev"]);
    world.restart(0, "pod-0b");
    world.silence(0);
    for _ in 0..3 {
        assert_eq!(world.decide().permit.map(|permit| permit.node).as_deref(), Some("demo-v0"));
        assert_eq!(world.tags(), ["next", "dev", "dev", "dev"]);
    }
    world.settle(0);
    assert_eq!(world.decide().permit.map(|permit| permit.node).as_deref(), Some("demo-v1"));
}

#[test]
fn validators_get_an_image_only_after_the_canary_and_other_changes_proceed() {
    let mut world = World::new();
    world.network.spec.canary = serde_json::from_value(json!({"pool": "readers"})).unwrap();
    world.image("next");
    for _ in 0..3 {
        let roll = world.decide();
        assert!(matches!(roll.progress, Progress::Stalled(ref reason) if reason.code == "CanaryMissing"), "{roll:?}");
        assert_eq!((roll.permit, world.tags()), (None, vec!["dev".to_owned(); 4]));
    }
    // Other changes do not need the canary.
    world.image("dev");
    world.network.spec.template.pod.labels.insert("team".to_owned(), "ledger".to_owned());
    assert_eq!(world.decide().permit.map(|permit| permit.node).as_deref(), Some("demo-v0"));
}

#[test]
fn no_node_is_updated_while_another_is_out_of_sync() {
    let mut world = World::new();
    world.image("next");
    world.silence(2);
    world.silence(3);
    let roll = world.decide();
    assert!(matches!(roll.progress, Progress::Waiting(ref reason) if reason.code == "WaitingForQuorum"), "{roll:?}");
    assert_eq!((roll.permit, world.tags()), (None, vec!["dev".to_owned(); 4]));
    // The out-of-sync node itself may be updated, because the others hold the quorum.
    world.settle(2);
    assert_eq!(world.decide().permit.map(|permit| permit.node).as_deref(), Some("demo-v3"));
}

#[test]
fn a_revision_that_never_synced_is_rolled_back_and_reaches_no_second_node() {
    let mut world = World::new();
    let good = world.network.status.as_ref().unwrap().rollout.good_revision.clone();
    world.image("broken");
    world.decide();
    world.decide();
    world.restart(0, "pod-0b");
    world.silence(0);
    world.later(PERMIT_SECONDS + 299);
    assert!(world.decide().permit.is_some());
    world.later(1);
    let roll = world.decide();
    let failed = roll.rollout.failed.clone().unwrap();
    assert_eq!((failed.node.as_str(), &failed.rolled_back_to), ("demo-v0", &good));
    assert!(matches!(roll.progress, Progress::Stalled(ref reason) if reason.code == "RolledBack"));
    world.decide();
    assert_eq!(world.tags(), ["dev", "dev", "dev", "dev"]);
    world.restart(0, "pod-0c");
    world.settle(0);
    for _ in 0..3 {
        let roll = world.decide();
        assert_eq!((roll.permit, roll.rollout.failed.is_some()), (None, true), "it stays stopped");
    }
    world.image("fixed");
    let roll = world.decide();
    assert_eq!((roll.rollout.failed, roll.permit.map(|permit| permit.node).as_deref()), (None, Some("demo-v0")));
}

#[test]
fn a_revert_to_an_image_that_is_too_old_is_reported_until_the_spec_is_corrected() {
    let mut world = World::new();
    let image = |tag: &str| image_reference(&ImageSpec { tag: Some(tag.to_owned()), ..default_image() });
    let images = json!([{"image": image("dev")}, {"image": image("old"), "tooOld": true}]);
    world.observed.nodes[2].status.as_mut().unwrap().images = serde_json::from_value(images).unwrap();
    world.image("old");
    let Progress::Stalled(reason) = world.decide().progress else { panic!("not stalled") };
    assert_eq!(reason.code, "ImageTooOld");
    assert!(reason.message.contains(&format!("keeps image {}", image("dev"))), "{reason:?}");
    world.image("dev");
    assert_eq!(world.decide().progress, Progress::Current);
}

#[test]
fn a_revision_that_works_elsewhere_is_stopped_but_not_rolled_back() {
    let mut world = World::updating_to("next");
    world.decide();
    world.decide();
    world.restart(1, "pod-1b");
    world.silence(1);
    world.later(PERMIT_SECONDS + 300);
    let failed = world.decide().rollout.failed.unwrap();
    assert_eq!((failed.node.as_str(), failed.rolled_back_to), ("demo-v1", None));
    world.decide();
    assert_eq!(world.tags(), ["next", "next", "dev", "dev"]);
    // The node was only slow, so the rollout continues.
    world.settle(1);
    let roll = world.decide();
    assert_eq!((roll.rollout.failed, roll.permit.map(|permit| permit.node).as_deref()), (None, Some("demo-v2")));
}

#[test]
fn an_unused_permit_expires_without_failing_the_rollout() {
    let mut world = World::new();
    world.image("next");
    let first = world.decide().permit.unwrap();
    world.later(PERMIT_SECONDS);
    let again = world.decide();
    assert_eq!(again.rollout.failed, None);
    assert_ne!(again.permit.map(|permit| permit.expires_at), Some(first.expires_at));
}

#[test]
fn a_rollout_does_not_end_when_the_last_permit_expires_before_its_node_has_seen_the_template() {
    let mut world = World::updating_to("next");
    for ordinal in 1..4 {
        world.decide();
        world.decide();
        if ordinal < 3 {
            world.restart(ordinal, "another");
        }
    }
    assert_eq!(world.tags(), ["next"; 4]);

    let rolling = json!({
        "type": "UpToDate", "status": "False", "reason": "RollingUpdate", "message": "", "lastTransitionTime": now(),
    });
    world.network.status.as_mut().unwrap().conditions = vec![serde_json::from_value(rolling).unwrap()];
    world.later(PERMIT_SECONDS);
    let roll = world.decide();
    assert!(matches!(roll.progress, Progress::Waiting(ref reason) if reason.message.contains("demo-v3")), "{roll:?}");

    world.report(3, "next");
    assert_eq!(world.decide().permit.map(|permit| permit.node).as_deref(), Some("demo-v3"));
    world.restart(3, "another");
    assert_eq!(world.decide().progress, Progress::Current);
}

#[test]
fn a_lost_pod_recreated_from_the_previous_template_gets_a_new_permit() {
    let mut world = World::new();
    world.image("next");
    world.decide();
    // Its controller has not seen the new template yet.
    world.observed.pods[0].metadata.uid = Some("pod-0b".to_owned());
    world.decide();
    world.report(0, "next");
    assert_eq!(world.decide().permit.map(|permit| permit.pod_uid).as_deref(), Some("pod-0b"));
    assert_eq!(world.tags(), ["next", "dev", "dev", "dev"]);
}

#[test]
fn an_unproven_revision_is_rolled_back_in_time_even_if_its_permit_was_lost() {
    let mut world = World::updating_to("broken");
    world.observed.pods[0].status = None;
    world.network.status.as_mut().unwrap().permit = None;
    assert_eq!(world.decide().permit.map(|permit| permit.pod_uid).as_deref(), Some("pod-0b"));
    world.later(PERMIT_SECONDS + 299);
    assert!(world.decide().permit.is_some(), "there is nothing left to evict, so it is not returned unused");
    world.later(1);
    assert!(world.decide().rollout.failed.unwrap().rolled_back_to.is_some());
}

#[test]
fn the_previous_pods_readiness_does_not_count_for_the_new_pod() {
    let mut world = World::new();
    let good = world.network.status.as_ref().unwrap().rollout.good_revision.clone();
    world.image("broken");
    world.decide();
    world.decide();
    world.restart(0, "pod-0b");
    world.observed.pods[0].status = None;
    let ready =
        json!({"type": "Ready", "status": "True", "reason": "InSync", "message": "", "lastTransitionTime": now()});
    world.observed.nodes[0].status.as_mut().unwrap().conditions = vec![serde_json::from_value(ready).unwrap()];
    let roll = world.decide();
    assert_eq!((roll.permit.map(|permit| permit.node).as_deref(), roll.rollout.good), (Some("demo-v0"), good));
}

#[test]
fn quorum_loss_is_allowed_only_for_the_named_revision() {
    let mut world = World::new();
    // No quorum remains without the first node. A quorum remains without any other.
    for ordinal in 0..4 {
        let Some(ReportedStatus::Status(polled)) = world.observed.statuses.get_mut(&format!("demo-v{ordinal}")) else {
            panic!()
        };
        (polled.power, polled.total_power) = (if ordinal == 0 { 2 } else { 1 }, 5);
    }
    world.image("next");
    world.network.spec.allow_quorum_loss_for = Some("another".to_owned());
    let roll = world.decide();
    assert_eq!(roll.permit.map(|permit| permit.node).as_deref(), Some("demo-v1"));
    world.network.status.as_mut().unwrap().permit = None;
    world.observed.nodes.truncate(1);
    let roll = world.decide();
    assert_eq!(roll.permit, None);
    world.network.spec.allow_quorum_loss_for = Some(roll.rollout.target);
    assert_eq!(world.decide().permit.map(|permit| permit.node).as_deref(), Some("demo-v0"));
}

#[test]
fn allowing_quorum_loss_does_not_skip_waiting_for_other_nodes_to_sync() {
    let mut world = World::new();
    world.image("next");
    world.silence(2);
    world.silence(3);
    let target = world.decide().rollout.target;
    world.network.spec.allow_quorum_loss_for = Some(target);
    assert_eq!(world.decide().permit, None);
}

#[test]
fn all_nodes_are_updated_at_once_if_none_has_ever_voted() {
    let mut world = World::new();
    world.network.status = None;
    for pod in &mut world.observed.pods {
        pod.status = None;
    }
    world.image("fixed");
    world.decide();
    assert_eq!(world.tags(), ["fixed", "fixed", "fixed", "fixed"]);
}

/// The node's container keeps exiting.
fn crash(world: &mut World, ordinal: usize) {
    let waiting = container("node", &json!({"waiting": {"reason": "CrashLoopBackOff"}}));
    world.observed.pods[ordinal].status = serde_json::from_value(json!({"containerStatuses": [waiting]})).unwrap();
    world.silence(ordinal);
}

#[test]
fn without_a_quorum_every_failing_node_is_updated_and_no_running_one() {
    let mut world = World::new();
    (0..3).for_each(|ordinal| crash(&mut world, ordinal));
    world.image("fixed");
    assert_eq!(world.decide().permit, None);
    assert_eq!(world.tags(), ["fixed", "fixed", "fixed", "dev"]);
}

#[test]
fn without_a_quorum_a_running_node_does_not_miss_its_deadline() {
    let mut world = World::updating_to("next");
    world.silence(0);
    let running = world.observed.pods.clone();
    (1..3).for_each(|ordinal| world.observed.pods[ordinal].status = None);
    world.later(10_000);
    assert_eq!(world.decide().rollout.failed, None);
    // With the quorum, the deadline starts again.
    world.observed.pods = running;
    assert_eq!(world.decide().permit.map(|permit| permit.node).as_deref(), Some("demo-v0"));
    world.later(PERMIT_SECONDS + 300);
    assert!(world.decide().rollout.failed.is_some());
}

#[test]
fn without_a_quorum_an_image_that_is_known_to_fail_does_not_spread() {
    let mut world = World::updating_to("broken");
    (0..2).for_each(|ordinal| crash(&mut world, ordinal));
    world.decide();
    assert_eq!(world.tags(), ["broken", "dev", "dev", "dev"]);

    let mut world = World::new();
    world.network.spec.canary = serde_json::from_value(json!({"pool": "readers"})).unwrap();
    (0..2).for_each(|ordinal| crash(&mut world, ordinal));
    world.image("next");
    let roll = world.decide();
    assert!(matches!(roll.progress, Progress::Stalled(ref reason) if reason.code == "CanaryMissing"), "{roll:?}");
    assert_eq!(world.tags(), ["dev", "dev", "dev", "dev"]);
}

#[test]
fn a_hibernated_network_keeps_its_templates_and_gives_no_permit() {
    let mut world = World::new();
    world.network.spec.activity = Activity::Hibernated;
    world.observed.pods.clear();
    world.observed.statuses.clear();
    world.image("next");
    for _ in 0..2 {
        let roll = world.decide();
        assert_eq!((roll.permit, roll.rollout.failed), (None, None));
        assert!(matches!(roll.progress, Progress::Waiting(reason) if reason.code == "Hibernated"));
        world.later(PERMIT_SECONDS + 1_000);
    }
    assert_eq!(world.tags(), ["dev", "dev", "dev", "dev"]);
}

#[test]
fn after_hibernation_the_rollout_waits_until_the_validators_vote() {
    let mut world = World::new();
    let (pods, statuses) = (std::mem::take(&mut world.observed.pods), std::mem::take(&mut world.observed.statuses));
    for node in &mut world.observed.nodes {
        let hibernated = Condition {
            last_transition_time: Time(now()),
            message: String::new(),
            observed_generation: None,
            reason: "Hibernated".to_owned(),
            status: "False".to_owned(),
            type_: condition::READY.to_owned(),
        };
        node.status.as_mut().unwrap().conditions = vec![hibernated];
    }
    world.image("next");
    let waits =
        |roll: &Roll| matches!(&roll.progress, Progress::Waiting(reason) if reason.code == "ValidatorsStarting");
    let roll = world.decide();
    assert!(waits(&roll) && roll.permit.is_none(), "{roll:?}");
    // The pods are recreated one at a time, and none is running yet.
    for mut pod in pods.clone() {
        pod.status = None;
        pod.metadata.creation_timestamp = Some(Time(now()));
        world.observed.pods.push(pod);
        let roll = world.decide();
        assert!(waits(&roll) && roll.permit.is_none(), "{roll:?}");
        assert_eq!(world.tags(), ["dev", "dev", "dev", "dev"]);
    }
    let starting = world.observed.pods.clone();
    // However long they take, they do not get an untested image.
    world.later(100 * outage::START_SECONDS);
    for _ in 0..2 {
        assert!(waits(&world.decide()));
    }
    assert_eq!(world.tags(), ["dev", "dev", "dev", "dev"]);
    // Any other change may be what they need.
    world.image("dev");
    world.network.spec.template.node_selector.insert("pool".to_owned(), "larger".to_owned());
    world.decide();
    assert!(world.observed.nodes.iter().all(|node| node.spec.template.node_selector.contains_key("pool")));

    let mut world = World::new();
    world.image("next");
    world.observed.statuses.clear();
    world.observed.pods = starting;
    world.decide();
    (world.observed.pods, world.observed.statuses) = (pods, statuses);
    let roll = world.decide();
    assert_eq!(roll.permit.as_ref().map(|permit| permit.node.as_str()), Some("demo-v0"));
    world.decide();
    assert_eq!(world.tags(), ["next", "dev", "dev", "dev"]);
}

/// Records a repair for the node. If its database is corrupt, its container is not running.
fn await_repair(world: &mut World, ordinal: usize, action: &str) {
    let cause = if action == "Resync" { "DatabaseCorrupt" } else { "Stuck" };
    let uid = world.observed.pods[ordinal].metadata.uid.clone();
    let status = world.observed.nodes[ordinal].status.as_mut().unwrap();
    status.height = Some(7);
    let repair =
        json!({"cause": cause, "action": action, "podUid": uid, "orderedAt": "2026-01-01T00:00:00Z", "attempt": 1});
    status.repair = Some(serde_json::from_value(repair).unwrap());
    if action == "Resync" {
        world.observed.pods[ordinal].status = None;
    }
    world.silence(ordinal);
}

fn heights(world: &mut World, height: u64) {
    for reported in world.observed.statuses.values_mut() {
        if let ReportedStatus::Status(polled) = reported {
            polled.finalized_height = height;
        }
    }
}

#[test]
fn nodes_resync_one_at_a_time_and_only_while_the_others_hold_their_blocks() {
    let mut world = World::new();
    await_repair(&mut world, 1, "Resync");
    heights(&mut world, 6);
    assert_eq!(world.decide().permit, None, "no other node is known to have its last block");
    heights(&mut world, 7);
    world.silence(3);
    assert_eq!(world.decide().permit, None, "no quorum is in sync without it");
    world.settle(3);
    heights(&mut world, 7);
    let permit = world.decide().permit.unwrap();
    assert_eq!(
        (permit.node.as_str(), permit.purpose, permit.pod_uid.as_str()),
        ("demo-v1", PermitPurpose::Resync, "pod-1")
    );

    // The permit stays active until the node is in sync again, and no other is granted.
    let replaced = permit.pod_uid.clone();
    world.observed.pods[1].metadata.uid = Some("pod-1b".to_owned());
    world.observed.pods[1].metadata.annotations.get_or_insert_default().insert(labels::REPAIR.to_owned(), replaced);
    await_repair(&mut world, 2, "Resync");
    for _ in 0..3 {
        assert_eq!(world.decide().permit.as_ref(), Some(&permit));
        world.later(PERMIT_SECONDS);
    }
    // Nor is one granted after the deadline while the node is out of sync: resyncs run one at a time.
    world.later(10_000);
    assert_eq!(world.decide().permit, None);
    world.observed.pods[1].status = world.observed.pods[0].status.clone();
    world.settle(1);
    heights(&mut world, 7);
    assert_eq!(world.decide().permit.map(|permit| permit.node).as_deref(), Some("demo-v2"));
}

#[test]
fn keys_are_replaced_one_node_at_a_time_and_only_while_the_others_have_a_quorum() {
    for action in ["NewVolume", "NewKeys"] {
        let mut world = World::new();
        await_repair(&mut world, 1, action);
        heights(&mut world, 7);
        world.silence(3);
        // If every node refuses to sign, as after restoring all volumes from a backup, no keys are replaced.
        assert_eq!(world.decide().permit, None, "{action}");
        world.settle(3);
        heights(&mut world, 7);
        let permit = world.decide().permit.unwrap();
        let actual = (permit.node.as_str(), permit.purpose, permit.pod_uid.as_str());
        assert_eq!(actual, ("demo-v1", PermitPurpose::NewKeys, "pod-1"), "{action}");
    }
}

#[test]
fn a_repair_is_given_its_permit_before_a_change_and_returns_it_when_the_node_is_back() {
    let mut world = World::new();
    world.image("next");
    await_repair(&mut world, 2, "Restart");
    let permit = world.decide().permit.unwrap();
    assert_eq!((permit.node.as_str(), permit.purpose), ("demo-v2", PermitPurpose::Restart));
    assert_eq!(world.decide().permit.as_ref(), Some(&permit));
    world.observed.pods[2].metadata.uid = Some("pod-2b".to_owned());
    world.settle(2);
    let next = world.decide().permit.unwrap();
    assert_eq!((next.node.as_str(), next.purpose), ("demo-v0", PermitPurpose::Change));
}

#[test]
fn a_repair_that_is_no_longer_needed_releases_its_permit() {
    let mut world = World::new();
    await_repair(&mut world, 2, "Restart");
    assert!(world.decide().permit.is_some());
    world.settle(2);
    assert_eq!(world.decide().permit, None);
}

#[test]
fn a_fenced_node_that_is_changed_is_back_when_it_is_in_sync_and_fenced_again() {
    let mut world = World::new();
    world.observed.nodes[3].spec.signing = crate::api::Signing::Fenced;
    let fence = |world: &mut World, reason: &str| {
        let Some(ReportedStatus::Status(polled)) = world.observed.statuses.get_mut("demo-v3") else { panic!() };
        polled.set_signing_state(SigningState::Fenced);
        let ready = json!({"type": "Ready", "status": "False", "reason": reason, "message": "", "lastTransitionTime": now().to_string()});
        world.observed.nodes[3].status.as_mut().unwrap().conditions = vec![serde_json::from_value(ready).unwrap()];
    };
    fence(&mut world, "Fenced");
    world.image("next");
    assert_eq!(world.decide().permit.map(|permit| permit.node).as_deref(), Some("demo-v3"));
    world.decide();
    assert_eq!(world.tags(), ["dev", "dev", "dev", "next"]);
    world.restart(3, "pod-3b");
    fence(&mut world, "CatchingUp");
    assert_eq!(world.decide().permit.map(|permit| permit.node).as_deref(), Some("demo-v3"));
    fence(&mut world, "Fenced");
    let roll = world.decide();
    assert_eq!(
        (roll.permit, roll.rollout.failed),
        (None, None),
        "no other node may be evicted while one of four is fenced"
    );
    assert!(matches!(roll.progress, Progress::Waiting(reason) if reason.code == "WaitingForQuorum"));
}

#[test]
fn a_permit_for_a_node_without_a_pod_does_not_cover_a_pod_created_from_the_previous_template() {
    let mut world = World::new();
    let pod = world.observed.pods.remove(1);
    world.silence(1);
    world.image("next");
    let permit = world.decide().permit.unwrap();
    assert_eq!((permit.node.as_str(), permit.pod_uid.as_str()), ("demo-v1", ""));
    world.decide();
    world.observed.pods.insert(1, pod);
    world.settle(1);
    world.report(1, "next");
    let next = world.decide().permit.unwrap();
    assert_ne!(next.pod_uid, "", "the permit names the pod that may be evicted: {next:?}");
    assert_ne!(next, permit);
}

#[test]
fn a_failed_repair_releases_its_permit_for_the_next_one() {
    let mut world = World::new();
    await_repair(&mut world, 2, "Restart");
    assert_eq!(world.decide().permit.unwrap().pod_uid, "pod-2");
    world.observed.pods[2].metadata.uid = Some("pod-2b".to_owned());
    assert_eq!(world.decide().permit.unwrap().pod_uid, "pod-2");
    await_repair(&mut world, 2, "Restart");
    assert_eq!(world.decide().permit.unwrap().pod_uid, "pod-2b");
}

/// The chain has jailed the validator of this node.
fn jail(world: &mut World, ordinal: usize) -> String {
    let key = format!("{ordinal:064x}");
    let validator = json!({
        "apiVersion": "bizra.io/v1alpha1", "kind": "Validator", "metadata": {"name": "owner", "namespace": "default"},
        "spec": {
            "networkRef": {"name": "demo"}, "nodeRef": {"name": format!("demo-v{ordinal}")},
            "owner": {"secretName": "owner"}, "stake": "1000",
        },
        "status": {"publicKey": key, "jailedAt": 77},
    });
    world.observed.validators.push(serde_json::from_value(validator).unwrap());
    format!("{key}@77")
}

#[test]
fn after_a_jailing_no_node_is_updated_until_it_is_acknowledged() {
    let mut world = World::new();
    world.image("next");
    assert!(world.decide().permit.is_some());
    let id = jail(&mut world, 3);
    let roll = world.decide();
    assert_eq!(roll.permit, None, "an unused permit is revoked");
    assert!(matches!(roll.progress, Progress::Waiting(ref reason) if reason.code == "JailedValidator"), "{roll:?}");
    world.later(3_600);
    world.observed.validators.clear();
    assert_eq!(world.decide().permit, None, "its Validator is gone, but the jailing is unacknowledged");
    assert_eq!(world.tags(), ["dev", "dev", "dev", "dev"]);
    // Repairs still proceed.
    await_repair(&mut world, 2, "Restart");
    assert_eq!(world.decide().permit.map(|permit| permit.purpose), Some(PermitPurpose::Restart));
    world.settle(2);
    assert_eq!(world.decide().permit, None);

    world.network.spec.acknowledged_jailings.push(id);
    assert_eq!(world.decide().permit.map(|permit| permit.node).as_deref(), Some("demo-v0"));
}

#[test]
fn an_update_in_progress_completes_after_a_jailing_and_no_other_starts() {
    let mut world = World::updating_to("next");
    world.silence(0);
    jail(&mut world, 3);
    assert_eq!(world.decide().permit.map(|permit| permit.node).as_deref(), Some("demo-v0"), "it is down already");
    world.settle(0);
    let roll = world.decide();
    assert_eq!((roll.permit, world.tags()), (None, ["next", "dev", "dev", "dev"].map(str::to_owned).to_vec()));
}

/// Adds a user-created fifth node with an outdated pod. Returns whether it is a bystander, and whether the decision is
/// the same with and without its pod.
fn with_and_without_its_pod(
    polled: &ReportedStatus,
    power: Option<&str>,
    runs: bool,
    is_repaired: bool,
) -> (bool, bool) {
    let decided = |reads_pod: bool| {
        let mut world = World::new();
        let mut fifth = node(4);
        fifth.metadata.owner_references = None;
        let repair = json!({
            "cause": "Stuck", "action": "Restart", "podUid": "pod-4", "orderedAt": "2026-01-01T00:00:00Z", "attempt": 1,
        });
        let status = json!({
            "observedGeneration": 1, "revision": "newer", "conditions": [], "power": power,
            "repair": is_repaired.then_some(repair),
        });
        fifth.status = Some(serde_json::from_value(status).unwrap());
        let mut pod = pod_of(4, None);
        pod.metadata.uid = Some("pod-4".to_owned());
        if runs {
            pod.status.clone_from(&world.observed.pods[0].status);
        }
        let seen = quorum::PodSummary::of(&pod);
        let is_bystander = quorum::is_bystander(&fifth, &seen, polled);
        if reads_pod {
            world.observed.pods.push(pod);
        }
        world.observed.nodes.push(fifth);
        world.observed.statuses.insert("demo-v4".to_owned(), polled.clone());
        world.image("v2");
        let roll = world.decide();
        (
            is_bystander,
            format!("{:?} {:?} {:?} {:?}", roll.permit, roll.rollout.failed, roll.rollout.good, roll.progress),
        )
    };
    let (with, without) = (decided(true), decided(false));
    (with.0, with.1 == without.1)
}

#[test]
fn reading_a_bystanders_pod_does_not_affect_the_decision() {
    let reporting = |signing_state: SigningState, power, total_power| {
        ReportedStatus::Status(Box::new(NodeStatus {
            sync_state: SyncState::InSync.into(),
            signing_state: signing_state.into(),
            power,
            total_power,
            ..NodeStatus::default()
        }))
    };
    let statuses = [
        ReportedStatus::Unasked,
        ReportedStatus::Unknown("no response".to_owned()),
        reporting(SigningState::NotAValidator, 0, 4),
        reporting(SigningState::NotAValidator, 0, 0),
        reporting(SigningState::Refused, 0, 4),
        reporting(SigningState::Allowed, 1, 5),
    ];
    let (mut bystanders, mut others_that_count) = (0, 0);
    for polled in &statuses {
        for power in [None, Some("0"), Some("1")] {
            for runs in [false, true] {
                for is_repaired in [false, true] {
                    let (is_bystander, is_same) = with_and_without_its_pod(polled, power, runs, is_repaired);
                    bystanders += usize::from(is_bystander);
                    others_that_count += usize::from(!is_bystander && !is_same);
                    assert!(!is_bystander || is_same, "{polled:?} {power:?}, runs: {runs}, repaired: {is_repaired}");
                }
            }
        }
    }
    assert!(bystanders > 0 && others_that_count > 0, "{bystanders} {others_that_count}");
}
