//! Where a wallet keeps its records. The store, not the wallet, guarantees that IDs and nonces are unique.

mod log;
mod memory;
#[cfg(feature = "postgres")]
mod postgres;
mod sql;
#[cfg(feature = "sqlite")]
mod sqlite;

use std::collections::HashMap;
use std::fmt;
use std::sync::{Arc, Mutex};

use bizra_transaction::Address;

use super::record::Record;
use super::{GROUP_MAX, PaymentStatus, StoredPayment};
pub(super) use log::load_journal;
use memory::Memory;
use sql::Sql;

/// The longest ID in a database, whose indexes limit the size of a key.
const ID_MAX_BYTES: usize = 1_024;
/// The ID of a [sender record](super::exclusive). No caller can use it.
pub(super) const SENDER_RECORD_ID: &str = "";

/// Why a store could not be used.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StoreError {
    /// The same call may succeed later. A write may have taken effect.
    #[error("the store is unavailable: {0}")]
    Unavailable(String),
    /// A person must remove the cause.
    #[error("{0}")]
    Unusable(String),
}

/// A database of IDs, signed transactions and outcomes. Any number of wallets, accounts and processes can share it.
#[derive(Clone)]
pub struct Store(Backend);

#[derive(Clone)]
enum Backend {
    Memory(Arc<Mutex<Memory>>),
    Sql(Arc<Sql>),
}

/// A summary of a sender's records from some nonce on.
pub(super) struct Position {
    pub(super) next_nonce: u64,
    pub(super) cost: u64,
    pub(super) has_open: bool,
}

impl Store {
    /// Opens a `postgres://` URL or the path of a SQLite file, and creates the tables if needed. This needs the crate's
    /// feature `postgres` or `sqlite`.
    pub async fn open(location: impl AsRef<std::ffi::OsStr>) -> Result<Self, StoreError> {
        Ok(Self(Backend::Sql(Arc::new(Sql::open(location.as_ref()).await?))))
    }

    /// The path of a SQLite file, or else words such as `in PostgreSQL`. A URL could reveal a password.
    pub fn name(&self) -> String {
        self.database().map_or_else(|_| "in memory".to_owned(), Sql::name)
    }

    /// Returns what the store knows about an account's ID. This needs neither a key nor a node.
    pub async fn status(&self, account: Address, id: &str) -> Result<Option<PaymentStatus>, StoreError> {
        self.check_id(id)?;
        Ok(self.get(account, &[id.to_owned()]).await?.get(id).map(Record::status))
    }

    /// Like [`Self::status`], for any number of IDs. The result omits those that the store lacks.
    pub async fn payments(
        &self,
        account: Address,
        ids: &[String],
    ) -> Result<HashMap<String, StoredPayment>, StoreError> {
        ids.iter().try_for_each(|id| self.check_id(id))?;
        let mut found = HashMap::new();
        for group in ids.chunks(GROUP_MAX) {
            found.extend(self.get(account, group).await?.into_iter().map(|(id, record)| (id, StoredPayment(record))));
        }
        Ok(found)
    }

    /// Returns a sender's first `limit` open payments, in the order of their nonces. The sender is the sponsor, or else
    /// the account. This needs neither a key nor a node.
    pub async fn open_payments(&self, sender: Address, limit: usize) -> Result<Vec<StoredPayment>, StoreError> {
        // A database's limit is a signed number.
        let limit = limit.min(isize::MAX.unsigned_abs());
        Ok(self.open_records(sender, limit).await?.into_iter().map(StoredPayment).collect())
    }

    /// True if a wallet has declared this sender [exclusive](super::WalletBuilder::exclusive).
    pub async fn is_exclusive(&self, sender: Address) -> Result<bool, StoreError> {
        Ok(self.sender_record(sender).await?.is_some())
    }

