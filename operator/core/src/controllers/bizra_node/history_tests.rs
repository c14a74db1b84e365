#![allow(clippy::unwrap_used)]
use bizra_proto::{configuration::ARCHIVES_FILE, v1::SyncState};
use k8s_openapi::{
    api::core::v1::{ConfigMap, Pod},
    jiff::SignedDuration,
};
use serde_json::json;

use super::*;
use crate::{
    api::{RepairAction, RepairCause},
    controllers::{
        bizra_node::{
            heal::{self, Next},
            plan::{Plan, plan},
        },
        fixtures::{self, container, default_image, written},
    },
    probe::ReportedStatus,
};

fn keeper(name: &str, oldest: i64) -> Keeper {
    let name = name.to_owned();
    Keeper {
        name,
        pool: None,
        is_validator: false,
        is_archive: false,
        oldest,
        height: 900,
        is_synced: Some(true),
        is_volume_deleted: false,
    }
}

fn archive(name: &str) -> Keeper {
    Keeper { is_archive: true, ..keeper(name, 1) }
}

fn plan_of(node: &BizraNode, observed: &Observed) -> Plan {
    plan(node, observed, &default_image()).unwrap()
}

/// `demo-v0` with the full history and this power, and the configuration that it runs with.
fn with_history(power: &str) -> (BizraNode, Observed) {
    let (mut node, mut observed) = (fixtures::node(0), fixtures::node_observed());
    node.status = serde_json::from_value(json!({"power": power, "height": 900, "oldestHeight": 1})).unwrap();
    observed.claim = Some(fixtures::claim_of(0));
    observed.config = Some(written(&plan_of(&node, &observed).steps[0].write));
    (node, observed)
}

#[test]
fn retention_waits_only_while_another_spec_wants_the_history_and_its_nodes_lack_it() {
    let (mut node, mut observed) = with_history("1");
    node.spec.template.retention = serde_json::from_value(json!({"blocks": 1000})).unwrap();
    let sibling = Keeper { is_validator: true, ..keeper("demo-v1", 1) };
    for (keepers, is_held) in [
        (vec![], false),
        (vec![Keeper { oldest: 500, ..sibling.clone() }], false),
        (vec![archive("archive-0")], false),
        (vec![keeper("readers-0", 1)], false),
        (vec![Keeper { is_synced: Some(false), ..archive("archive-0") }], true),
        (vec![sibling, keeper("readers-0", 500)], true),
    ] {
        observed.keepers = keepers;
        assert_eq!(retention(&node, &observed).is_none(), is_held, "{:?}", observed.keepers);
        assert_eq!(fault(&node, &observed).is_some(), is_held);
    }
    // A node that already prunes is not restarted, for example by an upgrade of the operator.
    let file = observed.config.as_mut().unwrap().data.as_mut().unwrap().get_mut(config_map::FILE).unwrap();
    file.push_str("\n[retention]\narchive = false\n");
    assert!(retention(&node, &observed).is_some());
}

fn corrupt() -> Pod {
    let mut pod = fixtures::pod_of(0, None);
    let crashed = container("node", &json!({"terminated": {"exitCode": 13}}));
    pod.status = serde_json::from_value(json!({"phase": "Running", "containerStatuses": [crashed]})).unwrap();
    pod
}

#[test]
fn a_full_node_is_resynced_only_if_it_is_no_archive_and_another_node_serves_its_blocks() {
    let (mut node, mut observed) = with_history("0");
    observed.pod = Some(corrupt());
    let silent = Keeper { is_synced: None, ..keeper("other", 1) };
    for (is_archive, other, is_resynced) in [
        (false, keeper("other", 1), true),
        (false, keeper("other", 500), false),
        (false, silent, false),
        (true, keeper("other", 1), false),
    ] {
        (node.spec.template.archive, observed.keepers) = (is_archive, vec![other]);
        let healing = heal::decide(&node, &observed);
        assert_eq!(healing.repair.is_some(), is_resynced, "{is_archive} {:?}", observed.keepers);
        assert_eq!(healing.next == Next::Exhausted, !is_resynced);
        // The first decision stays in the status, so the later cases also show that it is withdrawn.
        let recorded = &mut node.status.as_mut().unwrap().repair;
        *recorded = recorded.take().or(healing.repair);
    }
}

