//! Reads a page of the changes to an account or an asset.

use bizra_proto::v1;
use tokio_postgres::Row;
use tokio_postgres::types::Type;

use super::columns::{bytes, index, time_milliseconds, unsigned};
use super::{Query, ReadError, Snapshot, paging};
use crate::postgres::bulk::Value;

impl Query for v1::ListChangesRequest {
    type Response = v1::ListChangesResponse;

    async fn answer(self, snapshot: Snapshot<'_>) -> Result<Self::Response, ReadError> {
        let asset = self.asset.map(i64::from);
        let (column, value): (_, (Value<'_>, _)) = match (&asset, self.account.is_empty()) {
            (Some(asset), true) => ("asset", (asset, Type::INT8)),
            (None, false) => ("account", (&self.account, Type::BYTEA)),
            _ => return Err(ReadError::Invalid("set either account or asset")),
        };
        let fetched = paging::rows_to_fetch(self.limit)?;
        let after = paging::parse(&self.after)?;

        // Only the first page can lack new blocks.
        let node_height = if after.is_none() { self.node_height } else { 0 };
        let whole = snapshot.period(&v1::GetStatementRequest { node_height, ..Default::default() }).await?;
        let coverage = snapshot.coverage().await?;
        let period = whole.starting_at(coverage.changes, &coverage);

        let [height, index, step] = after.unwrap_or([snapshot.height + 1, 0, 0]);
        let sql = format!(
            "SELECT c.*, t.*, (SELECT time FROM bizra.blocks WHERE height = c.height) FROM bizra.changes c,
                 LATERAL (SELECT id, memo FROM bizra.transactions WHERE height = c.height AND index = c.index LIMIT 1) t
             WHERE {column} = $1 AND height BETWEEN {} AND {height} AND (height, index, step) < ({height}, {index}, {step})
             ORDER BY height DESC, index DESC, step DESC LIMIT {fetched}",
            period.first
        );
        let mut rows = snapshot.client.query_typed(&sql, &[value]).await?;

        Ok(v1::ListChangesResponse {
            next: paging::cut(&mut rows, fetched).map_or_default(paging::position),
            changes: rows.iter().map(change).collect(),
            gaps: period.gaps("run bizra-projection rebuild to add it"),
            height: snapshot.height.cast_unsigned(),
        })
    }
}

fn change(row: &Row) -> v1::ControlChange {
    let keys = |threshold: i16| v1::AccountKeys { threshold: threshold.cast_unsigned().into(), keys: row.get("keys") };
    v1::ControlChange {
        height: unsigned(row, "height"),
        index: index(row),
        time_milliseconds: time_milliseconds(row),
        transaction_id: bytes(row, "id"),
        kind: row.get("kind"),
        asset: row.get::<_, Option<i64>>("asset").map(|asset| asset.cast_unsigned() as u32),
        party: bytes(row, "party"),
        account: bytes(row, "account"),
        keys: row.get::<_, Option<i16>>("threshold").map(keys),
        memo: bytes(row, "memo"),
    }
}
