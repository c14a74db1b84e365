//! What a wallet has last read about the chain and its sender.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bizra_proto::v1;
use bizra_simplex::block::CHECKPOINT_INTERVAL;
use bizra_simplex::types::Digest;
use bizra_transaction::{Address, AnyTransaction, ChainId, SigningRules};
use tokio::sync::watch;

use crate::client::Client;
use crate::error::ClientError;

/// The chain's rules and the sender's account, as the wallet last read them.
#[derive(Clone, Copy)]
pub(super) struct ChainView {
    pub(super) rules: Rules,
    pub(super) account: v1::GetAccountResponse,
    /// When the request for the account began.
    pub(super) taken: Instant,
}

/// The part of a [`ChainView`] that rarely changes.
#[derive(Clone, Copy)]
pub(super) struct Rules {
    pub(super) chain: ChainId,
    pub(super) genesis_hash: Option<Digest>,
    pub(super) signing: SigningRules,
    height: u64,
    pub(super) taken: Instant,
}

impl Rules {
    /// True if the transaction is for this chain.
    pub(super) fn cover(&self, transaction: &AnyTransaction<'_>) -> bool {
        transaction.terms.chain == self.chain
            && transaction.envelope.as_ref().is_none_or(|envelope| Some(envelope.genesis_hash) == self.genesis_hash)
    }

    /// True if no vote can have changed the rules up to this height. Votes take effect only at checkpoints.
    fn hold_at(&self, height: u64) -> bool {
        height / CHECKPOINT_INTERVAL <= self.height / CHECKPOINT_INTERVAL
    }

    async fn read(client: &Client) -> Result<Self, ClientError> {
        let taken = Instant::now();
        let chain = client.chain().await?;
        Ok(Self {
            chain: Client::chain_id(&chain)?,
            genesis_hash: Client::genesis_hash(&chain),
            signing: SigningRules::of(&chain),
            height: chain.finalized_height,
            taken,
        })
    }
}

impl ChainView {
    /// The chain's name in a store.
    pub(super) fn name(&self) -> String {
        format!("{}/{}", self.rules.chain, hex::encode(self.rules.genesis_hash.unwrap_or_default().0))
    }

    /// The first nonce without a transaction on the node. Older nodes do not report it.
    pub(super) fn next_nonce(&self) -> u64 {
        self.account.next_nonce.max(self.account.nonce)
    }
}

pub(super) struct Chain {
    pub(super) client: Client,
    sender: Address,
    view: watch::Sender<ChainView>,
    /// The height of the latest receipt.
    seen_height: AtomicU64,
}

impl Chain {
    pub(super) async fn open(client: Client, sender: Address, min_height: u64) -> Result<Self, ClientError> {
        let taken = Instant::now();
        let account = client.recent_account(sender, min_height).await?;
        let rules = Rules::read(&client).await?;

        let view = watch::Sender::new(ChainView { rules, account, taken });
        Ok(Self { client, sender, view, seen_height: account.height.into() })
    }

    pub(super) fn view(&self) -> ChainView {
        *self.view.borrow()
    }

    /// The height can fall, because the chain may have been restored from a backup.
    pub(super) fn note_height(&self, height: u64) {
        self.seen_height.store(height, Ordering::Relaxed);
    }

    /// Reads the account, and the rules if they are older than `rules_age_max` or may have changed.
    pub(super) async fn refresh(&self, rules_age_max: Duration) -> Result<ChainView, ClientError> {
        self.client.route.pace().await;

        let known = self.view();
        let taken = Instant::now();
        let account = self.client.recent_account(self.sender, self.seen_height.load(Ordering::Relaxed)).await?;
        let is_recent = known.rules.taken.elapsed() < rules_age_max && known.rules.hold_at(account.height);
        let rules = if is_recent { known.rules } else { Rules::read(&self.client).await? };
        let view = ChainView { rules, account, taken };

        let found = view.name();
        let expected = known.name();
        if found != expected {
            return Err(ClientError::InvalidResponse(format!("chain {found}, but the wallet belongs to {expected}")));
        }

        self.view.send_replace(view);
        Ok(view)
    }

    /// True if the sender owns a validator, and can therefore send without a balance.
    pub(super) async fn is_owner(&self) -> Result<bool, ClientError> {
        let request = v1::GetValidatorRequest { owner: self.sender.0.to_vec(), height: 0 };
        match self.client.call(self.client.ledger().get_validator(request)).await {
            Err(error) if error.code() == Some(tonic::Code::NotFound) => Ok(false),
            found => Ok(found?.registered),
        }
    }
}
