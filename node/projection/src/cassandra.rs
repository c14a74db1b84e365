//! Cassandra: what there is to say of blocks, by the hour, beside the other series that are kept there.
//!
//! Rows are written first, and each write of one says the same; then the position moves, if it is still where this projection left it.

use std::path::{Path, PathBuf};
use std::time::Duration;

use bizra_ledger::events::WholeBlock;
use bizra_simplex::types::Digest;
use futures::TryStreamExt as _;
use openssl::ssl::{SslConnector, SslMethod};
use scylla::client::PoolSize;
use scylla::client::session::Session;
use scylla::client::session_builder::SessionBuilder;
use scylla::errors::{DbError, ExecutionError, NewSessionError, PrepareError, RequestAttemptError};
use scylla::response::query_result::{QueryResult, QueryRowsResult};
use scylla::statement::prepared::PreparedStatement;
use scylla::statement::{Consistency, Statement};
use scylla::value::{CqlTimestamp, CqlValue, Row};

use crate::sink::{self, BlockFacts, Position, Sink, SinkError, Tip, authorities};

/// An hour of blocks is a partition: some ten thousand rows, read from the newest on.
const TABLES: [&str; 2] = [
    "CREATE TABLE IF NOT EXISTS blocks (hour timestamp, height bigint, time timestamp, hash blob, parent blob, epoch bigint, proposer int,
         view_number bigint, skipped_views bigint, transactions int, failed int, skipped int, batches int, bytes bigint, PRIMARY KEY (hour, height))
         WITH CLUSTERING ORDER BY (height DESC) AND compaction =
         {'class': 'TimeWindowCompactionStrategy', 'compaction_window_unit': 'DAYS', 'compaction_window_size': 1}",
    "CREATE TABLE IF NOT EXISTS watermark (one boolean PRIMARY KEY, genesis_hash blob, height bigint, hash blob)",
];
const BEGIN: &str = "INSERT INTO watermark (one, genesis_hash, height) VALUES (true, ?, 0) IF NOT EXISTS";
const POSITION: &str = "SELECT genesis_hash, height, hash FROM watermark WHERE one = true";
const INSERT: &str = "INSERT INTO blocks (hour, height, time, hash, parent, epoch, proposer, view_number, skipped_views, transactions, failed,
     skipped, batches, bytes) VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)";
const ADVANCE: &str = "UPDATE watermark SET height = ?, hash = ? WHERE one = true IF height = ?";

const HOUR_MILLISECONDS: i64 = 3_600_000;

/// Rows that are on their way at once.
const WRITES_AT_ONCE: usize = 64;

const CONNECT_MAX: Duration = Duration::from_secs(5);

/// A keyspace, and the chain that is to be in it.
pub struct Cassandra {
    url: String,
    ca: Option<PathBuf>,
    genesis_hash: Digest,
}

fn unavailable(error: &dyn std::fmt::Display) -> SinkError {
    SinkError::Unavailable(format!("Cassandra error: {error}"))
}

/// An answer that no later attempt changes.
fn is_final(error: &DbError) -> bool {
    matches!(
        error,
        DbError::SyntaxError
            | DbError::Invalid
            | DbError::AuthenticationError
            | DbError::Unauthorized
            | DbError::ConfigError
    )
}

impl From<ExecutionError> for SinkError {
    fn from(error: ExecutionError) -> Self {
        match &error {
            ExecutionError::LastAttemptError(RequestAttemptError::DbError(kind, what)) if is_final(kind) => {
                Self::Refused(format!("Cassandra error: {what}"))
            }
            _ => unavailable(&error),
        }
    }
}

impl From<PrepareError> for SinkError {
    fn from(error: PrepareError) -> Self {
        unavailable(&error)
    }
}

