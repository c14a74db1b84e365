//! Determines the state of the genesis ceremony (G1, G2). Performs no I/O.
//!
//! An existing genesis is authoritative. If it is missing but a volume is pinned to one, that genesis must be restored,
//! because a new one would start a different chain. The same holds if the spec names a genesis hash. A genesis is
//! composed only if no volume is pinned and every validator has proven its key. The keys come from a single list of all pods, each with the UID of the PVC that holds
//! its key. The chain starts at the newest protocol version that the reports name, and with the spec's policy if that
//! version has one.

use std::collections::BTreeSet;

use bizra_proto::ceremony::{CeremonyError, Genesis, GenesisAccount, GenesisFile, GenesisValidator, KeyReport};
use bizra_proto::{
    parameters::Parameters,
    policy::{POLICY_PROTOCOL_VERSION, Policy},
};
use bizra_simplex::Protocol;
use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim, Pod};
use kube::ResourceExt as _;

use super::{owners, retained};
use crate::{
    api::{BizraNode, Code, GenesisAccountSpec, LedgerParametersSpec, Network},
    domain::{
        conditions::Reason,
        key_report::{self, KeyReading},
    },
    ledger::OwnerSeed,
    memo::Memo,
    resources::{genesis, labels, names, pod},
    runtime::named,
};

/// Voting power of each genesis validator.
const POWER: &str = "1";

/// The state of the ceremony.
#[derive(Clone, Debug, PartialEq)]
pub enum Ceremony {
    /// A genesis exists and belongs to this network.
    Done {
        /// The genesis.
        genesis: Genesis,
        /// Its hash, lower-case hex.
        hash: String,
    },
    /// Every validator has proven its key, and this genesis is to be created.
    Compose(GenesisFile),
    /// Every validator has proven its key, and this member file awaits the genesis from `kubectl bizra join`.
    Export(GenesisFile),
    /// These validators have not reported a key yet. If the list is empty, the owners' seed is missing.
    Waiting(Vec<String>),
    /// A person must intervene.
    Stalled(Reason),
}

/// Names of a network's own genesis validators, in order. They come from the genesis if there is one.
pub fn validator_names(network: &Network, config_map: Option<&ConfigMap>) -> Vec<String> {
    match config_map.map(|config_map| genesis_of(network, config_map)) {
        Some(Ok((genesis, _))) => {
            let listed = genesis.validators.into_iter().map(|validator| validator.name);
            listed.filter(|name| names::validator_ordinal(&network.name_any(), name).is_some()).collect()
        }
        _ => wanted_names(network),
    }
}

/// The power of one of the network's own validators, from its node's status or else from the genesis. Before the
/// genesis exists, all powers are equal.
pub(super) fn power(ceremony: &Ceremony, name: &str, node: Option<&BizraNode>) -> u64 {
    let reported = node.and_then(|node| node.status.as_ref()?.power.as_ref()?.parse().ok());
    reported.unwrap_or_else(|| match ceremony {
        Ceremony::Done { genesis, .. } => {
            let of_genesis = genesis.validators.iter().find(|validator| validator.name == name);
            of_genesis.and_then(GenesisValidator::power).unwrap_or(0)
        }
        _ => 1,
    })
}

/// Names of the desired validators.
pub fn wanted_names(network: &Network) -> Vec<String> {
    let name = network.name_any();
    (0..network.spec.validators).map(|ordinal| names::validator(&name, ordinal)).collect()
}

/// Reads and checks a genesis file.
pub fn parse(file: &str) -> Result<Genesis, CeremonyError> {
    static CHECKED: Memo<Genesis> = Memo::new(1024);
    CHECKED.result(&[file.as_bytes()], || Genesis::parse(file.as_bytes()))
}

