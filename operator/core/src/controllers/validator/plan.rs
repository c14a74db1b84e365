//! Plans the next step for a validator. Pure and total.
//!
//! [`plan`] compares a `Validator` with what was [`Observed`] on the chain and in the cluster. It first decides which
//! nodes serve the validator, then whether the owner must send a transaction, and then what a replacement node needs.
//! The resulting [`Plan`] has at most one [`Step`], so a change takes several reconciles.

use bizra_proto::parameters::Parameters;
use bizra_transaction::Address;
use k8s_openapi::{apimachinery::pkg::apis::meta::v1::Time, jiff::SignedDuration};
use kube::ResourceExt as _;

use super::{
    ballots,
    funding::{self, Transfer},
    keys,
    observe::Observed,
    probation, recreation,
    replacement::{self, NodeAssignment},
    saga::{self, DesiredState, FailureKind, Next, Operation, Shortfall},
    volumes::Volumes,
};
use crate::{
    api::{
        Code, Network, PendingTransaction, Reconciliation, Refusal, SagaRecord, SagaStep, Validator,
        ValidatorDeletionPolicy,
    },
    controllers::{jailings, saturating_i64},
    domain::{
        conditions::Reason,
        ownership::{Ownership, adoption, ownership},
    },
    ledger::OwnerView,
    probe::ReportedStatus,
    resources::{labels, names},
    runtime::{Write, named, needs_apply},
};

/// Keeps the object until its validator has left the chain.
pub const FINALIZER: &str = "bizra.io/stake";

/// The outcome of a transaction whose nonce is used, but for which the nodes have no receipt.
pub(super) const NONCE_USED: &str = "NonceUsed";

/// The outcome of a transaction that no block included before its expiry height.
pub(super) const EXPIRED: &str = "Expired";

/// The pause before a step that the chain rejected is tried again. Every attempt pays a fee.
const REFUSAL_PAUSE: SignedDuration = SignedDuration::from_mins(5);

/// Maximum number of transactions in `status.history`.
const HISTORY_MAX: usize = 16;

/// One step of a plan.
#[derive(Clone, Debug, PartialEq)]
pub enum Step {
    /// Add the finalizer, before a stake is reserved.
    AddFinalizer,
    /// Remove the finalizer, which lets the object be deleted.
    RemoveFinalizer,
    /// Sign a transaction and record it in the status before it is sent anywhere.
    Prepare(Operation),
    /// Sign a spare owner's transfer, and record it in the same way.
    Fund(Transfer),
    /// Submit or resubmit the transaction recorded in the status.
    Submit(PendingTransaction),
    /// Write a node, a PVC or the Network, and emit an Event.
    Write(Box<Write>, Option<Reason>),
}

/// The next step, and the findings to report in the status.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Plan {
    /// What to do now.
    pub step: Option<Step>,
    /// True if the validator has reached its desired state.
    pub is_done: bool,
    /// A blocker that needs a person to intervene.
    pub stalled: Option<Reason>,
    /// A temporary blocker.
    pub waiting: Option<Reason>,
    /// The result of the transaction recorded in the status.
    pub settled: Option<SagaRecord>,
    /// The rejection that still applies.
    pub refusal: Option<Refusal>,
    /// True if the plan depends on the accounts of the spare owners.
    pub needs_spares: bool,
    /// The current node and its replacement.
    pub assignment: NodeAssignment,
}

impl Plan {
    /// True if executing or evaluating the plan requires the owner's key.
    pub fn needs_key(&self, validator: &Validator, observed: &Observed) -> bool {
        matches!(self.step, Some(Step::AddFinalizer | Step::Prepare(_) | Step::Fund(_)))
            || replacement::is_key_in_doubt(validator, observed)
    }
}

/// Computes the plan.
pub fn plan(validator: &Validator, observed: &Observed) -> Plan {
    let mut plan = Plan { assignment: replacement::decide(validator, observed), ..Plan::default() };
    let network = own_network(validator, observed);
    if let Some(network) = network.filter(|network| recreation::is_due(validator, network, observed))
        && has_finalizer(validator)
    {
        plan_recreation(validator, network, observed, &mut plan);
        return plan;
    }

    decide(validator, observed, &mut plan);
    if validator.metadata.deletion_timestamp.is_none() {
        plan.stalled = plan.stalled.take().or(plan.assignment.blocker.clone());
        plan_replacement(validator, observed, &mut plan);
        plan_record(validator, observed, &mut plan);
        let cleanup = network.and_then(|network| recreation::finish(validator, network));
        plan.step = plan.step.take().or(cleanup.map(|write| Step::Write(Box::new(write), None)));
    } else if plan.step.is_none() {
        // Leaving takes several epochs, during which a rollout must still reach the replacement.
        plan.step = update_existing_nodes(validator, observed, &plan.assignment);
    }
    plan
}

