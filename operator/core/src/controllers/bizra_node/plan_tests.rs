#![allow(clippy::unwrap_used, clippy::panic)]
use bizra_proto::PEERS_MAX;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};

use super::*;
use crate::{
    api::{Signing, condition},
    domain::conditions::is_true,
    resources::config_map,
};
use crate::{
    controllers::fixtures::{
        claim_of, container, default_image, deleting, genesis_map, network, node, node_observed, pod_of, report,
        written,
    },
    probe::ReportedStatus,
};

#[path = "deleted_volume_tests.rs"]
mod deleted_volume;
#[path = "eviction_tests.rs"]
mod eviction;
#[path = "replaced_tests.rs"]
mod replaced;
#[path = "requested_image_tests.rs"]
mod requested_image;

fn plan_of(observed: &Observed) -> Plan {
    plan(&node(0), observed, &default_image()).unwrap()
}

fn targets(plan: &Plan) -> Vec<String> {
    plan.steps.iter().map(|step| step.write.describe()).collect()
}

fn blocker(plan: &Plan) -> &str {
    match &plan.blocker {
        Some(Blocker::Stalled(reason) | Blocker::Waiting(reason)) => reason.code.as_str(),
        None => "",
    }
}

/// A node whose PVC, configuration and pod match the plan.
fn settled() -> Observed {
    let mut observed = node_observed();
    observed.claim = Some(claim_of(0));
    let plan = plan_of(&observed);
    observed.config = Some(written(&plan.steps[0].write));
    let mut pod: Pod = written(&plan.steps[1].write);
    pod.metadata.uid = Some("pod-0".to_owned());
    pod.metadata.resource_version = Some("1".to_owned());
    observed.pod = Some(pod);
    observed
}

#[test]
fn the_pvc_is_created_first_and_the_pod_records_its_uid() {
    let mut observed = node_observed();
    assert_eq!(targets(&plan_of(&observed)), ["create PersistentVolumeClaim default/demo-v0-data"]);
    observed.claim = Some(claim_of(0));
    let plan = plan_of(&observed);
    assert_eq!(targets(&plan), ["create ConfigMap default/demo-v0-config", "create Pod default/demo-v0"]);
    let pod: Pod = written(&plan.steps[1].write);
    let arguments = pod.spec.unwrap().init_containers.unwrap()[0].args.clone().unwrap();
    assert_eq!(arguments.last().map(String::as_str), Some("volume-0"));
}

#[test]
fn nothing_is_planned_in_the_steady_state() {
    let plan = plan_of(&settled());
    assert_eq!((targets(&plan), plan.up_to_date, plan.blocker), (Vec::new(), Some(true), None));
}

#[test]
fn after_a_crash_between_configuration_and_pod_only_the_pod_is_planned() {
    let mut observed = settled();
    observed.pod = None;
    assert_eq!(targets(&plan_of(&observed)), ["create Pod default/demo-v0"]);
}

#[test]
fn a_spec_with_an_image_that_is_too_old_replaces_no_pod_and_a_lost_pod_keeps_the_newer_image() {
    let mut observed = settled();
    let running = pod::image(observed.pod.as_ref().unwrap()).unwrap().to_owned();
    let mut reverted = changed_node();
    let old = node_builder::complete_image(&reverted.spec.template.image, &default_image());
    let images =
        serde_json::json!([{"image": running}, {"image": node_builder::image_reference(&old), "tooOld": true}]);
    let status = serde_json::json!({"volumeId": "volume-0", "images": images});
    reverted.status = Some(serde_json::from_value(status).unwrap());
    let kept = plan(&reverted, &observed, &default_image()).unwrap();
    assert_eq!((kept.up_to_date, kept.eviction), (Some(true), None));
    assert_eq!(kept.refused_image.unwrap().code, "ImageTooOld");
    observed.pod = None;
    let recreated: Pod = written(&plan(&reverted, &observed, &default_image()).unwrap().steps[0].write);
    assert_eq!(pod::image(&recreated), Some(running.as_str()));
}

#[test]
fn pausing_a_network_pauses_the_replacements_of_its_validators() {
    let mut observed = settled();
    observed.pod = None;
    observed.network.as_mut().unwrap().spec.reconciliation = Reconciliation::Paused;
    let mut replacement = node(0);
    replacement.metadata.owner_references = None;
    assert_ne!(plan(&replacement, &observed, &default_image()).unwrap().steps, []);
    replacement.annotations_mut().insert(labels::REPLACES.to_owned(), "demo-v1".to_owned());
    assert_eq!(plan(&replacement, &observed, &default_image()).unwrap().steps, []);
}

fn changed_node() -> BizraNode {
    let mut changed = node(0);
    changed.spec.template.image.tag = Some("next".to_owned());
    changed
}

fn authorization(observed: &Observed) -> Authorization {
    let plan = plan(&changed_node(), observed, &default_image()).unwrap();
    assert_eq!((targets(&plan), plan.up_to_date), (Vec::new(), Some(false)));
    let (write, authorization) = plan.eviction.unwrap();
    // Without a permit there is no final check, so the pod must be unchanged.
    let version = (authorization == Authorization::NotNeeded).then(|| "1".to_owned());
    assert!(
        matches!(write, Write::Evict { uid, resource_version, .. } if uid == "pod-0" && resource_version == version)
    );
    authorization
}

