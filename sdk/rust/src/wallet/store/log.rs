//! Converts between records and the entries of a [`Journal`], and detects a journal that two wallets share.

use std::collections::BTreeMap;
use std::io;

use bizra_ledger::retry::Response;
use bizra_transaction::AnyTransaction;
use bytes::Bytes;

use super::{Record, StoreError};
use crate::client::retry;
use crate::wallet::chain::{Chain, Rules};
use crate::wallet::issuer::Issuer;
use crate::wallet::journal::shared_journal;
use crate::wallet::record::Version;
use crate::wallet::{Journal, JournalEntry, PayError};

/// An entry whose transaction ends like this records that the payment was not applied.
const NO_SIGNATURE: [u8; 64] = [0; 64];

pub(in crate::wallet) struct Log {
    /// The journal, or why it is no longer written.
    journal: Result<Box<dyn Journal>, StoreError>,
    length: usize,
}

impl Log {
    pub(super) fn stop(&mut self, cause: String) -> StoreError {
        let error = StoreError::Unusable(cause);
        self.journal = Err(error.clone());
        error
    }

    /// Appends the difference between each old and new record.
    pub(super) fn append<'a>(
        &mut self,
        changes: impl Iterator<Item = (Option<&'a Record>, &'a Record)>,
    ) -> Result<(), StoreError> {
        let entries: Vec<_> = changes.flat_map(|(old, new)| entries(old, new)).collect();
        if entries.is_empty() {
            return Ok(());
        }
        let (journal, before) = (&mut **self.journal.as_mut().map_err(|error| error.clone())?, self.length);
        self.length += entries.len();
        let appended = check_alone(journal, before)
            .and_then(|()| journal.append(&entries))
            .and_then(|()| check_alone(journal, self.length));
        // The entries may be stored in part, so only reading the journal again shows which nonces are taken.
        appended.map_err(|error| self.stop(format!("cannot write the journal ({error}); open the wallet again")))
    }
}

fn check_alone(journal: &mut dyn Journal, length: usize) -> io::Result<()> {
    if !journal.is_exclusive() && journal.load()?.len() > length {
        return Err(shared_journal());
    }
    Ok(())
}

fn entries(old: Option<&Record>, new: &Record) -> Vec<JournalEntry> {
    let entry = |transaction: &[u8], cancels| JournalEntry {
        id: new.id.clone(),
        transaction: hex::encode(transaction),
        cancels,
    };
    let written = old.filter(|old| old.nonce == new.nonce).map_or(0, |old| old.body.versions.len());
    let signed = new.body.versions.iter().skip(written).filter(|_| new.nonce.is_some());
    let outcome = new.body.outcome.as_ref().filter(|_| old.is_none_or(|old| old.body.outcome.is_none()));
    let refusal = outcome.and_then(|outcome| outcome.reason.clone()).map(|reason| entry(&marker(new), Some(reason)));
    // After a restore of the chain, the newest entry is sent again, so it must not be a cancellation that came too late.
    let winner = new.applied().filter(|_| outcome.is_some() && new.cancels().is_some());
    signed.chain(winner).map(|version| entry(&version.transaction, version.cancels.clone())).chain(refusal).collect()
}

/// The first version without its last signature.
fn marker(record: &Record) -> Vec<u8> {
    let first = record.body.versions.first().and_then(|first| first.transaction.split_last_chunk::<64>());
    first.map(|(start, _)| [start, &NO_SIGNATURE].concat()).unwrap_or_default()
}

/// Returns the records of a journal in nonce order, and the means to extend it.
pub(in crate::wallet) async fn load_journal(
    mut journal: Box<dyn Journal>,
    issuer: &Issuer,
    chain: &Chain,
) -> Result<(Vec<Record>, Log), PayError> {
    let loaded = tokio::task::spawn_blocking(move || journal.load().map(|entries| (entries, journal))).await;
    let (entries, journal) =
        loaded.map_err(io::Error::other).flatten().map_err(|error| PayError::Journal(error.to_string()))?;
    let (snapshot, mut restored) = (chain.snapshot(), BTreeMap::new());
    let invalid = |id: &str, why: &str| PayError::Journal(format!("entry {id:?} {why}"));
    for entry in &entries {
        let (record, replaced) = restored.entry(&entry.id).or_insert_with(|| (issuer.record(&entry.id), Vec::new()));
        restore(record, replaced, entry, &snapshot.rules).map_err(|why| invalid(&entry.id, why))?;
    }
    let mut records = Vec::new();
    for (mut record, replaced) in restored.into_values() {
        record.is_open = record.body.outcome.is_none() && record.nonce >= Some(snapshot.account.nonce);
        for (nonce, transaction) in if record.is_open { replaced } else { Vec::new() } {
            let is_used = nonce < snapshot.account.nonce;
            let rejection = if is_used { retry(|| chain.client.submit_one(&transaction)).await? } else { None };
            if rejection.is_none_or(|admission| Response::of_rejection(&admission.rejection) != Response::NonceUsed) {
                return Err(invalid(&record.id, SIGNED_TWICE));
            }
        }
        records.push(record);
    }
    records.sort_by_key(|record| record.nonce);
    Ok((records, Log { journal: Ok(journal), length: entries.len() }))
}

const SIGNED_TWICE: &str =
    "could be paid twice, because two wallets have shared the journal; remove the ID's later entries";

/// Applies an entry to its record. Versions with an earlier nonce move to `replaced`.
fn restore(
    record: &mut Record,
    replaced: &mut Vec<(u64, Bytes)>,
    entry: &JournalEntry,
    rules: &Rules,
) -> Result<(), &'static str> {
    const FOREIGN: &str = "is not a payment of this account and chain";
    let transaction = Bytes::from(hex::decode(&entry.transaction).map_err(|_| FOREIGN)?);
    if transaction.is_empty() || transaction.ends_with(&NO_SIGNATURE) {
        if record.body.outcome.is_none() && (record.nonce.is_none() || marker(record) == transaction) {
            if record.nonce.is_none() && !transaction.is_empty() {
                record.add(Version { transaction, cancels: None });
            }
            record.refuse(entry.cancels.as_ref().ok_or(FOREIGN)?, "the journal records this outcome");
        }
        return Ok(());
    }
    let signed = AnyTransaction::decode_any(&transaction).ok().filter(AnyTransaction::has_valid_signatures);
    let signed = signed.ok_or("is damaged; restore the journal")?;
    if !rules.cover(&signed) || signed.sender != record.sender {
        return Err(FOREIGN);
    }
    let AnyTransaction { terms, action, capacity, .. } = signed;
    if entry.cancels.is_none() && !record.matches(action, capacity) {
        return Err(SIGNED_TWICE);
    }
    if record.nonce != Some(terms.nonce) {
        if record.body.outcome.is_some() {
            return Err(SIGNED_TWICE);
        }
        let earlier = record.nonce.replace(terms.nonce).unwrap_or(0);
        replaced.extend(record.body.versions.drain(..).map(|version| (earlier, version.transaction)));
    }
    record.add(Version { transaction, cancels: entry.cancels.clone() });
    Ok(())
}