/// The next write to a replacement node that already exists.
fn update_existing_nodes(validator: &Validator, observed: &Observed, assignment: &NodeAssignment) -> Option<Step> {
    assignment.wanted.iter().find_map(|wanted| {
        let live = named(&observed.related.nodes, &wanted.name_any())?;
        let is_kept =
            ownership(&live.metadata, validator) == Ownership::Ours && live.metadata.deletion_timestamp.is_none();
        if !is_kept {
            return None;
        }
        let write = needs_apply(Some(live), wanted).ok()??;
        Some(Step::Write(Box::new(write), None))
    })
}

/// Releases the object without a transaction. A paused Network would not recreate it, so the deletion waits.
fn plan_recreation(validator: &Validator, network: &Network, observed: &Observed, plan: &mut Plan) {
    if network.spec.reconciliation == Reconciliation::Paused {
        let message = "the Network recreates this Validator once its spec.reconciliation is Active";
        plan.waiting = Some(Reason::new(Code::Paused, message));
        return;
    }
    let message = "the Network recreates this Validator; to remove a validator, lower its spec.validators";
    plan.waiting = Some(Reason::new(Code::Recreating, message));
    let write = recreation::hand_over(validator, network, observed);
    plan.step = Some(write.map_or(Step::RemoveFinalizer, |write| Step::Write(Box::new(write), None)));
    plan_record(validator, observed, plan);
}

/// The PVCs are updated before any other step, so that the chain never has a key that they do not identify.
fn plan_record(validator: &Validator, observed: &Observed, plan: &mut Plan) {
    let is_active = |network: &Network| network.spec.reconciliation == Reconciliation::Active;
    if !own_network(validator, observed).is_some_and(is_active) || plan.assignment.is_recovered {
        return;
    }
    if let Some(write) = Volumes::read(validator, observed).next_write(&plan.assignment) {
        plan.step = Some(Step::Write(Box::new(write), None));
    }
}

/// The validator's Network, unless it is being deleted. A Validator that a deleted Network controlled does not belong to
/// a new one with the same name: it would wait for another chain forever, or leave a chain that is being continued.
fn own_network<'a>(validator: &Validator, observed: &'a Observed) -> Option<&'a Network> {
    observed.network.as_ref().filter(|network| {
        network.metadata.deletion_timestamp.is_none() && ownership(&validator.metadata, *network) != Ownership::Former
    })
}