    pub(super) async fn sender_record(&self, sender: Address) -> Result<Option<Record>, StoreError> {
        let Backend::Sql(sql) = &self.0 else { return Ok(None) };
        Ok(sql.get(sender, &[SENDER_RECORD_ID.to_owned()]).await?.pop())
    }

    /// Returns the lowest nonce from `start` on that has no record.
    pub(super) async fn first_unknown_nonce(&self, sender: Address, start: u64) -> Result<u64, StoreError> {
        self.database()?.nonce("first_unknown", vec![sender.to_string(), start.to_string()]).await
    }

    /// Returns the nonce after the sender's highest.
    pub(super) async fn next_nonce(&self, sender: Address) -> Result<u64, StoreError> {
        self.database()?.nonce("next_nonce", vec![sender.to_string()]).await
    }

    pub(super) fn is_database(&self) -> bool {
        matches!(self.0, Backend::Sql(_))
    }

    pub(super) fn require_database(&self) -> Result<(), StoreError> {
        self.database().map(drop)
    }

    fn database(&self) -> Result<&Sql, StoreError> {
        match &self.0 {
            Backend::Sql(sql) => Ok(sql),
            Backend::Memory(_) => {
                Err(StoreError::Unusable("an exclusive wallet needs a SQLite or PostgreSQL store".to_owned()))
            }
        }
    }

    pub(super) fn memory(records: Vec<Record>, log: Option<log::Log>) -> Self {
        Self(Backend::Memory(Arc::new(Mutex::new(Memory::new(records, log)))))
    }

    pub(super) fn check_id(&self, id: &str) -> Result<(), StoreError> {
        let fits_database = (1..=ID_MAX_BYTES).contains(&id.len()) && !id.contains('\0');
        if self.is_database() && !fits_database {
            return Err(StoreError::Unusable(format!(
                "an ID must have 1 to {ID_MAX_BYTES} bytes, and no NUL character"
            )));
        }
        Ok(())
    }

    /// Gives a new store to this chain, and fails if the store belongs to another.
    pub(super) async fn bind(&self, chain: &str) -> Result<(), StoreError> {
        if let Backend::Sql(sql) = &self.0 { sql.bind(chain).await } else { Ok(()) }
    }

    pub(super) async fn close_journal(&self) {
        if let Backend::Memory(memory) = &self.0 {
            // An error means that the journal has panicked, and is not used again.
            let _ = blocking(memory, Memory::close_journal).await;
        }
    }

    /// Returns the records that exist, by ID.
    pub(super) async fn get(&self, account: Address, ids: &[String]) -> Result<HashMap<String, Record>, StoreError> {
        let records = match &self.0 {
            _ if ids.is_empty() => Vec::new(),
            Backend::Sql(sql) => sql.get(account, ids).await?,
            Backend::Memory(memory) => {
                let ids = ids.to_vec();
                blocking(memory, move |memory| memory.get(&ids)).await?
            }
        };
        Ok(records.into_iter().map(|record| (record.id.clone(), record)).collect())
    }

    /// Returns the open records with the lowest nonces, in order.
    pub(super) async fn open_records(&self, sender: Address, limit: usize) -> Result<Vec<Record>, StoreError> {
        match &self.0 {
            Backend::Sql(sql) => sql.records("open", vec![sender.to_string(), limit.to_string()]).await,
            Backend::Memory(memory) => blocking(memory, move |memory| memory.open_records(limit)).await,
        }
    }

    /// Returns the records from a nonce on, in order.
    pub(super) async fn records_from(
        &self,
        sender: Address,
        nonce: u64,
        limit: usize,
    ) -> Result<Vec<Record>, StoreError> {
        match &self.0 {
            Backend::Sql(sql) => {
                sql.records("from_nonce", vec![sender.to_string(), nonce.to_string(), limit.to_string()]).await
            }
            Backend::Memory(memory) => {
                blocking(memory, move |memory| memory.records_from(nonce).take(limit).cloned().collect()).await
            }
        }
    }

