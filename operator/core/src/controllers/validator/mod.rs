//! The `Validator` controller. It turns an account and its stake into a validator of the chain, and back. The next step
//! of the saga is derived from the finalized state (see [`saga`]). Each transaction is recorded in the status before it
//! is submitted. A member also casts its owner's votes (see [`ballots`]).

mod act;
pub mod ballots;
#[cfg(test)]
#[allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]
mod crash_tests;
pub mod funding;
mod keys;
pub mod observe;
pub mod plan;
mod probation;
pub mod recreation;
pub mod rejection;
pub mod replacement;
pub mod report;
pub mod saga;
#[cfg(test)]
mod scaling_tests;
#[cfg(test)]
#[allow(clippy::unwrap_used, clippy::panic)]
mod test_chain;
#[cfg(test)]
#[allow(clippy::unwrap_used, clippy::panic)]
mod test_network;
pub mod volumes;
mod waits;

use std::{sync::Arc, time::Duration};

use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt as _;

use self::report::Reported;
use super::{Action, Context, ReconcileError, Source};
use crate::{
    api::{Validator, condition},
    domain::conditions::{find, is_true},
};

/// Requeue delay while a transaction is pending.
const REQUEUE_IN_PROGRESS: Duration = Duration::from_secs(1);

/// Minimum requeue delay for a validator that is not ready for another reason. The delay grows over time, up to
/// `REQUEUE_READY`.
const REQUEUE_NOT_READY: Duration = Duration::from_secs(5);

/// The requeue delay of a validator that is not ready is the time spent in that state divided by this. Changes to its
/// node, and a new epoch, trigger a reconcile anyway.
const BACKOFF_DIVISOR: u32 = 8;

/// Requeue delay for a ready validator. The chain does not notify the operator of changes.
const REQUEUE_READY: Duration = Duration::from_secs(30);

/// True if there is a status that can be left unchanged for a moment.
fn has_status(validator: &Validator) -> bool {
    let status = validator.status.as_ref();
    validator.metadata.deletion_timestamp.is_none() && status.is_some_and(|status| status.observed_generation >= 0)
}

/// How long the validator has not been ready.
fn waited(validator: &Validator, now: Timestamp) -> Duration {
    let conditions = validator.status.as_ref().map_or_default(|status| status.conditions.as_slice());
    let since = find(conditions, condition::READY).filter(|ready| ready.status != "True");
    let waited = since.map(|since| now.duration_since(since.last_transition_time.0));
    waited.and_then(|waited| waited.try_into().ok()).unwrap_or_default()
}

/// True if a new epoch may let the validator take its next step.
pub(super) fn awaits_epoch(validator: &Validator) -> bool {
    let status = validator.status.as_ref();
    status.is_some_and(|status| !is_true(&status.conditions, condition::READY) || !status.unbonding.is_empty())
}

/// Reconciles one `Validator`.
pub async fn reconcile(validator: Arc<Validator>, context: Arc<Context>) -> Result<Action, ReconcileError> {
    let uid = validator.uid().unwrap_or_default();
    // A cached read is safe: the irreversible step is a transaction, which first goes through a version-checked status
    // write.
    let Some(validator) = observe::validator(&context, Source::Cache, &validator).await? else {
        context.forget(&uid);
        return Ok(Action::await_change());
    };

    let mut observed = observe::observe(&context, Source::Cache, &validator).await?;
    if !context.manages(observed.network.as_ref()) {
        return Ok(Action::await_change());
    }
    let is_served = observed.network.as_ref().is_some_and(|network| network.metadata.deletion_timestamp.is_none());
    if observed.is_early && matches!(observed.view, Some(Err(_))) && is_served && has_status(&validator) {
        // The chain is unreadable only because this operator has just started, so do not report it.
        return Ok(Action::requeue(super::context::jittered(REQUEUE_IN_PROGRESS, &uid)));
    }

    let mut plan = plan::plan(&validator, &observed);
    if matches!(plan.step, Some(plan::Step::Write(..))) {
        // A node is about to be created, with a volume, adopted or deleted, or a volume retired.
        let live = observe::validator(&context, Source::Live, &validator).await?;
        if live.is_none_or(|live| live.resource_version() != validator.resource_version()) {
            return Ok(Action::requeue(REQUEUE_IN_PROGRESS));
        }
        observed = observe::observe(&context, Source::Live, &validator).await?;
        plan = plan::plan(&validator, &observed);
    }
    if validator.metadata.deletion_timestamp.is_some() && !plan::has_finalizer(&validator) && plan.step.is_none() {
        // Only the finalizers of other controllers remain.
        return Ok(Action::await_change());
    }
    if plan.needs_spares {
        observe::add_spares(&context, &validator, &mut observed).await?;
        plan = plan::plan(&validator, &observed);
    }
    if plan.needs_key(&validator, &observed) && observed.owner.is_none() {
        observed.owner = Some(observe::owner(&context, &validator, observed.network.as_ref()).await?);
        plan = plan::plan(&validator, &observed);
    }

    let outcome = act::act(&context, &validator, &observed, plan.step.as_ref()).await;
    if plan.step == Some(plan::Step::RemoveFinalizer) && outcome.is_ok() {
        // The write may have lost a race against a status update, which does not trigger another reconcile.
        return Ok(Action::requeue(REQUEUE_IN_PROGRESS));
    }
    let reported = report::report(&context, &validator, &observed, &plan, outcome.as_ref()).await?;
    outcome?;
    context.succeeded(&uid);

    let wait = match (reported, &plan.step) {
        (Reported::Prepared, _) => Duration::ZERO,
        (_, Some(_)) => REQUEUE_IN_PROGRESS,
        (Reported::Ready, None) => REQUEUE_READY,
        (Reported::NotReady, None) => {
            (waited(&validator, observed.now) / BACKOFF_DIVISOR).clamp(REQUEUE_NOT_READY, REQUEUE_READY)
        }
    };
    Ok(Action::requeue(super::context::jittered(wait, &uid)))
}