/// Creating a replacement node precedes any transaction, because it takes longest. An obsolete node is deleted after
/// everything else is done.
fn plan_replacement(validator: &Validator, observed: &Observed, plan: &mut Plan) {
    if let Some(reason) = plan.assignment.reason.clone().filter(|_| plan.stalled.is_none()) {
        let next = plan.waiting.take().map_or_default(|waiting| format!("; {}", waiting.message));
        plan.waiting = Some(Reason { code: reason.code, message: reason.message + &next });
        plan.is_done = false;
    }

    // A discarded replacement is adopted too, so that it is deleted.
    let volumes = Volumes::read(validator, observed);
    let adoption = observed.related.nodes.iter().find_map(|node| {
        let name = node.name_any();
        let is_discarded = name != validator.spec.node_ref.name && volumes.is_discarded(&name);
        let identity = labels::of_node(&validator.spec.network_ref.name, &name);
        let is_wanted = named(&plan.assignment.wanted, &name).is_some();
        if is_discarded || is_wanted { adoption(node, validator, &identity) } else { None }
    });
    if let Some((write, event)) = adoption {
        plan.step = Some(Step::Write(Box::new(write), Some(event)));
        return;
    }

    for wanted in &plan.assignment.wanted {
        let name = wanted.name_any();
        let live = named(&observed.related.nodes, &name);
        if live.is_some_and(|live| ownership(&live.metadata, validator) == Ownership::Former) {
            let message = format!("waiting for BizraNode {name} of the previous Validator to be deleted");
            plan.waiting = Some(Reason::new(Code::FormerTerminating, message));
            return;
        }
        if live.is_some_and(|live| ownership(&live.metadata, validator) != Ownership::Ours) {
            let message = format!("BizraNode {name} is not owned by this Validator; delete it");
            plan.stalled = Some(Reason::new(Code::NameTaken, message));
            return;
        }

        // A node that is being deleted is recreated once it is gone.
        if live.is_none_or(|live| live.metadata.deletion_timestamp.is_none()) {
            match needs_apply(live, wanted) {
                Ok(None) => {}
                Ok(Some(write)) => {
                    let message = format!("created BizraNode {name} to replace a lost node");
                    let event = live.is_none().then(|| Reason::new(Code::ReplacementCreated, message));
                    plan.step = Some(Step::Write(Box::new(write), event));
                    return;
                }
                Err(error) => plan.stalled = Some(Reason::new(Code::BuildFailed, error.to_string())),
            }
        }
    }

    if plan.is_done
        && plan.step.is_none()
        && let Some(obsolete) = &plan.assignment.obsolete
    {
        let name = obsolete.name_any();
        let message = format!("deleted BizraNode {name}, which is no longer a validator; its PVC is kept");
        let write = Box::new(Write::delete(&**obsolete));
        plan.step = Some(Step::Write(write, Some(Reason::new(Code::NodeRemoved, message))));
    }
}

pub(super) fn has_finalizer(validator: &Validator) -> bool {
    validator.finalizers().iter().any(|finalizer| finalizer == FINALIZER)
}

fn decide(validator: &Validator, observed: &Observed, plan: &mut Plan) {
    let is_leaving = validator.metadata.deletion_timestamp.is_some();
    let network = own_network(validator, observed);
    let refusal = validator.status.as_ref().and_then(|status| status.refusal.clone());
    plan.refusal = refusal.filter(|refusal| Some(refusal.generation) == validator.metadata.generation);

    if is_leaving {
        if !has_finalizer(validator) {
            return;
        }
        // The chain is gone, the policy is `Abandon`, or another Validator manages the account.
        let is_abandoned = validator.spec.deletion_policy == ValidatorDeletionPolicy::Abandon;
        if network.is_none() || is_abandoned || observed.older_duplicate.is_some() {
            plan.step = Some(Step::RemoveFinalizer);
            return;
        }
    }

    let Some(network) = network else {
        let name = &validator.spec.network_ref.name;
        let message = format!("Network {name} does not exist in this namespace, or is being deleted");
        plan.stalled = Some(Reason::new(Code::NetworkMissing, message));
        return;
    };
    if let Some(older_duplicate) = &observed.older_duplicate {
        let message = format!(
            "Validator {older_duplicate} uses the same owner account; delete one of the two, or give this one a different owner"
        );
        plan.stalled = Some(Reason::new(Code::OwnerInUse, message));
        return;
    }
    if plan.assignment.is_recovered {
        plan.waiting = Some(Reason::new(Code::Starting, "the PVCs show that a replacement node serves this validator"));
        return;
    }

    let Some((address, view)) = observed.address(validator).zip(observed.view.as_ref()) else {
        plan.stalled = observed.owner.as_ref().and_then(|owner| owner.as_ref().err().cloned());
        return;
    };
    match view {
        Ok(view) => plan_transaction(validator, observed, Account { network, view, address }, plan),
        Err(error) => {
            let message = format!("{error}; waiting until the chain state can be read");
            plan.waiting = Some(Reason::new(Code::ChainSilent, message));
        }
    }
}

/// The owner's account on the chain of a Network.
#[derive(Clone, Copy)]
struct Account<'a> {
    network: &'a Network,
    view: &'a OwnerView,
    address: Address,
}

