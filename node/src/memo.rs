//! Reads the memo of a transfer for display.

use bizra_transaction::{AnyAction, AnyTransaction};

/// The memo of an encoded transaction, if it is a transfer and has one.
pub(crate) fn of(transaction: &[u8]) -> Option<&[u8]> {
    match AnyTransaction::decode_any(transaction).ok()?.action {
        AnyAction::Transfer { memo, .. } if !memo.is_empty() => Some(memo),
        _ => None,
    }
}

/// The memo as text, if it is printable UTF-8.
pub(crate) fn text(memo: &[u8]) -> Option<&str> {
    std::str::from_utf8(memo).ok().filter(|text| !text.is_empty() && !text.chars().any(char::is_control))
}
