//! What there is under a Network's name that outlives it, and which of it goes with the policy `Delete`. Pure.
//!
//! A name is used again: beside what a Network has made there may be volumes, a genesis and a seed of an earlier chain, the only copies
//! of its keys. So only what is certainly of this Network's own chain goes. That is told by the chain's id and, because an id can be
//! used again as well, by its genesis: the one that is there, or else the one this Network's status has known.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::{Resource, ResourceExt as _, api::ObjectMeta};

use super::{ceremony, observe::Observed};
use crate::{
    api::Network,
    domain::conditions::Reason,
    resources::{labels, names, pod},
    runtime::Write,
};

/// Most objects that one command names: an event that is too long is cut off.
const NAMED_MAX: usize = 8;

/// See the module.
#[derive(Debug, Default)]
pub(super) struct Estate {
    /// Deletes what is this Network's own, the genesis last: by it the rest is judged again after a crash.
    pub deletions: Vec<Write>,
    /// What else there is, whose that may be, and how to delete it.
    pub kept: Option<Reason>,
}

/// Judges whose everything is.
pub(super) fn judge(network: &Network, observed: &Observed) -> Estate {
    let chain = network.spec.chain_id.as_str();
    let (genesis, owners) = (observed.genesis.as_ref(), observed.owners.as_ref());
    let claims = observed.claims.iter().filter(|claim| claim.metadata.deletion_timestamp.is_none());

    let own_genesis = genesis.and_then(|genesis| ceremony::chain_of(network, genesis).ok());
    let is_own_genesis = own_genesis.is_some();
    let known = || network.status.as_ref()?.genesis_hash.clone();
    let hash = own_genesis.map(|(_, hash)| hash).or_else(known);
    let is_of_other_genesis =
        |claim: &PersistentVolumeClaim| pinned(claim).is_some_and(|pinned| Some(pinned) != hash.as_deref());

    // With another chain of the same id about, what does not say which genesis it belongs to may be that one's.
    let is_ambiguous = claims.clone().any(|claim| id(&claim.metadata) == Some(chain) && is_of_other_genesis(claim))
        || genesis.is_some_and(|other| !is_own_genesis && id(&other.metadata).is_none_or(|id| id == chain));
    let is_own_claim = |claim: &PersistentVolumeClaim| {
        let node = pod::label(&claim.metadata, labels::NODE);
        id(&claim.metadata) == Some(chain)
            // A copy that somebody has made of a claim has its labels, too.
            && node.is_some_and(|node| names::claim(node) == claim.name_any())
            && !is_of_other_genesis(claim)
            && !(is_ambiguous && pinned(claim).is_none())
    };
    // An earlier chain may come back from a backup, and without its seed: that is in another namespace.
    let is_older = |metadata: &ObjectMeta| metadata.creation_timestamp < network.metadata.creation_timestamp;
    let continues = is_own_genesis && genesis.is_some_and(|genesis| is_older(&genesis.metadata));

    let mut sorter = Sorter { chain, deletions: Vec::new(), others: Vec::new() };
    for claim in claims {
        sorter.sort(claim, is_own_claim(claim));
    }
    if let Some(owners) = owners {
        sorter.sort(owners, !is_ambiguous && (continues || !is_older(&owners.metadata)));
    }
    if let Some(genesis) = genesis {
        sorter.sort(genesis, is_own_genesis);
    }
    Estate { kept: sorter.kept(), deletions: sorter.deletions }
}

/// Why a network of this chain cannot use a volume: it holds another one, or nobody knows which.
pub fn of_another_chain(claim: &PersistentVolumeClaim, chain: &str) -> Option<Reason> {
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
    Some(Reason::new("DataFromAnotherChain", message))
}

/// Id of the chain an object belongs to, if it says so.
fn id(metadata: &ObjectMeta) -> Option<&str> {
    pod::label(metadata, labels::CHAIN_ID)
}

/// Hash of the genesis that a volume's data belong to, if that is noted.
fn pinned(claim: &PersistentVolumeClaim) -> Option<&str> {
    pod::annotation(&claim.metadata, labels::GENESIS_HASH)
}

struct Sorter<'a> {
    chain: &'a str,
    deletions: Vec<Write>,
    others: Vec<Other>,
}

/// Something that is not certainly this Network's own.
struct Other {
    namespace: String,
    /// With its kind, as `kubectl` takes it.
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
        (!self.others.is_empty()).then(|| Reason::new("DataKept", message))
    }
}

#[cfg(test)]
#[path = "estate_tests.rs"]
mod tests;