/// Settles or resubmits the pending transaction, or plans the next one.
fn plan_transaction(validator: &Validator, observed: &Observed, account: Account<'_>, plan: &mut Plan) {
    let Account { network, view, address } = account;
    if keys::is_unproven(validator, observed, address) {
        plan.stalled = keys::problem(validator, observed, address);
        return;
    }

    // The responding nodes may be behind those that responded earlier, and may not have seen a completed step.
    let status = validator.status.clone().unwrap_or_default();
    let known = status.history.iter().filter_map(|record| record.height.or(record.settled_height)).max().unwrap_or(0);
    if saturating_i64(view.height) < known {
        let message = format!(
            "the responding nodes are at height {}, behind the last recorded transaction at height {known}",
            view.height
        );
        plan.waiting = Some(Reason::new(Code::ChainSilent, message));
        return;
    }

    if let Some(pending) = &status.transaction {
        settle(validator, observed, view, pending, plan);
    }
    let pending = status.transaction.filter(|_| plan.settled.is_none());

    // A pending vote delays the validator's own next step, but does not affect its readiness.
    if pending.as_ref().is_none_or(|pending| pending.step.is_ballot()) {
        plan_saga(validator, observed, account, plan);
    }

    if let Some(pending) = pending {
        plan_submission(view, pending, &status.history, plan);
    } else if plan.step.is_none() && keys::problem(validator, observed, address).is_none() {
        plan.step = ballots::next(view, &address.0, network, &observed.peers).map(Step::Prepare);
    }
}

/// Replaces the planned step with the submission of the pending transaction.
fn plan_submission(view: &OwnerView, pending: PendingTransaction, history: &[SagaRecord], plan: &mut Plan) {
    // Nodes reject such a transaction. It stays pending, because the owner could restore the keys before it expires.
    let is_revoked = keys::are_revoked(view, &pending);

    let delays_validator = !pending.step.is_ballot() || plan.step.is_some();
    if delays_validator {
        let PendingTransaction { step, id, expiry_height, .. } = &pending;
        let message = if is_revoked {
            format!("the keys that signed transaction {id} were revoked; it expires at height {expiry_height}")
        } else if let Some(spare) = &pending.spare_owner {
            format!("spare owner {spare} is funding the owner: transaction {id}")
        } else {
            let failure = history.last().filter(|last| last.step == *step).and_then(|last| last.failure.as_ref());
            let retry = failure.map_or_default(|failure| format!("; the previous attempt ended with {failure}"));
            format!("{step:?} is in progress: transaction {id}{retry}")
        };
        plan.waiting = Some(Reason::new(Code::of(&format!("{step:?}")), message));
    }

    plan.step = (!is_revoked).then_some(Step::Submit(pending));
}

/// Plans the next change to the owner's own stake or validator.
fn plan_saga(validator: &Validator, observed: &Observed, account: Account<'_>, plan: &mut Plan) {
    let Account { network, view, address } = account;
    let is_leaving = validator.metadata.deletion_timestamp.is_some();
    let desired = desired(validator, observed, network, plan.refusal.as_ref());
    let fee = validator.spec.fee.parse().unwrap_or(u64::MAX);

    match saga::next(view, &address.0, &desired, fee) {
        Next::Step(operation) => {
            if may_proceed(validator, observed, account, &operation, plan) {
                let step = operation.step();
                plan.waiting = Some(Reason::new(Code::of(&format!("{step:?}")), format!("the next step is {step:?}")));
                plan.step = Some(Step::Prepare(operation));
            }
        }
        Next::Short(shortfall) => plan_funding(validator, observed, account, &shortfall, plan),
        Next::Wait(reason) => plan.waiting = Some(reason),
        Next::Approval(power) => plan.waiting = Some(ballots::awaited(view, address, power, network, &observed.peers)),
        Next::Stop(reason) => plan.stalled = Some(reason),
        Next::Done if is_leaving => plan.step = Some(Step::RemoveFinalizer),
        // A stake that predates this object also needs the finalizer, so that deletion releases it.
        Next::Done if !has_finalizer(validator) && view.validator.reserved_stake > 0 => {
            plan.step = Some(Step::AddFinalizer);
            plan.waiting = Some(Reason::new(Code::Starting, "adding the finalizer for the existing stake"));
        }
        Next::Done => plan.is_done = plan.refusal.is_none(),
    }

    if let Some(refusal) = plan.refusal.as_ref().filter(|_| !is_leaving) {
        let is_idle = plan.step.is_none() && plan.waiting.is_none();
        let rollback = if !is_compensated(refusal.step) {
            ""
        } else if is_idle {
            "; the earlier steps have been rolled back"
        } else {
            "; the earlier steps are being rolled back"
        };
        let message =
            format!("the chain rejected {:?}: {}{rollback}. Change the spec to retry", refusal.step, refusal.reason);
        plan.stalled = Some(Reason::new(Code::of(&refusal.reason), message));
    }
}

