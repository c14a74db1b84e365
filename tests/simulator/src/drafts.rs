//! The transactions of the models that run the ledger without consensus. Execution checks no signature, so none has a key.

use bizra_ledger::testing::MemoryChain;
use bizra_proto::capacity::Capacity;
use bizra_transaction::{Address, AnyAction, Ballot, Envelope, TagLink, Terms, UnsignedTransaction};
use bytes::Bytes;

/// Returns the only key of an account.
pub(crate) fn key_of(account: Address, chain: &MemoryChain) -> Address {
    chain.keys(account).map_or(account, |list| list.keys()[0])
}

/// A transaction before it is encoded.
#[derive(Clone)]
pub(crate) struct Draft {
    pub(crate) sender: Address,
    pub(crate) signers: Vec<Address>,
    pub(crate) nonce: u64,
    pub(crate) fee: u64,
    pub(crate) expiry_height: u64,
    pub(crate) action: AnyAction<'static>,
    pub(crate) capacity: Option<Capacity>,
    pub(crate) tag: Option<TagLink>,
}

impl Draft {
    /// A payment of nothing that the next block would include.
    pub(crate) fn next(sender: Address, chain: &MemoryChain) -> Self {
        Self {
            sender,
            signers: vec![key_of(sender, chain)],
            nonce: chain.account(sender).nonce,
            fee: 1,
            expiry_height: u64::MAX,
            action: AnyAction::Transfer { recipient: sender, amount: 0, memo: &[] },
            capacity: None,
            tag: None,
        }
    }

    /// An owner's vote for the policy in force, without a fee.
    pub(crate) fn vote(owner: Address, chain: &MemoryChain) -> Self {
        Self {
            fee: 0,
            action: AnyAction::Ballot(Ballot::UpdatePolicy(chain.registry().policy())),
            ..Self::next(owner, chain)
        }
    }

    pub(crate) fn encode(&self, chain: &MemoryChain) -> Bytes {
        let encode = || {
            let Self { sender, nonce, fee, expiry_height, .. } = *self;
            let terms = Terms { chain: crate::accounts::chain()?, nonce, fee, expiry_height };
            let envelope =
                Envelope { tag: self.tag, ..Envelope::new(chain.genesis_hash(), self.signers.iter().copied()) };
            let unsigned = UnsignedTransaction::format_2(sender, &terms, &envelope, &self.action).ok()?;
            unsigned.with_capacity(self.capacity).ok()?.assemble(|_| Some([0; 64])).ok()
        };
        encode().unwrap_or_else(|| unreachable!("the model drafts only valid transactions"))
    }
}
