//! Chooses the keys and the terms of a wallet's transactions, and signs them.

use std::collections::BTreeSet;
use std::time::Duration;

use bizra_transaction::{Address, AnyAction, AnyTransaction, Terms, UnsignedTransaction};

use super::chain::{ChainView, Rules};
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

    /// Returns how to sign the record's request again, if this wallet has the keys and may use them.
    /// `caller_request` is the request that a call of this wallet has made for the record.
    pub(super) fn authority(
        &self,
        record: &Record,
        caller_request: Option<&Request>,
        rules: &Rules,
    ) -> Option<Authority> {
        if let Some(request) = caller_request {
            return Some(Authority { signers: self.signers_with(&request.co_signers), fee: request.fee });
        }

        let version = record.body.versions.iter().rfind(|version| version.cancels.is_none())?;
        let signed = AnyTransaction::decode_any(&version.transaction).ok()?;
        let fee = record.body.fixed_fee.then_some(signed.terms.fee);
        let mut signers = self.signers_with(&[]);
        if !self.is_store_shared && !self.has_other_parties(&signed.action) {
            return Some(Authority { signers, fee });
        }

        // Otherwise, a key only repeats its own signature.
        signers.retain(|signer| signed.signers().contains(&signer.address()));
        let is_repetition = is_version_of(&signed, record, rules)
            && keys(&signers) == signed.signers()
            && signed.has_valid_signatures();
        is_repetition.then_some(Authority { signers, fee })
    }

    fn has_other_parties(&self, action: &AnyAction<'_>) -> bool {
        let AnyAction::Atomic { actions, .. } = action else { return false };
        actions.iter().any(|action| action.party != self.account && action.party != self.sender)
    }

    /// Encodes a transaction of the sender for these signers.
    pub(super) fn prepare(
        &self,
        action: &AnyAction<'_>,
        signers: &[Signer],
        view: &ChainView,
        terms: Terms,
    ) -> Result<UnsignedTransaction, SignerError> {
        let genesis_hash = view.rules.genesis_hash.filter(|_| view.rules.signing.has_format_2());
        let context = SigningContext { terms, genesis_hash };
        context.prepare(self.sender, &keys(signers), action)
    }

    /// Returns terms with this nonce and fee, and a new random expiry height.
    pub(super) fn terms(&self, view: &ChainView, nonce: u64, fee: u64) -> Terms {
        let expiry_blocks = random_expiry(self.expiry_blocks).unwrap_or(self.expiry_blocks);
        let expiry_height = view.account.height.saturating_add(expiry_blocks);
        Terms { chain: view.rules.chain, nonce, fee, expiry_height }
    }

    /// Signs the record's request again, with this nonce. See [`Self::authority`].
    pub(super) async fn renew(
        &self,
        record: &Record,
        nonce: u64,
        caller_request: Option<&Request>,
        view: &ChainView,
    ) -> Result<Version, SignerError> {
        let requested = record.requested().ok_or_else(missing_keys)?;
        let Authority { signers, fee } =
            self.authority(record, caller_request, &view.rules).ok_or_else(missing_keys)?;

        let fee = fee.unwrap_or_else(|| view.rules.signing.default_fee(self.sender, &requested.action));
        let terms = self.terms(view, nonce, fee);
        let unsigned = self.prepare(&requested.action, &signers, view, terms)?.with_capacity(requested.capacity)?;
        sign(&signers, &unsigned, None).await
    }

    /// Signs a cancellation of the record.
    pub(super) async fn cancel(&self, record: &Record, reason: &str, view: &ChainView) -> Result<Version, SignerError> {
        let action = AnyAction::Transfer { recipient: self.sender, amount: 0, memo: &[] };
        let terms = self.terms(view, record.nonce.unwrap_or(0), view.rules.signing.minimum_fee);
        let unsigned = self.prepare(&action, &self.sender_signers, view, terms)?;
        sign(&self.sender_signers, &unsigned, Some(reason.to_owned())).await
    }
}

/// True if the transaction has the record's chain, sender, nonce and request.
fn is_version_of(signed: &AnyTransaction<'_>, record: &Record, rules: &Rules) -> bool {
    rules.cover(signed)
        && signed.sender == record.sender
        && Some(signed.terms.nonce) == record.nonce
        && record.matches(with_party(signed.action.clone(), signed.sender), signed.capacity)
}

fn missing_keys() -> SignerError {
    SignerError::Failed("the wallet lacks the payment's keys; repeat the request".into())
}

pub(super) async fn sign(
    signers: &[Signer],
    unsigned: &UnsignedTransaction,
    cancels: Option<String>,
) -> Result<Version, SignerError> {
    let signed = tokio::time::timeout(SIGNING_TIMEOUT, Signer::sign_all(signers, unsigned)).await;
    let transaction = signed.map_err(|late| SignerError::Failed(late.into()))??;
    Ok(Version { transaction, cancels })
}
