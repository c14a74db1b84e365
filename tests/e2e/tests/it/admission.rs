//! Who may join the validator set, and how the operator changes the chain's policy.

use anyhow::{Result, anyhow, bail};
use bizra_e2e::{
    scenario::{Scenario, sample, small_network},
    testbed::{NETWORK, Testbed, VALIDATORS},
};
use bizra_operator::{
    api::{Admission, Network, SagaStep, Validator, condition},
    domain::conditions::is_true,
};
use bizra_proto::v1::{
    GetAccountRequest, GetChainRequest, GetTransactionRequest, GetValidatorRequest, GetValidatorSetRequest,
    SubmitRequest, ledger_client::LedgerClient,
};
use bizra_simplex::types::{Digest, Signature};
use bizra_transaction::{Address, ChainId, KeyProof, Operation, Terms, TransactionId};
use ed25519_zebra::{SigningKey, VerificationKeyBytes};
use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};
use tonic::transport::Channel;

/// The key for the production sample's first account, which holds 60% of the supply.
const HOLDER: [u8; 32] = [91; 32];
/// More than half of the supply.
const LARGE_STAKE: u64 = 550_000_000_000_000_000;
/// A consensus key that no node has.
const DEAD_KEY: [u8; 32] = [99; 32];
/// Time for a step that waits for a few epochs.
const TIMEOUT_SECONDS: u64 = 120;

fn public_key(key: [u8; 32]) -> [u8; 32] {
    VerificationKeyBytes::from(&SigningKey::from(key)).into()
}

/// The account holder, who uses only the public client API.
struct Holder(LedgerClient<Channel>);

impl Holder {
    async fn connect(scenario: &Scenario) -> Result<Self> {
        for target in scenario.service_urls(NETWORK, "grpc").await? {
            if let Ok(client) = LedgerClient::connect(target).await {
                return Ok(Self(client));
            }
        }
        Err(anyhow!("no node accepts a connection"))
    }

    /// Sends the operation that `build` makes for the last finalized block. Returns the receipt's failure, if any.
    async fn send(&self, build: impl Fn(u64, Digest) -> Operation) -> Result<String> {
        let mut ledger = self.0.clone();
        let account = GetAccountRequest { address: public_key(HOLDER).to_vec(), height: 0 };
        let nonce = ledger.get_account(account).await?.into_inner().nonce;
        let head = ledger.get_chain(GetChainRequest {}).await?.into_inner();
        let (chain, height) = (ChainId::new(&head.chain_id).unwrap(), head.finalized_height);
        let operation = build(height, Digest(head.finalized_hash.try_into().unwrap()));
        let terms = Terms { chain, nonce, fee: 1, expiry_height: height + 10_000 };
        let bytes = terms.sign(&operation, &SigningKey::from(HOLDER)).unwrap();
        let transaction_id = TransactionId::of(&bytes).0.to_vec();
        let response = ledger.submit(SubmitRequest { transactions: vec![bytes] }).await?;
        assert_eq!(response.get_ref().admissions[0].rejection, "", "{response:?}");
        let request = GetTransactionRequest { transaction_id, wait_milliseconds: 30_000 };
        Ok(ledger.get_transaction(request).await?.into_inner().receipt.unwrap().failure)
    }

    /// Activates the holder's validator with a key that no node has.
    async fn activate(&self) -> Result<()> {
        let activation = |height, block| {
            let signature =
                SigningKey::from(DEAD_KEY).sign(&KeyProof::message(Address(public_key(HOLDER)), height, block));
            let signature = Signature(signature.into());
            Operation::ActivateValidator(KeyProof { public_key: public_key(DEAD_KEY), height, block, signature })
        };
        // On a busy machine, a proof can become stale before a block includes it.
        for _ in 0..5 {
            match self.send(activation).await?.as_str() {
                "" => return Ok(()),
                "StaleKeyProof" => {}
                failure => bail!("the activation failed: {failure}"),
            }
        }
        Err(anyhow!("every key proof was stale"))
    }

    /// Checks that the holder's validator is active with this power from stake, and that the next three validator sets
    /// nevertheless contain only the genesis validators.
    async fn stays_out(&self, scenario: &Scenario, staked_power: u64) -> Result<()> {
        let request = GetValidatorRequest { owner: public_key(HOLDER).to_vec(), height: 0 };
        let record = self.0.clone().get_validator(request).await?.into_inner();
        assert_eq!((record.status.as_str(), record.power, record.power_limit), ("Active", staked_power, 0));
        let set = async |epoch| self.0.clone().get_validator_set(GetValidatorSetRequest { epoch }).await;
        let latest = set(None).await?.into_inner().epoch;
        for epoch in latest + 1..=latest + 3 {
            let exists = || async { Ok(set(Some(epoch)).await.map(drop).map_err(|status| status.to_string())) };
            scenario.wait(&format!("the set of epoch {epoch} is computed"), TIMEOUT_SECONDS, exists).await?;
            let members = set(Some(epoch)).await?.into_inner().members;
            let powers: Vec<_> = members.iter().map(|member| (member.node_name.as_str(), member.power)).collect();
            assert_eq!(powers, VALIDATORS.map(|name| (name, 1)), "epoch {epoch}");
        }
        Ok(())
    }
}

