//! Observes a network's backup, encrypts the owners' seed for it, and computes the condition `BackupCurrent`.

use std::{io::Write as _, str::FromStr};

use age::armor::{ArmoredWriter, Format};
use bizra_proto::v1::{self, BackupFault};
use k8s_openapi::{
    api::{core::v1::ConfigMap, networking::v1::NetworkPolicy},
    apimachinery::pkg::apis::meta::v1::Time,
    jiff::{SignedDuration, Timestamp},
};
use kube::ResourceExt as _;

use super::{observe::Observed, owners};
use crate::{
    api::{Activity, BackupSpec, BackupStatus, BizraNode, Code, Network, NodePool, OwnerSeedBackup, condition},
    controllers::{Context, ReconcileError, Source, reading, signed},
    domain::conditions::{ConditionStatus, Reason, find},
    ledger::OwnerSeed,
    resources::{backup, genesis, labels, names, pod},
    runtime::shorten,
};

/// A backup whose last block is older than this is lagging. An idle chain is uploaded once a minute.
const LAG_MAX: SignedDuration = SignedDuration::from_secs(120);
/// Maximum length of a node's error in the condition.
const ERROR_MAX_BYTES: usize = 1024;

/// A public key to which the owners' seed is encrypted.
#[derive(Clone, Debug)]
#[allow(deprecated, reason = "`age-keygen` creates X25519 keys by default")]
pub enum Recipient {
    /// From `age-keygen`.
    Classic(age::x25519::Recipient),
    /// From `age-keygen -pq`.
    PostQuantum(Box<age::pq::Recipient>),
}

impl FromStr for Recipient {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let key = text.parse().map(Self::Classic).or_else(|_| text.parse().map(Box::new).map(Self::PostQuantum));
        key.map_err(|_| "not an age public key; `age-keygen -y FILE` prints it")
    }
}

impl Recipient {
    fn text(&self) -> String {
        match self {
            Self::Classic(key) => key.to_string(),
            Self::PostQuantum(key) => key.to_string(),
        }
    }

    fn key(&self) -> &dyn age::Recipient {
        match self {
            Self::Classic(key) => key,
            Self::PostQuantum(key) => key.as_ref(),
        }
    }
}

/// The resources of a backup.
#[derive(Clone, Debug, Default)]
pub struct Parts {
    /// The pool of the backup node.
    pub pool: Option<NodePool>,
    /// The policy that lets nodes reach buckets.
    pub policy: Option<NetworkPolicy>,
    /// The encrypted seed.
    pub seed: Option<ConfigMap>,
    /// Its replacement, if it is missing or for other recipients.
    pub new_seed: Option<ConfigMap>,
    /// Why the seed cannot be encrypted.
    pub seed_error: Option<String>,
}

/// The backups of the network and of its nodes.
fn specs<'a>(network: &'a Network, nodes: &'a [BizraNode]) -> impl Iterator<Item = &'a BackupSpec> {
    let nodes = nodes.iter().map(|node| &node.spec.template);
    nodes.chain([&network.spec.template]).filter_map(|template| template.backup.as_ref())
}

/// True if any node is meant to use a bucket.
pub(super) fn uses_buckets(network: &Network, nodes: &[BizraNode]) -> bool {
    specs(network, nodes).next().is_some() || nodes.iter().any(|node| node.spec.template.restore.is_some())
}

/// True if any backup is meant to include the seed.
pub(super) fn wants_seed(network: &Network, nodes: &[BizraNode]) -> bool {
    specs(network, nodes).any(|backup| backup.owner_seed == OwnerSeedBackup::Encrypted)
}

fn encrypt(seed: &OwnerSeed, recipients: &[Recipient]) -> Result<String, age::EncryptError> {
    let recipients = recipients.iter().map(Recipient::key);
    let armored = ArmoredWriter::wrap_output(Vec::new(), Format::AsciiArmor)?;
    let mut writer = age::Encryptor::with_recipients(recipients)?.wrap_output(armored)?;
    writer.write_all(seed.to_hex().as_bytes())?;
    Ok(String::from_utf8_lossy(&writer.finish()?.finish()?).into_owned())
}

/// Reads the resources from the caches. The Secret is read only to encrypt it.
pub(super) async fn observe(
    context: &Context,
    network: &Network,
    nodes: &[BizraNode],
    genesis: Option<&ConfigMap>,
) -> Result<Parts, ReconcileError> {
    let (namespace, name) = (network.namespace().unwrap_or_default(), network.name_any());
    let (own, seed, what) = (names::backup(&name), names::encrypted_seed(&name), "the backup");
    let mut parts = Parts {
        pool: reading::if_watched(context, Source::Cache, &namespace, &own, what).await?,
        policy: reading::if_watched(context, Source::Cache, &namespace, &own, what).await?,
        seed: reading::if_watched(context, Source::Cache, &namespace, &seed, what).await?,
        ..Parts::default()
    };
    let file = genesis.and_then(|genesis| genesis.data.as_ref()?.get(genesis::FILE));
    let Some(file) = file.filter(|_| wants_seed(network, nodes)) else { return Ok(parts) };
    let recipients = &context.settings.owner_seed_recipients;
    if recipients.is_empty() {
        parts.seed_error = Some("the operator has no recipients; set the chart value ownerSeedRecipients".to_owned());
        return Ok(parts);
    }
    let wanted = genesis::hash(&recipients.iter().fold(genesis::hash(file), |all, one| all + &one.text()));
    if parts.seed.as_ref().is_none_or(|live| pod::annotation(&live.metadata, labels::ENCRYPTED_FOR) != Some(&wanted)) {
        let secret = owners::read(context, network).await?;
        let missing = || format!("the operator's Secret {} is missing; restore it", owners::name_of(network));
        let seed = secret.ok_or_else(missing).and_then(|secret| owners::seed(&secret).map_err(|reason| reason.message));
        match seed.and_then(|seed| encrypt(&seed, recipients).map_err(|error| error.to_string())) {
            Ok(encrypted) => parts.new_seed = Some(backup::encrypted_seed(network, encrypted, wanted)),
            Err(error) => parts.seed_error = Some(error),
        }
    }
    Ok(parts)
}

