//! The validators of an epoch: their indices, their keys, and the nodes that hold those keys.

use std::collections::BTreeMap;

use bizra_chain::{Member, PublicKey, validator_set};
use bizra_simplex::types::ValidatorIndex;
use bizra_simplex::{ValidatorSet, Version};

use crate::driver::NodeIndex;
use crate::ports::{DiskError, Owner};

/// The validators of one epoch.
#[derive(Clone, Debug)]
pub(crate) struct Roster {
    pub(crate) set: ValidatorSet,
    /// The epoch's protocol version.
    pub(crate) version: Version,
    members: Vec<Member>,
    owners: Vec<Owner>,
    nodes: Vec<Option<NodeIndex>>,
    pub(crate) me: Option<ValidatorIndex>,
}

impl Roster {
    /// `nodes` are the peers whose keys are known, `own` is this node's key if it has one.
    pub(crate) fn new(
        members: Vec<Member>,
        owners: Vec<Owner>,
        version: Version,
        nodes: &BTreeMap<PublicKey, NodeIndex>,
        own: Option<PublicKey>,
    ) -> Result<Self, DiskError> {
        assert_eq!(members.len(), owners.len(), "every validator has an owner");
        let set = validator_set(&members)
            .map_err(|error| DiskError::Corrupt(format!("the stored validators do not form a valid set: {error}")))?;
        let mut roster = Self { set, version, nodes: Vec::new(), me: None, members, owners };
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

    /// The owner of a validator.
    pub(crate) fn owner(&self, index: ValidatorIndex) -> Option<Owner> {
        self.owners.get(usize::from(index.0)).copied()
    }

    /// The owners of all validators.
    pub(crate) fn owners(&self) -> impl Iterator<Item = Owner> {
        self.owners.iter().copied()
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

    /// The known peers that hold the keys of the other validators.
    pub(crate) fn other_nodes(&self) -> impl Iterator<Item = NodeIndex> {
        let others = (0..self.members.len() as u16).map(ValidatorIndex).filter(|index| Some(*index) != self.me);
        others.filter_map(|index| self.node(index))
    }

    /// Returns a node's validator index in this epoch.
    pub(crate) fn validator(&self, node: NodeIndex) -> Option<ValidatorIndex> {
        let position = self.nodes.iter().position(|known| *known == Some(node))?;
        Some(ValidatorIndex(position as u16))
    }
}
