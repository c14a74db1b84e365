//! Imports the documents of a lost chain into a new cluster: its genesis, its restart documents and its owners' seed.
//! They come from the directory that `bizra-node backup fetch` writes.

use std::{fmt::Debug, path::Path};

use bizra_proto::{ceremony::Genesis, text};
use k8s_openapi::{NamespaceResourceScope, api::core::v1::ConfigMap, apimachinery::pkg::apis::meta::v1::ObjectMeta};
use kube::{Api, Client, Resource, ResourceExt as _, api::PostParams};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::Value;

use super::error::CommandError;
use bizra_operator::{
    ledger::{OwnerSeed, SEED},
    resources::{genesis, labels, names, owners},
};

/// What was imported.
pub struct Imported {
    genesis_hash: String,
    restarts: Vec<String>,
    has_seed: bool,
}

fn read(path: &Path) -> Result<Option<String>, CommandError> {
    match text::read(path) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        read => {
            read.map(Some).map_err(|error| CommandError::Refused(format!("cannot read {}: {error}", path.display())))
        }
    }
}

/// Returns true if the object is missing. Fails if it exists with other data.
pub(super) async fn is_missing<K>(client: &Client, wanted: &K) -> Result<bool, CommandError>
where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope> + Clone + Debug + Serialize + DeserializeOwned,
{
    let namespace = wanted.namespace().unwrap_or_default();
    let name = wanted.name_any();
    let Some(live) = Api::<K>::namespaced(client.clone(), &namespace).get_opt(&name).await? else { return Ok(true) };

    let data =
        |object: &K| serde_json::to_value(object).ok().as_mut().and_then(|all| all.get_mut("data")).map(Value::take);
    if data(&live) == data(wanted) {
        return Ok(false);
    }
    Err(CommandError::Refused(format!(
        "{} {namespace}/{name} exists with other content, so nothing was imported; if a Network without \
         spec.genesisHash has started a new chain here, delete that chain first (docs/restore.md)",
        K::kind(&())
    )))
}

/// True if the owners of this network's genesis validators derive from the seed.
pub(super) fn owns_validators(seed: &OwnerSeed, network: &str, genesis: &Genesis) -> bool {
    let mut own = genesis.validators.iter().filter(|one| names::validator_ordinal(network, &one.name).is_some());
    own.all(|one| one.owner == Some(seed.owner(&one.name).address().to_string()))
}

/// Reads the seed, and checks that it belongs to this genesis.
fn read_seed(bundle: &Path, network: &str, genesis: &Genesis) -> Result<Option<OwnerSeed>, CommandError> {
    let path = bundle.join(SEED);
    let encrypted = bundle.join("owners.age");
    let Some(text) = read(&path)?.map(zeroize::Zeroizing::new) else {
        let path = path.display();
        let file = encrypted.display();
        let decrypt = format!("{path} is missing; run: age --decrypt --identity KEY --output {path} {file}");
        return if encrypted.exists() { Err(CommandError::Refused(decrypt)) } else { Ok(None) };
    };

    let owns_all = |seed: &OwnerSeed| owns_validators(seed, network, genesis);
    let wrong = || CommandError::Refused(format!("{} is not the seed of the owners in this genesis", path.display()));
    OwnerSeed::parse(text.trim()).filter(owns_all).map(Some).ok_or_else(wrong)
}

/// One `ConfigMap` for each of the bundle's restart documents, which are numbered from 1.
fn restart_maps(bundle: &Path, namespace: &str, network: &str) -> Result<Vec<ConfigMap>, CommandError> {
    let mut maps = Vec::new();
    while let Some(document) = read(&bundle.join(format!("restart-{}.json", maps.len() + 1)))? {
        let metadata = ObjectMeta {
            name: Some(format!("{network}-restart-{}", maps.len() + 1)),
            namespace: Some(namespace.to_owned()),
            annotations: Some([labels::retained()].into()),
            ..ObjectMeta::default()
        };
        let data = Some([("restart.json".to_owned(), document)].into());
        maps.push(ConfigMap { metadata, data, ..ConfigMap::default() });
    }
    Ok(maps)
}

/// Creates the objects that do not exist yet. If any exists with other content, it creates none.
pub async fn import(
    client: &Client,
    namespace: &str,
    network: &str,
    operator_namespace: &str,
    bundle: &Path,
) -> Result<Imported, CommandError> {
    let path = bundle.join(genesis::FILE);
    let invalid = |error: &dyn std::fmt::Display| {
        CommandError::Refused(format!("cannot use {}: {error}; `bizra-node backup fetch` writes it", path.display()))
    };
    // The hash covers the exact bytes, so this file is not normalized.
    let file = text::read_bytes(&path, text::LEDGER_FILE_MAX_BYTES).map_err(|error| invalid(&error))?;
    let file = String::from_utf8(file).map_err(|error| invalid(&error))?;
    let parsed = Genesis::parse(file.as_bytes()).map_err(|error| invalid(&error))?;

    let first = parsed.validators.first().map_or_default(|validator| validator.name.as_str());
    if parsed.validators.iter().all(|validator| validator.name != names::validator(network, 0)) {
        return Err(CommandError::Refused(format!(
            "the genesis names validator {first}, so it is not that of Network {network}; a Network must keep its name"
        )));
    }

    let seed = read_seed(bundle, network, &parsed)?;
    let secret =
        seed.map(|seed| owners::secret(namespace, network, &parsed.chain_id, operator_namespace, &seed.to_hex()));
    let genesis_hash = genesis::hash(&file);
    let mut maps = restart_maps(bundle, namespace, network)?;
    let restarts = maps.iter().map(ConfigMap::name_any).collect();
    // The genesis is last, because the operator starts the nodes as soon as it exists.
    maps.push(genesis::of_file(network, namespace, &parsed.chain_id, file));

    let mut missing = Vec::new();
    for map in &maps {
        if is_missing(client, map).await? {
            missing.push(map);
        }
    }
    if let Some(secret) = &secret
        && is_missing(client, secret).await?
    {
        Api::namespaced(client.clone(), operator_namespace).create(&PostParams::default(), secret).await?;
    }
    for map in missing {
        Api::namespaced(client.clone(), namespace).create(&PostParams::default(), map).await?;
    }
    Ok(Imported { genesis_hash, restarts, has_seed: secret.is_some() })
}

/// Describes the result and the next steps.
pub fn show(network: &str, Imported { genesis_hash, restarts, has_seed }: &Imported) -> String {
    let seed =
        if *has_seed { "and the owners' seed" } else { "but no owner seed; restore the operator's Secret yourself" };
    format!(
        "imported the genesis and {} restart documents, {seed}\n\n\
         Next, apply Network {network} with its original spec, including spec.backup, and with these fields:\n\n  \
         genesisHash: {genesis_hash}\n  restarts: [{}]\n  activity: Hibernated\n\n\
         Then run: kubectl bizra recover {network}\n",
        restarts.len(),
        restarts.join(", ")
    )
}
