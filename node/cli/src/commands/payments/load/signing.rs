//! Signs a run's transactions for its chain, and says what they cost their senders.

use bizra_client::{Client, SigningContext, SigningRules};
use bizra_proto::v1::GetChainResponse;
use bizra_simplex::types::Digest;
use bizra_transaction::{AnyAction, ChainId, Terms, UnsignedTransaction};
use bytes::Bytes;
use ed25519_zebra::SigningKey;

use crate::signing::owner_key;
use crate::termination::CliError;

/// The amount of each payment, in base units.
pub(super) const AMOUNT: u64 = 1;

/// The chain that a run signs for.
#[derive(Clone, Copy, Debug)]
pub(super) struct Target {
    chain: ChainId,
    /// `None` if the chain lacks format 2.
    genesis_hash: Option<Digest>,
    rules: SigningRules,
}

impl Target {
    pub(super) fn of(chain: &GetChainResponse) -> Result<Self, CliError> {
        let reported = SigningRules::of(chain);
        // An account's last base unit can leave it only as a fee.
        let rules = SigningRules { minimum_fee: reported.minimum_fee.max(1), ..reported };
        let genesis_hash = Client::genesis_hash(chain).filter(|_| rules.has_format_2());
        Ok(Self { chain: Client::chain_id(chain)?, genesis_hash, rules })
    }

    /// The most that a transaction between existing holders pays as its fee, in base units.
    pub(super) fn fee(self) -> u64 {
        self.rules.minimum_fee
    }

    /// The price of a state entry, in base units.
    pub(super) fn entry_price(self) -> u64 {
        self.rules.entry_price.get()
    }

    /// The size of a transaction with one signer, this many payments and no memo.
    pub(super) fn transaction_bytes(self, payments: u8) -> u32 {
        if self.genesis_hash.is_some() { 223 + 46 * u32::from(payments) } else { 196 }
    }

    /// Signs a transaction in which only the sender acts.
    pub(super) fn sign(
        self,
        key: &SigningKey,
        action: &AnyAction<'_>,
        nonce: u64,
        expiry_height: u64,
    ) -> Result<Bytes, CliError> {
        self.prepare(key, action, nonce, expiry_height)?.sign(key).map_err(CliError::failed)
    }

    /// Encodes such a transaction.
    pub(super) fn prepare(
        self,
        key: &SigningKey,
        action: &AnyAction<'_>,
        nonce: u64,
        expiry_height: u64,
    ) -> Result<UnsignedTransaction, CliError> {
        let sender = owner_key::address(key);
        let terms = Terms { chain: self.chain, nonce, fee: self.rules.default_fee(sender, action), expiry_height };
        let context = SigningContext { terms, genesis_hash: self.genesis_hash };
        context.prepare(sender, &[sender], action).map_err(CliError::failed)
    }

    /// A chain of this protocol version.
    #[cfg(test)]
    #[allow(clippy::unwrap_used)]
    pub(super) fn at(protocol_version: u32) -> Self {
        let chain = GetChainResponse {
            chain_id: "demo-1".to_owned(),
            genesis_hash: "07".repeat(32),
            protocol_version: Some(protocol_version),
            ..GetChainResponse::default()
        };
        Self::of(&chain).unwrap()
    }
}
