//! The accounts and transactions of the customer model. Execution checks no signature, so none has a key.

use bizra_ledger::testing::MemoryChain;
use bizra_proto::capacity::Capacity;
use bizra_transaction::{Address, AnyAction, Ballot, Envelope, Terms, UnsignedTransaction};
use bytes::Bytes;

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

/// Returns the only key of an account.
pub(super) fn key_of(account: Address, chain: &MemoryChain) -> Address {
    chain.keys(account).map_or(account, |list| list.keys()[0])
}

/// A transaction before it is encoded.
#[derive(Clone)]
pub(super) struct Draft {
    pub(super) sender: Address,
    pub(super) signers: Vec<Address>,
    pub(super) nonce: u64,
    pub(super) fee: u64,
    pub(super) expiry_height: u64,
    pub(super) action: AnyAction<'static>,
    pub(super) capacity: Option<Capacity>,
}

impl Draft {
    /// A payment of nothing that the next block would include.
    pub(super) fn next(sender: Address, chain: &MemoryChain) -> Self {
        Self {
            sender,
            signers: vec![key_of(sender, chain)],
            nonce: chain.account(sender).nonce,
            fee: 1,
            expiry_height: u64::MAX,
            action: AnyAction::Transfer { recipient: sender, amount: 0, memo: &[] },
            capacity: None,
        }
    }

    /// An owner's vote for the policy in force, without a fee.
    pub(super) fn vote(owner: Address, chain: &MemoryChain) -> Self {
        Self {
            fee: 0,
            action: AnyAction::Ballot(Ballot::UpdatePolicy(chain.registry().policy())),
            ..Self::next(owner, chain)
        }
    }

    pub(super) fn encode(&self, chain: &MemoryChain) -> Bytes {
        let encode = || {
            let Self { sender, nonce, fee, expiry_height, .. } = *self;
            let terms = Terms { chain: crate::accounts::chain()?, nonce, fee, expiry_height };
            let envelope = Envelope::new(chain.genesis_hash(), self.signers.iter().copied());
            let unsigned = UnsignedTransaction::format_2(sender, &terms, &envelope, &self.action).ok()?;
            unsigned.with_capacity(self.capacity).ok()?.assemble(|_| Some([0; 64])).ok()
        };
        encode().unwrap_or_else(|| unreachable!("the model drafts only valid transactions"))
    }
}
