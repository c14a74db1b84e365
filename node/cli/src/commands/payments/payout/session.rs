//! The part of a payout that changes the store and the result file: it pays the pending rows, or cancels them.

use std::collections::HashSet;
use std::time::Duration;

use bizra_client::{Store, StoredPayment, Wallet};

use super::plan::{Plan, State};
use super::result_file::{Progress, ResultFile};
use super::summary::{self, Summary, unfinished};
use super::{PayoutCommand, delivery};
use crate::output::prompt;
use crate::signals::StopSignals;
use crate::signing::keyring::Keyring;
use crate::signing::{open_payments, store};
use crate::termination::CliError;

/// A payout that has passed its checks, and holds the locks of its keys.
pub(super) struct Session<'a> {
    pub(super) command: &'a PayoutCommand,
    pub(super) keys: &'a Keyring,
    pub(super) wallet: Wallet,
    pub(super) store: Store,
    pub(super) result: ResultFile,
    pub(super) plan: Plan,
    pub(super) before: Summary,
}

/// Fails if the store has open payments that are not in the plan, and that would have to be sent first.
pub(super) async fn check_other_payments(wallet: &Wallet, plan: &Plan) -> Result<(), CliError> {
    let pending: HashSet<_> = plan.stored_ids(State::is_pending).into_iter().collect();
    if pending.is_empty() {
        return Ok(());
    }

    let is_row = |payment: &StoredPayment| payment.account() == plan.payer && pending.contains(payment.id());
    let last_nonce = if plan.has_new_rows() { None } else { plan.last_open_nonce() };
    open_payments::ensure_unblocked(wallet, &is_row, last_nonce).await
}

/// Returns a warning if the store may have forgotten the rows that look new. For an exclusive store, it is an error.
pub(super) async fn check_nonces(wallet: &Wallet, plan: &Plan) -> Result<Vec<String>, CliError> {
    Ok(if plan.has_new_rows() { Vec::from_iter(store::check_nonces(wallet).await?) } else { Vec::new() })
}

impl Session<'_> {
    pub(super) async fn pay(mut self) -> Result<(), CliError> {
        // Another command may have had the keys since the review.
        check_other_payments(&self.wallet, &self.plan).await?;
        prompt::confirm(&check_nonces(&self.wallet, &self.plan).await?, self.command.confirm.yes)?;
        let run = self.begin().await?;

        let mut signals = StopSignals::listen().map_err(CliError::failed)?;
        let timeout = self.timeout();
        let delivered = delivery::deliver(&mut self.plan, &self.wallet, timeout, &mut signals).await;
        self.wallet.close().await;

        self.finish(&run).map_err(unfinished)?;
        delivered.map_err(unfinished)?;
        summary::check_failures(&self.plan)
    }

    pub(super) async fn cancel(mut self) -> Result<(), CliError> {
        // Any wallet of this store may deliver the signed rows, so they come first.
        let signed = self.plan.stored_ids(|state| matches!(state, State::Open { .. }));
        self.wallet.store_cancellations(&signed).await.map_err(CliError::failed)?;
        let run = self.begin().await?;

        let canceled = self.cancel_pending(&signed).await;
        self.wallet.close().await;

        self.plan.load(&self.store).await.map_err(summary::not_canceled)?;
        self.finish(&run).map_err(summary::not_canceled)?;
        canceled.map_err(summary::not_canceled)
    }

    /// The rows that were never signed are canceled too, so that repeating the payout does not pay them.
    async fn cancel_pending(&self, signed: &[String]) -> Result<(), CliError> {
        let unsigned = self.plan.stored_ids(|state| *state == State::New);
        self.wallet.cancel_all(&unsigned, None).await.map_err(CliError::failed)?;
        open_payments::cancel(&self.wallet, signed, self.timeout()).await.map(drop)
    }

    /// Writes the first result, and returns the run's ID.
    async fn begin(&self) -> Result<String, CliError> {
        // Canceling an unused ID stores it without a transaction. It ties the result file to this store and payer.
        let run = format!("payout-run/{:016x}", getrandom::u64().map_err(CliError::failed)?);
        let stored = self.wallet.cancel_all(std::slice::from_ref(&run), None).await;
        stored.map_err(|error| CliError::Failed(format!("cannot begin the payout: {error}")))?;

        self.result.write(&self.plan, &run, Progress::Running)?;
        Ok(run)
    }

    /// Writes the final result, and prints its totals.
    fn finish(&self, run: &str) -> Result<(), CliError> {
        if let Some(height) = self.plan.last_height().filter(|_| self.before.pending.rows > 0) {
            self.keys.note_height(height);
        }

        self.result.write(&self.plan, run, Progress::Ended)?;
        self.command.output.print(&self.before.after(&self.plan, &self.result.path), Summary::text)
    }

    fn timeout(&self) -> Duration {
        Duration::from_secs(self.command.wait)
    }
}