impl From<NewSessionError> for SinkError {
    fn from(error: NewSessionError) -> Self {
        let what = error.to_string();
        // The cause is several errors deep, and each way there has its own.
        let is_final = matches!(error, NewSessionError::UseKeyspaceError(_))
            || ["Authentication failed", "Authentication is required"].iter().any(|part| what.contains(part));
        if is_final { Self::Refused(format!("Cassandra error: {what}")) } else { unavailable(&what) }
    }
}

/// Where a cluster is.
#[derive(Debug, PartialEq, Eq)]
struct Address {
    hosts: Vec<String>,
    login: Option<(String, String)>,
    keyspace: String,
    /// Nothing is said to a server in plain text, whatever there is of an authority.
    tls: bool,
}

impl Address {
    /// There is no usual form: this is that of other databases, with more than one host. Nothing of it is repeated: it has a password in it.
    fn parse(url: &str) -> Option<Self> {
        let rest = url.strip_prefix("cassandra://")?;
        let (login, rest) = rest.rsplit_once('@').map_or((None, rest), |(login, rest)| (Some(login), rest));
        let (hosts, keyspace) = rest.split_once('/')?;
        let (keyspace, tls) = match keyspace.split_once('?') {
            Some((keyspace, "tls=true")) => (keyspace, true),
            Some(_) => return None,
            None => (keyspace, false),
        };
        let decode = |text: &str| Some(percent_encoding::percent_decode_str(text).decode_utf8().ok()?.into_owned());
        let login = match login {
            Some(login) => {
                let (user, password) = login.split_once(':')?;
                Some((decode(user)?, decode(password)?))
            }
            None => None,
        };
        let hosts: Vec<String> = hosts.split(',').map(str::to_owned).collect();
        let is_whole = !keyspace.is_empty() && hosts.iter().all(|host| !host.is_empty());
        is_whole.then(|| Self { hosts, login, keyspace: keyspace.to_owned(), tls })
    }
}

impl Cassandra {
    /// The keyspace at a URL. With the certificate of an authority in `ca` connections are encrypted.
    pub fn new(url: &str, ca: Option<&Path>, genesis_hash: Digest) -> Self {
        Self { url: url.to_owned(), ca: ca.map(Path::to_owned), genesis_hash }
    }

    fn builder(&self) -> Result<SessionBuilder, String> {
        let address = Address::parse(&self.url)
            .ok_or("invalid database URL; use cassandra://user:password@host,host/keyspace, optionally with ?tls=true, and percent-encode special characters")?;
        let mut builder = SessionBuilder::new()
            .known_nodes(&address.hosts)
            .use_keyspace(address.keyspace, false)
            .pool_size(PoolSize::PerHost(std::num::NonZeroUsize::MIN))
            .connection_timeout(CONNECT_MAX);
        if let Some((user, password)) = address.login {
            builder = builder.user(user, password);
        }
        let ca = authorities(self.ca.as_deref());
        if address.tls || ca.is_some() {
            let mut tls = SslConnector::builder(SslMethod::tls_client()).map_err(|error| error.to_string())?;
            if let Some(ca) = ca {
                tls.set_ca_file(ca).map_err(|error| format!("{}: {error}", ca.display()))?;
            }
            builder = builder.tls_context(Some(tls));
        }
        Ok(builder)
    }

    /// Makes the tables if there are none, and finds out how far they are.
    pub async fn open(&self) -> Result<CassandraSink, SinkError> {
        let session = self.builder().map_err(SinkError::Refused)?.build().await?;
        for table in TABLES {
            session.query_unpaged(table, &[]).await?;
        }
        session.query_unpaged(BEGIN, (self.genesis_hash.0.as_slice(),)).await?;
        let mut position = Statement::new(POSITION);
        // Otherwise a move of the position that is half done is not seen.
        position.set_consistency(Consistency::Serial);
        let found = rows(session.query_unpaged(position, &[]).await?)?;
        let (genesis, height, hash): (Vec<u8>, i64, Option<Vec<u8>>) =
            found.single_row().map_err(|error| unavailable(&error))?;
        if genesis != self.genesis_hash.0 {
            let what = "the keyspace contains another chain; use a different keyspace, or drop the tables blocks and watermark";
            return Err(SinkError::Refused(what.to_owned()));
        }
        let hash = hash.and_then(|hash| hash.try_into().ok()).map(Digest);
        let mut insert = session.prepare(INSERT).await?;
        insert.set_is_idempotent(true);
        let advance = session.prepare(ADVANCE).await?;
        let position = Position { height: height.cast_unsigned(), hash };
        Ok(CassandraSink { session, insert, advance, position })
    }
}

