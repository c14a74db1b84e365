//! Fetches, waits for and prints the receipt of a transaction.

use std::time::{Duration, Instant};

use bizra_proto::v1;
use bizra_proto::v1::ledger_client::LedgerClient;
use bizra_transaction::TransactionId;
use serde::Serialize;

use super::client::refused;
use super::output::OutputArgs;
use super::termination::CliError;
use crate::light::Remote;

/// The longest wait that the node allows in one call.
const WAIT_MILLISECONDS: u32 = 20_000;

/// A transaction, as it is printed.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Receipt {
    pub(super) id: String,
    /// `Admitted`, `Applied` or `Failed`.
    status: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) height: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    index: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) failure: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    transaction: Option<String>,
    /// In hex.
    #[serde(skip_serializing_if = "Option::is_none")]
    memo: Option<String>,
}

impl Receipt {
    /// The status of a transaction that a node has admitted for ordering.
    pub(super) fn admitted(id: &impl ToString) -> Self {
        Self {
            id: id.to_string(),
            status: "Admitted",
            height: None,
            index: None,
            failure: None,
            transaction: None,
            memo: None,
        }
    }

    fn text(&self) -> String {
        match (self.height, &self.failure) {
            (None, _) => format!("{} {}", self.id, self.status),
            (Some(height), None) => format!("{} {} at height {height}", self.id, self.status),
            (Some(height), Some(failure)) => format!("{} {} at height {height}: {failure}", self.id, self.status),
        }
    }

    /// Prints the receipt. Returns an error if the transaction failed.
    pub(super) fn print(self, output: OutputArgs) -> Result<(), CliError> {
        output.print(&self, Self::text)?;
        self.failure.map_or(Ok(()), |failure| Err(CliError::Failed(format!("the transaction failed: {failure}"))))
    }
}

impl From<v1::GetTransactionResponse> for Receipt {
    fn from(response: v1::GetTransactionResponse) -> Self {
        let receipt = response.receipt.unwrap_or_default();
        Self {
            id: hex::encode(receipt.transaction_id),
            status: if receipt.failure.is_empty() { "Applied" } else { "Failed" },
            height: Some(receipt.height),
            index: Some(receipt.index),
            failure: Some(receipt.failure).filter(|failure| !failure.is_empty()),
            memo: crate::memo::of(&response.transaction).map(hex::encode),
            transaction: Some(hex::encode(response.transaction)).filter(|transaction| !transaction.is_empty()),
        }
    }
}

/// Polls until the transaction is finalized or the timeout expires.
pub(super) async fn fetch(
    client: &mut LedgerClient<Remote>,
    id: TransactionId,
    timeout: Duration,
) -> Result<Receipt, CliError> {
    let deadline = Instant::now() + timeout;
    loop {
        let left = deadline.saturating_duration_since(Instant::now()).as_millis();
        let wait_milliseconds = u32::try_from(left).map_or(WAIT_MILLISECONDS, |left| left.min(WAIT_MILLISECONDS));
        let request = v1::GetTransactionRequest { transaction_id: id.0.to_vec(), wait_milliseconds };
        match client.get_transaction(request).await {
            Ok(response) => return Ok(response.into_inner().into()),
            Err(status) if status.code() == tonic::Code::NotFound && Instant::now() < deadline => {}
            Err(status) => return Err(refused(status)),
        }
    }
}
