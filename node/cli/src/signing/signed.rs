//! Submits one transaction whose nonce the user has chosen, and explains how to retry it.

use std::time::Duration;

use bizra_client::{Client, ClientError, Outcome};
use bizra_ledger::retry::Response;
use bizra_proto::v1;
use bizra_transaction::{AnyTransaction, TransactionId};
use bytes::Bytes;

use crate::output::receipt::Receipt;
use crate::output::{OutputArgs, status_line};
use crate::termination::CliError;

/// A signed transaction.
pub(crate) struct Signed {
    pub(crate) bytes: Bytes,
    /// How to send it again.
    pub(crate) resend: String,
}

impl Signed {
    /// Submits the transaction. With `wait`, returns its receipt, and otherwise prints that it is admitted.
    pub(crate) async fn submit(
        &self,
        client: &Client,
        wait: Option<Duration>,
        output: OutputArgs,
    ) -> Result<Option<bizra_client::Receipt>, CliError> {
        let id = TransactionId::of(&self.bytes);
        let resend = &self.resend;
        let unknown = |what: &str, error: ClientError| {
            CliError::Failed(format!("{what} ({error}). {}", retry_advice(id, resend)))
        };

        let rejection = client.submit_one(&self.bytes).await;
        if let Some(rejection) =
            rejection.map_err(|error| unknown("the outcome of the submission is unknown", error))?
        {
            return Err(self.rejected(&rejection));
        }

        let Some(wait) = wait else { return Receipt::admitted(&id).print(output).map(|()| None) };
        match status_line::during("waiting for finality", client.outcome(&self.bytes, wait)).await {
            Ok(Outcome::Finalized(receipt)) => Ok(Some(receipt)),
            Ok(Outcome::Rejected(rejection)) => Err(self.rejected(&rejection)),
            Err(error) => {
                Receipt::admitted(&id).print(output)?;
                Err(unknown("the transaction is admitted but not known to be final", error))
            }
        }
    }

    fn rejected(&self, v1::Admission { rejection, message, .. }: &v1::Admission) -> CliError {
        let id = TransactionId::of(&self.bytes);
        let resend = &self.resend;
        let nonce = AnyTransaction::decode_any(&self.bytes).map_or(0, |transaction| transaction.terms.nonce);

        CliError::Failed(match Response::of_rejection(rejection) {
            Response::NonceUsed => format!(
                "{rejection}: another transaction has used nonce {nonce}. It may be an earlier run or version of this \
                 one, which then took effect; check the sender's history before you use another nonce. A command with \
                 --id can be repeated safely"
            ),
            Response::Unauthorized => return unauthorized(&format!("Create it again with `--nonce {nonce}`")),
            Response::Expired | Response::ExpiryTooFar | Response::FeeTooLow => format!(
                "{rejection}: {message}. Create it again with `--nonce {nonce}`, so that it cannot be executed twice"
            ),
            Response::WrongChain => format!("{rejection}: {message}. Check the node, or sign for its chain"),
            _ => format!(
                "{rejection}: {message}. To retry transaction {id}, {resend}, so that it cannot be executed twice"
            ),
        })
    }
}

/// What to do about a transaction without a known outcome.
pub(crate) fn retry_advice(id: TransactionId, resend: &str) -> String {
    format!(
        "It may still be executed; check with `tx get {id} --wait`. To retry, {resend}, so that it cannot be executed twice"
    )
}

/// The error for too few signatures. `retry` must keep the nonce, because the transaction would become valid if the
/// account's keys changed.
pub(crate) fn unauthorized(retry: &str) -> CliError {
    CliError::Failed(format!(
        "Unauthorized: too few of the sender's keys have signed. {retry}, the right --from and enough of the keys that \
         `keys show` lists"
    ))
}