#[test]
fn a_changed_spec_restarts_a_running_pod_only_with_a_permit_for_exactly_that() {
    let mut observed = settled();
    // A pod whose container is not running needs no permit.
    assert_eq!(authorization(&observed), Authorization::NotNeeded);
    observed.pod.as_mut().unwrap().status = Some(serde_json::from_value(running_status()).unwrap());
    assert_eq!(authorization(&observed), Authorization::Missing);

    let seconds = |seconds: i64| {
        let time = k8s_openapi::jiff::Timestamp::from_second(observed.now.as_second() + seconds).unwrap();
        k8s_openapi::apimachinery::pkg::apis::meta::v1::Time(time)
    };
    let permit = Permit {
        purpose: PermitPurpose::Change,
        node: "demo-v0".to_owned(),
        pod_uid: "pod-0".to_owned(),
        revision: revision::of_template(&changed_node().spec.template).unwrap(),
        expires_at: seconds(60),
        deadline_at: seconds(360),
    };
    let with = |permit: Permit| {
        let mut observed = observed.clone();
        let status = crate::api::NetworkStatus { permit: Some(permit), ..Default::default() };
        observed.network.as_mut().unwrap().status = Some(status);
        authorization(&observed)
    };
    assert_eq!(with(permit.clone()), Authorization::Granted(permit.clone()));
    for other in [
        Permit { node: "demo-v1".to_owned(), ..permit.clone() },
        Permit { pod_uid: "pod-1".to_owned(), ..permit.clone() },
        Permit { revision: "another".to_owned(), ..permit.clone() },
        Permit { expires_at: seconds(0), ..permit.clone() },
    ] {
        assert_eq!(with(other.clone()), Authorization::Missing, "{other:?}");
    }
}

fn running_status() -> serde_json::Value {
    json!({"phase": "Running", "containerStatuses": [container("node", &json!({"running": {}}))]})
}

#[test]
fn a_new_default_image_does_not_restart_a_node_without_an_explicit_image() {
    let mut unnamed = node(0);
    unnamed.spec.template.image = ImageSpec::default();
    let plan = plan(&unnamed, &settled(), &node_builder::parse_image("localhost/bizra:next")).unwrap();
    assert_eq!((targets(&plan), plan.up_to_date), (Vec::new(), Some(true)));
}

#[test]
fn removing_the_image_reverts_to_the_default_recorded_on_the_pod() {
    let mut unnamed = node(0);
    unnamed.spec.template.image = ImageSpec::default();
    let mut observed = settled();
    let pod = observed.pod.take();
    let created: Pod = written(&plan(&unnamed, &observed, &default_image()).unwrap().steps[0].write);
    assert_eq!(created.annotations()[labels::DEFAULT_IMAGE], "localhost/bizra:dev");
    observed.pod = pod;
    let annotations = observed.pod.as_mut().unwrap().annotations_mut();
    annotations.insert(labels::DEFAULT_IMAGE.to_owned(), "localhost/bizra:former".to_owned());
    assert_eq!(plan(&unnamed, &observed, &default_image()).unwrap().up_to_date, Some(false));
}

#[test]
fn a_terminated_pod_is_replaced_but_a_terminating_one_is_awaited() {
    let mut observed = settled();
    let phase = |phase: &str| serde_json::from_value(json!({"phase": phase})).unwrap();
    observed.pod.as_mut().unwrap().status = Some(phase("Failed"));
    let plan = plan_of(&observed);
    assert_eq!(targets(&plan), ["delete Pod default/demo-v0"]);
    let Write::Delete { uid, .. } = &plan.steps[0].write else { panic!("no delete") };
    assert_eq!(uid, "pod-0");
    observed.pod = observed.pod.map(deleting);
    assert_eq!(targets(&plan_of(&observed)), Vec::<String>::new());
}

#[test]
fn new_documents_touch_the_pod() {
    let mut observed = settled();
    let reports: Vec<_> = (1..=4).map(|seed| report(seed, "demo-1", None)).collect();
    observed.genesis = Some(genesis_map(&reports));
    // One patch covers the genesis and the certificate, because the pod waits for both.
    let planned = targets(&plan_of(&observed));
    assert_eq!(planned, ["patch PersistentVolumeClaim default/demo-v0-data"]);
    let certificate = [(config_map::certificate_key("demo-v0"), "certificate".to_owned())];
    observed.certificates = Some(ConfigMap { data: Some(certificate.into()), ..ConfigMap::default() }.into());
    let planned = targets(&plan_of(&observed));
    assert_eq!(planned, ["patch PersistentVolumeClaim default/demo-v0-data", "patch Pod default/demo-v0"]);
}

#[test]
fn objects_created_after_the_genesis_need_no_second_write() {
    let mut observed = node_observed();
    let reports: Vec<_> = (1..=4).map(|seed| report(seed, "demo-1", None)).collect();
    observed.genesis = Some(genesis_map(&reports));
    let certificate = [(config_map::certificate_key("demo-v0"), "certificate".to_owned())];
    observed.certificates = Some(ConfigMap { data: Some(certificate.into()), ..ConfigMap::default() }.into());
    let mut claim: PersistentVolumeClaim = written(&plan_of(&observed).steps[0].write);
    claim.metadata.uid = Some("volume-0".to_owned());
    observed.claim = Some(claim);
    let plan = plan_of(&observed);
    observed.config = Some(written(&plan.steps[0].write));
    observed.pod = Some(written(&plan.steps[1].write));
    assert_eq!(targets(&plan_of(&observed)), Vec::<String>::new());
}