#[test]
fn a_node_that_no_peer_can_serve_is_not_restarted_and_keeps_its_history() {
    let (node, mut observed) = with_history("0");
    let condition = |type_, status| json!({"type": type_, "status": status, "reason": "", "message": "", "lastTransitionTime": "2026-01-01T00:00:00Z"});
    let status = json!({"conditions": [condition("QuorumSafe", "True")]});
    observed.network.as_mut().unwrap().status = serde_json::from_value(status).unwrap();
    let mut pod = fixtures::running(0);
    pod.status.as_mut().unwrap().conditions = serde_json::from_value(json!([condition("Ready", "False")])).unwrap();
    let polled = NodeStatus { sync_state: SyncState::CatchingUp.into(), unavailable_height: 901, ..Default::default() };
    (observed.pod, observed.reported) = (Some(pod), ReportedStatus::Status(Box::new(polled)));
    observed.idle = SignedDuration::from_hours(1);
    let healing = heal::decide(&node, &observed);
    let message = healing.fault.unwrap().message;
    assert!(message.contains("keeps block 901") && message.contains("delete pvc demo-v0-data"), "{message}");
    assert_eq!((healing.repair, healing.next), (None, Next::Exhausted));
}

#[test]
fn a_validator_with_the_last_copy_is_repaired() {
    let (node, mut observed) = with_history("1");
    observed.pod = Some(corrupt());
    assert_eq!(heal::decide(&node, &observed).repair.unwrap().action, RepairAction::Resync);
}

#[test]
fn a_reset_deletes_no_database_unless_another_node_serves_the_first_block() {
    let (mut node, mut observed) = with_history("0");
    node.status.as_mut().unwrap().repair =
        Some(heal::new_repair(observed.now, RepairCause::Stuck, RepairAction::Resync, "pod-0".to_owned(), 3));
    let mut keeps = |node: &BizraNode, oldest| {
        observed.keepers = vec![keeper("other", oldest)];
        let pod: Pod = written(&plan_of(node, &observed).steps.last().unwrap().write);
        let reset = pod.spec.unwrap().init_containers.unwrap().into_iter().find(|init| init.name == "reset")?;
        Some(reset.env.unwrap().iter().any(|variable| variable.name == "BIZRA_RESET_KEEP"))
    };
    assert_eq!([keeps(&node, 1), keeps(&node, 500)], [Some(false), Some(true)]);
    node.spec.template.archive = true;
    assert_eq!(keeps(&node, 1), None, "an archive is not reset");
}

#[test]
fn a_lost_volume_with_the_last_copy_is_not_deleted() {
    let (node, mut observed) = with_history("0");
    observed.claim.as_mut().unwrap().status = serde_json::from_value(json!({"phase": "Lost"})).unwrap();
    assert_eq!(plan_of(&node, &observed).steps, []);
    observed.keepers = vec![keeper("other", 1)];
    assert!(plan_of(&node, &observed).steps[0].write.removes());
}

#[test]
fn valid_serving_limits_are_written_and_removed_without_a_new_pod() {
    let (node, mut observed) = with_history("1");
    let limits = json!({"servingMebibytesPerSecond": 4, "proxyCIDRs": ["10.0.0.0/8", "10.0.0.0/33"]});
    let file = "serving_mebibytes_per_second = 4\nproxy_cidrs = [\"10.0.0.0/8\"]";
    let [with, without] = [(limits, file), (json!(null), "")].map(|(limits, expected)| {
        observed.network.as_mut().unwrap().spec.peering = serde_json::from_value(json!({"limits": limits})).unwrap();
        let plan = plan_of(&node, &observed);
        let mut objects = plan.steps.iter().map(|step| written::<serde_json::Value>(&step.write));
        let config = objects.find(|object| object["kind"] == "ConfigMap").unwrap();
        assert_eq!(config["data"]["peering-limits.toml"], expected);
        observed.config = serde_json::from_value(config).unwrap();
        plan.revision
    });
    assert_eq!(with, without);
}

#[test]
fn a_new_archive_is_listed_without_a_new_pod_and_a_removed_one_is_unlisted() {
    let (node, mut observed) = with_history("1");
    let revision = plan_of(&node, &observed).revision;
    (observed.followers, observed.keepers) = (vec!["archive-0".to_owned()], vec![archive("archive-0")]);
    for expected in ["archive-0", ""] {
        let plan = plan_of(&node, &observed);
        let config: ConfigMap = written(&plan.steps[0].write);
        assert_eq!((config.data.as_ref().unwrap()[ARCHIVES_FILE].as_str(), &plan.revision), (expected, &revision));
        (observed.config, observed.keepers) = (Some(config), Vec::new());
    }
}

