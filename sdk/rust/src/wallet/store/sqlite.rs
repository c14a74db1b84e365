//! The SQLite driver.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use futures::future::{BoxFuture, FutureExt as _};
use rusqlite::{Connection, ErrorCode, Row};

use super::sql::{Driver, Rows, statement};
use super::{StoreError, blocking};
use crate::wallet::private_file;

const STATEMENTS: &str = include_str!("../../../../sql/sqlite.sql");

pub(super) struct Sqlite {
    path: PathBuf,
    connection: Arc<Mutex<Option<Connection>>>,
}

impl Sqlite {
    pub(super) fn new(path: &Path) -> Result<Self, StoreError> {
        // SQLite would take an empty name, or `:memory:`, as a database that is not saved.
        let path =
            std::path::absolute(path).map_err(|error| StoreError::Unusable(format!("invalid store path: {error}")))?;
        Ok(Self { path, connection: Arc::default() })
    }

    async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Connection) -> rusqlite::Result<T> + Send + 'static,
    ) -> Result<T, StoreError> {
        let path = self.path.clone();
        let result = blocking(&self.connection, move |connection| match connection {
            Some(connection) => work(connection),
            None => work(connection.insert(connect(&path)?)),
        });
        result.await?.map_err(|error| self.store_error(&error))
    }

    fn store_error(&self, error: &rusqlite::Error) -> StoreError {
        let path = self.path.display();
        match error.sqlite_error_code() {
            Some(ErrorCode::DatabaseBusy | ErrorCode::DiskFull) => StoreError::Unavailable(format!("{path}: {error}")),
            _ => StoreError::Unusable(format!(
                "cannot use the store {path}: {error}; it must be a SQLite file in a writable directory"
            )),
        }
    }
}

/// Creates a missing file for its owner only. SQLite gives its other files the same mode.
fn create_private(path: &Path) {
    // Closing a file drops all of the process's locks on it, so no other thread may connect before that.
    static CREATING: Mutex<()> = Mutex::new(());
    let _creating = CREATING.lock().unwrap_or_else(PoisonError::into_inner);

    // Either the file exists, or SQLite reports the same cause.
    drop(private_file::options().write(true).create_new(true).open(path));
}

fn connect(path: &Path) -> rusqlite::Result<Connection> {
    create_private(path);
    let connection = Connection::open(path)?;
    connection.execute_batch(statement(STATEMENTS, "connect"))?;
    Ok(connection)
}

fn query(connection: &Connection, name: &str, parameters: Vec<String>) -> rusqlite::Result<Option<Rows>> {
    // SQLite numbers `$1` by its place in the text, and `?1` by its digit.
    let text = statement(STATEMENTS, name).replace("$1", "?1").replace("$2", "?2").replace("$3", "?3");
    let mut prepared = connection.prepare(&text)?;
    let columns = prepared.column_count();

    let rows = prepared.query_map(rusqlite::params_from_iter(parameters), |row| texts(row, columns))?;
    match rows.collect::<Result<Rows, _>>() {
        Err(error) if error.sqlite_error_code() == Some(ErrorCode::ConstraintViolation) => Ok(None),
        rows => rows.map(Some),
    }
}

fn texts(row: &Row<'_>, columns: usize) -> rusqlite::Result<Vec<String>> {
    (0..columns).map(|column| row.get(column).map(Option::unwrap_or_default)).collect()
}

impl Driver for Sqlite {
    fn name(&self) -> String {
        self.path.display().to_string()
    }

    fn query(&self, name: &'static str, parameters: Vec<String>) -> BoxFuture<'_, Result<Option<Rows>, StoreError>> {
        self.run(move |connection| query(connection, name, parameters)).boxed()
    }

    fn create_tables(&self) -> BoxFuture<'_, Result<(), StoreError>> {
        self.run(|connection| connection.execute_batch(statement(STATEMENTS, "create"))).boxed()
    }
}