#[test]
fn irreversible_steps_need_live_reads() {
    let needs =
        |node: &BizraNode, observed: &Observed| plan(node, observed, &default_image()).unwrap().needs_live_reads(node);
    let mut observed = node_observed();
    assert!(needs(&node(0), &observed), "a volume");
    observed.claim = Some(claim_of(0));
    assert!(!needs(&node(0), &observed), "a configuration and a pod");
    let mut started = node(0);
    started.status = Some(BizraNodeStatus { public_key: Some("11".repeat(32)), ..Default::default() });
    assert!(needs(&started, &observed), "another pod for a node that may have been deleted");
    let mut repaired = node(0);
    let repair = json!({
        "cause": "DatabaseCorrupt", "action": "Resync", "podUid": "pod-0", "orderedAt": "2026-01-01T00:00:00Z", "attempt": 1,
    });
    let repair = Some(serde_json::from_value(repair).unwrap());
    repaired.status = Some(BizraNodeStatus { repair, ..Default::default() });
    assert!(needs(&repaired, &observed), "a pod that may set its database aside");

    let mut observed = settled();
    assert!(!needs(&node(0), &observed));
    assert!(needs(&changed_node(), &observed), "an eviction that needs no permit");
    observed.pod.as_mut().unwrap().status = Some(serde_json::from_value(running_status()).unwrap());
    assert!(!needs(&changed_node(), &observed), "an eviction that has no permit");
    let bound = json!({"phase": "Bound", "capacity": {"storage": "10Gi"}});
    observed.claim.as_mut().unwrap().status = Some(serde_json::from_value(bound).unwrap());
    let mut growing = node(0);
    growing.spec.template.storage.size = "20Gi".to_owned();
    assert!(needs(&growing, &observed), "a volume that grows");
}

#[test]
fn a_volume_of_another_chain_is_refused() {
    let mut observed = node_observed();
    observed.network = Some(network("demo-2"));
    observed.claim = Some(claim_of(0));
    let plan_ = plan_of(&observed);
    assert_eq!((targets(&plan_), blocker(&plan_)), (Vec::new(), "DataFromAnotherChain"));

    let mut observed = node_observed();
    observed.genesis = Some(genesis_map(&(1..=4).map(|seed| report(seed, "demo-1", None)).collect::<Vec<_>>()));
    let mut claim = claim_of(0);
    claim.metadata.annotations.get_or_insert_default().insert(labels::GENESIS_HASH.to_owned(), "a".repeat(64));
    observed.claim = Some(claim);
    let plan_ = plan_of(&observed);
    assert_eq!((targets(&plan_), blocker(&plan_)), (Vec::new(), "DataFromAnotherChain"));
}

#[test]
fn foreign_objects_are_left_alone() {
    let mut observed = node_observed();
    let mut claim = claim_of(0);
    claim.metadata.labels = None;
    observed.claim = Some(claim);
    let plan_ = plan_of(&observed);
    assert_eq!((targets(&plan_), blocker(&plan_)), (Vec::new(), "NameTaken"));
    assert!(!format!("{:?}", plan_.blocker).contains("rename"), "Kubernetes cannot rename an object");

    let mut observed = settled();
    observed.pod.as_mut().unwrap().metadata.owner_references = None;
    assert_eq!(targets(&plan_of(&observed)), ["patch Pod default/demo-v0"], "its own pod is adopted");
    observed.pod.as_mut().unwrap().metadata.labels = None;
    assert_eq!(blocker(&plan_of(&observed)), "NameTaken");
    let mut observed = settled();
    observed.pod.as_mut().unwrap().metadata.owner_references.as_mut().unwrap()[0].uid = "node-before".to_owned();
    assert_eq!(blocker(&plan_of(&observed)), "FormerTerminating");
}

#[test]
fn without_its_network_a_node_runs_unchanged_and_creates_no_volume() {
    let mut observed = settled();
    observed.network = None;
    let plan_ = plan_of(&observed);
    assert_eq!((targets(&plan_), blocker(&plan_)), (Vec::new(), ""));
    observed.pod = None;
    assert_eq!(targets(&plan_of(&observed)), ["create Pod default/demo-v0"]);
    observed.claim = None;
    let plan_ = plan_of(&observed);
    assert_eq!((targets(&plan_), blocker(&plan_)), (Vec::new(), "NetworkMissing"));
}

#[test]
fn nothing_is_created_for_a_terminating_network() {
    let mut observed = node_observed();
    observed.network = Some(deleting(network("demo-1")));
    let plan_ = plan_of(&observed);
    assert_eq!((targets(&plan_), blocker(&plan_)), (Vec::new(), "NetworkTerminating"));
}

#[test]
fn a_bound_volume_grows_and_never_shrinks() {
    let mut grown = node(0);
    let mut observed = settled();
    observed.claim.as_mut().unwrap().status = Some(serde_json::from_value(json!({"phase": "Bound"})).unwrap());
    grown.spec.template.storage.size = "20Gi".to_owned();
    let planned = targets(&plan(&grown, &observed, &default_image()).unwrap());
    assert_eq!(planned, ["patch PersistentVolumeClaim default/demo-v0-data"]);
    grown.spec.template.storage.size = "1Gi".to_owned();
    assert_eq!(targets(&plan(&grown, &observed, &default_image()).unwrap()), Vec::<String>::new());
}

