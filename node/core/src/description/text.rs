//! Makes the text of a user safe to show.

use unicode_properties::{GeneralCategoryGroup, UnicodeGeneralCategory as _};

use crate::util::memo;

/// The empty Braille pattern, which fonts draw as blank space.
const BLANK: char = '\u{2800}';

/// Replaces control, bidirectional and invisible characters with escapes such as `\n` and `\u{202e}`, so that the text
/// cannot control a terminal, imitate another line or reorder its own. Backslashes are doubled, which keeps different
/// texts different.
pub fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for (offset, character) in text.char_indices() {
        // A leading mark would combine with whatever precedes the text.
        let is_inner_mark = offset > 0 && character.general_category_group() == GeneralCategoryGroup::Mark;
        match character {
            '\'' | '"' => escaped.push(character),
            BLANK => escaped.extend(character.escape_unicode()),
            _ if is_inner_mark => escaped.push(character),
            _ => escaped.extend(character.escape_debug()),
        }
    }
    escaped
}

/// Formats a memo as escaped text, or as `\x` and hex digits if it is not printable. No escaped text begins like that.
/// Returns `None` if the memo is empty.
pub fn reference(bytes: &[u8]) -> Option<String> {
    match memo::text(bytes) {
        Some(text) => Some(escape(text)),
        None if bytes.is_empty() => None,
        None => Some(format!("\\x{}", hex::encode(bytes))),
    }
}
