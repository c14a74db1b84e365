//! Tests which objects outlive the deletion of a Network, and which Networks may reuse them.

use bizra_operator::{
    api::{BizraNode, Network, StorageSpec, condition},
    resources::{claim, labels},
};
use bizra_test_kubernetes::{
    cluster::OPERATOR_NAMESPACE,
    scenario::{Scenario, eventually},
};
use k8s_openapi::api::{
    core::v1::{ConfigMap, PersistentVolumeClaim, Pod, Secret, Service},
    events::v1::Event,
};
use kube::{
    Api, Resource, ResourceExt,
    api::{DeleteParams, ListParams, ObjectMeta, PostParams},
};
use serde_json::json;

use crate::backup::change;

async fn gone<K>(scenario: &Scenario, what: &str)
where
    K: Resource<Scope = k8s_openapi::NamespaceResourceScope, DynamicType = ()>
        + Clone
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
    eventually(what, || async {
        let left = scenario.api::<K>().list(&ListParams::default()).await.unwrap().items;
        if left.is_empty() {
            Ok(())
        } else {
            Err(left.iter().map(|object| object.meta().name.clone().unwrap()).collect::<Vec<_>>().join(", "))
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recreated_network_continues_its_chain_and_another_chain_is_rejected() {
    let scenario = Scenario::new("retention").await;
    let _simulation = scenario.simulation();
    let _operator = scenario.operator();
    let spec = json!({"chainId": "demo-1"});
    scenario.create_network("demo", spec.clone()).await;
    scenario.wait_for_condition("demo", condition::READY, "True", None).await;
    let genesis = scenario.genesis("demo").await;
    let networks = scenario.api::<Network>();

    networks.delete("demo", &DeleteParams::background()).await.unwrap();
    gone::<Network>(&scenario, "the Network is gone").await;
    gone::<BizraNode>(&scenario, "the BizraNodes are gone").await;
    gone::<Pod>(&scenario, "the pods are gone").await;
    gone::<Service>(&scenario, "the Services are gone").await;
    assert_eq!(scenario.genesis("demo").await, genesis, "the genesis is retained");
    let claims = scenario.api::<PersistentVolumeClaim>().list(&ListParams::default()).await.unwrap().items;
    assert_eq!(claims.len(), 4, "the volumes are retained");

    // A Network with another chain ID, or with other genesis accounts, cannot use the data.
    scenario.create_network("demo", json!({"chainId": "demo-2"})).await;
    let refused = scenario.wait_for_condition("demo", condition::STALLED, "True", Some("DataFromAnotherChain")).await;
    assert_eq!(refused.status.unwrap().validators.ready, 0);
    networks.delete("demo", &DeleteParams::background()).await.unwrap();
    gone::<Network>(&scenario, "the second Network is gone").await;
    let account = json!({"address": "ab".repeat(32), "balance": "1"});
    scenario.create_network("demo", json!({"chainId": "demo-1", "genesis": {"accounts": [account]}})).await;
    scenario.wait_for_condition("demo", condition::STALLED, "True", Some("DataFromAnotherChain")).await;
    networks.delete("demo", &DeleteParams::background()).await.unwrap();
    gone::<Network>(&scenario, "the third Network is gone").await;
    gone::<Pod>(&scenario, "no pods").await;

    scenario.create_network("demo", spec.clone()).await;
    scenario.wait_for_condition("demo", condition::READY, "True", None).await;
    assert_eq!(scenario.genesis("demo").await, genesis);
    let again = scenario.api::<PersistentVolumeClaim>().list(&ListParams::default()).await.unwrap().items;
    let uids = |claims: &[PersistentVolumeClaim]| claims.iter().map(ResourceExt::uid).collect::<Vec<_>>();
    assert_eq!(uids(&again), uids(&claims));

    // A lost genesis is not regenerated.
    networks.delete("demo", &DeleteParams::background()).await.unwrap();
    gone::<Pod>(&scenario, "the pods are gone again").await;
    scenario.api::<ConfigMap>().delete("demo-genesis", &DeleteParams::default()).await.unwrap();
    scenario.create_network("demo", spec).await;
    scenario.wait_for_condition("demo", condition::STALLED, "True", Some("GenesisLost")).await;
    assert!(scenario.api::<ConfigMap>().get_opt("demo-genesis").await.unwrap().is_none());
}

#[tokio::test(flavor = "multi_thread")]
async fn deleting_a_mistaken_network_with_its_data_keeps_the_data_of_the_previous_chain() {
    let scenario = Scenario::new("mistaken").await;
    let _simulation = scenario.simulation();
    let _operator = scenario.operator();
    let (networks, claims) = (scenario.api::<Network>(), scenario.api::<PersistentVolumeClaim>());
    let uids = || async {
        let claims = claims.list(&ListParams::default()).await.unwrap().items;
        claims.iter().map(ResourceExt::uid).collect::<Vec<_>>()
    };
    let spec = json!({"chainId": "demo-1"});
    scenario.create_network("demo", spec.clone()).await;
    scenario.wait_for_condition("demo", condition::READY, "True", None).await;
    let (genesis, volumes) = (scenario.genesis("demo").await, uids().await);
    networks.delete("demo", &DeleteParams::background()).await.unwrap();
    gone::<Network>(&scenario, "the Network is gone").await;
    gone::<BizraNode>(&scenario, "the BizraNodes are gone").await;
    gone::<Pod>(&scenario, "the pods are gone").await;

    // This Network is stalled from the start. It owns no data, so it has no finalizer.
    let mistaken = json!({"chainId": "demo-2", "deletionPolicy": "Delete", "validators": 7});
    scenario.create_network("demo", mistaken.clone()).await;
    let stalled = scenario.wait_for_condition("demo", condition::STALLED, "True", Some("DataFromAnotherChain")).await;
    assert_eq!(stalled.finalizers(), <[String; 0]>::default());
    networks.delete("demo", &DeleteParams::background()).await.unwrap();
    gone::<Network>(&scenario, "the mistaken Network is gone").await;
    assert_eq!(uids().await, volumes);

    // A second mistaken Network has already created its own PVCs alongside the retained ones.
    for ordinal in 4..7 {
        let node = format!("demo-v{ordinal}");
        let own = claim::claim(&node, &scenario.namespace, "demo", "demo-2", &StorageSpec::default());
        claims.create(&PostParams::default(), &own).await.unwrap();
    }
    scenario.create_network("demo", mistaken).await;
    eventually("the Network has a finalizer", || async {
        let network = networks.get("demo").await.unwrap();
        if network.finalizers().is_empty() { Err("no finalizer") } else { Ok(()) }
    })
    .await;
    networks.delete("demo", &DeleteParams::background()).await.unwrap();
    gone::<Network>(&scenario, "the second mistaken Network is gone").await;
    eventually("its own volumes are gone", || async {
        let left = uids().await;
        if left.len() <= volumes.len() { Ok(()) } else { Err(format!("{left:?}")) }
    })
    .await;
    assert_eq!(uids().await, volumes, "the retained volumes must be kept");
    eventually("an Event lists the retained data", || async {
        let events = scenario.api::<Event>().list(&ListParams::default()).await.unwrap().items;
        let data_kept = events.iter().find(|event| event.reason.as_deref() == Some("DataKept"));
        data_kept
            .and_then(|event| event.note.clone())
            .filter(|note| note.contains("configmap/demo-genesis"))
            .ok_or("not yet")
    })
    .await;

    scenario.create_network("demo", spec).await;
    scenario.wait_for_condition("demo", condition::READY, "True", None).await;
    assert_eq!((scenario.genesis("demo").await, uids().await), (genesis, volumes), "the first chain continues");
}

/// Starts a network, and then declares a wrong genesis hash. Returns the right one.
async fn mistype_genesis_hash(scenario: &Scenario) -> String {
    scenario.create_network("demo", json!({"chainId": "demo-1", "deletionPolicy": "Delete"})).await;
    let ready = scenario.wait_for_condition("demo", condition::READY, "True", None).await;

    change(scenario, json!({"genesisHash": "ab".repeat(32)})).await.unwrap();
    scenario.wait_for_condition("demo", condition::STALLED, "True", Some("DataFromAnotherChain")).await;
    ready.status.unwrap().genesis_hash.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mistyped_genesis_hash_can_be_changed_only_to_that_of_the_running_chain() {
    let scenario = Scenario::new("hash-corrected").await;
    let _simulation = scenario.simulation();
    let _operator = scenario.operator();
    let hash = mistype_genesis_hash(&scenario).await;

    for other in [None, Some("cd".repeat(32))] {
        let error = change(&scenario, json!({"genesisHash": other})).await.unwrap_err().to_string();
        assert!(error.contains("spec.genesisHash cannot change"), "{error}");
    }

    change(&scenario, json!({"genesisHash": hash})).await.unwrap();
    scenario.wait_for_condition("demo", condition::READY, "True", None).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn deleting_a_network_with_a_mistyped_genesis_hash_keeps_its_chain_as_the_status_promises() {
    let scenario = Scenario::new("hash-mistyped").await;
    let _simulation = scenario.simulation();
    let _operator = scenario.operator();
    let hash = mistype_genesis_hash(&scenario).await;

    scenario.api::<Network>().delete("demo", &DeleteParams::background()).await.unwrap();
    gone::<Network>(&scenario, "the Network is gone").await;
    gone::<BizraNode>(&scenario, "the BizraNodes are gone").await;
    gone::<Pod>(&scenario, "the pods are gone").await;
    let claims = scenario.api::<PersistentVolumeClaim>().list(&ListParams::default()).await.unwrap();
    assert_eq!(claims.iter().filter(|claim| claim.metadata.deletion_timestamp.is_none()).count(), 4);

    scenario.create_network("demo", json!({"chainId": "demo-1", "genesisHash": hash})).await;
    scenario.wait_for_condition("demo", condition::READY, "True", None).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_policy_delete_leaves_nothing() {
    let scenario = Scenario::new("policy-delete").await;
    let _simulation = scenario.simulation();
    let _operator = scenario.operator();
    scenario.create_network("demo", json!({"chainId": "demo-1", "deletionPolicy": "Delete"})).await;
    scenario.wait_for_condition("demo", condition::READY, "True", None).await;
    scenario.api::<Network>().delete("demo", &DeleteParams::background()).await.unwrap();
    gone::<Network>(&scenario, "the Network is gone").await;
    gone::<Pod>(&scenario, "the pods are gone").await;
    gone::<PersistentVolumeClaim>(&scenario, "the volumes are gone").await;
    gone::<ConfigMap>(&scenario, "the genesis is gone").await;
    let secrets: Api<Secret> = Api::namespaced(scenario.admin.clone(), OPERATOR_NAMESPACE);
    let owners = ListParams::default().labels(&format!(
        "{},{}={}",
        labels::OWNERS,
        labels::NETWORK_NAMESPACE,
        scenario.namespace
    ));
    assert!(secrets.list(&owners).await.unwrap().items.is_empty(), "the owners' seed is gone");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_ca_of_a_deleted_network_is_removed_only_in_watched_namespaces() {
    let scenario = Scenario::new("sweep").await;
    let secrets: Api<Secret> = Api::namespaced(scenario.admin.clone(), OPERATOR_NAMESPACE);
    let authority = |namespace: &str| {
        let all_labels = [
            (labels::MANAGED_BY, labels::MANAGER),
            (labels::NETWORK, "gone"),
            (labels::NETWORK_NAMESPACE, namespace),
            (labels::NETWORK_UID, "00000000-0000-0000-0000-000000000000"),
        ];
        let all_labels = all_labels.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
        let name = Some(format!("authority-{namespace}"));
        let metadata = ObjectMeta { name, labels: Some(all_labels), ..ObjectMeta::default() };
        Secret { metadata, ..Secret::default() }
    };
    let (foreign, own) = (authority("elsewhere"), authority(&scenario.namespace));
    // The foreign one would be swept first.
    assert!(foreign.name_any() < own.name_any());
    for secret in [&foreign, &own] {
        secrets.create(&PostParams::default(), secret).await.unwrap();
    }
    let _operator = scenario.operator();
    eventually("the CA is deleted", || async {
        let left = secrets.get_opt(&own.name_any()).await.unwrap();
        if left.is_none() { Ok(()) } else { Err("it still exists") }
    })
    .await;
    assert!(secrets.get_opt(&foreign.name_any()).await.unwrap().is_some(), "another operator's CA is kept");
    secrets.delete(&foreign.name_any(), &DeleteParams::default()).await.unwrap();
}