#[test]
fn a_fresh_key_in_an_existing_chain_is_not_in_the_genesis() {
    let reports: Vec<_> = (1..=4).map(|seed| report(seed, "demo-1", None)).collect();
    let mut observed = settled();
    observed.genesis = Some(genesis_map(&reports));
    observed.pod = Some(pod_of(0, Some(&reports[0])));
    assert!(!plan_of(&observed).key_not_in_genesis);
    observed.pod = Some(pod_of(0, Some(&report(9, "demo-1", None))));
    assert!(plan_of(&observed).key_not_in_genesis);
}

#[test]
fn a_paused_node_is_evaluated_but_not_changed() {
    let mut observed = settled();
    let mut paused = changed_node();
    paused.spec.reconciliation = Reconciliation::Paused;
    let plan_ = plan(&paused, &observed, &default_image()).unwrap();
    assert_eq!((targets(&plan_), plan_.up_to_date, &plan_.eviction), (Vec::new(), Some(false), &None));
    let Some(Suspension::Paused(reason)) = plan_.suspension else { panic!("not paused") };
    assert!(reason.message.ends_with("changes that wait: 1"), "{}", reason.message);
    // A paused Network also pauses the node, but only if it controls the node.
    observed.pod = None;
    observed.network.as_mut().unwrap().spec.reconciliation = Reconciliation::Paused;
    assert_eq!(targets(&plan_of(&observed)), Vec::<String>::new());
    let mut foreign = node(0);
    foreign.metadata.owner_references = None;
    let created = targets(&plan(&foreign, &observed, &default_image()).unwrap());
    assert!(created.contains(&"create Pod default/demo-v0".to_owned()), "{created:?}");
}

#[test]
fn a_hibernated_network_has_no_pods_and_keeps_its_volumes() {
    let mut observed = settled();
    observed.network.as_mut().unwrap().spec.activity = Activity::Hibernated;
    assert_eq!(targets(&plan_of(&observed)), ["delete Pod default/demo-v0"]);
    observed.pod = observed.pod.map(deleting);
    assert_eq!(targets(&plan_of(&observed)), Vec::<String>::new());
    observed.pod = None;
    let plan_ = plan_of(&observed);
    assert_eq!((targets(&plan_), blocker(&plan_)), (Vec::new(), ""));
    assert!(matches!(plan_.suspension, Some(Suspension::Hibernated(reason)) if reason.code == "Hibernated"));
    observed.network.as_mut().unwrap().spec.activity = Activity::Running;
    assert_eq!(targets(&plan_of(&observed)), ["create Pod default/demo-v0"]);
}

#[test]
fn a_fence_is_written_into_the_configuration_and_restarts_nothing() {
    let mut observed = settled();
    let mut fenced = node(0);
    fenced.spec.signing = Signing::Fenced;
    let plan_ = plan(&fenced, &observed, &default_image()).unwrap();
    assert_eq!(targets(&plan_), ["apply ConfigMap default/demo-v0-config"]);
    assert_eq!((plan_.up_to_date, &plan_.eviction), (Some(true), &None));
    observed.config = Some(written(&plan_.steps[0].write));
    // The pod is patched to refresh its mounts only after the configuration is written.
    let plan_ = plan(&fenced, &observed, &default_image()).unwrap();
    assert_eq!((targets(&plan_), plan_.up_to_date), (vec!["patch Pod default/demo-v0".to_owned()], Some(true)));
    let unfenced = plan_of(&observed);
    assert_eq!(
        (targets(&unfenced)[0].as_str(), unfenced.up_to_date),
        ("apply ConfigMap default/demo-v0-config", Some(true))
    );
}

#[test]
fn a_validator_lists_full_nodes_as_peers_without_restarting() {
    let mut observed = settled();
    observed.followers = vec!["reader-0".to_owned()];
    let plan_ = plan_of(&observed);
    assert_eq!(targets(&plan_), ["apply ConfigMap default/demo-v0-config"]);
    assert_eq!((plan_.up_to_date, &plan_.eviction), (Some(true), &None));
    observed.config = Some(written(&plan_.steps[0].write));
    // The pod also stays up to date without the Network.
    let without = Observed { network: None, ..observed.clone() };
    assert_eq!((targets(&plan_of(&without)), plan_of(&without).up_to_date), (Vec::new(), Some(true)));
    // The pod is patched to refresh its mounts, unless it still waits for its certificate.
    assert_eq!(targets(&plan_of(&observed)), Vec::<String>::new());
    let certificate = [(config_map::certificate_key("demo-v0"), "certificate".to_owned())];
    observed.certificates = Some(ConfigMap { data: Some(certificate.into()), ..ConfigMap::default() }.into());
    let touched = |observed: &Observed| {
        let plan = plan_of(observed);
        let Some(Write::Merge { patch, .. }) = plan.steps.first().map(|step| &step.write) else { panic!("{plan:?}") };
        patch.pointer("/metadata/annotations").unwrap()[labels::DOCUMENTS].clone()
    };
    let with_one = touched(&observed);
    observed.followers.clear();
    observed.config = Some(written(&plan_of(&observed).steps[0].write));
    assert_ne!(touched(&observed), with_one);
}

