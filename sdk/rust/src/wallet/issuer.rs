//! Chooses the keys and the terms of a wallet's transactions, and signs them.

use std::collections::BTreeSet;

use bizra_transaction::{Address, AnyAction, Terms, UnsignedTransaction};

use super::chain::Snapshot;
use super::record::{Record, Version};
use crate::atomic::SigningContext;
use crate::delivery::random_expiry;
use crate::signer::{Signer, SignerError};

pub(super) struct Issuer {
    pub(super) account: Address,
    pub(super) signers: Vec<Signer>,
    /// The sponsor, or else the account.
    pub(super) sender: Address,
    pub(super) sender_signers: Vec<Signer>,
    pub(super) expiry_blocks: u64,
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

    /// The signers of another version of the record's request, if this wallet has them.
    pub(super) fn signers_for(&self, record: &Record, co_signers: &[Signer]) -> Option<Vec<Signer>> {
        let (requested, mut held) = (record.requested()?, self.signers_with(co_signers));
        let actions = if let AnyAction::Atomic { actions, .. } = &requested.action { &actions[..] } else { &[] };
        if actions.iter().all(|action| [self.account, self.sender].contains(&action.party)) {
            return Some(held);
        }
        held.retain(|signer| requested.signers().contains(&signer.address()));
        (keys(&held) == requested.signers()).then_some(held)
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

    /// Signs the record's request, or else a cancellation with this reason, with the record's nonce.
    pub(super) async fn sign_again(
        &self,
        record: &Record,
        cancels: Option<String>,
        co_signers: &[Signer],
        snapshot: &Snapshot,
    ) -> Result<Version, SignerError> {
        let lacking = || SignerError::Failed("the wallet lacks another party's keys; repeat the request".into());
        let (requested, nonce) = record.requested().zip(record.nonce).ok_or_else(lacking)?;
        let minimum_fee = snapshot.rules.minimum_fee;
        let (action, signers, fee) = if cancels.is_some() {
            (
                AnyAction::Transfer { recipient: self.sender, amount: 0, memo: &[] },
                self.sender_signers.clone(),
                minimum_fee,
            )
        } else {
            let fee = if record.body.fixed_fee { requested.terms.fee } else { minimum_fee };
            (requested.action, self.signers_for(record, co_signers).ok_or_else(lacking)?, fee)
        };
        let unsigned = self.prepare(&action, &signers, snapshot, (nonce, fee, self.expiry_height(snapshot)))?;
        Ok(Version { transaction: Signer::sign_all(&signers, &unsigned).await?, cancels })
    }
}
