//! Routine operations that once halted a chain: cluster upgrades, recreated and restored Networks, and a lost quorum.

use std::time::Duration;

use anyhow::Result;
use bizra_e2e::{
    hosts::Cordon,
    owned::OwnedValidator,
    scenario::{Scenario, small_network},
    testbed::{NETWORK, Testbed, VALIDATORS},
};
use bizra_operator::{
    api::{BizraNode, Network, Validator},
    resources::names,
};
use bizra_test_support::limits::time_limit;
use k8s_openapi::api::core::v1::{Node, PersistentVolume, PersistentVolumeClaim, Pod, ResourceQuota};
use kube::{
    Api, ResourceExt as _,
    api::{DeleteParams, EvictParams, ListParams, ObjectMeta, Patch, PatchParams, PostParams},
};
use serde_json::{Value, json};

use crate::{changes::drain, restart::restart_chain};

/// Time for the grace periods, a new volume, a database from peers, and two epochs.
const REPLACEMENT_SECONDS: u64 = 180;
/// The longest acceptable time without a block, on idle cores.
const GAP_MAX: Duration = Duration::from_secs(3);

async fn patch<K>(api: &Api<K>, name: &str, patch: Value) -> Result<()>
where
    K: Clone + serde::de::DeserializeOwned + std::fmt::Debug,
{
    api.patch(name, &PatchParams::default(), &Patch::Merge(patch)).await?;
    Ok(())
}

/// Starts a network under load whose validators are replaced ten seconds after their hosts are lost.
async fn start(name: &str, epoch_blocks: u64) -> Result<Testbed> {
    let testbed = Testbed::start(name, |network| {
        network["spec"]["genesis"]["parameters"] = json!({"epochBlocks": epoch_blocks});
        network["spec"]["hostGraceSeconds"] = json!(10);
    })
    .await?;
    for name in VALIDATORS {
        OwnedValidator::named(name).wait_active(&testbed.scenario, 60).await?;
    }
    Ok(testbed)
}

/// Returns the name of the node's `PersistentVolume`, which from now on outlives its PVC.
async fn retain_volume(scenario: &Scenario, node: &str) -> Result<String> {
    let claim = scenario.api::<PersistentVolumeClaim>().get(&names::claim(node)).await?;
    let name = claim.spec.unwrap().volume_name.unwrap();
    let volumes = Api::<PersistentVolume>::all(scenario.client.clone());
    patch(&volumes, &name, json!({"spec": {"persistentVolumeReclaimPolicy": "Retain"}})).await?;
    Ok(name)
}

/// Waits until both the node's PVC and the volume are bound.
async fn wait_bound(scenario: &Scenario, node: &str, volume: &str) -> Result<()> {
    let volumes = Api::<PersistentVolume>::all(scenario.client.clone());
    let is_bound = || async {
        let claim = scenario.api::<PersistentVolumeClaim>().get(&names::claim(node)).await?;
        let phases = [volumes.get(volume).await?.status.unwrap().phase, claim.status.unwrap().phase];
        let are_bound = phases.iter().all(|phase| phase.as_deref() == Some("Bound"));
        Ok(if are_bound { Ok(()) } else { Err(format!("{phases:?}")) })
    };
    scenario.wait("the PVC is bound again", 60, is_bound).await
}

