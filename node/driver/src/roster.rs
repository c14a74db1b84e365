//! The validators of an epoch: their indices, their keys, and the nodes that hold those keys.

use std::collections::BTreeMap;

use bizra_simplex::types::{Digest, Epoch, ValidatorIndex};
use bizra_simplex::{ValidatorSet, ValidatorSetError, Version};
use sha2::{Digest as _, Sha256};

use crate::driver::NodeIndex;
use crate::ports::{DiskError, Member, PublicKey};

const VALIDATORS_DOMAIN: &[u8] = b"bizra/v1/validators\0";

/// The validators of one epoch.
#[derive(Clone, Debug)]
pub(crate) struct Roster {
    pub(crate) set: ValidatorSet,
    /// The epoch's protocol version.
    pub(crate) version: Version,
    members: Vec<Member>,
    nodes: Vec<Option<NodeIndex>>,
    pub(crate) me: Option<ValidatorIndex>,
}

/// Returns the hash of a validator set that a boundary carries (E1). It is SHA-256 over the epoch, the count, and each
/// member's key, power and reputation in order, so it fixes both the voters and the leader rotation.
pub fn validators_hash(epoch: Epoch, members: &[Member]) -> Digest {
    let mut hash = Sha256::new();
    hash.update(VALIDATORS_DOMAIN);
    hash.update(epoch.0.to_be_bytes());
    hash.update((members.len() as u64).to_be_bytes());
    for Member { key, power, reputation } in members {
        hash.update(key.0);
        hash.update(power.0.to_be_bytes());
        hash.update(reputation.get().to_be_bytes());
    }
    Digest(hash.finalize().into())
}

/// Converts the members to the core's validator set.
pub(crate) fn validator_set(members: &[Member]) -> Result<ValidatorSet, ValidatorSetError> {
    ValidatorSet::with_reputations(members.iter().map(|member| (member.power, member.reputation)).collect())
}

impl Roster {
    /// `nodes` are the peers whose keys are known, `own` is this node's key if it has one.
    pub(crate) fn new(
        members: Vec<Member>,
        version: Version,
        nodes: &BTreeMap<PublicKey, NodeIndex>,
        own: Option<PublicKey>,
    ) -> Result<Self, DiskError> {
        let set = validator_set(&members)
            .map_err(|error| DiskError::Corrupt(format!("the stored validators do not form a valid set: {error}")))?;
        let mut roster = Self { set, version, nodes: Vec::new(), me: None, members };
        roster.me = own.and_then(|own| roster.index(own));
        roster.locate(nodes);
        Ok(roster)
    }

    /// Maps the validators to these peers.
    pub(crate) fn locate(&mut self, nodes: &BTreeMap<PublicKey, NodeIndex>) {
        self.nodes = self.members.iter().map(|member| nodes.get(&member.key).copied()).collect();
    }

    /// The key of a validator.
    pub(crate) fn key(&self, index: ValidatorIndex) -> Option<PublicKey> {
        self.members.get(usize::from(index.0)).map(|member| member.key)
    }

    /// The validator with this key.
    pub(crate) fn index(&self, key: PublicKey) -> Option<ValidatorIndex> {
        let position = self.members.iter().position(|member| member.key == key)?;
        Some(ValidatorIndex(position as u16))
    }

    /// Returns true if one of the validators has this key.
    pub(crate) fn has(&self, key: PublicKey) -> bool {
        self.index(key).is_some()
    }

    /// The node that holds a validator's key, if it is a known peer.
    pub(crate) fn node(&self, index: ValidatorIndex) -> Option<NodeIndex> {
        self.nodes.get(usize::from(index.0)).copied().flatten()
    }

    /// Returns a node's validator index in this epoch.
    pub(crate) fn validator(&self, node: NodeIndex) -> Option<ValidatorIndex> {
        let position = self.nodes.iter().position(|known| *known == Some(node))?;
        Some(ValidatorIndex(position as u16))
    }
}
