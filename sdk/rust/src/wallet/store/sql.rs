//! A store in a database. The statements are those of `sdk/sql`, which all SDKs share.

use std::ffi::OsStr;

use bizra_transaction::Address;
use futures::future::BoxFuture;
use serde::Serialize;
use serde_json::json;

use super::{Position, Record, StoreError};
use crate::wallet::journal::DAMAGED;

/// The layout of the tables and their JSON.
const FORMAT: &str = "1";

/// Rows of text, in which null is empty.
pub(super) type Rows = Vec<Vec<String>>;

/// A connection that runs statements by name.
pub(super) trait Driver: Send + Sync {
    /// Returns `None` if the statement conflicts with another wallet's, and has no effect.
    fn query(&self, name: &'static str, parameters: Vec<String>) -> BoxFuture<'_, Result<Option<Rows>, StoreError>>;

    fn create_tables(&self) -> BoxFuture<'_, Result<(), StoreError>>;

    fn name(&self) -> String;
}

/// Finds a statement in a file of `sdk/sql`.
#[cfg(any(feature = "postgres", feature = "sqlite"))]
pub(super) fn statement(file: &'static str, name: &str) -> &'static str {
    let mut sections = file.split("-- name: ").filter_map(|section| section.split_once('\n'));
    sections.find(|(found, _)| found.trim() == name).map_or("", |(_, text)| text.trim())
}

fn driver(location: &OsStr) -> Result<Box<dyn Driver>, StoreError> {
    let text = location.to_string_lossy();
    match text.trim().split_once("://") {
        #[cfg(feature = "postgres")]
        Some(("postgres" | "postgresql", _)) => Ok(Box::new(super::postgres::Postgres::new(&text)?)),
        // A mistyped URL or a connection string must not become a new, empty store.
        #[cfg(feature = "sqlite")]
        None if !is_connection_string(text.trim()) => Ok(Box::new(super::sqlite::Sqlite::new(location.as_ref())?)),
        _ if !cfg!(all(feature = "postgres", feature = "sqlite")) => Err(StoreError::Unusable(
            "this store is invalid, or needs the feature `postgres` or `sqlite` of bizra-client".to_owned(),
        )),
        _ => Err(StoreError::Unusable("a store is a postgres:// URL or the path of a SQLite file".to_owned())),
    }
}

#[cfg(feature = "sqlite")]
fn is_connection_string(text: &str) -> bool {
    let rest = text.trim_start_matches(|character: char| character.is_ascii_alphanumeric() || character == '_');
    rest.trim_start().starts_with('=') || text.starts_with("postgres:") || text.starts_with("postgresql:")
}

pub(super) struct Sql(Box<dyn Driver>);

/// Where a database has a store's tables.
struct Inspection {
    /// True if they are on this connection's search path.
    is_visible: bool,
    /// A comma-separated list.
    other_schemas: String,
}

/// A record as a parameter.
#[derive(Serialize)]
struct Row<'a> {
    id: &'a str,
    account: String,
    sender: String,
    nonce: Option<u64>,
    revision: u64,
    open: u8,
    cost: u64,
    body: String,
}

impl Sql {
    pub(super) async fn open(location: &OsStr) -> Result<Self, StoreError> {
        let sql = Self(driver(location)?);
        let mut found = sql.inspect().await?;
        if !found.is_visible && found.other_schemas.is_empty() {
            sql.0.create_tables().await?;
            // Another role may have been first.
            found = sql.inspect().await?;
        }

        let Inspection { is_visible, other_schemas } = found;
        if !is_visible {
            return Err(StoreError::Unusable(format!(
                "the database has its store in the schema {other_schemas}, which this connection does not see; grant \
                 the role access, and run ALTER ROLE ... SET search_path = {other_schemas}"
            )));
        }
        if !other_schemas.is_empty() {
            tracing::warn!(
                "the database has another store in the schema {other_schemas}; an account must use only one"
            );
        }
        Ok(sql)
    }

    pub(super) fn name(&self) -> String {
        self.0.name()
    }

    /// Looks for stores. Fails if the database can lose commits.
    async fn inspect(&self) -> Result<Inspection, StoreError> {
        let [is_visible, is_durable, other_schemas] = self.row("inspect", Vec::new()).await?.unwrap_or_default();
        if is_durable != "1" {
            return Err(StoreError::Unusable(
                "a crash of the database could repeat payments; turn synchronous_commit on".to_owned(),
            ));
        }
        Ok(Inspection { is_visible: is_visible == "1", other_schemas })
    }

