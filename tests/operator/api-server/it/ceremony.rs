//! Tests the path from a new Network to a chain whose nodes report that they are in sync.

use std::sync::atomic::Ordering;

use bizra_operator::api::{Admission, BizraNode, Network, condition};
use bizra_plugin::consortium;
use bizra_proto::ceremony::{Genesis, GenesisFile, genesis_hash};
use bizra_test_kubernetes::{
    cluster::{OPERATOR_NAMESPACE, cluster},
    scenario::{Scenario, eventually},
};
use k8s_openapi::api::{
    core::v1::{ConfigMap, PersistentVolumeClaim, Pod, Secret, Service},
    events::v1::Event,
    policy::v1::PodDisruptionBudget,
};
use kube::{
    Api, ResourceExt,
    api::{DeleteParams, ListParams, PostParams},
};
use serde_json::json;

use crate::crash::counting;

#[tokio::test(flavor = "multi_thread")]
async fn one_network_becomes_four_nodes_with_a_genesis_of_their_keys() {
    let scenario = Scenario::new("ceremony").await;
    let _simulation = scenario.simulation();
    let (client, ledger) = counting(cluster().operator());
    let operator = scenario.operator_with(client);
    let account = json!({"address": "ab".repeat(32), "balance": "1000"});
    scenario.create_network("demo", json!({"chainId": "demo-1", "genesis": {"accounts": [account]}})).await;

    let network = scenario.wait_for_condition("demo", condition::READY, "True", Some("AllValidatorsReady")).await;
    let status = network.status.clone().unwrap();
    assert_eq!(status.observed_generation, network.metadata.generation.unwrap());
    assert_eq!((status.validators.desired, status.validators.ready, status.validators.voting), (4, 4, 4));
    assert_eq!(status.quorum.needed_power, "3");
    assert!(status.height.unwrap() > 0 && status.offenders.is_empty());

    let file = scenario.genesis("demo").await;
    let genesis = Genesis::parse(file.as_bytes()).unwrap();
    assert_eq!(status.genesis_hash, Some(hex::encode(genesis_hash(file.as_bytes()))));
    let names: Vec<&str> = genesis.validators.iter().map(|validator| validator.name.as_str()).collect();
    assert_eq!(names, ["demo-v0", "demo-v1", "demo-v2", "demo-v3"]);
    assert_eq!(genesis.accounts.len(), 1 + 4 + 16, "every owner can pay fees");

    let applied = scenario.wait_for_condition("demo", condition::POLICY_APPLIED, "True", Some("PolicyInForce")).await;
    let applied = applied.status.unwrap();
    assert_eq!(applied.admission, Some(Admission::Approval), "the nodes read it from the genesis");
    assert_eq!(applied.minimum_fee.as_deref(), Some("1"));

    let map: ConfigMap = scenario.api().get("demo-genesis").await.unwrap();
    assert_eq!((map.immutable, map.owner_references().len()), (Some(true), 0));
    for name in &names {
        let claim: PersistentVolumeClaim = eventually("the PVC has the genesis annotation", || async {
            let claim = scenario.api::<PersistentVolumeClaim>().get(&format!("{name}-data")).await.unwrap();
            if claim.annotations().contains_key("bizra.io/genesis-hash") { Ok(claim) } else { Err("not yet") }
        })
        .await;
        assert_eq!(claim.owner_references().len(), 0);
        assert_eq!(claim.spec.unwrap().access_modes.unwrap(), ["ReadWriteOncePod"]);
    }
    let budget: PodDisruptionBudget = scenario.api().get("demo-validators").await.unwrap();
    assert_eq!(serde_json::to_value(budget.spec.unwrap().min_available).unwrap(), json!(3));
    assert_eq!(scenario.api::<Service>().list(&ListParams::default()).await.unwrap().items.len(), 2);
    let secrets: Api<Secret> = Api::namespaced(scenario.admin.clone(), OPERATOR_NAMESPACE);
    let selector = ListParams::default().labels("bizra.io/network-namespace=ceremony");
    assert_eq!(secrets.list(&selector).await.unwrap().items.len(), 2, "the CA and the owners' seed");
    let emitted = eventually("Events are emitted", || async {
        let events = scenario.api::<Event>().list(&ListParams::default()).await.unwrap().items;
        let reasons: Vec<String> = events.into_iter().filter_map(|event| event.reason).collect();
        if reasons.iter().any(|reason| reason == "GenesisCreated") { Ok(reasons) } else { Err("not yet") }
    })
    .await;
    assert!(!emitted.is_empty(), "nothing was emitted");

    // The operator stops writing. Some writes follow readiness, so the first periods may still contain one.
    for period in 1.. {
        let before = ledger.writes.load(Ordering::SeqCst);
        // 30 rounds take at least six seconds, which covers the requeue interval of a Validator.
        tokio::join!(scenario.wait_for_probes(4, 30), scenario.reconcile("demo"));
        let written = ledger.written.lock().unwrap()[before..].to_vec();
        if written.is_empty() {
            break;
        }
        assert!(period < 4, "writes while idle: {written:?}");
    }

    // A newly started operator with empty caches writes nothing either, so no status flaps.
    drop(operator);
    let (client, ledger) = counting(cluster().operator());
    let _operator = scenario.operator_with(client);
    scenario.wait_for_probes(4, 5).await;
    scenario.reconcile("demo").await;
    assert_eq!(*ledger.written.lock().unwrap(), Vec::<String>::new(), "writes of a new operator");

    // A deleted pod is recreated with the same volume and key.
    let key = scenario.api::<BizraNode>().get("demo-v2").await.unwrap().status.unwrap().public_key;
    let pods = scenario.api::<Pod>();
    let uid = pods.get("demo-v2").await.unwrap().uid();
    pods.delete("demo-v2", &DeleteParams::default()).await.unwrap();
    eventually("the pod is recreated", || async {
        match pods.get_opt("demo-v2").await.unwrap() {
            Some(pod) if pod.uid() != uid => Ok(()),
            _ => Err("not yet"),
        }
    })
    .await;
    scenario.wait_for_node("demo-v2", condition::READY, "True", "InSync").await;
    scenario.wait_for_condition("demo", condition::READY, "True", None).await;
    assert_eq!(scenario.api::<BizraNode>().get("demo-v2").await.unwrap().status.unwrap().public_key, key);
    assert_eq!(scenario.genesis("demo").await, file);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_nodes_exit_reason_appears_in_its_condition() {
    let scenario = Scenario::new("last-words").await;
    let simulation = scenario.simulation();
    let message = r#"{"reason":"DatabaseCorrupt","message":"the database is damaged"}"#;
    simulation.lock().faults.exits.insert("demo-v1".to_owned(), (13, message.to_owned()));
    let _operator = scenario.operator();
    scenario.create_network("demo", json!({"chainId": "demo-1"})).await;
    let node = scenario.wait_for_node("demo-v1", condition::READY, "False", "DatabaseCorrupt").await;
    let reported = node.status.unwrap().conditions;
    assert!(reported.iter().any(|condition| condition.message == "the database is damaged"));
    let network = eventually("the Network lists the failed node", || async {
        let network: Network = scenario.api().get("demo").await.unwrap();
        let offenders = network.status.clone().unwrap_or_default().offenders;
        match offenders.iter().find(|offender| offender.reason == "DatabaseCorrupt") {
            Some(_) if offenders.len() == 1 => Ok(network),
            _ => Err(format!("{offenders:?}")),
        }
    })
    .await;
    let status = network.status.unwrap();
    assert_eq!(status.validators.ready, 3);
    let safe = status.conditions.iter().find(|condition| condition.type_ == condition::QUORUM_SAFE).unwrap();
    assert_eq!(safe.status, "True");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_foreign_object_with_the_same_name_is_not_modified() {
    let scenario = Scenario::new("name-taken").await;
    let foreign = ConfigMap {
        metadata: kube::api::ObjectMeta { name: Some("demo-v0-config".to_owned()), ..Default::default() },
        ..ConfigMap::default()
    };
    scenario.api::<ConfigMap>().create(&PostParams::default(), &foreign).await.unwrap();
    let _operator = scenario.operator();
    scenario.create_network("demo", json!({"chainId": "demo-1"})).await;
    scenario.wait_for_node("demo-v0", condition::STALLED, "True", "NameTaken").await;
    assert_eq!(scenario.api::<ConfigMap>().get("demo-v0-config").await.unwrap().data, None);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_founder_offers_three_days_of_trust_and_accepts_the_defaults_of_older_founders() {
    let scenario = Scenario::new("founder-periods").await;
    let _simulation = scenario.simulation();
    let _operator = scenario.operator();
    let file = tempfile::NamedTempFile::new().unwrap();
    for (name, parameters, offered, accepts_legacy) in [
        ("unset", json!(null), (10_240, 1_024), true),
        ("partial", json!({"slashPerMille": 1}), (4_096, 64), true),
        ("chosen", json!({"epochBlocks": 10_240, "unbondingEpochs": 1_024}), (10_240, 1_024), false),
    ] {
        let genesis = json!({"external": true, "parameters": parameters});
        scenario
            .create_network(name, json!({"chainId": name, "validators": 1, "peering": {}, "genesis": genesis}))
            .await;
        let export = || async {
            consortium::export_member(&scenario.admin, &scenario.namespace, name)
                .await
                .map_err(|error| error.to_string())
        };
        let mut joint = GenesisFile::parse(eventually("the member file", export).await.as_bytes()).unwrap();
        let parameters = &mut joint.genesis.parameters;
        assert_eq!((parameters.epoch_blocks, parameters.unbonding_epochs), offered, "{name}");
        (parameters.epoch_blocks, parameters.unbonding_epochs) = (4_096, 64);
        std::fs::write(file.path(), joint.to_json().unwrap()).unwrap();
        let joined = consortium::join(&scenario.admin, &scenario.namespace, name, file.path(), None).await;
        assert_eq!(joined.is_ok(), accepts_legacy, "{name}: {joined:?}");
    }
}
