//! Reads an owner's on-chain state and submits the owner's transactions, through the nodes' admin port.
//!
//! No single node is trusted. A response counts only if nodes with more than a third of the power return it for the
//! same finalized height, so at least one of them is honest. Powers are those of the keys that the nodes have proven
//! ([`crate::chain`]). With `spec.peering`, a majority of the Network's own validators in sync suffices instead.

mod client;
mod owner;

pub use client::{Ledger, LedgerError, LedgerNode, OwnerQuery, agreed, majority_weights, prove_key};
pub use owner::{OwnerKey, OwnerKeyError, OwnerSeed, SEED};

use std::collections::BTreeMap;

use bizra_proto::{capacity::Capacity, policy::Policy, v1};
use bizra_simplex::types::Digest;
use bizra_transaction::{Address, FeeClass, KeyList, OwnerStatus, SigningRules, allowance_covers_exemption};

/// Reads the policy that a node reports; `None` if its admission mode is unknown. Earlier node versions report no
/// policy. They must agree with newer nodes, which report the default on such a chain.
pub fn read_policy(reported: Option<&v1::Policy>) -> Option<Policy> {
    reported.map_or_else(|| Some(Policy::default()), |policy| policy.try_into().ok())
}

/// Like [`read_policy`], for the capacity.
pub fn read_capacity(reported: Option<&v1::Capacity>) -> Option<Capacity> {
    reported.map_or(Some(Capacity::DEFAULT), |capacity| capacity.try_into().ok())
}

/// What an account can spend at one finalized height.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Funds {
    /// Balance in base units.
    pub balance: u64,
    /// How many transactions of the account were applied.
    pub nonce: u64,
}

/// The on-chain state of an owner at one finalized height.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct OwnerView {
    /// The height.
    pub height: u64,
    /// Balance in base units.
    pub balance: u64,
    /// How many transactions of the account were applied.
    pub nonce: u64,
    /// The account's keys. `None` if its address is its only key.
    pub keys: Option<KeyList>,
    /// Hash of the chain's genesis.
    pub genesis_hash: Digest,
    /// The owner's validator and stake.
    pub validator: v1::GetValidatorResponse,
    /// The most recently computed set: that of the current or the next epoch.
    pub set: v1::GetValidatorSetResponse,
    /// The previous set, which may still be active.
    pub before: v1::GetValidatorSetResponse,
    /// The receipt of the requested transaction, if it is final.
    pub receipt: Option<v1::Receipt>,
    /// The policy in force. Like the sets, it may be newer than the height.
    pub policy: Policy,
    /// The capacity in force, as of the same moment.
    pub capacity: Capacity,
    /// The validators of the other requested owners.
    pub candidates: BTreeMap<Address, v1::GetValidatorResponse>,
}

impl OwnerView {
    /// The owner's entry in the most recently computed set.
    pub fn member(&self, owner: &[u8; 32]) -> Option<&v1::ValidatorSetMember> {
        self.set.members.iter().find(|member| member.owner == owner)
    }

    /// The latest set's epoch as of the height. The sets are read later, so a cut-off may lie in between.
    pub fn epoch_at_height(&self) -> u64 {
        self.set.epoch.saturating_sub((self.set.cutoff > self.height).into())
    }

    /// The fee that the owner's next operation pays: the offered fee, but at least the minimum unless the owner is
    /// exempt as a member or by approval, and has the allowance for that.
    pub fn fee(&self, owner: &[u8; 32], offered: u64) -> u64 {
        let status =
            OwnerStatus { is_member: self.member(owner).is_some(), is_approved: self.validator.power_limit > 0 };
        let is_exempt = FeeClass::Governance.is_exempt(status) && allowance_covers_exemption(self.validator.allowance);
        if is_exempt { offered } else { offered.max(self.policy.minimum_fee) }
    }

    /// How to sign for the most recently computed set. Nodes reject a new format for the few blocks until its epoch
    /// begins, and the transaction is resubmitted.
    pub fn signing_rules(&self) -> SigningRules {
        SigningRules {
            protocol_version: self.set.protocol_version,
            minimum_fee: self.policy.minimum_fee,
            entry_price: self.capacity.entry_price,
        }
    }

    /// True if the owner's validator is in the active or the upcoming set.
    pub fn may_vote(&self, owner: &[u8; 32]) -> bool {
        self.set.members.iter().chain(&self.before.members).any(|member| member.owner == owner)
    }
}
