//! Row IDs, and the IDs under which the wallet's store keeps their payments. Changing either mapping would pay the rows
//! of an unfinished payout again.

use super::amount::{is_digits, is_scientific};

/// The longest row ID or batch name.
const NAME_MAX_BYTES: usize = 128;
/// Excel saves longer numbers in scientific notation.
const STABLE_DIGITS_MAX: usize = 11;

/// Returns the form in which IDs are compared. It survives a spreadsheet that turns `007` into `7` or `7.00`.
pub(super) fn key(id: &str) -> Result<String, String> {
    // An apostrophe marks a cell as text.
    let id = id.trim_start_matches('\'');
    if id.is_empty() {
        return Err("the ID is empty; give every payment its own".to_owned());
    }

    let is_error_value = id == "#N/A" || (id.starts_with('#') && id.ends_with(['!', '?', '#']));
    if is_scientific(id) || is_error_value {
        return Err(format!("a spreadsheet has replaced the ID by {id:?}; restore it, and format the column as text"));
    }

    let (whole, fraction) = id.split_once(['.', ',']).unwrap_or((id, "0"));
    let is_integer = is_digits(whole) && matches!(fraction, "0" | "00");
    let key = if is_integer { format!("{:0>1}", whole.trim_start_matches('0')) } else { id.to_ascii_lowercase() };

    // The result file must hold the key without escaping it.
    if key.len() > NAME_MAX_BYTES || key.contains([',', ';']) || key.contains(char::is_control) {
        return Err(format!("an ID has at most {NAME_MAX_BYTES} bytes, and no comma, semicolon or control character"));
    }
    Ok(key)
}

/// True if a spreadsheet may take the key for a date, or round it.
pub(super) fn is_fragile(key: &str) -> bool {
    if is_digits(key) { key.len() > STABLE_DIGITS_MAX } else { key.split(['-', '.', '/', ':']).all(is_digits) }
}

/// Parses `--batch`.
pub(super) fn batch(name: &str) -> Result<String, String> {
    let is_valid = (1..=NAME_MAX_BYTES).contains(&name.len())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte));
    let expected = || format!("expected 1 to {NAME_MAX_BYTES} ASCII letters, digits, dots, hyphens or underscores");
    is_valid.then(|| name.to_ascii_lowercase()).ok_or_else(expected)
}

/// The ID in the store. Its outcome is final, so each retry has the next attempt number, starting from 1.
pub(super) fn stored(batch: &str, key: &str, attempt: u32) -> String {
    format!("payout/{batch}/{key}/{attempt}")
}
