//! Executes the plan: at most one write to the API server, or one transaction submitted to the nodes.

use bizra_transaction::{
    Address, AnyAction, Ballot, ChainId, Envelope, KeyProof, Operation, Terms, TransactionId, UnsignedTransaction,
};
use kube::{Resource as _, ResourceExt as _};
use serde_json::json;

use super::{
    funding::{self, Spare, Transfer},
    keys,
    observe::Observed,
    plan::{FINALIZER, Step},
    replacement, saga,
};
use crate::{
    api::{Code, PendingTransaction, SagaStep, Validator},
    controllers::{Context, ReconcileError, saturating_i64},
    domain::conditions::Reason,
    ledger::{self, OwnerKey, OwnerView},
    runtime::{NewEvent, Write, WriteOutcome},
};

/// Number of blocks after which a transaction expires.
pub(super) const EXPIRY_BLOCKS: u64 = 1_000;

/// The outcome of a step.
pub enum Outcome {
    /// It was done, or there was nothing to do.
    Done,
    /// A transaction was signed. It must be recorded in the status before it is submitted.
    Prepared(Box<PendingTransaction>),
    /// The nodes rejected the submitted transaction, with this reason.
    Rejected(String),
    /// Nothing was done, for this reason.
    NotYet(Reason),
}

/// Executes a step.
pub(super) async fn act(
    context: &Context,
    validator: &Validator,
    observed: &Observed,
    step: Option<&Step>,
) -> Result<Outcome, ReconcileError> {
    match step {
        None => Ok(Outcome::Done),
        Some(Step::AddFinalizer) => finalizers(context, validator, true).await,
        Some(Step::RemoveFinalizer) => finalizers(context, validator, false).await,
        Some(Step::Prepare(operation)) => prepare(validator, observed, operation).await,
        Some(Step::Fund(transfer)) => prepare_transfer(validator, observed, *transfer),
        Some(Step::Write(write, event)) => {
            if context.write(write).await? == WriteOutcome::Written
                && let Some(event) = event.clone()
            {
                context.recorder.emit(validator.object_ref(&()), NewEvent::from(event));
            }
            Ok(Outcome::Done)
        }
        Some(Step::Submit(pending)) => {
            let Ok(bytes) = hex::decode(&pending.bytes) else { return Ok(Outcome::Done) };
            Ok(observed.ledger.submit(&bytes).await.map_or(Outcome::Done, Outcome::Rejected))
        }
    }
}

async fn finalizers(context: &Context, validator: &Validator, hold: bool) -> Result<Outcome, ReconcileError> {
    let mut finalizers: Vec<String> = validator.finalizers().to_vec();
    finalizers.retain(|finalizer| finalizer != FINALIZER);
    if hold {
        finalizers.push(FINALIZER.to_owned());
    }
    context.write(&Write::merge(validator, json!({"metadata": {"finalizers": finalizers}}))).await?;
    Ok(Outcome::Done)
}

async fn prepare(
    validator: &Validator,
    observed: &Observed,
    operation: &saga::Operation,
) -> Result<Outcome, ReconcileError> {
    let Some(Ok(owner)) = &observed.owner else { return Ok(Outcome::Done) };
    let Some(Ok(view)) = &observed.view else { return Ok(Outcome::Done) };
    let Some(network) = &observed.network else { return Ok(Outcome::Done) };

    let proof = match operation {
        saga::Operation::Activate | saga::Operation::Rotate => {
            match prove(validator, observed, owner.address()).await {
                Ok(proof) => Some(proof),
                Err(reason) => return Ok(Outcome::NotYet(reason)),
            }
        }
        _ => None,
    };
    let signed = sign(validator, &network.spec.chain_id, view, owner, operation, proof)?;
    Ok(Outcome::Prepared(Box::new(signed)))
}

/// Signs the transaction for a step, with the observed nonce. An activation or a rotation needs the node's key proof.
pub(super) fn sign(
    validator: &Validator,
    chain_id: &str,
    view: &OwnerView,
    owner: &OwnerKey,
    operation: &saga::Operation,
    proof: Option<KeyProof>,
) -> Result<PendingTransaction, ReconcileError> {
    // Only members vote. They are normally exempt from the minimum fee, and may have no balance.
    let offered = if operation.step().is_ballot() { Ok(0) } else { validator.spec.fee.parse::<u64>() };
    let fee = view.fee(&owner.address().0, offered.map_err(|error| build_error(&error))?);
    let terms = terms(chain_id, view, view.nonce, fee)?;
    let action = action(operation, proof)?;

    let unsigned = encode(view, owner.address(), keys::signers(view, owner), &terms, &action)?;
    let capacity = if let saga::Operation::VoteCapacity(_, capacity) = operation { Some(*capacity) } else { None };
    let unsigned = unsigned.with_capacity(capacity).map_err(|error| build_error(&error))?;

    let bytes = unsigned.sign_all(&owner.signing_keys()).map_err(|error| build_error(&error))?;
    Ok(pending(validator, operation.step(), &terms, &bytes))
}

