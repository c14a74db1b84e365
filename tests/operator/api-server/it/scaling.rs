//! Scales a Network with the default genesis, whose simulated nodes execute the operator's transactions.

use bizra_operator::{
    api::{BizraNode, Network, Validator, condition},
    domain::conditions::{find, is_true},
    ledger::{OwnerKey, OwnerSeed},
    resources::names,
};
use bizra_test_kubernetes::{
    cluster::OPERATOR_NAMESPACE,
    scenario::{Scenario, eventually},
    simulation::Background,
    task::AbortOnDrop,
};
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod, Secret};
use kube::{
    Api, ResourceExt as _,
    api::{DeleteParams, ListParams, Patch, PatchParams},
};
use serde_json::{Value, json};

/// The stake of each validator in the default genesis.
const STAKE: u64 = 1_000;

struct Chain {
    scenario: Scenario,
    simulation: Background,
    _operator: AbortOnDrop,
}

impl Chain {
    async fn start(namespace: &str, validators: usize) -> Self {
        let scenario = Scenario::new(namespace).await;
        let simulation = Background::with_chain(scenario.admin.clone(), namespace);
        let chain = Self { _operator: scenario.operator(), scenario, simulation };
        chain.scenario.create_network("demo", json!({"chainId": "demo-1", "validators": validators})).await;
        chain.wait_until_settled(validators).await;
        chain
    }

    async fn change(&self, spec: Value) {
        let patch = Patch::Merge(json!({ "spec": spec }));
        self.scenario.api::<Network>().patch("demo", &PatchParams::default(), &patch).await.unwrap();
    }

    async fn scale(&self, validators: usize) {
        self.change(json!({ "validators": validators })).await;
        self.wait_until_settled(validators).await;
    }

    /// Waits until the Network is ready, and the chain, the objects and the status all have this many validators.
    async fn wait_until_settled(&self, count: usize) {
        let all = ListParams::default();
        eventually(&format!("there are {count} validators"), || async {
            let status = self.scenario.api::<Network>().get("demo").await.unwrap().status.unwrap_or_default();
            let validators = self.scenario.api::<Validator>().list(&all).await.unwrap().items;
            let is_active = |one: &&Validator| {
                one.status.as_ref().is_some_and(|status| is_true(&status.conditions, condition::READY))
            };
            let counts = [
                validators.len(),
                validators.iter().filter(is_active).count(),
                self.scenario.api::<Pod>().list(&all).await.unwrap().items.len(),
                status.quorum.total_power.parse().unwrap_or(0),
                self.simulation.lock().members().len(),
            ];

            let ready = find(&status.conditions, condition::READY).map(|ready| ready.message.as_str());
            let expected = format!("all {count} validators are in sync and able to vote");
            if counts == [count; 5] && ready == Some(&expected) {
                Ok(())
            } else {
                Err(format!("{counts:?}: {ready:?}"))
            }
        })
        .await;
    }

    async fn owner(&self, validator: &str) -> OwnerKey {
        let secrets = Api::<Secret>::namespaced(self.scenario.admin.clone(), OPERATOR_NAMESPACE);
        let secret = secrets.get(&names::owners(&self.scenario.namespace, "demo", "demo-1")).await.unwrap();
        OwnerSeed::read(&secret).unwrap().owner(validator)
    }

    /// Waits until a condition of the Network has this text in its message.
    async fn wait_for_message(&self, type_: &str, text: &str) {
        eventually(&format!("{type_} says: {text}"), || async {
            let conditions = self.scenario.api::<Network>().get("demo").await.unwrap().status.unwrap().conditions;
            let message = find(&conditions, type_).map_or_default(|found| found.message.clone());
            if message.contains(text) { Ok(()) } else { Err(message) }
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_network_that_was_scaled_down_scales_up_again_with_the_same_stake_and_volume() {
    let chain = Chain::start("scale-down-and-up", 5).await;
    let owner = chain.owner("demo-v4").await;
    let volume = async || chain.scenario.api::<PersistentVolumeClaim>().get("demo-v4-data").await.unwrap().uid();
    let first_volume = volume().await;

    for _ in 0..2 {
        chain.scale(4).await;
        assert_eq!(chain.simulation.lock().reserved_stake(&owner), STAKE);
        chain.scale(5).await;
    }
    assert_eq!(volume().await, first_volume);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_validator_whose_stake_release_0_2_0_has_released_joins_again() {
    let chain = Chain::start("scale-unbonding", 5).await;
    let owner = chain.owner("demo-v4").await;
    chain.scale(4).await;
    chain.simulation.lock().release_stake(&owner);
    eventually("the stake is unbonding", || async {
        if chain.simulation.lock().reserved_stake(&owner) == 0 { Ok(()) } else { Err("it is reserved") }
    })
    .await;

    chain.scale(6).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_jailed_validator_that_is_deleted_as_the_runbook_says_joins_again() {
    let chain = Chain::start("scale-jailed", 5).await;
    let scenario = &chain.scenario;
    chain.simulation.lock().equivocate("demo-v2");
    let jailed = scenario.wait_for_condition("demo", condition::JAILED_VALIDATOR, "True", None).await;
    chain.change(json!({"acknowledgedJailings": [jailed.status.unwrap().jailings[0].id]})).await;

    let deletion = DeleteParams::default();
    scenario.api::<Validator>().delete("demo-v2", &deletion).await.unwrap();
    chain.wait_for_message(condition::READY, "still has the jailed key").await;
    scenario.api::<PersistentVolumeClaim>().delete("demo-v2-data", &deletion).await.unwrap();
    scenario.api::<BizraNode>().delete("demo-v2", &deletion).await.unwrap();

    chain.wait_until_settled(5).await;
    chain.scale(4).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rejected_transactions_are_reported_by_the_network() {
    let chain = Chain::start("scale-rejected", 4).await;
    chain.simulation.lock().faults.rejection = Some("VolumeLow");

    chain.change(json!({"admission": "Stake", "progressDeadlineSeconds": 5})).await;
    chain.wait_for_message(condition::POLICY_APPLIED, "the nodes reject UpdatePolicy with VolumeLow").await;
    chain.scenario.wait_for_condition("demo", condition::STALLED, "True", Some("TransactionRejected")).await;

    chain.change(json!({"validators": 5})).await;
    chain.wait_for_message(condition::READY, "the nodes reject ReserveStake with VolumeLow").await;

    chain.simulation.lock().faults.rejection = None;
    chain.wait_until_settled(5).await;
}