#[test]
fn a_full_node_lists_validators_and_waits_for_a_peer_slot() {
    let mut follower = node(0);
    (follower.metadata.owner_references, follower.metadata.labels) = (None, None);
    let mut observed = node_observed();
    observed.claim = Some(claim_of(0));
    let mut followers: Vec<String> = (1..PEERS_MAX - 4).map(|number| format!("reader-{number}")).collect();
    followers.push("demo-v0".to_owned());
    observed.followers.clone_from(&followers);
    let plan_ = plan(&follower, &observed, &default_image()).unwrap();
    let config: ConfigMap = written(&plan_.steps[0].write);
    assert_eq!(config_map::reloaded_part(&config.data.unwrap()[config_map::FILE]), "");
    observed.followers.insert(0, "reader-0".to_owned());
    let plan_ = plan(&follower, &observed, &default_image()).unwrap();
    assert_eq!((targets(&plan_), blocker(&plan_)), (Vec::new(), "NetworkFull"));
    // Validators list no more peers than a node accepts.
    observed.followers.insert(0, "reader-000".to_owned());
    let config: ConfigMap = written(&plan_of(&observed).steps[0].write);
    assert_eq!(config.data.unwrap()[config_map::FILE].matches("[[peers]]").count(), PEERS_MAX - 1);
}

#[test]
fn a_full_volume_is_expanded_up_to_the_limit_although_its_node_has_stopped() {
    let mut growing = node(0);
    growing.spec.template.storage =
        serde_json::from_value(json!({"size": "10Gi", "autoGrow": {"limit": "11Gi"}})).unwrap();
    let mut observed = settled();
    let bound = json!({"phase": "Bound", "capacity": {"storage": "10Gi"}});
    observed.claim.as_mut().unwrap().status = Some(serde_json::from_value(bound).unwrap());
    let mut stopped = container("node", &json!({"waiting": {"reason": "CrashLoopBackOff"}}));
    stopped["lastState"] = json!({"terminated": {"exitCode": 18, "message": ""}});
    let status = json!({"phase": "Running", "containerStatuses": [stopped]});
    observed.pod.as_mut().unwrap().status = Some(serde_json::from_value(status).unwrap());
    let plan_ = plan(&growing, &observed, &default_image()).unwrap();
    let Write::Merge { patch, .. } = &plan_.steps[0].write else { panic!("{:?}", plan_.steps) };
    // A 20% increase would be 12Gi.
    assert_eq!(patch.pointer("/spec/resources/requests/storage"), Some(&json!("11264Mi")));
    assert!(patch["metadata"]["annotations"][labels::GROWN_AT].is_string());
    assert_eq!(plan_.healing.fault.unwrap().code, "VolumeFull");
    growing.spec.template.storage.auto_grow = None;
    let plan_ = plan(&growing, &observed, &default_image()).unwrap();
    assert_eq!(targets(&plan_), Vec::<String>::new());
    let fault = plan_.healing.fault.unwrap();
    assert!(fault.code == "VolumeFull" && fault.message.contains("storage.autoGrow"), "{fault:?}");
}

#[test]
fn a_node_that_rejects_transactions_for_lack_of_space_is_reported_with_the_remedies() {
    let mut observed = settled();
    let bound = json!({"phase": "Bound", "capacity": {"storage": "10Gi"}});
    observed.claim.as_mut().unwrap().status = Some(serde_json::from_value(bound).unwrap());
    let low = bizra_proto::v1::NodeStatus {
        volume_total_bytes: 10 << 30,
        volume_free_bytes: 2 << 30,
        volume_reserve_bytes: 3 << 30,
        volume_low: true,
        volume_seconds_until_full: Some(0),
        ..observed.reported.status().cloned().unwrap_or_default()
    };
    observed.reported = ReportedStatus::Status(low.into());
    let plan_ = plan_of(&observed);
    let volume = crate::controllers::bizra_node::report::status(&node(0), &observed, &plan_, None).volume.unwrap();
    assert_eq!((volume.reserve_bytes, volume.seconds_until_full), (Some(3 << 30), Some(0)));
    let fault = plan_.healing.fault.unwrap();
    assert!(fault.code == "VolumeLow" && fault.message.contains("retention.fit"), "{fault:?}");
}

#[test]
fn the_budget_label_follows_the_nodes_voting_power() {
    let full = |power: Option<&str>| {
        let mut node = node(0);
        (node.metadata.owner_references, node.metadata.labels) = (None, None);
        node.status = Some(BizraNodeStatus { power: power.map(str::to_owned), ..BizraNodeStatus::default() });
        node
    };
    let mut observed = node_observed();
    observed.claim = Some(claim_of(0));
    let first = plan(&full(None), &observed, &default_image()).unwrap();
    observed.config = Some(written(&first.steps[0].write));
    let mut pod: Pod = written(&first.steps[1].write);
    pod.metadata.uid = Some("pod-0".to_owned());
    observed.pod = Some(pod);
    let labeled = |observed: &Observed, power: Option<&str>| {
        let steps = plan(&full(power), observed, &default_image()).unwrap().steps;
        let patches = steps.into_iter().filter_map(|step| match step.write {
            Write::Merge { patch, .. } => Some(patch["metadata"]["labels"][labels::COMPONENT].as_str()?.to_owned()),
            _ => None,
        });
        patches.collect::<Vec<_>>()
    };
    assert_eq!(labeled(&observed, None), Vec::<String>::new());
    assert_eq!(labeled(&observed, Some("0")), Vec::<String>::new());
    assert_eq!(labeled(&observed, Some("1")), ["validator"]);
    let labels = observed.pod.as_mut().unwrap().metadata.labels.as_mut().unwrap();
    labels.insert(labels::COMPONENT.to_owned(), "validator".to_owned());
    assert_eq!(labeled(&observed, Some("1")), Vec::<String>::new());
    assert_eq!(labeled(&observed, Some("0")), [Component::FullNode.label()]);
}

