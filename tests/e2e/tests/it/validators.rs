//! The validator lifecycle under client load: joining, changing the stake, moving to another node, jailing, and leaving
//! with the stake refunded.

use std::time::Duration;

use anyhow::{Context as _, Result, anyhow};
use bizra_e2e::{
    operator,
    process::Process,
    scenario::{Scenario, from_root, small_network},
    testbed::{NETWORK, Testbed, VALIDATORS},
};
use bizra_node::identity::SignerDirectory;
use bizra_operator::{
    api::{BizraNode, HostSpread, Network, SagaStep, Validator, ValidatorStatus, condition},
    domain::conditions::{find, is_true},
};
use bizra_proto::v1::{SubmitRequest, ledger_client::LedgerClient};
use bizra_simplex::{
    Vote, VoteKind,
    types::{Digest, Epoch, Signature, View},
};
use bizra_transaction::{ChainId, Equivocation, Operation, Terms};
use ed25519_zebra::{SigningKey, VerificationKeyBytes};
use k8s_openapi::api::{
    core::v1::{PersistentVolumeClaim, Secret},
    rbac::v1::RoleBinding,
};
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams};
use serde_json::{Value, json};

/// The owner's genesis balance.
const BALANCE: u64 = 5_000;
const OWNER: [u8; 32] = [77; 32];
/// A second owner with the same balance.
const OTHER: [u8; 32] = [78; 32];
/// Time for a step that waits for an epoch or two.
const TIMEOUT_SECONDS: u64 = 90;

fn account(key: [u8; 32]) -> String {
    hex::encode(<[u8; 32]>::from(VerificationKeyBytes::from(&SigningKey::from(key))))
}

fn owner() -> String {
    account(OWNER)
}

/// Stores an owner's key in a Secret.
async fn store_key(scenario: &Scenario, secret: &str, key: &str) -> Result<()> {
    let object = json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": {"name": secret}, "stringData": {"owner.key": key},
    });
    scenario.api::<Secret>().patch(secret, &PatchParams::apply("e2e").force(), &Patch::Apply(&object)).await?;
    Ok(())
}

/// Creates the owner's Secret.
async fn store_owner_key(scenario: &Scenario) -> Result<()> {
    store_key(scenario, "owner", &hex::encode(OWNER)).await
}

/// Lets the operator read Secrets in this namespace.
async fn allow_secrets(scenario: &Scenario) -> Result<()> {
    let binding = json!({
        "metadata": {"name": "owners"},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "bizra-owners"},
        "subjects": [{"kind": "ServiceAccount", "name": "bizra", "namespace": "bizra-system"}],
    });
    let binding: RoleBinding = serde_json::from_value(binding).unwrap();
    scenario.api::<RoleBinding>().create(&PostParams::default(), &binding).await?;
    Ok(())
}

/// Applies the owner's Validator with this node and stake.
async fn apply(scenario: &Scenario, node: &str, stake: &str) -> Result<()> {
    apply_as(scenario, "fifth", "owner", node, stake).await
}

async fn apply_as(scenario: &Scenario, name: &str, secret: &str, node: &str, stake: &str) -> Result<()> {
    let validator = json!({
        "apiVersion": "bizra.io/v1alpha1", "kind": "Validator", "metadata": {"name": name},
        "spec": {"networkRef": {"name": NETWORK}, "nodeRef": {"name": node}, "owner": {"secretName": secret}, "stake": stake},
    });
    let parameters = PatchParams::apply("e2e").validation_strict();
    scenario.api::<Validator>().patch(name, &parameters, &Patch::Apply(&validator)).await?;
    Ok(())
}

/// Deletes the owner's Validator and waits until it is gone.
async fn remove(scenario: &Scenario) -> Result<()> {
    remove_as(scenario, "fifth").await
}