#[test]
fn an_archive_that_joined_from_a_snapshot_is_reported_while_the_first_blocks_exist() {
    let (mut node, mut observed) = with_history("0");
    node.spec.template.archive = true;
    observed.keepers = vec![keeper("other", 1)];
    assert_eq!(fault(&node, &observed), None);
    node.status.as_mut().unwrap().oldest_height = Some(500);
    assert_eq!(fault(&node, &observed).unwrap().code, "ArchiveIncomplete");
}

#[test]
fn a_validators_deleted_pvc_is_kept_while_it_has_the_last_copy() {
    let (node, mut observed) = with_history("1");
    observed.key_rotator = Some("demo-v0".to_owned());
    (observed.claim, observed.pod) = (Some(fixtures::deleting(fixtures::claim_of(0))), Some(fixtures::running(0)));
    for (oldest, is_released) in [(1, true), (500, false)] {
        observed.keepers = vec![Keeper { is_validator: true, is_volume_deleted: true, ..keeper("demo-v1", oldest) }];
        assert_eq!(plan_of(&node, &observed).healing.repair.is_some(), is_released);
        assert_eq!(fault(&node, &observed).is_some_and(|fault| fault.code == "LastCopy"), !is_released);
    }
}

#[test]
fn a_deleted_pvc_is_released_only_while_a_volume_that_stays_has_its_blocks() {
    let (mut node, mut observed) = with_history("0");
    node.spec.template.archive = true;
    (observed.claim, observed.pod) = (Some(fixtures::deleting(fixtures::claim_of(0))), Some(fixtures::running(0)));
    let other = fixtures::bound_claim("other");
    for (claims, is_released) in
        [(vec![other.clone()], true), (vec![fixtures::deleting(other)], false), (vec![], false)]
    {
        observed.keepers = vec![archive("other")];
        mark_deleted_volumes(&mut observed.keepers, &claims);
        let plan = plan_of(&node, &observed);
        assert_eq!(plan.steps.iter().any(|step| step.write.removes()) || plan.eviction.is_some(), is_released);
        assert_eq!(fault(&node, &observed).is_some_and(|fault| fault.code == "LastCopy"), !is_released);
    }
    observed.followers = vec!["new-archive".to_owned()];
    let config: ConfigMap = written(&plan_of(&node, &observed).steps[0].write);
    assert!(config.data.unwrap()[config_map::FILE].contains("new-archive"), "a new node can copy the blocks");
}

#[test]
fn a_replaced_node_does_not_report_held_retention() {
    let (mut node, mut observed) = with_history("1");
    node.spec.template.retention = serde_json::from_value(json!({"blocks": 1000})).unwrap();
    observed.keepers = vec![keeper("readers-0", 500)];
    assert!(fault(&node, &observed).is_some());
    observed.replaced_by = Some("demo-v0-r1".to_owned());
    assert_eq!(fault(&node, &observed), None);
}

#[test]
fn an_archive_that_restores_its_history_is_degraded_only_by_an_error() {
    let (mut node, mut observed) = with_history("0");
    node.spec.template.archive = true;
    observed.keepers = vec![keeper("other", 1)];
    let restoring = |error: &str| {
        let history_restore = Some(bizra_proto::v1::HistoryRestore { height: 40, error: error.to_owned() });
        ReportedStatus::Status(Box::new(NodeStatus { oldest_height: 500, history_restore, ..NodeStatus::default() }))
    };
    for reported in [restoring(""), ReportedStatus::Unknown("restarting".to_owned())] {
        observed.reported = reported;
        let status = crate::controllers::bizra_node::report::status(&node, &observed, &plan_of(&node, &observed), None);
        assert_eq!((fault(&node, &observed), status.history_restore_height), (None, Some(40)));
        node.status = Some(status);
    }
    observed.reported = restoring("block 41 is missing");
    let message = fault(&node, &observed).unwrap().message;
    assert!(message.ends_with("block 41 is missing") && !message.contains("delete"), "{message}");
}