fn rows(result: QueryResult) -> Result<QueryRowsResult, SinkError> {
    result.into_rows_result().map_err(|error| unavailable(&error))
}

/// Tables that are open for writing.
pub struct CassandraSink {
    session: Session,
    insert: PreparedStatement,
    advance: PreparedStatement,
    position: Position,
}

async fn insert(session: &Session, insert: &PreparedStatement, row: BlockFacts) -> Result<(), SinkError> {
    let hour = row.time_milliseconds - row.time_milliseconds.rem_euclid(HOUR_MILLISECONDS);
    let (hour, time) = (CqlTimestamp(hour), CqlTimestamp(row.time_milliseconds));
    let (hash, parent) = (row.hash.0.as_slice(), row.parent.0.as_slice());
    let (epoch, proposer, view, skipped_views) = (row.epoch, row.proposer, row.view, row.skipped_views);
    let counts = (row.transactions, row.failed, row.skipped, row.batches);
    let values = (
        hour,
        row.height,
        time,
        hash,
        parent,
        epoch,
        proposer,
        view,
        skipped_views,
        counts.0,
        counts.1,
        counts.2,
        counts.3,
        row.bytes,
    );
    session.execute_unpaged(insert, values).await?;
    Ok(())
}

impl Sink for CassandraSink {
    type Rows = Vec<BlockFacts>;

    fn position(&self) -> Position {
        self.position
    }

    fn rows(_: &str, blocks: &[WholeBlock]) -> Result<Vec<BlockFacts>, SinkError> {
        blocks.iter().map(|whole| Ok(BlockFacts::of(whole, &sink::events(whole)?))).collect()
    }

    async fn write(&mut self, facts: Vec<BlockFacts>, last: Tip) -> Result<u64, SinkError> {
        let (written, session, statement) = (facts.len() as u64, &self.session, &self.insert);
        futures::stream::iter(facts.into_iter().map(Ok))
            .try_for_each_concurrent(WRITES_AT_ONCE, |row| insert(session, statement, row))
            .await?;
        let before = self.position.height.cast_signed();
        let values = (last.height.cast_signed(), last.hash.0.as_slice(), before);
        let answer = rows(self.session.execute_unpaged(&self.advance, values).await?)?;
        let answer: Row = answer.single_row().map_err(|error| unavailable(&error))?;
        if answer.columns.first() != Some(&Some(CqlValue::Boolean(true))) {
            return Err(SinkError::Overtaken);
        }
        self.position = last.into();
        Ok(written)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_names_hosts_login_and_keyspace() {
        let read = Address::parse("cassandra://me:a%2Fb:c@one,two:9043/chain");
        let hosts = ["one", "two:9043"].map(str::to_owned).to_vec();
        let login = Some(("me".to_owned(), "a/b:c".to_owned()));
        assert_eq!(read, Some(Address { hosts, login, keyspace: "chain".to_owned(), tls: false }));
        assert!(Address::parse("cassandra://host/chain?tls=true").is_some_and(|address| address.tls));
        assert!(Address::parse("cassandra://host/chain").is_some_and(|address| address.login.is_none()));
        for wrong in [
            "cassandra://host",
            "cassandra://host/",
            "postgres://host/chain",
            "cassandra://me@host/chain",
            "cassandra:///a",
            "cassandra://host/chain?tls=yes",
        ] {
            assert_eq!(Address::parse(wrong), None, "{wrong}");
        }
    }
}
