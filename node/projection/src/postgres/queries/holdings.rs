//! Reads a page of an account's holdings or of an asset's holders.

use bizra_proto::ceremony::decode_hex;
use bizra_proto::paging::INVALID_CURSOR;
use bizra_proto::v1;
use tokio_postgres::Row;
use tokio_postgres::types::Type;

use super::columns::{bytes, signed, unit, unsigned};
use super::{Query, ReadError, Snapshot, paging};

/// Maximum holdings examined for one page of holders, because any holder can leave emptied holdings behind.
const EXAMINED_MAX: u32 = 5_000;

impl Query for v1::ListHoldingsRequest {
    type Response = v1::ListHoldingsResponse;

    async fn answer(self, snapshot: Snapshot<'_>) -> Result<Self::Response, ReadError> {
        let fetched = paging::rows_to_fetch(self.limit)?;
        let [after] = paging::parse(&self.after)?.unwrap_or([0]);

        let sql = format!(
            "SELECT * FROM (SELECT * FROM bizra.holdings WHERE address = $1 AND asset > {after} ORDER BY asset LIMIT {fetched}) page
             JOIN bizra.assets USING (asset) ORDER BY asset"
        );
        let mut rows = snapshot.client.query_typed(&sql, &[(&self.account, Type::BYTEA)]).await?;

        Ok(v1::ListHoldingsResponse {
            next: paging::cut(&mut rows, fetched).map_or_default(|row| unsigned(row, "asset").to_string()),
            holdings: rows.iter().map(holding).collect(),
            height: snapshot.height.cast_unsigned(),
        })
    }
}

fn holding(row: &Row) -> v1::AccountHolding {
    v1::AccountHolding {
        unit: Some(unit(row)),
        balance: unsigned(row, "balance"),
        allowed: row.get("allowed"),
        frozen: row.get("frozen"),
    }
}

fn holder(row: &Row) -> v1::AssetHolder {
    v1::AssetHolder {
        address: bytes(row, "address"),
        balance: unsigned(row, "balance"),
        allowed: row.get("allowed"),
        frozen: row.get("frozen"),
    }
}

/// Parses a cursor into the height of the first page and the last address of the previous page.
fn holder_cursor(cursor: &str) -> Option<(i64, Vec<u8>)> {
    let (height, address) = cursor.split_once('.')?;
    Some((signed(height.parse().ok()?), decode_hex::<32>(address)?.to_vec()))
}

impl Query for v1::ListHoldersRequest {
    type Response = v1::ListHoldersResponse;

    async fn answer(self, snapshot: Snapshot<'_>) -> Result<Self::Response, ReadError> {
        let fetched = paging::rows_to_fetch(self.limit)?;
        // All pages have the balances of the first page's height, so that they add up to the supply.
        let (height, after) = match self.after.as_str() {
            "" => (snapshot.height, Vec::new()),
            cursor => holder_cursor(cursor).ok_or(ReadError::Invalid(INVALID_CURSOR))?,
        };
        let covered = snapshot.coverage().await?.movements - 1..=snapshot.height;
        if !covered.contains(&height) {
            return Err(ReadError::Uncovered);
        }

        let client = snapshot.client;
        let following = format!("asset = {} AND address > $1", self.asset);
        let sql = format!(
            "SELECT address FROM bizra.holdings WHERE {following} ORDER BY address OFFSET {EXAMINED_MAX} LIMIT 1"
        );
        let bound = client.query_typed(&sql, &[(&after, Type::BYTEA)]).await?.first().map(|row| bytes(row, "address"));
        let end = bound.as_deref().unwrap_or(&[0xff; 32]);

        let sql = format!(
            "SELECT address, past.balance, allowed, frozen
             FROM bizra.holdings, bizra.unchecked_balance_at(address, asset, {height}) past
             WHERE {following} AND address <= $2 AND (past.balance > 0 OR allowed OR frozen)
             ORDER BY address LIMIT {fetched}"
        );
        let mut rows = client.query_typed(&sql, &[(&after, Type::BYTEA), (&end, Type::BYTEA)]).await?;
        let last = paging::cut(&mut rows, fetched).map(|row| bytes(row, "address")).or(bound);

        Ok(v1::ListHoldersResponse {
            unit: None,
            holders: rows.iter().map(holder).collect(),
            next: last.map_or_default(|address| format!("{height}.{}", hex::encode(address))),
            height: height.cast_unsigned(),
        })
    }
}
