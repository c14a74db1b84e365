//! The calls of a wallet with which a person recovers from a mistake: listing and canceling open payments, and
//! accepting nonces that the store does not know.

use std::time::{Duration, Instant};

use futures::{StreamExt as _, TryStreamExt as _, stream};

use super::chain::ChainView;
use super::exclusive::{self, SenderRecord};
use super::reason::Reason;
use super::record::Record;
use super::{GROUP_MAX, PayError, PaymentStatus, SIGNING_MAX, Shared, StoredPayment, UnknownNonces, Wallet};
use crate::client::retry;

impl Wallet {
    /// Returns the sender's first `limit` open payments, in the order of their nonces, without contacting a node. With a
    /// sponsor, they can belong to other accounts.
    pub async fn open_payments(&self, limit: usize) -> Result<Vec<StoredPayment>, PayError> {
        Ok(self.shared.store.open_payments(self.shared.issuer.sender, limit).await?)
    }

    /// Returns the open payments for whose nonces the node has no transaction. They hold up every later payment.
    pub async fn unsent_payments(&self) -> Result<Vec<StoredPayment>, PayError> {
        let mut open = self.open_payments(usize::MAX).await?;
        if !open.is_empty() {
            let next_nonce = self.read_chain().await?.next_nonce();
            open.retain(|payment| payment.nonce() >= Some(next_nonce));
        }
        Ok(open)
    }

    /// Like [`Self::cancel`] for each ID, but it stores all cancellations before it starts the delivery. The statuses
    /// are in the order of the IDs.
    pub async fn cancel_all(&self, ids: &[String], timeout: Option<Duration>) -> Result<Vec<PaymentStatus>, PayError> {
        self.store_cancellations(ids).await?;

        let start = Instant::now();
        let remaining = || timeout.map(|timeout| timeout.saturating_sub(start.elapsed()));
        let calls = (0..ids.len()).map(|index| self.cancel(&ids[index], remaining()));
        stream::iter(calls).buffered(GROUP_MAX).try_collect().await
    }

    /// Stores a cancellation for each of these IDs that is open, and sends nothing. From then on, wallets deliver the
    /// cancellation instead of the payment. A payment that a node has already received can still be applied.
    pub async fn store_cancellations(&self, ids: &[String]) -> Result<(), PayError> {
        let Shared { store, issuer, .. } = &*self.shared;
        ids.iter().try_for_each(|id| store.check_id(id))?;
        let view = self.read_chain().await?;

        for group in ids.chunks(GROUP_MAX) {
            // An update can lose to another wallet's, which only the next read shows.
            loop {
                let stored = store.get(issuer.account, group).await?.into_values();
                let due = stored.filter(|record| record.sender == issuer.sender && record.can_be_canceled());
                let signing: Vec<_> = due.map(|record| self.with_cancellation(record, &view)).collect();
                if signing.is_empty() {
                    break;
                }

                let canceled: Vec<_> = stream::iter(signing).buffered(SIGNING_MAX).try_collect().await?;
                store.update(&canceled).await?;
            }
        }
        Ok(())
    }

    async fn with_cancellation(&self, mut record: Record, view: &ChainView) -> Result<Record, PayError> {
        let signed = self.shared.issuer.cancel(&record, Reason::Canceled.name(), view).await;
        record.add(signed.map_err(|error| PayError::unknown(&record.id, error))?);
        Ok(record)
    }

    /// Compares the store with the node, and returns the sender's used nonces if the store does not know them all.
    pub async fn unknown_nonces(&self) -> Result<Option<UnknownNonces>, PayError> {
        let shared = &*self.shared;
        let view = self.read_chain().await?;
        let unknown = match SenderRecord::read(shared).await? {
            Some(sender) => sender.check(shared, &view).await?,
            None => exclusive::check_shared(shared, &view).await?,
        };

        if unknown.is_some() {
            // The caller has been told.
            shared.warnings.unknown_nonces.call_once(|| {});
        }
        Ok(unknown)
    }

    /// Returns the cause if the chain does not know the sender. The wallet may then be open for the wrong account.
    pub async fn unknown_sender(&self) -> Result<Option<String>, PayError> {
        Ok(super::sender::unknown_sender(&self.shared, &self.read_chain().await?).await?)
    }

    /// Accepts that the store does not know the sender's nonces up to `last`, and makes the sender
    /// [exclusive](super::WalletBuilder::exclusive). **An ID that the store has forgotten can then be paid again,** so
    /// first compare the account's statement with your IDs.
    pub async fn accept_nonces(&self, last: u64) -> Result<(), PayError> {
        self.shared.store.require_database()?;

        if last >= self.read_chain().await?.next_nonce() {
            return Err(PayError::Journal(format!("the sender has not used nonce {last}; accept only used nonces")));
        }
        Ok(exclusive::accept(&self.shared, last + 1).await?)
    }

    async fn read_chain(&self) -> Result<ChainView, PayError> {
        Ok(retry(|| self.shared.chain.refresh(Duration::ZERO)).await?)
    }
}
