//! Reads the files that users pass to commands.

use std::path::Path;

use bizra_proto::text;
use serde::de::DeserializeOwned;

use super::termination::CliError;

/// Reads a text file.
pub(super) fn read(path: &Path) -> Result<String, CliError> {
    text::read(path).map_err(|error| CliError::Failed(format!("cannot read {}: {error}", path.display())))
}

/// Reads a JSON file. `what` describes the expected content in the error message.
pub(super) fn read_json<T: DeserializeOwned>(path: &Path, what: &str) -> Result<T, CliError> {
    let wrong = |error| CliError::Failed(format!("{} is not {what}: {error}", path.display()));
    serde_json::from_str(&read(path)?).map_err(wrong)
}