#[test]
fn a_later_validator_and_the_full_nodes_list_each_other() {
    let mut joined = node(0);
    (joined.metadata.owner_references, joined.metadata.labels) = (None, None);
    let mut observed = node_observed();
    observed.claim = Some(claim_of(0));
    let names = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>();
    observed.followers = names(&["demo-v0", "fifth", "reader-0"]);
    let listed = |observed: &Observed| {
        let plan_ = plan(&joined, observed, &default_image()).unwrap();
        let config: ConfigMap = written(&plan_.steps[0].write);
        let file = config.data.unwrap().remove(config_map::FILE).unwrap();
        ["fifth", "reader-0"].map(|name| config_map::reloaded_part(&file).contains(&format!("name = \"{name}\"")))
    };
    assert_eq!(listed(&observed), [false, false]);
    observed.voters = names(&["fifth"]);
    assert_eq!(listed(&observed), [true, false], "the node itself does not vote");
    observed.voters = names(&["demo-v0", "fifth"]);
    assert_eq!(listed(&observed), [true, true]);
}

#[test]
fn a_replaced_validator_stops_being_a_peer_without_a_restart() {
    let mut observed = settled();
    observed.replaced = vec!["demo-v1".to_owned(), "demo-v3".to_owned()];
    observed.followers = vec!["demo-v1-r1".to_owned()];
    let plan_ = plan_of(&observed);
    let config: ConfigMap = written(&plan_.steps[0].write);
    let file: bizra_proto::configuration::Configuration =
        toml::from_str(&config.data.as_ref().unwrap()[config_map::FILE]).unwrap();
    assert_eq!(file.peers.iter().map(|peer| &peer.name).collect::<Vec<_>>(), ["demo-v2", "demo-v1-r1"]);
    assert_eq!(plan_.up_to_date, Some(true));
    assert_eq!(plan_of(&Observed { network: None, config: Some(config), ..observed }).up_to_date, Some(true));
}

/// Sets whether the Network has a quorum in sync, and whether it has granted the node a permit to replace its keys.
fn set_network_status(observed: &mut Observed, is_safe: bool, permitted: bool) {
    let time = |seconds: i64| {
        let time = k8s_openapi::jiff::Timestamp::from_second(observed.now.as_second() + seconds).unwrap();
        k8s_openapi::apimachinery::pkg::apis::meta::v1::Time(time)
    };
    let permit = Permit {
        purpose: PermitPurpose::NewKeys,
        node: "demo-v0".to_owned(),
        pod_uid: "pod-0".to_owned(),
        revision: String::new(),
        expires_at: time(60),
        deadline_at: time(360),
    };
    let safe = json!({
        "type": "QuorumSafe", "status": if is_safe { "True" } else { "False" }, "reason": "", "message": "",
        "lastTransitionTime": observed.now.to_string(),
    });
    let status = crate::api::NetworkStatus {
        conditions: vec![serde_json::from_value(safe).unwrap()],
        permit: permitted.then_some(permit),
        ..Default::default()
    };
    observed.network.as_mut().unwrap().status = Some(status);
}

/// Makes a plan and records its repair in the status.
fn plan_and_record(node: &mut BizraNode, observed: &Observed) -> Plan {
    let plan = plan(node, observed, &default_image()).unwrap();
    node.status.get_or_insert_default().repair.clone_from(&plan.healing.repair);
    plan
}

fn authorization_of(plan: &Plan) -> Option<&Authorization> {
    plan.eviction.as_ref().map(|(_, authorization)| authorization)
}