    async fn rows(&self, name: &'static str, parameters: Vec<String>) -> Result<Rows, StoreError> {
        self.0.query(name, parameters).await?.ok_or_else(|| StoreError::Unavailable("a read met a conflict".to_owned()))
    }

    async fn row<const N: usize>(
        &self,
        name: &'static str,
        parameters: Vec<String>,
    ) -> Result<Option<[String; N]>, StoreError> {
        Ok(self.rows(name, parameters).await?.pop().and_then(|row| row.try_into().ok()))
    }

    pub(super) async fn bind(&self, chain: &str) -> Result<(), StoreError> {
        if self.rows("binding", Vec::new()).await?.is_empty() {
            self.0.query("bind", vec![chain.to_owned()]).await?;
        }

        match self.row("binding", Vec::new()).await?.unwrap_or_default() {
            [format, _] if format != FORMAT => {
                Err(StoreError::Unusable(format!("the store has format {format}; upgrade this program")))
            }
            [_, bound] if bound != chain => Err(StoreError::Unusable(format!(
                "the store belongs to chain {bound}, but the node is on {chain}; use one store for each chain"
            ))),
            _ => Ok(()),
        }
    }

    pub(super) async fn get(&self, account: Address, ids: &[String]) -> Result<Vec<Record>, StoreError> {
        self.records("get", vec![account.to_string(), json!(ids).to_string()]).await
    }

    pub(super) async fn records(&self, name: &'static str, parameters: Vec<String>) -> Result<Vec<Record>, StoreError> {
        let rows = self.rows(name, parameters).await?;
        rows.iter().map(|row| record(row).ok_or_else(|| damaged(&format!("the record {:?}", row[0])))).collect()
    }

    pub(super) async fn position(&self, sender: Address, nonce: u64) -> Result<Position, StoreError> {
        let [next, cost, open] =
            self.row("position", vec![sender.to_string(), nonce.to_string()]).await?.unwrap_or_default();
        let next_nonce = next.parse().map_err(|_| damaged("a nonce or a cost"))?;
        let cost = cost.parse().map_err(|_| damaged("a nonce or a cost"))?;
        Ok(Position { next_nonce, cost, has_open: open == "1" })
    }

    /// Runs a statement whose result is one nonce.
    pub(super) async fn nonce(&self, name: &'static str, parameters: Vec<String>) -> Result<u64, StoreError> {
        let [nonce] = self.row(name, parameters).await?.unwrap_or_default();
        nonce.parse().map_err(|_| damaged("a nonce"))
    }

    /// Returns false after a conflict.
    pub(super) async fn write(&self, name: &'static str, records: &[Record]) -> Result<bool, StoreError> {
        let rows = records.iter().map(row).collect::<Result<Vec<_>, _>>().and_then(|rows| serde_json::to_string(&rows));
        let rows = rows.map_err(|error| StoreError::Unusable(error.to_string()))?;
        Ok(self.0.query(name, vec![rows]).await?.is_some())
    }
}

fn row(record: &Record) -> Result<Row<'_>, serde_json::Error> {
    Ok(Row {
        id: &record.id,
        account: hex::encode(record.account.0),
        sender: hex::encode(record.sender.0),
        nonce: record.nonce,
        revision: record.revision,
        open: record.is_open.into(),
        cost: record.cost.min(i64::MAX.unsigned_abs()),
        body: serde_json::to_string(&record.body)?,
    })
}

fn record(row: &[String]) -> Option<Record> {
    let [id, account, sender, nonce, revision, open, cost, body] = row else { return None };
    let record = Record {
        id: id.clone(),
        account: account.parse().ok()?,
        sender: sender.parse().ok()?,
        nonce: if nonce.is_empty() { None } else { Some(nonce.parse().ok()?) },
        revision: revision.parse().ok()?,
        is_open: open == "1",
        cost: cost.parse().ok()?,
        body: serde_json::from_str(body).ok()?,
    };

    let is_signed = record.nonce.is_some() && record.requested().is_some();
    let is_valid = if record.body.outcome.is_some() { !record.is_open } else { is_signed };
    is_valid.then_some(record)
}

fn damaged(what: &str) -> StoreError {
    StoreError::Unusable(format!("{what} in the table bizra_payments {DAMAGED}"))
}
