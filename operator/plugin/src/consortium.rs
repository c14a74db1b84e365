//! The steps with which a Network becomes a member of a chain whose genesis it does not create.
//!
//! A *member* is an organization that runs validators in its own cluster. A *founder* is a member whose validators are
//! in the genesis, to which it contributes its *member file*.

use std::path::Path;

use bizra_proto::{ceremony::GenesisFile, parameters::Parameters, text};
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::{Api, Client, ResourceExt as _, api::PostParams};

use super::{error::CommandError, restore::is_missing};
use bizra_operator::{
    api::{Network, condition},
    domain::conditions::find,
    ledger::OwnerSeed,
    resources::{genesis, names, owners},
};

fn refused<T>(message: String) -> Result<T, CommandError> {
    Err(CommandError::Refused(message))
}

/// Reads a Network, which must have `spec.genesis.external`.
async fn get_member_network(client: &Client, namespace: &str, name: &str) -> Result<Network, CommandError> {
    match Api::<Network>::namespaced(client.clone(), namespace).get_opt(name).await? {
        Some(network) if network.spec.genesis.external => Ok(network),
        Some(_) => refused(format!("Network {name} creates its own genesis; a member needs spec.genesis.external")),
        None => refused(format!("Network {name} does not exist in namespace {namespace}; apply it first")),
    }
}

fn member_file(network: &Network) -> Result<&str, CommandError> {
    let status = network.status.as_ref();
    if let Some(file) = status.and_then(|status| status.peering.as_ref()?.member_file.as_deref()) {
        return Ok(file);
    }
    let ready = status.and_then(|status| find(&status.conditions, condition::READY));
    let why = match ready {
        _ if status.is_some_and(|status| status.genesis_hash.is_some()) => "it has already joined a chain",
        Some(ready) => &ready.message,
        None => "the operator has not seen it yet",
    };
    refused(format!("Network {} has no member file: {why}", network.name_any()))
}

/// Returns the Network's member file, which holds only public data.
pub async fn export_member(client: &Client, namespace: &str, name: &str) -> Result<String, CommandError> {
    member_file(&get_member_network(client, namespace, name).await?).map(str::to_owned)
}

/// Checks that a genesis contains this member's contribution unchanged, or none of its validators. Returns true for a
/// founder.
fn check_contribution(network: &str, offered: &GenesisFile, joint: &GenesisFile) -> Result<bool, String> {
    let ours = &offered.genesis;
    let theirs = &joint.genesis;
    let listed = theirs.validators.iter().filter(|validator| {
        names::validator_ordinal(network, &validator.name).is_some()
            || ours.validators.iter().any(|own| own.public_key == validator.public_key)
    });
    let listed: Vec<_> = listed.cloned().collect();
    if listed.is_empty() {
        return Ok(false);
    }

    let parameters = Parameters { protocol_version: theirs.parameters.protocol_version, ..ours.parameters };
    if listed != ours.validators {
        Err(format!("its validators of {network} differ in key, owner, power or stake"))
    } else if !ours.accounts.iter().all(|account| theirs.accounts.contains(account)) {
        Err("it lacks some of this member's accounts".to_owned())
    } else if (parameters, offered.policy) != (theirs.parameters, joint.policy) {
        Err("it has other parameters or another policy".to_owned())
    } else {
        Ok(true)
    }
}

fn read_seed(path: &Path, network: &str, joint: &GenesisFile) -> Result<OwnerSeed, CommandError> {
    let file = text::read(path).map(zeroize::Zeroizing::new);
    let file = file.or_else(|error| refused(format!("cannot read {}: {error}", path.display())))?;
    let wrong = || CommandError::Refused(format!("{} is not the seed of this member's owners", path.display()));
    let is_ours = |seed: &OwnerSeed| super::restore::owns_validators(seed, network, &joint.genesis);
    OwnerSeed::parse(file.trim()).filter(is_ours).ok_or_else(wrong)
}

/// The owners' seed of a member whose cluster is being rebuilt.
#[derive(Clone, Copy, Debug)]
pub struct SeedImport<'a> {
    /// The file with the seed.
    pub file: &'a Path,
    /// Namespace of the operator, which keeps the seed.
    pub operator_namespace: &'a str,
}