/// The genesis in a `ConfigMap` and its hash, if it belongs to this network and is compatible with `spec.validators`.
pub fn genesis_of(network: &Network, config_map: &ConfigMap) -> Result<(Genesis, String), Reason> {
    let (genesis, hash) = chain_of(network, config_map)?;
    let count = genesis.validators.len();
    if !owners::can_scale(network, &genesis) && i32::try_from(count) != Ok(network.spec.validators) {
        return Err(Reason::new(
            Code::ValidatorsFixed,
            format!(
                "the genesis names no owners for its {count} validators, so spec.validators cannot add or remove any; set spec.validators to {count}, or create a BizraNode and a Validator to add one"
            ),
        ));
    }
    Ok((genesis, hash))
}

/// The genesis in a `ConfigMap` and its hash, if it belongs to this network's chain.
pub(super) fn chain_of(network: &Network, config_map: &ConfigMap) -> Result<(Genesis, String), Reason> {
    let name = config_map.name_any();
    let Some(file) = config_map.data.as_ref().and_then(|data| data.get(genesis::FILE)) else {
        return Err(Reason::new(
            Code::InvalidGenesis,
            format!("ConfigMap {name} has no {}; restore it", genesis::FILE),
        ));
    };
    let genesis = parse(file).map_err(|error| {
        Reason::new(Code::InvalidGenesis, format!("the genesis in ConfigMap {name} is invalid: {error}; restore it"))
    })?;

    let other = |what: String| {
        Reason::new(
            Code::DataFromAnotherChain,
            format!(
                "ConfigMap {name} holds the genesis of another chain: {what}; to continue that chain, delete this Network (the chain's data is kept) and apply one with the original spec; or delete the ConfigMap and the PVCs if their data is not needed"
            ),
        )
    };
    if genesis.chain_id != network.spec.chain_id {
        return Err(other(format!("its chain ID is {}, not {}", genesis.chain_id, network.spec.chain_id)));
    }
    let hash = genesis::hash(file);
    if let Some(declared) = network.spec.genesis_hash.as_ref().filter(|declared| **declared != hash) {
        let has_run = network.status.as_ref().is_some_and(|status| status.genesis_hash.as_ref() == Some(&hash));
        let hint = if has_run { " (if that is mistyped, set it to status.genesisHash)" } else { "" };
        return Err(other(format!("its hash is {hash}, but spec.genesisHash is {declared}{hint}")));
    }

    let wanted = &network.spec.genesis;
    if wanted.external {
        // `kubectl bizra join` has compared it with this member's contribution.
        return Ok((genesis, hash));
    }

    let theirs: BTreeSet<_> = genesis.accounts.iter().map(|account| (&account.address, &account.balance)).collect();
    let accounts = accounts_of(network)?;
    let ours: BTreeSet<_> = accounts.iter().map(|account| (&account.address, &account.balance)).collect();
    let is_owner =
        |address: &String| genesis.validators.iter().any(|validator| validator.owner.as_ref() == Some(address));
    let spare = theirs.difference(&ours).filter(|(address, _)| !is_owner(address));
    if !ours.is_subset(&theirs) || spare.count() != owners::spare_accounts(&genesis, wanted) {
        return Err(other("its accounts differ from spec.genesis".to_owned()));
    }

    let is_ours = |(ordinal, validator): (i32, &GenesisValidator)| {
        validator.name == names::validator(&network.name_any(), ordinal)
    };
    if !(0..).zip(&genesis.validators).all(is_ours) {
        return Err(other("it names validators of another network".to_owned()));
    }
    Ok((genesis, hash))
}

/// The accounts of `spec.genesis`, as the genesis file has them.
fn accounts_of(network: &Network) -> Result<Vec<GenesisAccount>, Reason> {
    let accounts = network.spec.genesis.accounts.iter().map(GenesisAccountSpec::of_genesis);
    let remedy = "spec.genesis is immutable, so delete this Network and apply the corrected one";
    accounts.collect::<Result<_, _>>().map_err(|error| Reason::new(Code::InvalidGenesis, format!("{error}; {remedy}")))
}