    pub(super) async fn position(&self, sender: Address, nonce: u64) -> Result<Position, StoreError> {
        match &self.0 {
            Backend::Sql(sql) => sql.position(sender, nonce).await,
            Backend::Memory(memory) => blocking(memory, move |memory| memory.position(nonce)).await,
        }
    }

    /// Adds all records, or returns false and adds none if an ID or a nonce is taken.
    pub(super) async fn insert(&self, records: &[Record]) -> Result<bool, StoreError> {
        self.write(records, "insert", Memory::insert).await
    }

    /// Replaces each record that nobody has changed since it was read, unless its nonce is taken. Only reading a record
    /// again shows whether that happened.
    pub(super) async fn update(&self, records: &[Record]) -> Result<(), StoreError> {
        self.write(records, "update", Memory::update).await.map(drop)
    }

    async fn write(
        &self,
        records: &[Record],
        statement: &'static str,
        in_memory: fn(&mut Memory, Vec<Record>) -> Result<bool, StoreError>,
    ) -> Result<bool, StoreError> {
        match &self.0 {
            _ if records.is_empty() => Ok(true),
            Backend::Sql(sql) => sql.write(statement, records).await,
            Backend::Memory(memory) => {
                let records = records.to_vec();
                blocking(memory, move |memory| in_memory(memory, records)).await?
            }
        }
    }

    /// Adds the records of a journal that the store lacks.
    pub(super) async fn import(&self, account: Address, records: &[Record]) -> Result<(), StoreError> {
        for group in records.chunks(GROUP_MAX) {
            self.import_group(account, group).await?;
        }
        Ok(())
    }

    async fn import_group(&self, account: Address, group: &[Record]) -> Result<(), StoreError> {
        group.iter().try_for_each(|record| self.check_id(&record.id))?;
        let ids: Vec<_> = group.iter().map(|record| record.id.clone()).collect();

        let mut missing_before = None;
        loop {
            let known = self.get(account, &ids).await?;
            let missing = missing_records(group, &known)?;
            if self.insert(&missing).await? {
                return Ok(());
            }

            // If the number changes, the conflict is with another wallet that is importing the same journal.
            if missing_before == Some(missing.len()) {
                return Err(cannot_import("two payments have the same nonce"));
            }
            missing_before = Some(missing.len());
        }
    }
}

/// Returns the records that the store lacks. Fails if it has another payment with one of their IDs.
fn missing_records(records: &[Record], known: &HashMap<String, Record>) -> Result<Vec<Record>, StoreError> {
    let mut missing = Vec::new();
    for record in records {
        match known.get(&record.id) {
            None => missing.push(record.clone()),
            Some(stored) if is_imported(record, stored) => {}
            Some(_) => {
                return Err(cannot_import(&format!("the store has another payment with the ID {:?}", record.id)));
            }
        }
    }
    Ok(missing)
}

fn cannot_import(cause: &str) -> StoreError {
    StoreError::Unusable(format!("cannot import the journal, because {cause}; import it into an empty store"))
}

/// True if the stored record continues the history of the journal's.
fn is_imported(record: &Record, stored: &Record) -> bool {
    let has_versions = record.body.versions.iter().all(|version| stored.body.versions.contains(version));
    record.nonce == stored.nonce && (record.nonce.is_none() || has_versions)
}

impl fmt::Debug for Store {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Store").finish_non_exhaustive()
    }
}

/// Runs work that may block. It completes even if the caller leaves.
async fn blocking<S: Send + 'static, T: Send + 'static>(
    state: &Arc<Mutex<S>>,
    work: impl FnOnce(&mut S) -> T + Send + 'static,
) -> Result<T, StoreError> {
    let state = state.clone();
    let result = tokio::task::spawn_blocking(move || state.lock().ok().map(|mut state| work(&mut state))).await;
    result
        .ok()
        .flatten()
        .ok_or_else(|| StoreError::Unusable("the store has panicked; open the wallet again".to_owned()))
}
