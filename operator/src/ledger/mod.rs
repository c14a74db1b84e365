//! Reads an owner's on-chain state and submits the owner's transactions, through the nodes' admin port.
//!
//! No single node is trusted. A response counts only if nodes with more than a third of the power return it for the
//! same finalized height, so at least one of them is honest. Powers are those of the keys that the nodes have proven
//! ([`crate::chain`]).

mod client;
mod owner;

pub use client::{Ledger, LedgerError, LedgerNode, prove_key};
pub use owner::{OwnerKey, OwnerKeyError, OwnerSeed, SEED};

use bizra_proto::v1;

/// The on-chain state of an owner at one finalized height.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct OwnerView {
    /// The height.
    pub height: u64,
    /// Balance in base units.
    pub balance: u64,
    /// How many transactions of the account were applied.
    pub nonce: u64,
    /// The owner's validator and stake.
    pub validator: v1::GetValidatorResponse,
    /// The most recently computed set: that of the current or the next epoch.
    pub set: v1::GetValidatorSetResponse,
    /// The previous set, which may still be active.
    pub before: v1::GetValidatorSetResponse,
    /// The receipt of the requested transaction, if it is final.
    pub receipt: Option<v1::Receipt>,
}

impl OwnerView {
    /// The owner's entry in the most recently computed set.
    pub fn member(&self, owner: &[u8; 32]) -> Option<&v1::ValidatorSetMember> {
        self.set.members.iter().find(|member| member.owner == owner)
    }

    /// True if the owner's validator is in the active or the upcoming set.
    pub fn may_vote(&self, owner: &[u8; 32]) -> bool {
        self.set.members.iter().chain(&self.before.members).any(|member| member.owner == owner)
    }
}