/// Waits until the Network's current spec is applied, and checks the policy that its status reports.
async fn wait_for_policy(scenario: &Scenario, admission: Admission, minimum_fee: &str) -> Result<()> {
    let is_applied = || async {
        let network = scenario.api::<Network>().get(NETWORK).await?;
        let status = network.status.unwrap_or_default();
        let is_met = Some(status.observed_generation) == network.metadata.generation
            && is_true(&status.conditions, condition::POLICY_APPLIED)
            && (status.admission, status.minimum_fee.as_deref()) == (Some(admission), Some(minimum_fee));
        Ok(if is_met { Ok(()) } else { Err(format!("{status:?}")) })
    };
    scenario.wait(&format!("the chain admits by {admission:?}"), TIMEOUT_SECONDS, is_applied).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes; make test-all runs it"]
async fn an_unapproved_account_with_half_of_the_supply_gains_no_voting_power() -> Result<()> {
    let mut genesis = sample("network-production")?["spec"]["genesis"].take();
    // The sample's addresses are placeholders.
    genesis["accounts"][0]["address"] = json!(hex::encode(public_key(HOLDER)));
    genesis["accounts"][1]["address"] = json!(hex::encode(public_key([92; 32])));
    let mut testbed = Testbed::start("unapproved", |network| {
        let clients = network["spec"]["genesis"]["accounts"].as_array().unwrap();
        genesis["accounts"].as_array_mut().unwrap().extend_from_slice(clients);
        genesis["parameters"]["epochBlocks"] = json!(64);
        network["spec"]["genesis"] = genesis;
    })
    .await?;
    wait_for_policy(&testbed.scenario, Admission::Approval, "1").await?;
    let holder = Holder::connect(&testbed.scenario).await?;

    // The limits on changes to the set would let this stake in, so only the missing approval keeps it out.
    testbed.begin();
    assert_eq!(holder.send(|_, _| Operation::ReserveStake { amount: 1_000 }).await?, "");
    assert_eq!(holder.send(|_, _| Operation::RegisterValidator { name: "intruder".to_owned() }).await?, "");
    holder.activate().await?;
    holder.stays_out(&testbed.scenario, 1).await?;
    testbed.end("an unapproved account stakes for one unit of power").await?;

    testbed.begin();
    assert_eq!(holder.send(|_, _| Operation::ReserveStake { amount: LARGE_STAKE - 1_000 }).await?, "");
    holder.stays_out(&testbed.scenario, LARGE_STAKE / 1_000).await?;
    testbed.end("an unapproved account stakes more than half of the supply").await?;
    testbed.finish().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes on an idle chain; make test-all runs it"]
async fn the_operator_votes_a_running_chain_from_stake_to_approval() -> Result<()> {
    let scenario = Scenario::start("policy").await?;
    let mut network = small_network("policy-1")?;
    network["spec"]["admission"] = json!("Stake");
    network["spec"]["hostSpread"] = json!("Preferred");
    network["spec"]["genesis"] = json!({"parameters": {"epochBlocks": 32}});
    network["spec"]["minimumFee"] = json!("5");
    scenario.apply(&network).await?;
    scenario.wait_ready(NETWORK, 120).await?;
    wait_for_policy(&scenario, Admission::Stake, "5").await?;
    let change = async |spec: Value| {
        let patch = Patch::Merge(json!({ "spec": spec }));
        scenario.api::<Network>().patch(NETWORK, &PatchParams::default(), &patch).await
    };

    change(json!({"admission": "Approval", "minimumFee": "7"})).await?;
    wait_for_policy(&scenario, Admission::Approval, "7").await?;

    // The fifth owner pays the minimum fee for its three steps from the funds that the genesis gave it.
    change(json!({"validators": 5})).await?;
    let has_joined = || async {
        let status = scenario.api::<Validator>().get("demo-v4").await?.status.unwrap_or_default();
        let is_met = is_true(&status.conditions, condition::READY) && status.power.as_deref() == Some("1");
        Ok(if is_met { Ok(()) } else { Err(format!("{status:?}")) })
    };
    scenario.wait("the fifth validator has joined", 2 * TIMEOUT_SECONDS, has_joined).await?;
    let history = scenario.api::<Validator>().get("demo-v0").await?.status.unwrap_or_default().history;
    let votes: Vec<SagaStep> = history.iter().filter(|done| done.failure.is_none()).map(|done| done.step).collect();
    assert_eq!(votes, [SagaStep::UpdatePolicy, SagaStep::ApproveValidator]);
    scenario.remove().await
}