#[test]
fn a_validators_deleted_pvc_is_replaced_only_with_key_rotation_and_a_permit() {
    let mut observed = settled();
    observed.pod.as_mut().unwrap().status = Some(serde_json::from_value(running_status()).unwrap());
    observed.claim = observed.claim.map(deleting);
    set_network_status(&mut observed, true, false);
    let without = plan_of(&observed);
    assert_eq!((targets(&without), blocker(&without)), (Vec::new(), "VolumeTerminating"));
    assert_eq!((authorization_of(&without), &without.healing.repair), (None, &None), "no Validator can rotate the key");

    observed.key_rotator = Some("demo-v0".to_owned());
    let mut validator = node(0);
    let ordered = plan_and_record(&mut validator, &observed);
    let repair = ordered.healing.repair.clone().unwrap();
    assert_eq!((repair.cause, repair.action), (RepairCause::VolumeLost, RepairAction::NewVolume));
    assert_eq!(
        (authorization_of(&ordered), ordered.needs_live_reads(&node(0))),
        (None, true),
        "no eviction until the repair is read back"
    );
    assert_eq!(authorization_of(&plan_and_record(&mut validator, &observed)), Some(&Authorization::Missing));
    set_network_status(&mut observed, true, true);
    let granted = plan_and_record(&mut validator, &observed);
    assert!(
        matches!(authorization_of(&granted), Some(Authorization::Granted(permit)) if permit.purpose == PermitPurpose::NewKeys)
    );
    assert_eq!(
        (targets(&granted), granted.repair_to_execute.as_ref()),
        (Vec::new(), Some(&repair)),
        "evicted, never deleted"
    );

    // The PVC is removed, and the next one created, only after the kubelet has terminated the pod.
    observed.pod = observed.pod.map(deleting);
    let terminating = plan_and_record(&mut validator, &observed);
    assert_eq!((targets(&terminating), authorization_of(&terminating)), (Vec::new(), None));
    observed.pod = None;
    assert_eq!(targets(&plan_and_record(&mut validator, &observed)), Vec::<String>::new());
    observed.claim = None;
    let created = plan_and_record(&mut validator, &observed);
    assert_eq!(targets(&created), ["create PersistentVolumeClaim default/demo-v0-data"]);
    observed.claim = Some(claim_of(0));
    let pod: Pod = written(&plan_and_record(&mut validator, &observed).steps[0].write);
    assert_eq!(pod.annotations()[labels::REPAIR], "pod-0");
    let init = pod.spec.unwrap().init_containers.unwrap();
    assert!(init.iter().all(|container| !container.args.as_ref().unwrap().contains(&"--replace-refused".to_owned())));
}

#[test]
fn a_node_that_gained_power_since_its_last_status_is_not_repaired_as_a_full_node() {
    let mut observed = settled();
    observed.pod.as_mut().unwrap().status = Some(serde_json::from_value(running_status()).unwrap());
    observed.claim = observed.claim.map(deleting);
    observed.key_rotator = Some("demo-v0".to_owned());
    set_network_status(&mut observed, true, false);
    let mut planned = |power| {
        let polled = bizra_proto::v1::NodeStatus { power, total_power: 4, ..Default::default() };
        observed.reported = ReportedStatus::Status(Box::new(polled));
        let mut node = node(0);
        node.status = Some(BizraNodeStatus { power: Some("0".to_owned()), ..BizraNodeStatus::default() });
        plan_and_record(&mut node, &observed);
        plan_and_record(&mut node, &observed)
    };
    assert_eq!(targets(&planned(0)), ["delete Pod default/demo-v0"]);
    let voting = planned(1);
    assert_eq!((targets(&voting), authorization_of(&voting)), (Vec::new(), Some(&Authorization::Missing)));
}

#[test]
fn a_validators_lost_pvc_is_deleted_only_when_its_pod_is_gone_and_the_others_have_a_quorum() {
    let mut observed = settled();
    observed.key_rotator = Some("demo-v0".to_owned());
    observed.claim.as_mut().unwrap().status = Some(serde_json::from_value(json!({"phase": "Lost"})).unwrap());
    set_network_status(&mut observed, true, false);
    let mut validator = node(0);
    plan_and_record(&mut validator, &observed);
    let waiting = plan_and_record(&mut validator, &observed);
    assert_eq!((targets(&waiting), blocker(&waiting)), (Vec::new(), "VolumeLost"));
    set_network_status(&mut observed, false, false);
    assert_eq!(
        blocker(&plan_and_record(&mut validator, &observed)),
        "QuorumLost",
        "the keys are lost, and no quorum can rotate them"
    );
    observed.pod = None;
    let lost = plan_and_record(&mut validator, &observed);
    assert_eq!((targets(&lost), blocker(&lost)), (Vec::new(), "QuorumLost"));
    set_network_status(&mut observed, true, false);
    let plan_ = plan_and_record(&mut validator, &observed);
    assert_eq!(targets(&plan_), ["delete PersistentVolumeClaim default/demo-v0-data"]);
}

#[test]
fn refused_keys_are_replaced_in_place_only_when_the_node_reports_them() {
    let mut observed = settled();
    observed.key_rotator = Some("demo-v0".to_owned());
    set_network_status(&mut observed, true, true);
    let mut validator = node(0);
    observed.pod.as_mut().unwrap().status = Some(serde_json::from_value(running_status()).unwrap());
    assert_eq!(plan_and_record(&mut validator, &observed).healing.repair, None, "the node is running but unresponsive");

    let message = r#"{"reason":"SigningRecordRefused","message":"the record is missing"}"#;
    let mut stopped = container("node", &json!({"waiting": {"reason": "CrashLoopBackOff"}}));
    stopped["lastState"] = json!({"terminated": {"exitCode": 14, "message": message}});
    let status = json!({"phase": "Running", "containerStatuses": [stopped]});
    observed.pod.as_mut().unwrap().status = Some(serde_json::from_value(status).unwrap());
    let without_rotator = Observed { key_rotator: None, ..observed.clone() };
    assert_eq!(plan_of(&without_rotator).healing.repair, None, "no Validator can rotate the key");
    let repair = plan_and_record(&mut validator, &observed).healing.repair.unwrap();
    assert_eq!((repair.cause, repair.action), (RepairCause::KeyRefused, RepairAction::NewKeys));
    let unsafe_ = {
        let mut observed = observed.clone();
        set_network_status(&mut observed, false, false);
        observed
    };
    assert_eq!(blocker(&plan(&validator, &unsafe_, &default_image()).unwrap()), "QuorumLost");
    let granted = plan_and_record(&mut validator, &observed);
    assert!(matches!(authorization_of(&granted), Some(Authorization::Granted(_))), "{granted:?}");
    assert_eq!(targets(&granted), Vec::<String>::new(), "the PVC is kept");

    observed.pod = None;
    let pod: Pod = written(&plan_and_record(&mut validator, &observed).steps[0].write);
    let init = pod.spec.unwrap().init_containers.unwrap();
    let arguments = init[0].args.as_ref().unwrap();
    assert_eq!(arguments[arguments.len() - 2..], ["--replace-refused", "pod-0"]);
}

