//! The `History` gRPC service, which nodes query for an account's transactions.

use std::time::Duration;

use bizra_proto::v1;
use bizra_proto::v1::history_server::{History, HistoryServer};
use tokio::sync::Mutex;
use tokio_postgres::Row;
use tokio_postgres::types::Type;
use tonic::{Request, Response, Status};

use super::Postgres;
use super::connection::{Connection, connect};
use crate::sink::{SinkError, within};

/// Maximum number of transactions in a response.
const TRANSACTIONS_MAX: u32 = 100;
const TRANSACTIONS_DEFAULT: u32 = 25;

/// Finds the positions with the account's index alone, then reads the other columns only for the returned rows.
const TRANSACTIONS: &str =
    "SELECT height, index, id, kind, sender, recipient, amount::text, fee::text, failure, (extract(epoch FROM time) * 1000)::bigint, memo
     FROM (SELECT height, index FROM bizra.account_transactions WHERE account = $1 AND (height, index) < ($2, $3)
           ORDER BY height DESC, index DESC LIMIT $4) places
     JOIN bizra.transactions USING (height, index) JOIN bizra.blocks USING (height) ORDER BY height DESC, index DESC";

/// The server cancels a query after two seconds, so that it does not block the writer for long.
const BEGIN: &str = "BEGIN READ ONLY; SET LOCAL statement_timeout = '2s'";
const TIMEOUT: Duration = Duration::from_secs(3);

/// Serves history queries on a dedicated connection.
pub struct Reader {
    postgres: Postgres,
    open: Mutex<Option<Connection>>,
}

impl Postgres {
    /// Returns the gRPC service for account history.
    pub fn history(&self) -> HistoryServer<Reader> {
        HistoryServer::new(Reader { postgres: self.clone(), open: Mutex::default() })
    }
}

impl Reader {
    async fn read(&self, account: &[u8], before: (i64, i32), limit: u32) -> Result<(Vec<Row>, i64), SinkError> {
        let mut open = self.open.lock().await;
        // The connection is kept only if its transaction ends, which a canceled request does not ensure.
        let connection = match open.take().filter(|connection| !connection.client.is_closed()) {
            Some(connection) => connection,
            None => connect(&self.postgres.settings).await?,
        };
        let (client, limit) = (&connection.client, i64::from(limit));
        let parameters: [(&(dyn tokio_postgres::types::ToSql + Sync), Type); 4] =
            [(&account, Type::BYTEA), (&before.0, Type::INT8), (&before.1, Type::INT4), (&limit, Type::INT8)];
        client.batch_execute(BEGIN).await?;
        // Read the height first, so that the response is complete up to that height.
        let height = client.query_typed_one("SELECT height FROM bizra.watermark", &[]).await?.get(0);
        let rows = client.query_typed(TRANSACTIONS, &parameters).await?;
        client.batch_execute("COMMIT").await?;
        *open = Some(connection);
        Ok((rows, height))
    }
}

fn transaction(row: &Row) -> v1::AccountTransaction {
    let bytes = |column: usize| row.get::<_, Option<&[u8]>>(column).unwrap_or_default().to_vec();
    let number = |column: usize| row.get::<_, Option<&str>>(column).and_then(|number| number.parse().ok());
    let (height, index) = (row.get::<_, i64>(0).cast_unsigned(), row.get::<_, i32>(1).cast_unsigned());
    v1::AccountTransaction {
        place: Some(v1::TransactionPlace { height, index }),
        transaction_id: bytes(2),
        kind: row.get(3),
        sender: bytes(4),
        recipient: bytes(5),
        amount: number(6),
        fee: number(7).unwrap_or_default(),
        failure: row.get::<_, Option<String>>(8).unwrap_or_default(),
        time_milliseconds: row.get::<_, i64>(9).cast_unsigned(),
        memo: bytes(10),
    }
}

#[tonic::async_trait]
impl History for Reader {
    async fn list_transactions(
        &self,
        request: Request<v1::ListTransactionsRequest>,
    ) -> Result<Response<v1::ListTransactionsResponse>, Status> {
        let v1::ListTransactionsRequest { account, before, limit } = request.into_inner();
        let limit = if limit == 0 { TRANSACTIONS_DEFAULT } else { limit.min(TRANSACTIONS_MAX) };
        let before = before.map_or((i64::MAX, 0), |before| {
            let height = i64::try_from(before.height).unwrap_or(i64::MAX);
            (height, i32::try_from(before.index).unwrap_or(i32::MAX))
        });
        // Fetch one extra row to find out whether there is another page.
        let read = within(TIMEOUT, self.read(&account, before, limit + 1)).await;
        let (rows, height) = read.map_err(|error| Status::unavailable(error.to_string()))?;
        let transactions = rows.iter().take(limit as usize).map(transaction).collect();
        let has_more = rows.len() > limit as usize;
        Ok(Response::new(v1::ListTransactionsResponse { transactions, height: height.cast_unsigned(), has_more }))
    }
}