/// Imports a genesis, and returns a description of it.
pub async fn join(
    client: &Client,
    namespace: &str,
    name: &str,
    path: &Path,
    seed: Option<SeedImport<'_>>,
) -> Result<String, CommandError> {
    let network = get_member_network(client, namespace, name).await?;
    let invalid = |why: &dyn std::fmt::Display| CommandError::Refused(format!("cannot use {}: {why}", path.display()));

    // The hash covers the exact bytes, so this file is not normalized.
    let file = text::read_bytes(path, text::LEDGER_FILE_MAX_BYTES).map_err(|error| invalid(&error))?;
    let file = String::from_utf8(file).map_err(|error| invalid(&error))?;
    let joint = GenesisFile::parse(file.as_bytes()).map_err(|error| invalid(&error))?;
    let chain_id = &network.spec.chain_id;
    let hash = genesis::hash(&file);
    if joint.genesis.chain_id != *chain_id {
        return Err(invalid(&format!("it is for chain {}, but spec.chainId is {chain_id}", joint.genesis.chain_id)));
    }

    let map = genesis::of_file(name, namespace, chain_id, file);
    let is_new = is_missing(client, &map).await?;
    match &network.spec.genesis_hash {
        Some(declared) if *declared != hash => {
            return Err(invalid(&format!("its hash is {hash}, but spec.genesisHash is {declared}")));
        }
        None if is_new => {
            let mut offered = GenesisFile::parse(member_file(&network)?.as_bytes()).map_err(|error| invalid(&error))?;
            // A founder that chose no parameters also accepts the defaults of older founders.
            let legacy = offered.genesis.parameters.with_legacy_defaults();
            let has_legacy_epochs = joint.genesis.parameters.epoch_blocks == legacy.epoch_blocks;
            if network.spec.genesis.parameters.is_none() && has_legacy_epochs {
                offered.genesis.parameters = legacy;
            }

            let remedy = "create the genesis again from `kubectl bizra export-member`; to rebuild a member, set spec.genesisHash";
            check_contribution(name, &offered, &joint).map_err(|why| invalid(&format!("{why}; {remedy}")))?;
        }
        _ => {}
    }

    if let Some(SeedImport { file: path, operator_namespace }) = seed {
        let secret =
            owners::secret(namespace, name, chain_id, operator_namespace, &read_seed(path, name, &joint)?.to_hex());
        if is_missing(client, &secret).await? {
            Api::<Secret>::namespaced(client.clone(), operator_namespace)
                .create(&PostParams::default(), &secret)
                .await?;
        }
    }
    if is_new {
        Api::<ConfigMap>::namespaced(client.clone(), namespace).create(&PostParams::default(), &map).await?;
    }
    Ok(describe(name, &joint, &hash))
}

fn describe(network: &str, GenesisFile { genesis, policy }: &GenesisFile, hash: &str) -> String {
    let mut lines = vec![format!(
        "chain {}, admission {:?}, minimum fee {}, eras of {} blocks, unbonding period of {} eras",
        genesis.chain_id,
        policy.admission,
        policy.minimum_fee,
        genesis.parameters.epoch_blocks,
        genesis.parameters.unbonding_epochs
    )];
    let validators = genesis.validators.iter();
    lines.extend(validators.clone().map(|one| format!("validator {}  power {}", one.name.escape_debug(), one.power)));
    lines.extend(genesis.accounts.iter().map(|one| format!("account {}  balance {}", one.address, one.balance)));
    if !validators.into_iter().any(|one| names::validator_ordinal(network, &one.name).is_some()) {
        lines.push(format!(
            "\n{network} is not a founder. Send status.peering.owners to the members, who must admit them."
        ));
    }
    lines.push(format!(
        "\nCompare this hash with the other members, and add it to the spec:\n\n  genesisHash: {hash}\n"
    ));
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::{from_value, json};

    use super::*;

    fn file(validators: &[(&str, &str, &str)], balance: &str) -> GenesisFile {
        let validator = |(name, key, power): &(&str, &str, &str)| json!({"name": name, "publicKey": key, "proofOfPossession": "", "power": power});
        let validators: Vec<_> = validators.iter().map(validator).collect();
        let accounts = json!([{"address": "01", "balance": balance}]);
        from_value(json!({"version": 1, "chainId": "c", "timeMilliseconds": 0, "validators": validators, "accounts": accounts})).unwrap()
    }

    #[test]
    fn a_founder_accepts_only_a_genesis_with_its_unchanged_contribution() {
        let (ours, other) = (("a-v0", "aa", "1"), ("b-v0", "bb", "1"));
        let check =
            |validators: &[_], balance| check_contribution("a", &file(&[ours], "5"), &file(validators, balance));
        assert_eq!(check(&[other, ours], "5"), Ok(true));
        assert_eq!(check(&[other], "9"), Ok(false));
        assert!(check(&[other, ours], "4").is_err());
        for changed in [("a-v0", "cc", "1"), ("a-v0", "aa", "2"), ("x-v0", "aa", "1")] {
            assert!(check(&[other, changed], "5").is_err(), "{changed:?}");
        }
        assert!(check(&[ours, ("a-v1", "cc", "1")], "5").is_err(), "another member uses this one's names");
    }
}
