//! Chooses the keys and the terms of a wallet's transactions, and signs them.

use std::collections::BTreeSet;
use std::time::Duration;

use bizra_transaction::{Address, AnyAction, AnyTransaction, Terms, UnsignedTransaction};

use super::chain::{Rules, Snapshot};
use super::record::{Record, Version};
use super::request::{Request, with_party};
use crate::atomic::SigningContext;
use crate::delivery::random_expiry;
use crate::signer::{Signer, SignerError};

/// A signer that hangs holds up all other calls. A person may have to confirm a signature.
const SIGNING_TIMEOUT: Duration = Duration::from_mins(5);

pub(super) struct Issuer {
    pub(super) account: Address,
    pub(super) signers: Vec<Signer>,
    /// The sponsor, or else the account.
    pub(super) sender: Address,
    pub(super) sender_signers: Vec<Signer>,
    pub(super) expiry_blocks: u64,
    /// True if others can write records, which this wallet must not authorize on their behalf.
    pub(super) is_store_shared: bool,
}

/// The keys with which a request may be signed again, and its fee if that is fixed.
pub(super) struct Authority {
    pub(super) signers: Vec<Signer>,
    fee: Option<u64>,
}

/// The distinct keys of these signers, in the order of a transaction.
pub(super) fn keys(signers: &[Signer]) -> Vec<Address> {
    signers.iter().map(Signer::address).collect::<BTreeSet<_>>().into_iter().collect()
}

impl Issuer {
    pub(super) fn record(&self, id: &str) -> Record {
        Record::new(id, self.account, self.sender)
    }

    /// The wallet's signers and these.
    pub(super) fn signers_with(&self, co_signers: &[Signer]) -> Vec<Signer> {
        [&self.signers, &self.sender_signers, co_signers].concat()
    }

    /// Returns how to sign the record's request again, if this wallet has the keys and may use them. `stated` is the
    /// request that a call of this wallet has made for the record.
    pub(super) fn authority(&self, record: &Record, stated: Option<&Request>, rules: &Rules) -> Option<Authority> {
        if let Some(request) = stated {
            return Some(Authority { signers: self.signers_with(&request.co_signers), fee: request.fee });
        }
        let version = record.body.versions.iter().rfind(|version| version.cancels.is_none())?;
        let (signed, mut signers) = (AnyTransaction::decode_any(&version.transaction).ok()?, self.signers_with(&[]));
        let fee = record.body.fixed_fee.then_some(signed.terms.fee);
        let actions = if let AnyAction::Atomic { actions, .. } = &signed.action { &actions[..] } else { &[] };
        if !self.is_store_shared && actions.iter().all(|action| [self.account, self.sender].contains(&action.party)) {
            return Some(Authority { signers, fee });
        }
        // Otherwise, a key only repeats its own signature.
        signers.retain(|signer| signed.signers().contains(&signer.address()));
        let is_same = rules.cover(&signed)
            && (signed.sender, Some(signed.terms.nonce)) == (record.sender, record.nonce)
            && record.matches(with_party(signed.action.clone(), signed.sender), signed.capacity);
        (is_same && keys(&signers) == signed.signers() && signed.has_valid_signatures())
            .then_some(Authority { signers, fee })
    }

    /// Encodes a transaction with this nonce, fee and expiry height.
    pub(super) fn prepare(
        &self,
        action: &AnyAction<'_>,
        signers: &[Signer],
        snapshot: &Snapshot,
        (nonce, fee, expiry_height): (u64, u64, u64),
    ) -> Result<UnsignedTransaction, SignerError> {
        let terms = Terms { chain: snapshot.rules.chain, nonce, fee, expiry_height };
        SigningContext { terms, genesis_hash: snapshot.rules.genesis_hash }.prepare(self.sender, &keys(signers), action)
    }

    pub(super) fn expiry_height(&self, snapshot: &Snapshot) -> u64 {
        snapshot.account.height.saturating_add(random_expiry(self.expiry_blocks).unwrap_or(self.expiry_blocks))
    }

    /// Signs the record's request again, with this nonce. See [`Self::authority`].
    pub(super) async fn renew(
        &self,
        record: &Record,
        nonce: u64,
        stated: Option<&Request>,
        snapshot: &Snapshot,
    ) -> Result<Version, SignerError> {
        let lacking = || SignerError::Failed("the wallet lacks the payment's keys; repeat the request".into());
        let (requested, Authority { signers, fee }) =
            record.requested().zip(self.authority(record, stated, &snapshot.rules)).ok_or_else(lacking)?;
        let fee = fee.unwrap_or(snapshot.rules.minimum_fee);
        let unsigned =
            self.prepare(&requested.action, &signers, snapshot, (nonce, fee, self.expiry_height(snapshot)))?;
        sign(&signers, &unsigned.with_capacity(requested.capacity)?, None).await
    }

    /// Signs a cancellation of the record.
    pub(super) async fn cancel(
        &self,
        record: &Record,
        reason: &str,
        snapshot: &Snapshot,
    ) -> Result<Version, SignerError> {
        let action = AnyAction::Transfer { recipient: self.sender, amount: 0, memo: &[] };
        let terms = (record.nonce.unwrap_or(0), snapshot.rules.minimum_fee, self.expiry_height(snapshot));
        let unsigned = self.prepare(&action, &self.sender_signers, snapshot, terms)?;
        sign(&self.sender_signers, &unsigned, Some(reason.to_owned())).await
    }
}

pub(super) async fn sign(
    signers: &[Signer],
    unsigned: &UnsignedTransaction,
    cancels: Option<String>,
) -> Result<Version, SignerError> {
    let signed = tokio::time::timeout(SIGNING_TIMEOUT, Signer::sign_all(signers, unsigned)).await;
    Ok(Version { transaction: signed.map_err(|late| SignerError::Failed(late.into()))??, cancels })
}
