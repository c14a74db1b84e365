//! Combines the founders' member files into one genesis. A member file has the format of a genesis, and lists only that
//! member's validators and accounts.

use std::path::{Path, PathBuf};

use bizra_node::util::folder;
use bizra_proto::ceremony::GenesisFile;
use bizra_proto::parameters::Parameters;

use crate::files;
use crate::termination::CliError;

fn read(path: &Path, chain_id: &str) -> Result<GenesisFile, CliError> {
    let failed = |what: String| CliError::Failed(format!("--member {}: {what}", folder::absolute(path).display()));
    let what = "a member file of `kubectl bizra export-member` or `genesis`";
    let member: GenesisFile = files::parse_json(&files::read_large(path)?, path, what)?;
    member.check().map_err(|error| failed(error.to_string()))?;
    if member.genesis.chain_id != chain_id {
        return Err(failed(format!("it is for chain {}, not {chain_id}", member.genesis.chain_id)));
    }
    Ok(member)
}

/// Returns the validators and accounts of all members, with their common settings and the oldest of their protocol
/// versions. Returns `None` without members.
pub(super) fn combine(paths: &[PathBuf], chain_id: &str) -> Result<Option<GenesisFile>, CliError> {
    let Some((first, others)) = paths.split_first() else { return Ok(None) };
    let mut combined = read(first, chain_id)?;
    for path in others {
        let GenesisFile { genesis, policy } = read(path, chain_id)?;
        let protocol_version = genesis.parameters.protocol_version.min(combined.genesis.parameters.protocol_version);
        combined.genesis.parameters.protocol_version = protocol_version;
        let mut parameters = Parameters { protocol_version, ..genesis.parameters };
        if parameters != combined.genesis.parameters {
            // An older founder accepts only its own defaults.
            parameters = parameters.with_legacy_defaults();
            combined.genesis.parameters = combined.genesis.parameters.with_legacy_defaults();
        }
        if (parameters, policy) != (combined.genesis.parameters, combined.policy) {
            return Err(CliError::Failed(format!(
                "{} and {} differ in their parameters or policy; agree on the same values and export them again",
                folder::absolute(first).display(),
                folder::absolute(path).display()
            )));
        }

        combined.genesis.validators.extend(genesis.validators);
        for account in genesis.accounts {
            // Members that share a manifest list the same accounts.
            if !combined.genesis.accounts.contains(&account) {
                combined.genesis.accounts.push(account);
            }
        }
    }
    Ok(Some(combined))
}
