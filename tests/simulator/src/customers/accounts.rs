//! The accounts of the customer model.

use bizra_transaction::Address;

/// The role of an account.
#[derive(Clone, Copy)]
pub(super) enum Kind {
    Owner,
    /// An honest customer with a constant rate.
    Steady,
    /// An honest customer that pays a newcomer whenever its last payment has ended.
    Payer,
    Newcomer,
    Attacker,
    /// The second key of an attacker.
    SpareKey,
    /// The attackers' sponsor.
    Vault,
}

pub(super) fn address(kind: Kind, number: usize) -> Address {
    let mut bytes = [0x55; 32];
    bytes[0] = kind as u8;
    bytes[1..9].copy_from_slice(&(number as u64).to_be_bytes());
    Address(bytes)
}