async fn remove_as(scenario: &Scenario, name: &str) -> Result<()> {
    let validators = scenario.api::<Validator>();
    validators.delete(name, &DeleteParams::default()).await?;
    scenario
        .wait("the validator has left with its stake", TIMEOUT_SECONDS, || async {
            Ok(match validators.get_opt(name).await? {
                None => Ok(()),
                Some(left) => Err(format!("{:?}", left.status)),
            })
        })
        .await
}

async fn status(scenario: &Scenario) -> Result<ValidatorStatus> {
    Ok(scenario.api::<Validator>().get("fifth").await?.status.unwrap_or_default())
}

fn has(status: &ValidatorStatus, type_: &str, reason: &str) -> bool {
    find(&status.conditions, type_).is_some_and(|reported| reported.reason == reason)
}

/// Waits until the status of the current generation satisfies the predicate.
async fn wait_until(scenario: &Scenario, what: &str, is_met: impl Fn(&ValidatorStatus) -> bool) -> Result<()> {
    wait_until_as(scenario, "fifth", what, is_met).await
}

async fn wait_until_as(
    scenario: &Scenario,
    name: &str,
    what: &str,
    is_met: impl Fn(&ValidatorStatus) -> bool,
) -> Result<()> {
    scenario
        .wait(what, TIMEOUT_SECONDS, || async {
            let validator = scenario.api::<Validator>().get(name).await?;
            let status = validator.status.unwrap_or_default();
            let is_current = Some(status.observed_generation) == validator.metadata.generation;
            Ok(if is_current && is_met(&status) { Ok(()) } else { Err(format!("{status:?}")) })
        })
        .await
}

fn is_ready(status: &ValidatorStatus) -> bool {
    is_true(&status.conditions, condition::READY)
}

async fn change(scenario: &Scenario, spec: Value) -> Result<()> {
    let patch = Patch::Merge(json!({ "spec": spec }));
    scenario.api::<Validator>().patch("fifth", &PatchParams::default(), &patch).await?;
    Ok(())
}

/// Returns the on-chain record of the owner's validator, as a node reports it.
async fn on_chain(scenario: &Scenario) -> Result<Value> {
    scenario.query("demo-v0", &format!("/v1/validators/{}", owner())).await
}

async fn balance(scenario: &Scenario) -> Result<u64> {
    balance_of(scenario, &owner()).await
}

async fn balance_of(scenario: &Scenario, address: &str) -> Result<u64> {
    let account = scenario.query("demo-v0", &format!("/v1/accounts/{address}")).await?;
    let balance = account["balance"].as_str().and_then(|text| text.parse().ok());
    balance.with_context(|| format!("{account}"))
}

/// Funds both owners in the genesis. The chain has no fee, so that their balances show exactly what was refunded.
fn fund_owners(network: &mut Value) {
    network["spec"]["minimumFee"] = json!("0");
    let accounts = network["spec"]["genesis"]["accounts"].as_array_mut().unwrap();
    for key in [OWNER, OTHER] {
        accounts.push(json!({"address": account(key), "balance": BALANCE.to_string()}));
    }
}

