//! Reads and writes the files that users name in commands.

use std::io;
use std::path::{Path, PathBuf};

use bizra_node::configuration::Configuration;
use bizra_node::snapshot::DatabaseFolders;
use bizra_node::storage::format;
use bizra_node::util::folder;
use bizra_proto::text;
use clap::builder::{PathBufValueParser, TypedValueParser};
use serde::de::DeserializeOwned;

use crate::termination::CliError;

/// Parses an option whose path is passed on to code that names it in errors.
pub(crate) fn absolute_path() -> impl TypedValueParser<Value = PathBuf> {
    PathBufValueParser::new().map(folder::absolute)
}

/// Loads the configuration of a node whose database this version can read.
pub(crate) fn node_configuration(path: &Path) -> Result<Configuration, CliError> {
    let configuration = bizra_node::configuration::load(path).map_err(CliError::stopped)?;
    require_known_format(&configuration.data_dir)?;
    Ok(configuration)
}

/// Fails with `DatabaseTooNew` if a later version has converted a database in `data_dir`.
pub(crate) fn require_known_format(data_dir: &Path) -> Result<(), CliError> {
    DatabaseFolders::new(data_dir).opened_at_start().iter().try_for_each(|directory| {
        format::too_new(directory).map_err(CliError::stopped)?.map_or(Ok(()), |refusal| Err(CliError::TooNew(refusal)))
    })
}

/// Reads a text file.
pub(crate) fn read(path: &Path) -> Result<String, CliError> {
    text::read(path).map_err(cannot_read(path))
}

/// Reads a binary file.
pub(crate) fn read_bytes(path: &Path) -> Result<Vec<u8>, CliError> {
    text::read_bytes(path, text::FILE_MAX_BYTES).map_err(cannot_read(path))
}

/// Like [`read`], for a file that grows with the ledger.
pub(crate) fn read_large(path: &Path) -> Result<String, CliError> {
    text::decode(&read_large_bytes(path)?).map_err(cannot_read(path))
}

/// Like [`read_bytes`], for a file that grows with the ledger.
pub(crate) fn read_large_bytes(path: &Path) -> Result<Vec<u8>, CliError> {
    text::read_bytes(path, text::LEDGER_FILE_MAX_BYTES).map_err(cannot_read(path))
}

fn cannot_read(path: &Path) -> impl FnOnce(io::Error) -> CliError {
    move |error| CliError::Failed(format!("cannot read {}: {error}", folder::absolute(path).display()))
}

/// Reads a JSON file. `what` describes the expected content in the error message.
pub(crate) fn read_json<T: DeserializeOwned>(path: &Path, what: &str) -> Result<T, CliError> {
    parse_json(&read(path)?, path, what)
}

/// Like [`read_json`], for text that was already read from `path`.
pub(crate) fn parse_json<T: DeserializeOwned>(text: &str, path: &Path, what: &str) -> Result<T, CliError> {
    let wrong = |error| CliError::Failed(format!("{} is not {what}: {error}", folder::absolute(path).display()));
    serde_json::from_str(text).map_err(wrong)
}

/// Writes a file that must not exist yet, atomically.
pub(crate) fn create(path: &Path, content: &[u8]) -> Result<(), CliError> {
    if path.exists() {
        return Err(CliError::Failed(format!(
            "cannot write {}: it already exists; use another name",
            folder::absolute(path).display()
        )));
    }
    replace(path, content)
}

/// Writes a file atomically.
pub(crate) fn replace(path: &Path, content: &[u8]) -> Result<(), CliError> {
    folder::replace_file(path, content, folder::PRIVATE_MODE)
        .map_err(|error| CliError::Failed(format!("cannot write {}: {error}", folder::absolute(path).display())))
}
