//! Decides which of a Network's retained resources the `Delete` policy removes. Performs no I/O.
//!
//! Network names can be reused, so there may be volumes, a genesis and a seed from an earlier chain, holding the only
//! copies of its keys. Only resources that certainly belong to this Network's chain are deleted. They are identified by
//! chain ID and, because IDs can be reused too, by genesis: the existing one, or else the one recorded in the Network's
//! status.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::{Resource, ResourceExt as _, api::ObjectMeta};

use super::{ceremony, observe::Observed};
use crate::{
    api::{Code, Network},
    domain::conditions::Reason,
    resources::{labels, names, pod},
    runtime::Write,
};

/// Maximum number of objects in one suggested command. Long Events are truncated.
const NAMED_MAX: usize = 8;

/// A Network's retained resources, split into those to delete and those to keep.
#[derive(Debug, Default)]
pub(super) struct RetainedResources {
    /// Deletions of this Network's own resources. The genesis is last, because it identifies the rest after a crash.
    pub deletions: Vec<Write>,
    /// Describes the other resources, the chain that they may belong to, and how to delete them.
    pub kept: Option<Reason>,
}

/// Determines which resources belong to this Network's chain.
pub(super) fn classify(network: &Network, observed: &Observed) -> RetainedResources {
    let chain = network.spec.chain_id.as_str();
    let genesis = observed.genesis.as_ref();
    let owners = observed.owners.as_ref();
    let claims = observed.claims.iter().filter(|claim| claim.metadata.deletion_timestamp.is_none());

    let own_genesis = genesis.and_then(|genesis| ceremony::chain_of(network, genesis).ok());
    let is_own_genesis = own_genesis.is_some();
    let hash = match genesis {
        // If the spec does not match this genesis, the status advises deleting the Network and promises to keep the data.
        Some(_) => own_genesis.map(|(_, hash)| hash),
        None => network.status.as_ref().and_then(|status| status.genesis_hash.clone()),
    };
    let is_of_other_genesis =
        |claim: &PersistentVolumeClaim| pinned(claim).is_some_and(|pinned| Some(pinned) != hash.as_deref());

    // If another chain has the same ID, a resource that is not pinned to a genesis may belong to that chain.
    let is_ambiguous = claims.clone().any(|claim| id(&claim.metadata) == Some(chain) && is_of_other_genesis(claim))
        || genesis.is_some_and(|other| !is_own_genesis && id(&other.metadata).is_none_or(|id| id == chain));
    let is_own_claim = |claim: &PersistentVolumeClaim| {
        let node = pod::label(&claim.metadata, labels::NODE);
        id(&claim.metadata) == Some(chain)
            // Check the name too, because a copy of a PVC has the same labels.
            && node.is_some_and(|node| names::claim(node) == claim.name_any())
            && !is_of_other_genesis(claim)
            && !(is_ambiguous && pinned(claim).is_none())
    };
    // Keep an older seed: an earlier chain may be restored from a backup that lacks it, since it is in another
    // namespace.
    let is_older = |metadata: &ObjectMeta| metadata.creation_timestamp < network.metadata.creation_timestamp;
    let continues_chain = is_own_genesis && genesis.is_some_and(|genesis| is_older(&genesis.metadata));

    let mut sorter = Sorter { chain, deletions: Vec::new(), others: Vec::new() };
    for claim in claims {
        sorter.sort(claim, is_own_claim(claim));
    }
    if let Some(owners) = owners {
        sorter.sort(owners, !is_ambiguous && (continues_chain || !is_older(&owners.metadata)));
    }
    if let Some(genesis) = genesis {
        sorter.sort(genesis, is_own_genesis);
    }
    RetainedResources { kept: sorter.kept(), deletions: sorter.deletions }
}

/// Why a network of this chain cannot use a volume: it holds a different or unknown chain.
pub fn chain_mismatch(claim: &PersistentVolumeClaim, chain: &str) -> Option<Reason> {
    let name = claim.name_any();
    let message = match id(&claim.metadata) {
        Some(id) if id == chain => return None,
        Some(id) => format!(
            "PVC {name} holds chain {id}, but this network is chain {chain}; to continue chain {id}, delete this Network (the PVC is kept) and apply one with spec.chainId {id}; or delete the PVC if its data is not needed"
        ),
        None => format!(
            "PVC {name} has no chain ID label; if it holds this network's chain, label it {}={chain}; otherwise delete the PVC if its data is not needed",
            labels::CHAIN_ID
        ),
    };
    Some(Reason::new(Code::DataFromAnotherChain, message))
}

/// The chain ID in an object's labels, if any.
fn id(metadata: &ObjectMeta) -> Option<&str> {
    pod::label(metadata, labels::CHAIN_ID)
}

/// The genesis hash that a volume is pinned to, if recorded.
fn pinned(claim: &PersistentVolumeClaim) -> Option<&str> {
    pod::annotation(&claim.metadata, labels::GENESIS_HASH)
}

struct Sorter<'a> {
    chain: &'a str,
    deletions: Vec<Write>,
    others: Vec<Other>,
}

/// A resource that may not belong to this Network.
struct Other {
    namespace: String,
    /// The name in `kubectl`'s `kind/name` form.
    name: String,
    content: String,
}

impl Sorter<'_> {
    fn sort<K: Resource<DynamicType = ()>>(&mut self, object: &K, is_own: bool) {
        if is_own {
            self.deletions.push(Write::delete(object));
            return;
        }
        self.others.push(Other {
            namespace: object.namespace().unwrap_or_default(),
            name: format!("{}/{}", K::kind(&()).to_lowercase(), object.name_any()),
            content: match id(object.meta()) {
                None => "data of an unknown chain".to_owned(),
                Some(id) if id == self.chain => format!("other data with chain ID {id}"),
                Some(id) => format!("data of chain {id}"),
            },
        });
    }

    fn kept(&self) -> Option<Reason> {
        let mut names = BTreeMap::<&str, Vec<&str>>::new();
        for other in &self.others {
            names.entry(&other.namespace).or_default().push(&other.name);
        }
        let command = |(namespace, names): (&str, Vec<&str>)| {
            let shown = names.iter().take(NAMED_MAX).copied().collect::<Vec<_>>().join(" ");
            let more = names.len().saturating_sub(NAMED_MAX);
            let more = if more == 0 { String::new() } else { format!(" (and {more} more)") };
            format!("kubectl --namespace {namespace} delete {shown}{more}")
        };
        let contents: BTreeSet<&str> = self.others.iter().map(|other| other.content.as_str()).collect();
        let message = format!(
            "kept {}, which may be the only copy; a Network deletes only the data of its own chain, {}; if the kept data is not needed, run: {}",
            contents.into_iter().collect::<Vec<_>>().join(", "),
            self.chain,
            names.into_iter().map(command).collect::<Vec<_>>().join("; ")
        );
        (!self.others.is_empty()).then(|| Reason::new(Code::DataKept, message))
    }
}

#[cfg(test)]
#[path = "retained_tests.rs"]
mod tests;
