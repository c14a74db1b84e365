//! Page sizes and cursors. A cursor is a list of numbers, and comes from an untrusted client.

use bizra_proto::paging::{INVALID_CURSOR, page_size};
use tokio_postgres::Row;

use super::ReadError;

/// The number of rows to fetch. The row after the page shows whether there is another page.
pub(super) fn rows_to_fetch(limit: u32) -> Result<i64, ReadError> {
    Ok(i64::from(page_size(limit).map_err(ReadError::Invalid)?) + 1)
}

/// Removes the row after the page. If there was one, returns the last row of the page.
pub(super) fn cut(rows: &mut Vec<Row>, fetched: i64) -> Option<&Row> {
    if i64::try_from(rows.len()) != Ok(fetched) {
        return None;
    }
    rows.pop();
    rows.last()
}

/// Returns `None` for the first page.
pub(super) fn parse<const N: usize>(cursor: &str) -> Result<Option<[i64; N]>, ReadError> {
    if cursor.is_empty() {
        return Ok(None);
    }
    let numbers: Option<Vec<i64>> = cursor.splitn(N, '.').map(|part| part.parse().ok().filter(|n| *n >= 0)).collect();
    numbers.and_then(|numbers| numbers.try_into().ok()).map(Some).ok_or(ReadError::Invalid(INVALID_CURSOR))
}

/// The position of a movement or a change, as part of a cursor.
pub(super) fn position(row: &Row) -> String {
    format!("{}.{}.{}", row.get::<_, i64>("height"), row.get::<_, i32>("index"), row.get::<_, i16>("step"))
}