#[test]
fn a_replaced_validator_has_no_pod_and_keeps_its_volume() {
    let mut observed = settled();
    observed.replaced_by = Some("demo-v0-r1".to_owned());
    assert_eq!(targets(&plan_of(&observed)), ["delete Pod default/demo-v0"]);
    observed.pod = observed.pod.map(deleting);
    assert_eq!(targets(&plan_of(&observed)), Vec::<String>::new());
    observed.pod = None;
    let plan_ = plan_of(&observed);
    assert_eq!((targets(&plan_), blocker(&plan_)), (Vec::new(), ""));
    assert!(matches!(plan_.suspension, Some(Suspension::Replaced(_))));
    let status = super::super::report::status(&node(0), &observed, &plan_, None);
    assert!(is_true(&status.conditions, condition::REPLACED));
    let mut replaced = node(0);
    replaced.status = Some(BizraNodeStatus { power: Some("1".to_owned()), ..status });
    assert!(quorum::is_replaced(&replaced));
}

#[test]
fn a_rotated_key_is_as_valid_as_a_genesis_key() {
    let reports: Vec<_> = (1..=4).map(|seed| report(seed, "demo-1", None)).collect();
    let mut observed = settled();
    observed.genesis = Some(genesis_map(&reports));
    observed.pod = Some(pod_of(0, Some(&report(9, "demo-1", None))));
    let with_power = |power| bizra_proto::v1::NodeStatus { power, total_power: 4, ..Default::default() };
    observed.reported = ReportedStatus::Status(Box::new(with_power(0)));
    assert!(plan_of(&observed).key_not_in_genesis);
    observed.reported = ReportedStatus::Status(Box::new(with_power(1)));
    assert!(!plan_of(&observed).key_not_in_genesis);
}

#[test]
fn a_full_node_gets_its_volume_once_the_genesis_exists() {
    let (mut follower, mut observed) = (node(7), node_observed());
    (follower.metadata.owner_references, follower.metadata.labels) = (None, None);
    let early = plan(&follower, &observed, &default_image()).unwrap();
    assert_eq!((early.steps.len(), blocker(&early)), (0, "WaitingForGenesis"));
    observed.genesis = Some(genesis_map(&(1..=4).map(|seed| report(seed, "demo-1", None)).collect::<Vec<_>>()));
    let claim: PersistentVolumeClaim = written(&plan(&follower, &observed, &default_image()).unwrap().steps[0].write);
    assert!(claim.labels().contains_key(labels::GENESIS_HASH));
}

#[test]
fn a_pod_is_not_evicted_at_the_version_that_it_had_before_a_patch() {
    let mut observed = settled();
    assert!(!plan(&changed_node(), &observed, &default_image()).unwrap().outdates_eviction());
    let certificate = [(config_map::certificate_key("demo-v0"), "certificate".to_owned())];
    observed.certificates = Some(ConfigMap { data: Some(certificate.into()), ..ConfigMap::default() }.into());
    assert!(plan(&changed_node(), &observed, &default_image()).unwrap().outdates_eviction());
}

#[test]
fn only_a_pvc_that_never_had_a_volume_is_recreated_when_the_class_is_corrected() {
    let planned = |class: Option<&str>, observed: &Observed| {
        let mut node = node(0);
        node.spec.template.storage.class_name = class.map(str::to_owned);
        plan(&node, observed, &default_image()).unwrap()
    };
    let deletions = |class: Option<&str>, change: fn(&mut PersistentVolumeClaim)| {
        let mut claim: PersistentVolumeClaim = written(&planned(Some("typo"), &node_observed()).steps[0].write);
        claim.status = serde_json::from_value(json!({"phase": "Pending"})).unwrap();
        change(&mut claim);
        let plan = planned(class, &Observed { claim: Some(claim), ..settled() });
        plan.steps.iter().filter(|step| step.write.removes()).count()
    };
    assert_eq!([Some("fast"), None, Some("typo")].map(|class| deletions(class, |_| {})), [2, 2, 0]);
    assert_eq!(deletions(Some("fast"), |claim| claim.metadata.annotations = None), 2, "from an earlier release");
    assert_eq!(deletions(Some("fast"), |claim| claim.spec.as_mut().unwrap().volume_name = Some("pv".to_owned())), 0);
    let mutated = deletions(Some("typo"), |claim| claim.spec.as_mut().unwrap().storage_class_name = None);
    assert_eq!(mutated, 0, "a webhook that changes the class causes no loop");
}
