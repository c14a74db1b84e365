//! Converts between columns and the fields of messages.

use std::time::{SystemTime, UNIX_EPOCH};

use bizra_proto::v1;
use tokio_postgres::Row;

/// No stored height exceeds `i64::MAX`, so a larger number selects the same rows.
pub(super) fn signed(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}

pub(super) fn unsigned(row: &Row, column: &str) -> u64 {
    row.get::<_, i64>(column).cast_unsigned()
}

/// Null becomes empty.
pub(super) fn bytes(row: &Row, column: &str) -> Vec<u8> {
    row.get::<_, Option<Vec<u8>>>(column).unwrap_or_default()
}

pub(super) fn index(row: &Row) -> u32 {
    row.get::<_, i32>("index").cast_unsigned()
}

pub(super) fn time_milliseconds(row: &Row) -> u64 {
    row.get::<_, SystemTime>("time").duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64
}

/// Reads the columns of `assets`, which are null for the coin.
pub(super) fn unit(row: &Row) -> v1::AssetUnit {
    v1::AssetUnit {
        asset: unsigned(row, "asset") as u32,
        code: row.get::<_, Option<String>>("code").unwrap_or_default(),
        decimals: row.get::<_, Option<i16>>("decimals").unwrap_or_default().cast_unsigned().into(),
        issuer: bytes(row, "issuer"),
    }
}
