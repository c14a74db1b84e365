//! Reads the idempotency key of a request, which is the wallet's payment ID.

use axum::extract::Path;
use axum::extract::rejection::PathRejection;
use axum::http::HeaderMap;
use bizra_node::api::Problem;

const HEADER: &str = "idempotency-key";
const KEY_MAX_CHARACTERS: usize = 255;
/// The longest ID in a store. An SDK that shares the store is not limited to the keys of a header.
const ID_MAX_BYTES: usize = 1_024;

/// Reads `Idempotency-Key`. A key in quotes, as in the IETF draft, equals the same key without them, as Stripe has it.
pub(super) fn from_header(headers: &HeaderMap) -> Result<String, Problem> {
    let values: Vec<_> = headers.get_all(HEADER).iter().collect();
    let [value] = values[..] else {
        return Err(Problem::bad_request(
            "send exactly one Idempotency-Key header with your name for the payment, such as an order number",
        ));
    };

    value.to_str().ok().and_then(unquote).filter(|key| is_valid(key)).ok_or_else(|| {
        Problem::bad_request(format!(
            "an Idempotency-Key must have 1 to {KEY_MAX_CHARACTERS} printable ASCII characters, optionally in quotes, \
             and cannot be `.` or `..`"
        ))
    })
}

/// A key in a path.
pub(super) struct PathKey {
    pub(super) key: String,
    /// True if the caller may mean another key: it may have encoded this one twice, or a header would have changed it.
    pub(super) is_ambiguous: bool,
}

/// Reads the key in a path, which the router has percent-decoded. Quotes mean the same as in the header.
pub(super) fn from_path(path: Result<Path<String>, PathRejection>) -> Result<PathKey, Problem> {
    let Path(text) = path.map_err(|rejection| Problem::bad_request(rejection.body_text()))?;
    let key = unquote(&text).unwrap_or_else(|| text.clone());
    if !(1..=ID_MAX_BYTES).contains(&key.len()) || key.contains('\0') {
        return Err(Problem::bad_request(format!("a key must have 1 to {ID_MAX_BYTES} bytes, and no NUL character")));
    }

    let is_escape = |[percent, digits @ ..]: &[u8; 3]| *percent == b'%' && digits.iter().all(u8::is_ascii_hexdigit);
    let is_ambiguous = text.starts_with('"') || text.trim() != text || text.as_bytes().array_windows().any(is_escape);
    Ok(PathKey { key, is_ambiguous })
}

fn is_valid(key: &str) -> bool {
    let is_printable = key.bytes().all(|byte| byte == b' ' || byte.is_ascii_graphic());
    // HTTP clients remove these from a path, so the payment could not be looked up or canceled.
    let is_dot_segment = matches!(key, "." | "..");
    (1..=KEY_MAX_CHARACTERS).contains(&key.len()) && is_printable && !is_dot_segment
}

/// Decodes a string of RFC 8941. Text that does not begin with a quote is returned as it is.
fn unquote(text: &str) -> Option<String> {
    let Some(quoted) = text.strip_prefix('"') else { return Some(text.to_owned()) };
    let mut characters = quoted.strip_suffix('"')?.chars();

    let mut key = String::new();
    while let Some(character) = characters.next() {
        key.push(match character {
            '\\' => characters.next().filter(|escaped| matches!(escaped, '"' | '\\'))?,
            '"' => return None,
            plain => plain,
        });
    }
    Some(key)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use axum::http::HeaderValue;

    use super::*;

    fn read(values: &[&str]) -> Option<String> {
        let mut headers = HeaderMap::new();
        for value in values {
            headers.append(HEADER, HeaderValue::from_bytes(value.as_bytes()).unwrap());
        }
        from_header(&headers).ok()
    }

    #[test]
    fn a_key_is_the_same_with_and_without_quotes() {
        for (bare, quoted) in [("order 17/a", r#""order 17/a""#), (r#"a"b\c"#, r#""a\"b\\c""#)] {
            assert_eq!(read(&[bare]).as_deref(), Some(bare));
            assert_eq!(read(&[quoted]).as_deref(), Some(bare));
        }
    }

    #[test]
    fn a_missing_repeated_or_ambiguous_key_is_refused() {
        assert_eq!(read(&[]), None);
        assert_eq!(read(&["a", "a"]), None);
        assert!(read(&[&"k".repeat(255)]).is_some());

        for key in ["", "\"", "\"\"", "\"a", r#""a", "b""#, r#""a\""#, r#""a\n""#, "a\tb", "é", "..", &"k".repeat(256)]
        {
            assert_eq!(read(&[key]), None, "{key}");
        }
    }
}