/// Determines the state of the ceremony.
pub fn assess(
    network: &Network,
    config_map: Option<&ConfigMap>,
    pods: &[Pod],
    claims: &[PersistentVolumeClaim],
    seed: Option<&OwnerSeed>,
    now_milliseconds: u64,
) -> Ceremony {
    let chain_id = &network.spec.chain_id;
    if let Some(reason) = claims.iter().find_map(|claim| retained::chain_mismatch(claim, chain_id)) {
        return Ceremony::Stalled(reason);
    }
    let readings: Vec<(String, KeyReading)> =
        wanted_names(network).into_iter().map(|name| read(name, chain_id, pods, claims)).collect();
    let pinned = pinned_hashes(&readings, claims);

    match config_map {
        Some(config_map) => match genesis_of(network, config_map) {
            Err(reason) => Ceremony::Stalled(reason),
            Ok((genesis, hash)) => match pinned.iter().find(|(_, pinned)| *pinned != hash) {
                Some((holder, pinned)) => Ceremony::Stalled(Reason::new(
                    Code::DataFromAnotherChain,
                    format!(
                        "{holder} is pinned to genesis {pinned}, but ConfigMap {} has genesis {hash}; restore the previous genesis, or delete the PVC if its data is not needed",
                        config_map.name_any()
                    ),
                )),
                None => Ceremony::Done { genesis, hash },
            },
        },
        None if !pinned.is_empty() => Ceremony::Stalled(genesis_lost(network, &pinned)),
        None if network.spec.genesis_hash.is_some() => Ceremony::Stalled(Reason::new(
            Code::GenesisMissing,
            format!(
                "spec.genesisHash declares that the chain exists, but ConfigMap {} is missing; {}",
                names::genesis(&network.name_any()),
                if network.spec.genesis.external {
                    "import it and the owners' seed with `kubectl bizra join --owner-seed` (docs/consortium.md)"
                } else {
                    "import it from the backup with `kubectl bizra restore` (docs/restore.md)"
                }
            ),
        )),
        None => compose(network, readings, protocol_version(chain_id, pods, claims), seed, now_milliseconds),
    }
}

/// Reports a pinned genesis whose file is missing. The file cannot be rebuilt from its hash.
fn genesis_lost(network: &Network, pinned: &[(String, String)]) -> Reason {
    let hashes: BTreeSet<&str> = pinned.iter().map(|(_, hash)| hash.as_str()).collect();
    let hashes: Vec<&str> = hashes.into_iter().collect();
    let config_map = names::genesis(&network.name_any());
    match hashes.as_slice() {
        [one] => Reason::new(
            Code::GenesisLost,
            format!(
                "the volumes are pinned to genesis {one}, but ConfigMap {config_map} is missing; restore it with `kubectl create configmap {config_map} --from-file={}` (the file must have this SHA-256; see docs/restore.md), and until then restart no pod, because none can start; or delete the PVCs if their data is not needed",
                genesis::FILE
            ),
        ),
        many => Reason::new(
            Code::DataFromAnotherChain,
            format!(
                "the volumes are pinned to different genesis files ({}); delete the PVCs of the chain that is not needed",
                many.join(", ")
            ),
        ),
    }
}

/// Reads one validator's key report.
fn read(name: String, chain_id: &str, pods: &[Pod], claims: &[PersistentVolumeClaim]) -> (String, KeyReading) {
    let claim_name = names::claim(&name);
    let volume_id = named(claims, &claim_name).and_then(kube::ResourceExt::uid);
    let pod = named(pods, &name);
    let reading = match (pod, volume_id) {
        (Some(pod), Some(volume_id)) => key_report::read(pod, &volume_id, chain_id),
        _ => KeyReading::Absent,
    };
    (name, reading)
}

