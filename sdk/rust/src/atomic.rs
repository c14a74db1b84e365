//! Builds transactions with several actions, parties or signers.

use bizra_proto::ceremony::decode_hex;
use bizra_proto::v1;
use bizra_simplex::types::Digest;
use bizra_transaction::{
    Address, AnyAction, AssetId, Envelope, Instruction, PartyAction, SigningRules, Terms, UnsignedTransaction,
};
use bytes::Bytes;

use crate::client::Client;
use crate::error::ClientError;
use crate::signer::{Signer, SignerError};

/// Up to 16 actions that are applied together or not at all.
///
/// ```no_run
/// # use bizra_client::{AssetId, Atomic, Client, Instruction, Signer};
/// # async fn swap(client: Client, buyer: Signer, seller: Signer) -> Result<(), Box<dyn std::error::Error>> {
/// let swap = Atomic::new(buyer.address(), [
///     Instruction::Pay { asset: AssetId(1), recipient: seller.address(), amount: 500 }.by(buyer.address()),
///     Instruction::Pay { asset: AssetId(2), recipient: buyer.address(), amount: 3 }.by(seller.address()),
/// ]);
/// let context = client.context_for(swap.sender, &swap.action(), 10_000).await?;
/// let signed = swap.sign(&context, &[buyer, seller]).await?;
/// println!("{:?}", client.execute(&signed, std::time::Duration::from_secs(60)).await?);
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Atomic {
    /// The account that uses a nonce and pays the fee. It need not act.
    pub sender: Address,
    /// The actions, in order.
    pub actions: Vec<PartyAction>,
    /// At most 512 bytes, visible to everyone.
    pub memo: Vec<u8>,
}

impl Atomic {
    /// A transaction without a memo.
    pub fn new(sender: Address, actions: impl Into<Vec<PartyAction>>) -> Self {
        Self { sender, actions: actions.into(), memo: Vec::new() }
    }

    /// The form that [`SigningContext::prepare`] takes.
    pub fn action(&self) -> AnyAction<'_> {
        AnyAction::Atomic { actions: self.actions.clone(), memo: &self.memo }
    }

    /// Signs with all `signers`, which must include enough keys of the sender and of each party.
    pub async fn sign(&self, context: &SigningContext, signers: &[Signer]) -> Result<Bytes, SignerError> {
        let keys: Vec<_> = signers.iter().map(Signer::address).collect();
        Signer::sign_all(signers, &context.prepare(self.sender, &keys, &self.action())?).await
    }
}

/// Returns a payment by the sender. A payment of the coin is a transfer, which every protocol version has.
pub fn payment_action(sender: Address, asset: AssetId, recipient: Address, amount: u64, memo: &[u8]) -> AnyAction<'_> {
    if asset == AssetId::COIN {
        return AnyAction::Transfer { recipient, amount, memo };
    }
    AnyAction::Atomic { actions: vec![Instruction::Pay { asset, recipient, amount }.by(sender)], memo }
}

/// The parts of a transaction that depend on the chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SigningContext {
    /// Chain ID, nonce, fee and expiry.
    pub terms: Terms,
    /// The hash of the genesis file. `None` if it is unknown, or if the chain is below protocol version 5.
    pub genesis_hash: Option<Digest>,
}

impl SigningContext {
    /// Encodes a transaction for these keys to sign. With a genesis hash, it uses format 2, which no other chain
    /// accepts. Format 1 is valid on every chain with the same chain ID.
    pub fn prepare(
        &self,
        sender: Address,
        signers: &[Address],
        action: &AnyAction<'_>,
    ) -> Result<UnsignedTransaction, SignerError> {
        if let Some(genesis_hash) = self.genesis_hash {
            let envelope = Envelope::new(genesis_hash, signers.iter().copied());
            return Ok(UnsignedTransaction::format_2(sender, &self.terms, &envelope, action)?);
        }

        let needs_format_2 = signers != [sender] || matches!(action, AnyAction::Atomic { .. });
        if needs_format_2 {
            return Err(SignerError::NoGenesisHash);
        }
        Ok(UnsignedTransaction::new(sender, &self.terms, action)?)
    }
}

impl Client {
    /// Like [`Self::context_for`], with the minimum fee. From protocol version 8, that does not pay for new entries
    /// whose price is above 1.
    pub async fn context(&self, sender: Address, expiry_blocks: u64) -> Result<SigningContext, ClientError> {
        self.context_for(sender, &AnyAction::Transfer { recipient: sender, amount: 0, memo: &[] }, expiry_blocks).await
    }

    /// Returns the context of the sender's next transaction, with the default fee for this action. It does not reserve
    /// the nonce.
    pub async fn context_for(
        &self,
        sender: Address,
        action: &AnyAction<'_>,
        expiry_blocks: u64,
    ) -> Result<SigningContext, ClientError> {
        let chain = self.chain().await?;
        let rules = SigningRules::of(&chain);
        let account = self.account(sender).await?;

        let terms = Terms {
            chain: Self::chain_id(&chain)?,
            nonce: account.next_nonce.max(account.nonce),
            fee: rules.default_fee(sender, action),
            expiry_height: chain.finalized_height.saturating_add(expiry_blocks),
        };
        Ok(SigningContext { terms, genesis_hash: Self::genesis_hash(&chain).filter(|_| rules.has_format_2()) })
    }

    /// Returns the genesis hash in a response of [`Self::chain`].
    pub fn genesis_hash(chain: &v1::GetChainResponse) -> Option<Digest> {
        decode_hex(&chain.genesis_hash).map(Digest)
    }
}
