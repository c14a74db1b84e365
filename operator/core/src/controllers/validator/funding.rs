//! Pays the shortfall of a Network's own validator from the accounts of its spare owners. Performs no I/O.
//!
//! The genesis funds each owner with one stake and a few fees. That is too little after a slashing, while a released
//! stake is unbonding, and once the fees are used up. A transfer keeps each owner tied to the name of its Validator.
//! Like every step, it is derived from the finalized state and recorded before it is submitted.

use std::sync::Arc;

use bizra_proto::ceremony::Genesis;
use bizra_transaction::{Address, AnyAction};
use kube::ResourceExt as _;

use super::observe::known_address;
use crate::{
    api::{Network, Validator},
    domain::ownership::{Ownership, ownership},
    ledger::{Funds, OwnerKey, OwnerSeed, OwnerView},
    resources::names,
};

/// A genesis funds the owners of at most 31 validators and 96 spare ones.
const ORDINALS_MAX: i32 = 31 + 96;

/// An owner that the genesis has funded and that no Validator uses.
#[derive(Debug)]
pub struct Spare {
    /// Its key.
    pub key: OwnerKey,
    /// Its account, at the height at which the validator's owner was read.
    pub funds: Funds,
}

/// A transfer from a spare owner to the validator's owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Transfer {
    /// The spare owner.
    pub sender: Address,
    /// Base units.
    pub amount: u64,
}

/// True if spare owners pay for this Validator. A user who chooses its owner, or raises its stake or fee, pays instead.
pub(super) fn is_eligible(validator: &Validator, network: &Network, genesis: &Genesis) -> bool {
    let spec = &validator.spec;
    let has_initial_stake = spec.stake.parse::<u64>().is_ok_and(|stake| stake <= genesis.parameters.stake_per_power);
    ownership(&validator.metadata, network) == Ownership::Ours
        && spec.owner.is_none()
        && has_initial_stake
        && spec.fee == "0"
}

/// The keys of the spare owners that would join after this validator, starting with the one that is needed last.
pub(super) fn spare_keys(
    validator: &Validator,
    genesis: &Genesis,
    peers: &[Arc<Validator>],
    seed: &OwnerSeed,
) -> Vec<OwnerKey> {
    let network = &validator.spec.network_ref.name;
    let Some(own_ordinal) = names::validator_ordinal(network, &validator.name_any()) else { return Vec::new() };

    let spare = |ordinal| {
        let name = names::validator(network, ordinal);
        let key = seed.owner(&name);
        let address = key.address().to_string();
        let is_funded = genesis.accounts.iter().any(|account| account.address == address);
        let is_used = peers.iter().any(|peer| peer.name_any() == name || known_address(peer) == Some(key.address()));
        (is_funded && !is_used).then_some(key)
    };
    (own_ordinal.saturating_add(1)..ORDINALS_MAX).rev().filter_map(spare).collect()
}

/// The fee of a transfer between two owners. It does not depend on the accounts or the amount.
pub(super) fn fee(view: &OwnerView) -> u64 {
    let transfer = AnyAction::Transfer { recipient: Address([1; 32]), amount: 1, memo: &[] };
    view.signing_rules().default_fee(Address([0; 32]), &transfer)
}

/// The next transfer toward the `missing` amount. `None` if the spare owners together have less.
pub(super) fn next_transfer(spares: &[Spare], missing: u64, fee: u64) -> Option<Transfer> {
    // An account's last base unit can leave it only as a fee.
    let available = |spare: &Spare| spare.funds.balance.saturating_sub(fee.max(1));
    if spares.iter().map(available).fold(0, u64::saturating_add) < missing {
        return None;
    }

    let spare = spares.iter().find(|spare| available(spare) > 0)?;
    Some(Transfer { sender: spare.key.address(), amount: available(spare).min(missing) })
}

/// The spare owner with this address.
pub(super) fn find(spares: Option<&[Spare]>, address: Address) -> Option<&Spare> {
    spares?.iter().find(|spare| spare.key.address() == address)
}