/// Ties the node's volume to a host that does not exist, as when a provider deletes a host with its local disks. The
/// node's pod is recreated and stays unschedulable.
async fn strand(scenario: &Scenario, node: &str) -> Result<()> {
    let (volumes, nodes) = (Api::<PersistentVolume>::all(scenario.client.clone()), scenario.api::<BizraNode>());
    // A volume's affinity is immutable, so it is recreated. The operator must not see the PVC without it.
    patch(&nodes, node, json!({"spec": {"reconciliation": "Paused"}})).await?;
    let name = retain_volume(scenario, node).await?;
    let mut volume = volumes.get(&name).await?;
    volumes.delete(&name, &DeleteParams::default()).await?;
    let gone = || async {
        drop(patch(&volumes, &name, json!({"metadata": {"finalizers": null}})).await);
        Ok(volumes.get_opt(&name).await?.map_or(Ok(()), |_| Err("it still exists".to_owned())))
    };
    scenario.wait("the volume is deleted", 30, gone).await?;
    let host = json!({"key": "kubernetes.io/hostname", "operator": "In", "values": ["deleted"]});
    let affinity = json!({"required": {"nodeSelectorTerms": [{"matchExpressions": [host]}]}});
    volume.spec.as_mut().unwrap().node_affinity = serde_json::from_value(affinity).unwrap();
    volume.metadata = ObjectMeta { name: Some(name), ..ObjectMeta::default() };
    volumes.create(&PostParams::default(), &volume).await?;
    wait_bound(scenario, node, &volume.name_any()).await?;
    drop(scenario.api::<Pod>().delete(node, &DeleteParams::default()).await);
    patch(&nodes, node, json!({"spec": {"reconciliation": "Active"}})).await
}

/// Waits until every validator votes with the key of its current node, and returns these nodes.
async fn active_nodes(scenario: &Scenario) -> Result<Vec<String>> {
    let mut nodes = Vec::new();
    for validator in VALIDATORS.map(OwnedValidator::named) {
        validator.wait_active(scenario, REPLACEMENT_SECONDS).await?;
        nodes.push(validator.node(scenario).await?);
    }
    scenario.wait_ready(NETWORK, 60).await?;
    Ok(nodes)
}

async fn hosts(scenario: &Scenario) -> Result<Vec<String>> {
    let hosts = Api::<Node>::all(scenario.client.clone()).list(&ListParams::default()).await?;
    Ok(hosts.iter().map(kube::ResourceExt::name_any).collect())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "replaces every validator; make test-all runs it"]
