//! Delays the reactivation of a validator that failed probation. Performs no I/O.
//!
//! A member that leads no block uses up fault tolerance until the chain removes it, so the operator must not put it
//! back at once. The failure may be temporary, such as a slow link, so it does try again. The delay counts
//! eras, and outlasts the refill of the budget that pays for each attempt's early cut-offs (E9).

use crate::{
    api::{Code, SagaRecord, SagaStep},
    domain::conditions::Reason,
    ledger::OwnerView,
};

/// The delay after the first failure, in eras. It doubles with each further failure.
const BACKOFF_ERAS: u64 = 4;

/// Limits the delay to 64 eras.
const DOUBLINGS_MAX: usize = 4;

/// Why the validator must not be activated yet. `history` holds its recent transactions.
pub(super) fn backoff(view: &OwnerView, history: &[SagaRecord], era_blocks: u64) -> Option<Reason> {
    if !view.validator.probation_failed {
        return None;
    }

    let since_registration = history.iter().rev().take_while(|record| record.step != SagaStep::RegisterValidator);
    let attempts =
        since_registration.filter(|record| record.step == SagaStep::ActivateValidator && record.failure.is_none());
    let eras = BACKOFF_ERAS << attempts.count().saturating_sub(1).min(DOUBLINGS_MAX);
    let retry_at = view.validator.queued_at.saturating_add(eras.saturating_mul(era_blocks));

    (view.height < retry_at).then(|| {
        let message = format!(
            "the chain removed the validator because it missed all its turns as leader during probation; check that its node is in sync and connected to the other validators. The operator activates it again at height {retry_at}"
        );
        Reason::new(Code::ProbationFailed, message)
    })
}