/// Plans a spare owner's transfer, or explains how to fund the owner.
fn plan_funding(
    validator: &Validator,
    observed: &Observed,
    account: Account<'_>,
    shortfall: &Shortfall,
    plan: &mut Plan,
) {
    let Account { network, view, address } = account;
    let mut reason = shortfall.reason(view, address);
    if !observed.genesis.as_ref().is_some_and(|genesis| funding::is_eligible(validator, network, genesis)) {
        plan.waiting = Some(reason);
        return;
    }

    plan.needs_spares = true;
    let spares = observed.spares.as_deref().unwrap_or_default();
    match funding::next_transfer(spares, shortfall.missing, funding::fee(view)) {
        None => {
            reason.message = format!("the spare owners have too little left, and {}", reason.message);
            plan.waiting = Some(reason);
        }
        Some(transfer) => {
            if may_proceed(validator, observed, account, &shortfall.operation, plan) {
                let message = format!("the next step is a transfer of {} from a spare owner", transfer.amount);
                plan.waiting = Some(Reason::new(Code::ReserveStake, message));
                plan.step = Some(Step::Fund(transfer));
            }
        }
    }
}

/// True if a transaction for this operation may be signed now. Otherwise, plans what must happen first.
fn may_proceed(
    validator: &Validator,
    observed: &Observed,
    account: Account<'_>,
    operation: &Operation,
    plan: &mut Plan,
) -> bool {
    if let Some(reason) = keys::problem(validator, observed, account.address) {
        plan.stalled = Some(reason);
        return false;
    }

    let pause = || pause_after_refusal(validator, observed, operation, plan);
    if let Some(reason) = delay(validator, observed, account, operation).or_else(pause) {
        plan.waiting = Some(reason);
        return false;
    }

    if !has_finalizer(validator) && validator.metadata.deletion_timestamp.is_none() {
        plan.step = Some(Step::AddFinalizer);
        plan.waiting = Some(Reason::new(Code::Starting, "the stake is about to be reserved"));
        return false;
    }
    true
}

/// Why the saga's next operation must wait.
fn delay(validator: &Validator, observed: &Observed, account: Account<'_>, operation: &Operation) -> Option<Reason> {
    // A jailed validator may leave. All others stay unchanged until the jailing is acknowledged.
    let status = validator.status.as_ref();
    let is_jailed =
        status.is_some_and(|status| status.jailed_at.is_some()) || account.view.validator.status == saga::JAILED;
    if !is_jailed && let Some(suspension) = jailings::suspension_of(account.network) {
        return Some(suspension);
    }

    match operation {
        Operation::Activate => jailed_key(validator, observed, account.network).or_else(|| {
            let history = status.map_or_default(|status| status.history.as_slice());
            let parameters =
                observed.genesis.as_ref().map_or_else(Parameters::recommended, |genesis| genesis.parameters);
            probation::backoff(account.view, history, parameters.epoch_blocks)
        }),
        Operation::Rotate => replacement::retired(validator, observed).or_else(|| replacement::key_in_use(observed)),
        _ => None,
    }
}

/// Why the node's key must not be activated. A Network recreates a jailed Validator before its volume is deleted.
fn jailed_key(validator: &Validator, observed: &Observed, network: &Network) -> Option<Reason> {
    let key = &observed.reported.status()?.public_key;
    network.status.as_ref()?.jailings.iter().any(|jailing| jailing.public_key == *key).then(|| {
        let node = replacement::target_node(validator);
        let message = format!(
            "BizraNode {node} still has the jailed key; delete it and PVC {}, so that it gets a new key",
            names::claim(node)
        );
        Reason::new(Code::Jailed, message)
    })
}