async fn full_node(testbed: &Testbed, name: &str) -> Result<()> {
    let mut node = BizraNode::new(name, testbed.scenario.api::<BizraNode>().get("demo-v0").await?.spec);
    node.spec.template.host_spread = HostSpread::Preferred;
    testbed.scenario.api::<BizraNode>().create(&PostParams::default(), &node).await?;
    testbed.scenario.wait_node_ready(name, 120).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes; make test-all runs it"]
async fn a_fifth_validator_joins_changes_its_stake_moves_and_leaves_with_a_refund() -> Result<()> {
    let mut testbed = Testbed::start("validators", |network| {
        // Evidence is valid for the unbonding period, during which a key that has voted stays reserved.
        network["spec"]["genesis"]["parameters"] = json!({"epochBlocks": 64, "unbondingEpochs": 8});
        fund_owners(network);
    })
    .await?;
    full_node(&testbed, "fifth").await?;
    full_node(&testbed, "sixth").await?;

    store_owner_key(&testbed.scenario).await?;
    testbed.begin();
    apply(&testbed.scenario, "fifth", "1000").await?;
    // The operator may not read Secrets in this namespace, and reports the command that grants access.
    let is_forbidden = |status: &ValidatorStatus| has(status, condition::READY, "SecretsForbidden");
    wait_until(&testbed.scenario, "the operator reports the missing permission", is_forbidden).await?;
    let reported = status(&testbed.scenario).await?;
    let message = find(&reported.conditions, condition::STALLED).unwrap().message.clone();
    let command = message.split_once("to grant access, run: ").unwrap().1.to_owned();
    let namespace = testbed.scenario.namespace.clone();
    assert!(
        command.starts_with("kubectl create rolebinding") && command.ends_with(&format!("--namespace {namespace}"))
    );
    let done = tokio::process::Command::new("bash").args(["-c", &command]).output().await.unwrap();
    assert!(done.status.success(), "{command}: {}", String::from_utf8_lossy(&done.stderr));
    assert_eq!(testbed.scenario.names::<RoleBinding>().await?.len(), 1);

    wait_until(&testbed.scenario, "the validator is active", is_ready).await?;
    let joined = status(&testbed.scenario).await?;
    let steps: Vec<SagaStep> =
        joined.history.iter().filter(|done| done.failure.is_none()).map(|done| done.step).collect();
    assert_eq!(steps, [SagaStep::ReserveStake, SagaStep::RegisterValidator, SagaStep::ActivateValidator]);
    assert_eq!((joined.power.as_deref(), joined.stake.as_deref()), (Some("1"), Some("1000")), "{joined:?}");
    assert_eq!(balance(&testbed.scenario).await?, BALANCE - 1_000);
    testbed
        .scenario
        .wait("the validator has proposed a block", 60, || async {
            let record = on_chain(&testbed.scenario).await?;
            Ok(if record["turnsLed"].as_u64() > Some(0) { Ok(()) } else { Err(record.to_string()) })
        })
        .await?;
    testbed.scenario.wait_node_ready("fifth", 30).await?;
    testbed.end("a fifth validator joins and proposes").await?;

    testbed.begin();
    change(&testbed.scenario, json!({"stake": "1700"})).await?;
    wait_until(&testbed.scenario, "the stake is topped up", |status| {
        is_ready(status) && status.stake.as_deref() == Some("1700")
    })
    .await?;
    change(&testbed.scenario, json!({"stake": "1200"})).await?;
    wait_until(&testbed.scenario, "the rest has unbonded", |status| {
        is_ready(status) && status.stake.as_deref() == Some("1200") && status.unbonding.is_empty()
    })
    .await?;
    assert_eq!(balance(&testbed.scenario).await?, BALANCE - 1_200);
    testbed.end("stake topped up and unbonded").await?;

    testbed.begin();
    change(&testbed.scenario, json!({"nodeRef": {"name": "sixth"}})).await?;
    let key = testbed.scenario.api::<BizraNode>().get("sixth").await?.status.and_then(|status| status.public_key);
    wait_until(&testbed.scenario, "it is active on the other node", |status| {
        is_ready(status) && status.public_key == key
    })
    .await?;
    assert_eq!(on_chain(&testbed.scenario).await?["nodeName"], "sixth");
    testbed.end("moved to another node").await?;

    // No other validator can use the previous key while evidence against it is valid.
    testbed.begin();
    store_key(&testbed.scenario, "other", &hex::encode(OTHER)).await?;
    apply_as(&testbed.scenario, "other", "other", "fifth", "1000").await?;
    let refused = |status: &ValidatorStatus| {
        let is_back = status.stake.as_deref() == Some("0") && status.unbonding.is_empty();
        has(status, condition::STALLED, "KeyInUse") && is_back && status.transaction.is_none()
    };
    wait_until_as(&testbed.scenario, "other", "the key is rejected and the stake is refunded", refused).await?;
    assert_eq!(balance_of(&testbed.scenario, &account(OTHER)).await?, BALANCE);
    remove_as(&testbed.scenario, "other").await?;
    testbed.end("key rejected, saga compensated").await?;

    testbed.begin();
    remove(&testbed.scenario).await?;
    assert_eq!(balance(&testbed.scenario).await?, BALANCE, "the stake is refunded in full");
    assert_eq!(on_chain(&testbed.scenario).await?["registered"], false);
    testbed.end("the fifth validator leaves").await?;

    // A stake above the balance, then a node whose name another validator has on the chain.
    testbed.begin();
    apply(&testbed.scenario, "sixth", "5001").await?;
    let lacks = |status: &ValidatorStatus| has(status, condition::READY, "InsufficientBalance");
    wait_until(&testbed.scenario, "the operator reports the insufficient balance", lacks).await?;
    assert_eq!(status(&testbed.scenario).await?.history, Vec::new(), "nothing was sent");
    apply(&testbed.scenario, "demo-v1", "1000").await?;
    let undone = |status: &ValidatorStatus| {
        let is_back = status.stake.as_deref() == Some("0") && status.unbonding.is_empty();
        has(status, condition::STALLED, "NameTaken") && is_back && status.transaction.is_none()
    };
    wait_until(&testbed.scenario, "the name is rejected and the stake is refunded", undone).await?;
    assert_eq!(balance(&testbed.scenario).await?, BALANCE);
    remove(&testbed.scenario).await?;
    testbed.end("name rejected, saga compensated").await?;
    testbed.finish().await
}

async fn set_validators(scenario: &Scenario, count: i32) -> Result<()> {
    let patch = Patch::Merge(json!({"spec": {"validators": count}}));
    scenario.api::<Network>().patch(NETWORK, &PatchParams::default(), &patch).await?;
    Ok(())
}

/// Waits until the network has this many validators, all in sync, and the chain's next validator set matches.
async fn wait_for_validators(scenario: &Scenario, count: usize) -> Result<()> {
    scenario
        .wait(&format!("there are {count} validators"), 5 * TIMEOUT_SECONDS, || async {
            let status = scenario.api::<Network>().get(NETWORK).await?.status.unwrap_or_default();
            let set = scenario.query("demo-v0", "/v1/validator-sets/latest").await?;
            let powers: Vec<&str> =
                set["members"].as_array().into_iter().flatten().filter_map(|member| member["power"].as_str()).collect();
            let ready = usize::try_from(status.validators.ready).ok();
            let is_met =
                is_true(&status.conditions, condition::READY) && ready == Some(count) && powers == vec!["1"; count];
            Ok(if is_met { Ok(()) } else { Err(format!("{:?} {set}", find(&status.conditions, condition::READY))) })
        })
        .await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes; make test-all runs it"]
async fn a_network_with_the_default_genesis_grows_shrinks_and_grows_again() -> Result<()> {
    let mut testbed = Testbed::start("membership", |network| {
        network["spec"]["hostSpread"] = json!("Preferred");
    })
    .await?;
    let validators = testbed.scenario.api::<Validator>();
    wait_for_validators(&testbed.scenario, 4).await?;
    assert_eq!(validators.list(&ListParams::default()).await?.items.len(), 4, "the genesis validators");

    testbed.begin();
    set_validators(&testbed.scenario, 7).await?;
    wait_for_validators(&testbed.scenario, 7).await?;
    testbed.end("four validators become seven").await?;
    let owner_of = |ordinal: i32| {
        let validators = validators.clone();
        async move {
            let status = validators.get(&format!("demo-v{ordinal}")).await?.status.unwrap_or_default();
            anyhow::Ok(status.address.unwrap_or_default())
        }
    };
    let mut owners = Vec::new();
    for ordinal in 4..7 {
        owners.push(owner_of(ordinal).await?);
    }

    testbed.begin();
    set_validators(&testbed.scenario, 4).await?;
    wait_for_validators(&testbed.scenario, 4).await?;
    testbed.end("seven validators become four").await?;
    testbed
        .scenario
        .wait("their nodes are gone", 60, || async {
            let nodes = testbed.scenario.names::<BizraNode>().await?;
            Ok(if nodes == VALIDATORS { Ok(()) } else { Err(format!("{nodes:?}")) })
        })
        .await?;
    for owner in owners {
        let record = testbed.scenario.query("demo-v0", &format!("/v1/validators/{owner}")).await?;
        assert_eq!((&record["registered"], &record["reservedStake"]), (&json!(false), &json!("1000")), "{record}");
    }

    testbed.begin();
    set_validators(&testbed.scenario, 5).await?;
    wait_for_validators(&testbed.scenario, 5).await?;
    testbed.end("the fifth validator returns with its stake and volume").await?;
    // Deleting a Network does not remove its validators from the chain.
    testbed.finish().await
}

#[tokio::test]
#[ignore = "takes minutes; make test-all runs it"]
async fn an_operator_killed_repeatedly_during_a_saga_applies_each_step_once() -> Result<()> {
    let scenario = Scenario::start("saga").await?;
    let mut network = small_network("saga-1")?;
    let accounts = json!([{"address": owner(), "balance": BALANCE.to_string()}]);
    network["spec"]["genesis"] = json!({"accounts": accounts, "parameters": {"epochBlocks": 32, "unbondingEpochs": 1}});
    scenario.apply(&network).await?;
    scenario.wait_ready(NETWORK, 120).await?;
    let mut node = BizraNode::new("reader", scenario.api::<BizraNode>().get("demo-v0").await?.spec);
    node.spec.template.host_spread = HostSpread::Preferred;
    scenario.api::<BizraNode>().create(&PostParams::default(), &node).await?;
    scenario.wait_node_ready("reader", 120).await?;
    store_owner_key(&scenario).await?;
    allow_secrets(&scenario).await?;
    apply(&scenario, "reader", "1000").await?;
    let mut leader = operator::leader(&scenario.client).await?;
    for pause in [400, 800, 1_200, 1_600] {
        tokio::time::sleep(Duration::from_millis(pause)).await;
        operator::kill(&scenario.client).await?;
        // Each new leader gets slightly further.
        leader = operator::wait_leader(&scenario, |name| !name.is_empty() && *name != *leader, 60).await?;
    }
    wait_until(&scenario, "the validator is active", is_ready).await?;
    let applied = status(&scenario).await?.history.into_iter().filter(|done| done.failure.is_none());
    let steps: Vec<SagaStep> = applied.map(|done| done.step).collect();
    assert_eq!(steps, [SagaStep::ReserveStake, SagaStep::RegisterValidator, SagaStep::ActivateValidator]);
    assert_eq!(balance(&scenario).await?, BALANCE - 1_000 - 3, "each step pays the minimum fee once");
    let account = scenario.query("demo-v0", &format!("/v1/accounts/{}", owner())).await?;
    assert_eq!(account["nonce"], 3, "each step is one transaction: {account}");
    scenario.remove().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes; make test-all runs it"]
async fn an_owners_secret_can_be_corrected_and_an_excessive_share_is_reported() -> Result<()> {
    let testbed = Testbed::start("owners", |network| {
        network["spec"]["genesis"]["parameters"] = json!({"epochBlocks": 64, "unbondingEpochs": 1});
        fund_owners(network);
    })
    .await?;
    full_node(&testbed, "fifth").await?;
    allow_secrets(&testbed.scenario).await?;
    let scenario = &testbed.scenario;
    let reported =
        |type_: &'static str, reason: &'static str| move |status: &ValidatorStatus| has(status, type_, reason);

    // Half of the existing power, which would be two of six in total.
    apply(scenario, "fifth", "2000").await?;
    wait_until(scenario, "there is no Secret", reported(condition::STALLED, "SecretMissing")).await?;
    store_key(scenario, "owner", "not a key").await?;
    wait_until(scenario, "the Secret holds no key", reported(condition::STALLED, "SecretMalformed")).await?;
    store_key(scenario, "owner", &hex::encode([79; 32])).await?;
    wait_until(scenario, "the Secret holds an unfunded key", reported(condition::READY, "InsufficientBalance")).await?;
    store_owner_key(scenario).await?;
    wait_until(scenario, "its share is too large", reported(condition::READY, "ShareTooLarge")).await?;
    let waits = status(scenario).await?;
    assert_eq!((waits.stake.as_deref(), waits.power.as_deref()), (Some("2000"), Some("0")), "{waits:?}");

    // The Validator is now bound to its owner.
    store_key(scenario, "owner", &hex::encode(OTHER)).await?;
    change(scenario, json!({"stake": "1000"})).await?;
    wait_until(scenario, "the Secret was replaced", reported(condition::STALLED, "OwnerChanged")).await?;
    store_owner_key(scenario).await?;
    let is_smaller = |status: &ValidatorStatus| {
        is_ready(status) && status.power.as_deref() == Some("1") && status.unbonding.is_empty()
    };
    wait_until(scenario, "it is active with the smaller stake", is_smaller).await?;
    assert_eq!(balance(scenario).await?, BALANCE - 1_000);
    assert_eq!(balance_of(scenario, &account(OTHER)).await?, BALANCE);

    // Change the stake while two validators are paused.
    let process = async |validator: &str| Process::of_pod(&testbed.scenario.pod_uid(validator).await?, "bizra-node");
    let mut stopped = [process("demo-v2").await?, process("demo-v3").await?];
    stopped.iter_mut().try_for_each(Process::pause)?;
    change(scenario, json!({"stake": "1500"})).await?;
    tokio::time::sleep(Duration::from_secs(8)).await;
    assert_eq!(status(scenario).await?.stake.as_deref(), Some("1000"), "nothing is final without a quorum");
    stopped.into_iter().try_for_each(Process::resume)?;
    wait_until(scenario, "the stake is topped up", |status| {
        is_ready(status) && status.stake.as_deref() == Some("1500")
    })
    .await?;
    assert_eq!(balance(scenario).await?, BALANCE - 1_500, "the top-up is paid once");
    remove(scenario).await?;
    assert_eq!(balance(scenario).await?, BALANCE);
    testbed.finish().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes; make test-all runs it"]
async fn a_validator_deleted_at_any_saga_step_is_refunded() -> Result<()> {
    let testbed = Testbed::start("deleted", |network| {
        network["spec"]["genesis"]["parameters"] = json!({"epochBlocks": 32, "unbondingEpochs": 1});
        fund_owners(network);
    })
    .await?;
    full_node(&testbed, "fifth").await?;
    store_owner_key(&testbed.scenario).await?;
    allow_secrets(&testbed.scenario).await?;
    let steps = [SagaStep::ReserveStake, SagaStep::RegisterValidator, SagaStep::ActivateValidator];
    for step in steps {
        apply(&testbed.scenario, "fifth", "1000").await?;
        // The step may be observed in progress or completed.
        wait_until(&testbed.scenario, &format!("{step:?}"), |status| {
            status.step == Some(step) || status.history.iter().any(|done| done.step == step)
        })
        .await?;
        remove(&testbed.scenario).await?;
        assert_eq!(balance(&testbed.scenario).await?, BALANCE, "deleted at {step:?}");
        assert_eq!(on_chain(&testbed.scenario).await?["registered"], false);
    }
    testbed.finish().await
}

/// Signs two conflicting votes with this node's key, and reports them from another account.
async fn equivocate(scenario: &Scenario, node: &str) -> Result<()> {
    let process = Process::of_pod(&scenario.pod_uid(node).await?, "bizra-node")?;
    let claim = scenario.api::<BizraNode>().get(node).await?.status.and_then(|status| status.volume_id);
    let directory = process.root().join("var/lib/bizra");
    let key = SignerDirectory::open(&directory, &claim.unwrap_or_default())?.consensus_key()?;
    let genesis = scenario.api::<Network>().get(NETWORK).await?.status.and_then(|status| status.genesis_hash);
    let mut domain = [0; 32];
    hex::decode_to_slice(genesis.unwrap_or_default(), &mut domain)?;
    let epoch = scenario.query("demo-v0", "/v1/validator-sets/latest").await?["epoch"].as_u64().unwrap();
    let [first, second] = [1, 2].map(|digest| {
        let digest = Digest([digest; 32]);
        let vote = Vote { epoch: Epoch(epoch), view: View(1_000_000), kind: VoteKind::Notarize, digest };
        (vote, Signature(key.sign(&vote.signed_bytes(Digest(domain))).into()))
    });
    let report = Operation::ReportEquivocation(Equivocation { public_key: key.public_key(), first, second });
    let chain = scenario.api::<Network>().get(NETWORK).await?.spec.chain_id;
    let chain = ChainId::new(&chain).unwrap();
    let other = scenario.query("demo-v0", &format!("/v1/accounts/{}", account(OTHER))).await?;
    let (nonce, height) = (other["nonce"].as_u64().unwrap(), other["height"].as_u64().unwrap());
    let terms = Terms { chain, nonce, fee: 0, expiry_height: height + 1_000 };
    let bytes = terms.sign(&report, &SigningKey::from(OTHER))?;
    for target in scenario.service_urls(NETWORK, "grpc").await? {
        let Ok(mut ledger) = LedgerClient::connect(target).await else { continue };
        if ledger.submit(SubmitRequest { transactions: vec![bytes.clone()] }).await.is_ok() {
            return Ok(());
        }
    }
    Err(anyhow!("no node accepted the report"))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes; make test-all runs it"]
async fn a_jailing_suspends_updates_until_it_is_acknowledged() -> Result<()> {
    let mut testbed = Testbed::start("jailed", |network| {
        network["spec"]["genesis"]["parameters"] = json!({"epochBlocks": 64, "unbondingEpochs": 1});
        fund_owners(network);
    })
    .await?;
    full_node(&testbed, "fifth").await?;
    store_owner_key(&testbed.scenario).await?;
    allow_secrets(&testbed.scenario).await?;
    apply(&testbed.scenario, "fifth", "1000").await?;
    wait_until(&testbed.scenario, "the validator is active", is_ready).await?;

    testbed.begin();
    equivocate(&testbed.scenario, "fifth").await?;
    wait_until(&testbed.scenario, "it is jailed", |status| is_true(&status.conditions, condition::JAILED)).await?;
    let message = testbed.scenario.wait_condition(NETWORK, condition::JAILED_VALIDATOR, "JailedValidator", 30).await?;
    testbed
        .scenario
        .wait("its node is fenced", 30, || async {
            let status = testbed.scenario.api::<BizraNode>().get("fifth").await?.status.unwrap_or_default();
            let is_fenced =
                find(&status.conditions, condition::FENCED).is_some_and(|reported| reported.reason == "Jailed");
            let is_met = is_fenced && is_true(&status.conditions, condition::FENCED);
            Ok(if is_met { Ok(()) } else { Err(format!("{:?}", status.conditions)) })
        })
        .await?;
    let uids = async |scenario: &Scenario| -> Result<Vec<String>> {
        let mut uids = Vec::new();
        for validator in VALIDATORS {
            uids.push(scenario.pod_uid(validator).await?);
        }
        Ok(uids)
    };
    let before = uids(&testbed.scenario).await?;
    testbed.change(json!({"pod": {"annotations": {"round": "second"}}})).await?;
    tokio::time::sleep(Duration::from_secs(20)).await;
    assert_eq!(uids(&testbed.scenario).await?, before, "no validator is updated");
    let network = testbed.scenario.api::<Network>().get(NETWORK).await?;
    let waiting = network.status.clone().unwrap_or_default();
    assert_eq!(waiting.permit, None);
    assert_eq!(find(&waiting.conditions, condition::UP_TO_DATE).unwrap().reason, "JailedValidator", "{waiting:?}");
    testbed.end("no validator is updated after a jailing").await?;

    let [jailing] = &waiting.jailings[..] else { panic!("{:?}", waiting.jailings) };
    assert!(message.contains(&jailing.id), "{message}");
    let guess = format!("{}@1", jailing.public_key);
    let refused = testbed.change(json!({"acknowledgedJailings": [guess]})).await.unwrap_err();
    assert!(refused.to_string().contains("add only IDs that are listed in status.jailings"), "{refused}");
    testbed.change(json!({"acknowledgedJailings": [jailing.id]})).await?;
    testbed.scenario.wait_condition(NETWORK, condition::UP_TO_DATE, "RevisionCurrent", 240).await?;
    assert!(uids(&testbed.scenario).await?.iter().zip(&before).all(|(now, before)| now != before));

    remove(&testbed.scenario).await?;
    assert_eq!(balance(&testbed.scenario).await?, BALANCE - 50, "5% is slashed and the rest is refunded");
    testbed.scenario.api::<BizraNode>().delete("fifth", &DeleteParams::default()).await?;
    let claims = testbed.scenario.api::<PersistentVolumeClaim>();
    claims.delete("fifth-data", &DeleteParams::default()).await?;
    testbed.finish().await
}

/// Joins the `sh` blocks of a document into one script.
fn commands_of(document: &str) -> String {
    let blocks = document.split("```sh\n").skip(1).filter_map(|rest| rest.split("```").next());
    blocks.collect::<Vec<_>>().join("\n")
}

#[tokio::test]
#[ignore = "some minutes on an idle chain; make test-all runs it"]
async fn the_tutorial_runs_as_written() -> Result<()> {
    let scenario = Scenario::start("tutorial").await?;
    let directory = tempfile::tempdir().unwrap();
    // The tutorial uses the current namespace of the reader's kubeconfig.
    let kubeconfig = directory.path().join("kubeconfig");
    std::fs::copy(bizra_e2e::kubeconfig::path(), &kubeconfig).unwrap();
    let node = std::path::PathBuf::from(std::env::var("BIZRA_NODE_BINARY").unwrap());
    let path = format!("{}:{}", node.parent().unwrap().display(), std::env::var("PATH").unwrap());
    let tutorial = std::fs::read_to_string(from_root("docs/add-a-validator.md")).unwrap();
    let namespace = &scenario.namespace;
    let script = format!(
        "set -euxo pipefail\nkubectl config set-context --current --namespace {namespace}\n{}",
        commands_of(&tutorial)
    );
    let output = tokio::process::Command::new("bash")
        .args(["-c", &script])
        .current_dir(directory.path())
        .env("KUBECONFIG", &kubeconfig)
        .env("PATH", path)
        .output()
        .await
        .unwrap();
    let (out, error) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    println!("{out}");
    assert!(output.status.success(), "{error}");
    for reported in ["ReserveStake", "RegisterValidator", "ActivateValidator", "KeyOfNode"] {
        assert!(out.contains(reported), "`kubectl describe` does not show {reported}");
    }
    scenario.remove().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a minute; make test-all runs it"]
async fn a_namespace_with_a_validator_in_mid_saga_can_be_deleted() -> Result<()> {
    let scenario = Scenario::start("wedged").await?;
    let mut network = small_network("wedged-1")?;
    network["spec"]["genesis"] = json!({"accounts": [{"address": owner(), "balance": "5000"}]});
    scenario.apply(&network).await?;
    scenario.wait_ready(NETWORK, 120).await?;
    store_owner_key(&scenario).await?;
    allow_secrets(&scenario).await?;
    // The node does not exist, so the saga stops midway, with the stake reserved.
    apply(&scenario, "missing", "1000").await?;
    wait_until(&scenario, "it waits for its node", |status| has(status, condition::READY, "NodeNotReady")).await?;
    assert_eq!(status(&scenario).await?.stake.as_deref(), Some("1000"));
    assert!(scenario.api::<Validator>().get("fifth").await?.metadata.finalizers.is_some());
    scenario.remove().await
}