pub(super) fn backup_nodes<'a>(network: &Network, observed: &'a Observed) -> impl Iterator<Item = &'a BizraNode> {
    let pool = names::backup(&network.name_any());
    observed.nodes.iter().filter(move |node| pod::label(&node.metadata, labels::POOL) == Some(&pool))
}

/// The most advanced report of the backup nodes. There are two while one is being replaced.
pub(super) fn reported<'a>(network: &Network, observed: &'a Observed) -> Option<&'a v1::BackupStatus> {
    let report = |node: &BizraNode| observed.statuses.get(&node.name_any())?.status()?.backup.as_ref();
    backup_nodes(network, observed).filter_map(report).max_by_key(|backup| backup.height)
}

/// What the backup can restore. The last report stands while the node is down, because the bucket has not lost it.
pub(super) fn status(network: &Network, observed: &Observed) -> Option<BackupStatus> {
    network.spec.template.backup.as_ref()?;
    let current = reported(network, observed).filter(|backup| backup.height > 0).map(|backup| BackupStatus {
        height: signed(backup.height),
        block_hash: shorten(&backup.block_hash, 64),
        time: Time(Timestamp::from_second(signed(backup.time_milliseconds / 1000)).unwrap_or_default()),
        snapshot_height: signed(backup.snapshot_height),
    });
    current.or_else(|| network.status.as_ref()?.backup.clone())
}

/// Computes the `BackupCurrent` condition. The chain does not depend on the backup, so it does not affect `Ready`.
pub(super) fn condition(network: &Network, spec: &BackupSpec, observed: &Observed) -> (ConditionStatus, Reason) {
    let is_not =
        |code, message: String| (ConditionStatus::False, Reason::new(code, shorten(&message, ERROR_MAX_BYTES)));
    if network.spec.activity == Activity::Hibernated {
        return (
            ConditionStatus::Unknown,
            Reason::new(Code::Hibernated, "the backup node is stopped with the network"),
        );
    }
    let Some(backup) = reported(network, observed) else {
        let why = backup_nodes(network, observed).find_map(|node| {
            let ready = find(&node.status.as_ref()?.conditions, condition::READY)?;
            let why =
                if ready.status == "True" { "it has not reported, or its image is too old" } else { &ready.message };
            Some(format!("; {}: {why}", node.name_any()))
        });
        let pool = names::backup(&network.name_any());
        return is_not(
            Code::BackupNodeDown,
            format!("no node of NodePool {pool} writes the backup{}", why.unwrap_or_default()),
        );
    };
    let age = status(network, observed).map(|status| observed.now.duration_since(status.time.0));
    match backup.fault() {
        BackupFault::UploadFailed => is_not(Code::UploadRejected, stable(&backup.error)),
        BackupFault::OtherChain => is_not(Code::GenesisMismatch, backup.error.clone()),
        BackupFault::Gap => is_not(Code::BackupLagging, backup.error.clone()),
        BackupFault::Unspecified if age.is_none_or(|age| age > LAG_MAX) => {
            is_not(Code::BackupLagging, "the backup has no block of the last two minutes; see status.backup".to_owned())
        }
        BackupFault::Unspecified => match (spec.owner_seed, &observed.backup.seed_error) {
            (OwnerSeedBackup::Encrypted, error) if error.is_some() || !backup.has_owner_seed => {
                let why = error.as_deref().unwrap_or("the backup node has not uploaded it yet");
                let remedy = "if you back it up yourself, set spec.backup.ownerSeed to External";
                is_not(
                    Code::OwnerSeedNotBackedUp,
                    format!("a lost chain cannot resume without the owners' seed: {why}; {remedy}"),
                )
            }
            _ => (ConditionStatus::True, Reason::new(Code::BackupWritten, "the backup can restore a recent block")),
        },
    }
}

/// Removes the durations and request IDs from a client's error. They would change the status on every attempt.
fn stable(error: &str) -> String {
    let is_duration =
        |word: &str| word.starts_with(|c: char| c.is_ascii_digit()) && word.trim_end_matches(',').ends_with('s');
    let error = error.split("<RequestId>").next().unwrap_or(error);
    error.split(' ').map(|word| if is_duration(word) { "…" } else { word }).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
#[path = "backup_tests.rs"]
mod tests;
