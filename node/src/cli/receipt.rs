//! Prints the receipt of a transaction.

use serde::Serialize;

use super::output::OutputArgs;
use super::termination::CliError;

/// A transaction, as it is printed.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Receipt {
    id: String,
    /// `Admitted`, `Applied` or `Failed`.
    status: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    height: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    index: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    failure: Option<String>,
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

impl From<bizra_client::Receipt> for Receipt {
    fn from(bizra_client::Receipt { id, height, index, failure, transaction }: bizra_client::Receipt) -> Self {
        Self {
            id: id.to_string(),
            status: if failure.is_none() { "Applied" } else { "Failed" },
            height: Some(height),
            index: Some(index),
            failure,
            memo: crate::memo::of(&transaction).map(hex::encode),
            transaction: Some(hex::encode(transaction)).filter(|transaction| !transaction.is_empty()),
        }
    }
}