/// Every genesis hash that a volume is known to be pinned to, with the node or PVC that reports it.
fn pinned_hashes(readings: &[(String, KeyReading)], claims: &[PersistentVolumeClaim]) -> Vec<(String, String)> {
    let reported = readings.iter().filter_map(|(name, reading)| match reading {
        KeyReading::Reported(report) => Some((format!("node {name}"), report.genesis_hash.clone()?)),
        _ => None,
    });
    let labeled = claims.iter().filter_map(|claim| {
        let hash = pod::annotation(&claim.metadata, labels::GENESIS_HASH)?;
        Some((format!("PVC {}", claim.name_any()), hash.to_owned()))
    });
    reported.chain(labeled).collect()
}

/// The newest protocol version that this operator and every node with a key report support. The ceremony waits only for
/// the validators, so a full node counts if it has reported by then.
fn protocol_version(chain_id: &str, pods: &[Pod], claims: &[PersistentVolumeClaim]) -> u32 {
    let supported = pods.iter().filter_map(|pod| match read(pod.name_any(), chain_id, pods, claims) {
        (_, KeyReading::Reported(report)) => Some(report.protocol_version()),
        _ => None,
    });
    supported.fold(Protocol::LATEST.version().0, u32::min)
}

fn compose(
    network: &Network,
    readings: Vec<(String, KeyReading)>,
    protocol_version: u32,
    seed: Option<&OwnerSeed>,
    time_milliseconds: u64,
) -> Ceremony {
    let mut missing = Vec::new();
    let mut reports: Vec<(String, KeyReport)> = Vec::new();
    for (name, reading) in readings {
        match reading {
            KeyReading::Absent => missing.push(name),
            KeyReading::Reported(report) => reports.push((name, *report)),
            KeyReading::Invalid(why) => {
                return Ceremony::Stalled(Reason::new(
                    Code::InvalidKeyReport,
                    format!("node {name} reported an invalid key: {why}"),
                ));
            }
        }
    }
    let Some(seed) = seed.filter(|_| missing.is_empty()) else { return Ceremony::Waiting(missing) };

    let parameters = network.spec.genesis.parameters.as_ref();
    let parameters = parameters.map_or_else(Parameters::recommended, LedgerParametersSpec::of_genesis);
    let parameters = Parameters { protocol_version, ..parameters };
    // Older nodes cannot read a genesis with a policy. The owners vote for what the spec states after the upgrade.
    let policy =
        if protocol_version >= POLICY_PROTOCOL_VERSION { network.spec.genesis_policy() } else { Policy::default() };

    let validator = |(name, report): (String, KeyReport)| GenesisValidator {
        name,
        public_key: report.public_key,
        proof_of_possession: report.proof_of_possession,
        power: POWER.to_owned(),
        owner: None,
        stake: None,
    };
    let mut validators: Vec<GenesisValidator> = reports.into_iter().map(validator).collect();
    let spare = owners::endow(&mut validators, network, &parameters, policy, seed);
    let accounts = match accounts_of(network) {
        Ok(accounts) => accounts,
        Err(reason) => return Ceremony::Stalled(reason),
    };

    let genesis = Genesis {
        version: 1,
        chain_id: network.spec.chain_id.clone(),
        // A member file must not change from one reconcile to the next.
        time_milliseconds: if network.spec.genesis.external { 0 } else { time_milliseconds },
        validators,
        accounts: accounts.into_iter().chain(spare).collect(),
        parameters,
    };
    let file = GenesisFile { genesis, policy };
    match file.check() {
        Ok(()) if network.spec.genesis.external => Ceremony::Export(file),
        Ok(()) => Ceremony::Compose(file),
        Err(error) => {
            Ceremony::Stalled(Reason::new(Code::InvalidGenesis, format!("cannot create the genesis: {error}")))
        }
    }
}

#[cfg(test)]
#[path = "ceremony_tests.rs"]
mod tests;
