//! Converts between records and the entries of a [`Journal`], and detects a journal that two wallets share.

use std::collections::BTreeMap;
use std::io;

use bizra_ledger::retry::Response;
use bizra_transaction::AnyTransaction;
use bytes::Bytes;

use super::{Record, StoreError};
use crate::client::retry;
use crate::error::ClientError;
use crate::wallet::chain::{Chain, Rules};
use crate::wallet::issuer::Issuer;
use crate::wallet::journal::{DAMAGED, shared_journal};
use crate::wallet::record::{NO_SIGNATURE, Version};
use crate::wallet::{Journal, JournalEntry, PayError};

const FOREIGN: &str = "is not a payment of this account and chain";
const SIGNED_TWICE: &str =
    "could be paid twice, because two wallets have shared the journal; remove the ID's later entries";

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

        let journal = &mut **self.journal.as_mut().map_err(|error| error.clone())?;
        let length_before = self.length;
        self.length += entries.len();
        let appended = check_alone(journal, length_before)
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

/// Returns the entries that turn the old record into the new one.
fn entries(old: Option<&Record>, new: &Record) -> Vec<JournalEntry> {
    let mut entries = Vec::new();

    if new.nonce.is_some() {
        let written = old.filter(|old| old.nonce == new.nonce).map_or(0, |old| old.body.versions.len());
        for version in new.body.versions.iter().skip(written) {
            entries.push(entry(new, &version.transaction, version.cancels.clone()));
        }
    }

    let had_outcome = old.is_some_and(|old| old.body.outcome.is_some());
    if had_outcome {
        return entries;
    }

    // After a restore of the chain, the newest entry is sent again, so it must not be a cancellation that came too late.
    if let Some(applied) = new.applied()
        && new.cancel_reason().is_some()
    {
        entries.push(entry(new, &applied.transaction, applied.cancels.clone()));
    }

    if let Some(reason) = new.body.outcome.as_ref().and_then(|outcome| outcome.reason.clone()) {
        entries.push(entry(new, &refusal_marker(new), Some(reason)));
    }
    entries
}

fn entry(record: &Record, transaction: &[u8], cancels: Option<String>) -> JournalEntry {
    JournalEntry { id: record.id.clone(), transaction: hex::encode(transaction), cancels }
}

/// The first version without its last signature. An entry with it records that the payment was not applied.
fn refusal_marker(record: &Record) -> Vec<u8> {
    let first = record.body.versions.first().and_then(|first| first.transaction.split_last_chunk::<64>());
    first.map_or_default(|(start, _)| [start, &NO_SIGNATURE].concat())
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

    let view = chain.view();
    let mut histories = BTreeMap::new();
    for entry in &entries {
        let history = histories.entry(&entry.id).or_insert_with(|| History::new(issuer.record(&entry.id)));
        history.apply(entry, &view.rules).map_err(|why| invalid_entry(&entry.id, why))?;
    }

    let account_nonce = view.account.nonce;
    let mut records = Vec::new();
    for History { mut record, replaced } in histories.into_values() {
        record.is_open = record.body.outcome.is_none() && record.nonce >= Some(account_nonce);
        if record.is_open {
            for version in replaced {
                if !version.has_lost_nonce(chain, account_nonce).await? {
                    return Err(invalid_entry(&record.id, SIGNED_TWICE));
                }
            }
        }
        records.push(record);
    }

    records.sort_by_key(|record| record.nonce);
    Ok((records, Log { journal: Ok(journal), length: entries.len() }))
}

fn invalid_entry(id: &str, why: &str) -> PayError {
    PayError::Journal(format!("entry {id:?} {why}"))
}

/// What the entries with one ID have stated so far.
struct History {
    record: Record,
    replaced: Vec<ReplacedVersion>,
}

/// A version from before its payment got another nonce.
struct ReplacedVersion {
    nonce: u64,
    transaction: Bytes,
}

impl ReplacedVersion {
    /// True if the node states that another transaction has used the nonce.
    async fn has_lost_nonce(&self, chain: &Chain, account_nonce: u64) -> Result<bool, ClientError> {
        if self.nonce >= account_nonce {
            return Ok(false);
        }

        let rejection = retry(|| chain.client.submit_one(&self.transaction)).await?;
        Ok(rejection.is_some_and(|admission| Response::of_rejection(&admission.rejection) == Response::NonceUsed))
    }
}

impl History {
    fn new(record: Record) -> Self {
        Self { record, replaced: Vec::new() }
    }

    fn apply(&mut self, entry: &JournalEntry, rules: &Rules) -> Result<(), &'static str> {
        let transaction = Bytes::from(hex::decode(&entry.transaction).map_err(|_| FOREIGN)?);
        let is_refusal_marker = transaction.is_empty() || transaction.ends_with(&NO_SIGNATURE);
        if is_refusal_marker {
            self.apply_refusal(transaction, entry.cancels.as_deref())
        } else {
            self.apply_version(Version { transaction, cancels: entry.cancels.clone() }, rules)
        }
    }

    fn apply_refusal(&mut self, marker: Bytes, reason: Option<&str>) -> Result<(), &'static str> {
        let record = &mut self.record;
        if record.body.outcome.is_some() {
            return Ok(());
        }

        let is_signed = record.nonce.is_some();
        if is_signed && refusal_marker(record) != marker {
            // The marker belongs to another version than the record's first.
            return Ok(());
        }
        if !is_signed && !marker.is_empty() {
            record.add(Version { transaction: marker, cancels: None });
        }

        record.refuse(reason.ok_or(FOREIGN)?, "the journal records this outcome");
        Ok(())
    }

    /// Adds a signed version. Versions with an earlier nonce move to `replaced`.
    fn apply_version(&mut self, version: Version, rules: &Rules) -> Result<(), &'static str> {
        let record = &mut self.record;
        let signed = AnyTransaction::decode_any(&version.transaction).ok().filter(AnyTransaction::has_valid_signatures);
        let signed = signed.ok_or(DAMAGED)?;
        if !rules.cover(&signed) || signed.sender != record.sender {
            return Err(FOREIGN);
        }

        let AnyTransaction { terms, action, capacity, .. } = signed;
        if version.cancels.is_none() && !record.matches(action, capacity) {
            return Err(SIGNED_TWICE);
        }

        if record.nonce != Some(terms.nonce) {
            if record.body.outcome.is_some() {
                return Err(SIGNED_TWICE);
            }
            let nonce = record.nonce.replace(terms.nonce).unwrap_or(0);
            let earlier = record.body.versions.drain(..);
            self.replaced.extend(earlier.map(|Version { transaction, .. }| ReplacedVersion { nonce, transaction }));
        }

        record.add(version);
        Ok(())
    }
}
