//! Reads a page of a statement. The cursor holds the period, so that new blocks do not change it between pages.

use bizra_proto::v1;
use tokio_postgres::Row;
use tokio_postgres::types::Type;

use super::columns::{bytes, index, time_milliseconds, unsigned};
use super::period::Period;
use super::{Query, ReadError, Snapshot, paging};

const BALANCES: &str = "SELECT bizra.balance_at($1, $2, $3 - 1), bizra.balance_at($1, $2, $4)";

impl Query for v1::GetStatementRequest {
    type Response = v1::GetStatementResponse;

    async fn answer(self, snapshot: Snapshot<'_>) -> Result<Self::Response, ReadError> {
        let fetched = paging::rows_to_fetch(self.limit)?;
        let coverage = snapshot.coverage().await?;
        let (period, after) = match paging::parse::<6>(&self.after)? {
            Some([first, last, ..]) if first < coverage.movements || last > snapshot.height => {
                return Err(ReadError::Uncovered);
            }
            Some([first, last, missing, height, index, step]) => {
                (Period { first, last, missing }, Some([height, index, step]))
            }
            None => (snapshot.period(&self).await?.starting_at(coverage.movements, &coverage), None),
        };

        let Period { first, last, missing } = period;
        let gaps = period.gaps("the projection adds it while --keep-gib leaves room, so retry later");
        let mut page = v1::GetStatementResponse { gaps, height: snapshot.height.cast_unsigned(), ..Default::default() };

        // A complete period between two blocks has balances too.
        if first <= last || missing == 0 {
            let asset = i64::from(self.asset);
            let row = snapshot
                .client
                .query_typed_one(
                    BALANCES,
                    &[(&self.account, Type::BYTEA), (&asset, Type::INT8), (&first, Type::INT8), (&last, Type::INT8)],
                )
                .await?;
            page.opening_balance = row.get::<_, Option<i64>>(0).map(i64::cast_unsigned);
            page.closing_balance = row.get::<_, Option<i64>>(1).map(i64::cast_unsigned);
        }

        if first <= last {
            page.from_height = Some(first.cast_unsigned());
            page.to_height = Some(last.cast_unsigned());
            let mut rows = rows(&snapshot, &self, period, after, fetched).await?;
            if let Some(row) = paging::cut(&mut rows, fetched) {
                page.next = format!("{first}.{last}.{missing}.{}", paging::position(row));
            }
            page.movements = rows.iter().map(movement).collect();
        }
        Ok(page)
    }
}

async fn rows(
    snapshot: &Snapshot<'_>,
    request: &v1::GetStatementRequest,
    Period { first, last, .. }: Period,
    after: Option<[i64; 3]>,
    fetched: i64,
) -> Result<Vec<Row>, ReadError> {
    let [height, index, step] = after.unwrap_or(if request.newest_first { [last + 1, -1, 0] } else { [first, -1, 0] });
    // A row comparison does not exclude partitions, so the cursor narrows the heights too.
    let first = if request.newest_first { first } else { first.max(height) };
    let last = if request.newest_first { last.min(height) } else { last };
    let beyond = if request.newest_first { "<" } else { ">" };
    let order = if request.newest_first { "DESC" } else { "ASC" };

    let sql = format!(
        "SELECT * FROM bizra.statements WHERE account = $1 AND asset = {} AND height BETWEEN {first} AND {last}
             AND (height, index, step) {beyond} ({height}, {index}, {step})
         ORDER BY height {order}, index {order}, step {order} LIMIT {fetched}",
        request.asset
    );
    Ok(snapshot.client.query_typed(&sql, &[(&request.account, Type::BYTEA)]).await?)
}

fn movement(row: &Row) -> v1::StatementMovement {
    v1::StatementMovement {
        height: unsigned(row, "height"),
        index: index(row),
        time_milliseconds: time_milliseconds(row),
        transaction_id: bytes(row, "transaction_id"),
        kind: row.get("kind"),
        amount: row.get("amount"),
        balance: unsigned(row, "balance"),
        counterparty: bytes(row, "counterparty"),
        memo: bytes(row, "memo"),
    }
}