async fn a_cluster_upgrade_that_deletes_every_host_with_its_disks_keeps_the_chain_running() -> Result<()> {
    let mut testbed = start("hosts-replaced", 32).await?;
    testbed.monitor.begin();
    // Like a provider, the test waits for nothing but the disruption budget.
    for host in hosts(&testbed.scenario).await? {
        let (cordon, on_host) = (Cordon::of(&host), ListParams::default().fields(&format!("spec.nodeName={host}")));
        let pods = testbed.scenario.api::<Pod>().list(&on_host).await?;
        let (drained, outcome) = drain(&host, 600).await;
        assert_eq!(outcome, Ok(()), "{host}");
        for pod in pods {
            strand(&testbed.scenario, &pod.name_any()).await?;
        }
        drop((cordon, drained));
        for node in testbed.scenario.names::<BizraNode>().await? {
            if testbed.monitor.sample(&node).is_none() {
                testbed.monitor.watch(&testbed.scenario, &node);
            }
        }
    }
    let stall = testbed.monitor.stall().confirmed;
    let nodes = active_nodes(&testbed.scenario).await?;
    assert!(nodes.iter().all(|node| !VALIDATORS.contains(&node.as_str())), "{nodes:?}");
    let blocks = testbed.scenario.blocks(&nodes[0], 1, testbed.scenario.height(&nodes[0]).await?).await?;
    let gap = blocks.windows(2).map(|pair| pair[1].time.saturating_sub(pair[0].time)).max().unwrap();
    println!("all hosts replaced: longest without a block {gap:?} by block times, {stall:?} by wall clock");
    assert!(gap <= time_limit(GAP_MAX) && testbed.monitor.conflicts() == 0, "{gap:?}");
    testbed.scenario.remove().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes; make test-all runs it"]
async fn a_ready_replacement_without_power_does_not_allow_an_eviction() -> Result<()> {
    let testbed = start("budget-window", 65_536).await?;
    let scenario = &testbed.scenario;
    strand(scenario, "demo-v0").await?;

    // A fee that exceeds the owner's balance holds back the rotation.
    let nodes = scenario.api::<BizraNode>();
    let exists = || async { Ok(nodes.get_opt("demo-v0-r1").await?.map(drop).ok_or_else(|| "not yet".to_owned())) };
    scenario.wait("the replacement is created", REPLACEMENT_SECONDS, exists).await?;
    patch(&scenario.api::<Validator>(), "demo-v0", json!({"spec": {"fee": "1000"}})).await?;

    scenario.wait_node_ready("demo-v0-r1", REPLACEMENT_SECONDS).await?;
    scenario.wait_height("demo-v0-r1", testbed.monitor.head() + 50, 60).await?;
    let refused = scenario.api::<Pod>().evict("demo-v1", &EvictParams::default()).await.unwrap_err();
    assert!(refused.to_string().contains("disruption budget"), "{refused}");
    scenario.remove().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes; make test-all runs it"]
async fn a_network_with_two_replaced_validators_continues_when_it_is_applied_again_or_adopts_its_objects() -> Result<()>
{
    let testbed = start("applied-again", 32).await?;
    let (scenario, networks) = (&testbed.scenario, testbed.scenario.api::<Network>());
    for name in ["demo-v0", "demo-v1"] {
        strand(scenario, name).await?;
        OwnedValidator::named(name).wait_replacement(scenario, name, REPLACEMENT_SECONDS).await?;
        active_nodes(scenario).await?;
    }
    let network = Network::new(NETWORK, networks.get(NETWORK).await?.spec);
    let keys = async || {
        let validators = scenario.api::<Validator>().list(&ListParams::default()).await.unwrap();
        validators.into_iter().map(|validator| validator.status.unwrap().public_key).collect::<Vec<_>>()
    };
    let before = (active_nodes(scenario).await?, keys().await);
    for keeps_objects in [false, true] {
        let height = scenario.height("demo-v2").await?;
        if keeps_objects {
            networks.delete(NETWORK, &DeleteParams::orphan()).await?;
            let gone =
                || async { Ok(networks.get_opt(NETWORK).await?.map_or(Ok(()), |_| Err("it exists".to_owned()))) };
            scenario.wait("the Network is gone", 60, gone).await?;
        } else {
            scenario.wait_deleted(NETWORK).await?;
        }
        networks.create(&PostParams::default(), &network).await?;
        scenario.wait_ready(NETWORK, 120).await?;
        scenario.wait_height("demo-v0-r1", height + 20, 60).await?;
        assert_eq!((active_nodes(scenario).await?, keys().await), before);
    }
    scenario.remove().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes; make test-all runs it"]
async fn a_spec_change_restores_a_quorum_that_a_quota_keeps_down() -> Result<()> {
    let scenario = Scenario::start("quota").await?;
    let mut network = small_network("quota-1")?;
    scenario.apply(&network).await?;
    scenario.wait_ready(NETWORK, 120).await?;
    let quota = json!({"metadata": {"name": "cpu"}, "spec": {"hard": {"limits.cpu": "100"}}});
    scenario.api::<ResourceQuota>().create(&PostParams::default(), &serde_json::from_value(quota).unwrap()).await?;
    let is_enforced = || async {
        let status = scenario.api::<ResourceQuota>().get("cpu").await?.status;
        Ok(status.and_then(|status| status.used).map(drop).ok_or_else(|| "no usage yet".to_owned()))
    };
    scenario.wait("the quota is enforced", 60, is_enforced).await?;
    for name in &VALIDATORS[..3] {
        scenario.api::<Pod>().delete(name, &DeleteParams::default()).await?;
    }
    let message = scenario.wait_condition(NETWORK, "Stalled", "WriteRefused", 60).await?;
    assert!(message.contains("limits.cpu") && message.contains("change the spec"), "{message}");
    let height = scenario.height("demo-v3").await?;
    network["spec"]["resources"]["limits"]["cpu"] = json!("1");
    scenario.apply(&network).await?;
    scenario.wait_height("demo-v0", height + 20, 90).await?;
    scenario.wait_condition(NETWORK, "UpToDate", "RevisionCurrent", 120).await?;
    scenario.remove().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "waits for more than two minutes; make test-all runs it"]
async fn validators_that_are_slow_to_start_after_hibernation_get_no_untested_image() -> Result<()> {
    let scenario = Scenario::start("slow-start").await?;
    scenario.apply(&small_network("slow-start-1")?).await?;
    scenario.wait_ready(NETWORK, 120).await?;
    let (networks, height) = (scenario.api::<Network>(), scenario.height("demo-v3").await?);
    patch(&networks, NETWORK, json!({"spec": {"activity": "Hibernated"}})).await?;
    scenario.wait_condition(NETWORK, "Hibernated", "Hibernated", 60).await?;
    let cordons: Vec<Cordon> = hosts(&scenario).await?.iter().map(|host| Cordon::of(host)).collect();
    patch(&networks, NETWORK, json!({"spec": {"activity": "Running", "image": {"tag": "untested"}}})).await?;
    // The operator treats a pod as starting for two minutes.
    tokio::time::sleep(Duration::from_secs(150)).await;
    let nodes = scenario.api::<BizraNode>().list(&ListParams::default()).await?;
    assert!(nodes.iter().all(|node| node.spec.template.image.tag.as_deref() != Some("untested")));
    drop(cordons);
    scenario.wait_height("demo-v3", height + 20, 90).await?;
    scenario.remove().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes; make test-all runs it"]
async fn a_network_whose_volumes_all_have_new_pvcs_is_restored_by_the_commands_of_the_manual() -> Result<()> {
    let scenario = Scenario::start("restore").await?;
    let network = small_network("restore-1")?;
    scenario.apply(&network).await?;
    scenario.wait_ready(NETWORK, 120).await?;
    scenario.wait_height("demo-v0", 20, 60).await?;
    let hash = scenario.block_hash("demo-v0", 20).await?;
    scenario.wait_deleted(NETWORK).await?;

    let (claims, volumes) =
        (scenario.api::<PersistentVolumeClaim>(), Api::<PersistentVolume>::all(scenario.client.clone()));
    for node in VALIDATORS {
        let (volume, name) = (retain_volume(&scenario, node).await?, names::claim(node));
        let mut claim = claims.get(&name).await?;
        claims.delete(&name, &DeleteParams::default()).await?;
        let gone = || async { Ok(claims.get_opt(&name).await?.map_or(Ok(()), |_| Err("it exists".to_owned()))) };
        scenario.wait("the PVC is gone", 60, gone).await?;
        (claim.metadata.uid, claim.metadata.resource_version, claim.status) = (None, None, None);
        claim.annotations_mut().retain(|key, _| !key.contains("kubernetes.io/"));
        patch(&volumes, &volume, json!({"spec": {"claimRef": {"uid": null, "resourceVersion": null}}})).await?;
        claims.create(&PostParams::default(), &claim).await?;

        // The provisioner would delete a volume that is still `Released`.
        wait_bound(&scenario, node, &volume).await?;
        patch(&volumes, &volume, json!({"spec": {"persistentVolumeReclaimPolicy": "Delete"}})).await?;
    }
    scenario.apply(&network).await?;
    let message = scenario.wait_condition(NETWORK, "Stalled", "QuorumLost", 120).await?;
    assert!(message.contains("kubectl bizra recover demo"), "{message}");

    restart_chain(&scenario);
    for node in active_nodes(&scenario).await? {
        scenario.wait_height(&node, 60, 60).await?;
        assert_eq!(scenario.block_hash(&node, 20).await?, hash, "{node}");
    }
    scenario.remove().await
}
