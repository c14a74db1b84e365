//! The paging rules of the `Statements` service, which nodes and the PostgreSQL projection both implement.

/// The error message for a malformed cursor.
pub const INVALID_CURSOR: &str = "after must be the value of next from the previous page";

const PAGE_SIZE_DEFAULT: u32 = 100;
const PAGE_SIZE_MAX: u32 = 1_000;

/// Returns the page size for a request's `limit`, or an error message.
pub fn page_size(limit: u32) -> Result<u32, &'static str> {
    match limit {
        0 => Ok(PAGE_SIZE_DEFAULT),
        1..=PAGE_SIZE_MAX => Ok(limit),
        _ => Err("limit must be at most 1000; use after for further pages"),
    }
}