/// Signs a spare owner's transfer to the validator's owner.
pub(super) fn prepare_transfer(
    validator: &Validator,
    observed: &Observed,
    Transfer { sender, amount }: Transfer,
) -> Result<Outcome, ReconcileError> {
    let Some(Ok(view)) = &observed.view else { return Ok(Outcome::Done) };
    let Some(network) = &observed.network else { return Ok(Outcome::Done) };
    let Some(recipient) = observed.address(validator) else { return Ok(Outcome::Done) };
    let Some(Spare { key, funds }) = funding::find(observed.spares.as_deref(), sender) else {
        return Ok(Outcome::Done);
    };

    let terms = terms(&network.spec.chain_id, view, funds.nonce, funding::fee(view))?;
    let action = AnyAction::Transfer { recipient, amount, memo: &[] };
    let unsigned = encode(view, sender, vec![sender], &terms, &action)?;
    let bytes = unsigned.sign_all(&key.signing_keys()).map_err(|error| build_error(&error))?;

    // A separate step would make the status unreadable for the previous operator after a rollback.
    let pending = pending(validator, SagaStep::ReserveStake, &terms, &bytes);
    Ok(Outcome::Prepared(Box::new(PendingTransaction { spare_owner: Some(sender.to_string()), ..pending })))
}

/// Uses format 2, which names the genesis, unless the chain is too old for it. Such a chain has no account keys either.
fn encode(
    view: &OwnerView,
    sender: Address,
    signers: Vec<Address>,
    terms: &Terms,
    action: &AnyAction<'_>,
) -> Result<UnsignedTransaction, ReconcileError> {
    if !view.signing_rules().has_format_2() {
        return UnsignedTransaction::new(sender, terms, action).map_err(|error| build_error(&error));
    }
    let envelope = Envelope::new(view.genesis_hash, signers);
    UnsignedTransaction::format_2(sender, terms, &envelope, action).map_err(|error| build_error(&error))
}

fn terms(chain_id: &str, view: &OwnerView, nonce: u64, fee: u64) -> Result<Terms, ReconcileError> {
    let chain = ChainId::new(chain_id).ok_or_else(|| build_error(&"the Network's chain ID is invalid"))?;
    Ok(Terms { chain, nonce, fee, expiry_height: view.height.saturating_add(EXPIRY_BLOCKS) })
}

fn pending(validator: &Validator, step: SagaStep, terms: &Terms, bytes: &[u8]) -> PendingTransaction {
    PendingTransaction {
        step,
        id: TransactionId::of(bytes).to_string(),
        spare_owner: None,
        nonce: saturating_i64(terms.nonce),
        expiry_height: saturating_i64(terms.expiry_height),
        bytes: hex::encode(bytes),
        generation: validator.metadata.generation.unwrap_or(0),
        rejection: None,
    }
}

fn action(operation: &saga::Operation, proof: Option<KeyProof>) -> Result<AnyAction<'static>, ReconcileError> {
    let own = |operation: Operation| AnyAction::Operation(Box::new(operation));
    let proof = || proof.ok_or_else(|| build_error(&"the node's key proof is missing"));
    Ok(match operation {
        saga::Operation::Reserve(amount) => own(Operation::ReserveStake { amount: *amount }),
        saga::Operation::Register(name) => own(Operation::RegisterValidator { name: name.clone() }),
        saga::Operation::Activate => own(Operation::ActivateValidator(proof()?)),
        saga::Operation::Rotate => own(Operation::RotateConsensusKey(proof()?)),
        saga::Operation::Deactivate => own(Operation::DeactivateValidator),
        saga::Operation::Deregister => own(Operation::DeregisterValidator),
        saga::Operation::Release(amount) => own(Operation::ReleaseStake { amount: *amount }),
        saga::Operation::Collect => own(Operation::ReleaseStake { amount: 0 }),
        saga::Operation::Vote(ballot) => AnyAction::Ballot(*ballot),
        saga::Operation::VoteCapacity(policy, _) => AnyAction::Ballot(Ballot::UpdatePolicy(*policy)),
    })
}

async fn prove(validator: &Validator, observed: &Observed, owner: Address) -> Result<KeyProof, Reason> {
    let node = replacement::target_node(validator);
    let not_ready = |why: String| Reason::new(Code::NodeNotReady, why);
    let channel = observed.channel.clone().ok_or_else(|| not_ready(format!("BizraNode {node} is unreachable")))?;
    ledger::prove_key(node, channel, owner).await.map_err(|error| not_ready(error.to_string()))
}

fn build_error(error: &dyn std::fmt::Display) -> ReconcileError {
    ReconcileError::Build(error.to_string())
}
