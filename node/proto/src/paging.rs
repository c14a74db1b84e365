//! The paging rules of the `Statements` service, which nodes and the PostgreSQL projection both implement.

/// The error message for a malformed cursor.
pub const INVALID_CURSOR: &str = "after must be the value of next from the previous page";

/// Returns the page size for a request's `limit`, or an error message.
pub fn page_size(limit: u32) -> Result<u32, &'static str> {
    match limit {
        0 => Ok(100),
        1..=1_000 => Ok(limit),
        _ => Err("limit must be at most 1000; use after for further pages"),
    }
}