/// Why an operation that the chain has just rejected is not repeated yet.
fn pause_after_refusal(
    validator: &Validator,
    observed: &Observed,
    operation: &Operation,
    plan: &Plan,
) -> Option<Reason> {
    let Refusal { step, reason, .. } = plan.refusal.as_ref().filter(|refusal| refusal.step == operation.step())?;
    let records = validator.status.iter().flat_map(|status| &status.history).chain(&plan.settled);
    let attempt = records.rev().find(|record| record.step == *step)?;

    (observed.now.duration_since(attempt.time.0) < REFUSAL_PAUSE).then(|| {
        let message = format!("the chain rejected {step:?}: {reason}; the operator retries every {REFUSAL_PAUSE:#}");
        Reason::new(Code::of(reason), message)
    })
}

/// True if a rejection of this step rolls back the saga, as a deletion does. After other rejections the validator
/// stays unchanged.
fn is_compensated(step: SagaStep) -> bool {
    matches!(step, SagaStep::RegisterValidator | SagaStep::ActivateValidator)
}

fn desired<'a>(
    validator: &'a Validator,
    observed: &Observed,
    network: &Network,
    refusal: Option<&Refusal>,
) -> DesiredState<'a> {
    let is_leaving = validator.metadata.deletion_timestamp.is_some();
    if is_leaving || refusal.is_some_and(|refusal| is_compensated(refusal.step)) {
        // A released stake is locked for months, and the Network may need this validator again before that.
        let is_own = ownership(&validator.metadata, network) == Ownership::Ours;
        return if is_own { DesiredState::Standby } else { DesiredState::Out };
    }

    let key = match &observed.reported {
        ReportedStatus::Status(polled) => bizra_proto::ceremony::decode_hex(&polled.public_key),
        ReportedStatus::Unasked | ReportedStatus::Unknown(_) => None,
    };
    DesiredState::Member { node: &validator.spec.node_ref.name, key, stake: validator.spec.stake.parse().unwrap_or(0) }
}

/// Determines the result of the pending transaction from the finalized state. Until then, only the same bytes are sent.
///
/// A missing receipt proves nothing, because nodes prune receipts and join from snapshots. The transaction was not
/// applied only if its nonce is still unused at its expiry. If the nonce is used, the step is not repeated either: the
/// next one is derived from a state that includes whatever used the nonce.
fn settle(validator: &Validator, observed: &Observed, view: &OwnerView, pending: &PendingTransaction, plan: &mut Plan) {
    let record = |height: Option<u64>, failure: Option<&str>| SagaRecord {
        step: pending.step,
        transaction_id: pending.id.clone(),
        spare_owner: pending.spare_owner.clone(),
        height: height.map(saturating_i64),
        settled_height: height.is_none().then(|| saturating_i64(view.height)),
        time: Time(observed.now),
        failure: failure.map(str::to_owned),
    };

    plan.needs_spares = pending.spare_owner.is_some();
    if let Some(receipt) = &view.receipt {
        let failure = Some(receipt.failure.as_str()).filter(|failure| !failure.is_empty());
        plan.settled = Some(record(Some(receipt.height), failure));
        plan.refusal.take_if(|refusal| refusal.step == pending.step && failure.is_none());
        if let Some(failure) = failure
            && saga::classify_failure(pending.step, failure) == FailureKind::Definite
            && Some(pending.generation) == validator.metadata.generation
        {
            plan.refusal =
                Some(Refusal { step: pending.step, reason: failure.to_owned(), generation: pending.generation });
        }
    } else if sender_nonce(observed, view, pending).is_some_and(|nonce| saturating_i64(nonce) > pending.nonce) {
        plan.settled = Some(record(None, Some(NONCE_USED)));
    } else if saturating_i64(view.height) >= pending.expiry_height {
        plan.settled = Some(record(None, Some(EXPIRED)));
    }
}

/// The nonce of the account that sent the transaction. `None` for an owner that is no longer a spare one.
fn sender_nonce(observed: &Observed, view: &OwnerView, pending: &PendingTransaction) -> Option<u64> {
    let Some(sender) = &pending.spare_owner else { return Some(view.nonce) };
    Some(funding::find(observed.spares.as_deref(), sender.parse().ok()?)?.funds.nonce)
}

/// Appends an entry to the history and drops the oldest beyond the limit.
pub fn append_history(mut history: Vec<SagaRecord>, settled: Option<SagaRecord>) -> Vec<SagaRecord> {
    history.extend(settled);
    let surplus = history.len().saturating_sub(HISTORY_MAX);
    history.drain(..surplus);
    history
}

#[cfg(test)]
#[path = "plan_tests.rs"]
pub(super) mod tests;
