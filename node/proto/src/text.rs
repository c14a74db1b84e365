//! Text files as people save them. Editors and shells put marks in front, end lines their own way, and some write UTF-16, as
//! `>` of Windows PowerShell does; the text is the same.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;

/// Reads a text file.
pub fn read(path: &Path) -> io::Result<String> {
    decode(&fs::read(path)?)
}

/// The text in a file's bytes: UTF-8, or what its byte order mark says. The mark is left out.
pub fn decode(bytes: &[u8]) -> io::Result<String> {
    match bytes {
        [0xff, 0xfe, text @ ..] => utf16(text, u16::from_le_bytes),
        [0xfe, 0xff, text @ ..] => utf16(text, u16::from_be_bytes),
        text => {
            let text = text.strip_prefix(b"\xef\xbb\xbf").unwrap_or(text);
            std::str::from_utf8(text).map(str::to_owned).map_err(|_| no_text())
        }
    }
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> io::Result<String> {
    let (units, []) = bytes.as_chunks::<2>() else { return Err(no_text()) };
    // Room for the longest text at once: it may be a secret, and growing would leave copies behind.
    let mut text = String::with_capacity(3 * units.len());
    for character in char::decode_utf16(units.iter().copied().map(unit)) {
        text.push(character.map_err(|_| no_text())?);
    }
    Ok(text)
}

fn no_text() -> io::Error {
    io::Error::new(ErrorKind::InvalidData, "the file is not valid text; save it as UTF-8")
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_text_is_the_same_in_every_form_that_it_is_saved_in() {
        let text = "{\"a\": \"ö😀\"}\r\n";
        let utf16 = |mark: u16, bytes: fn(u16) -> [u8; 2]| -> Vec<u8> {
            std::iter::once(mark).chain(text.encode_utf16()).flat_map(bytes).collect()
        };
        let marked = [b"\xef\xbb\xbf", text.as_bytes()].concat();
        for saved in [text.into(), marked, utf16(0xfeff, u16::to_le_bytes), utf16(0xfeff, u16::to_be_bytes)] {
            assert_eq!(decode(&saved).unwrap(), text);
        }
    }

    #[test]
    fn what_is_no_text_is_refused() {
        for bytes in [&b"\xff"[..], b"\xff\xfe\x00", b"\xff\xfe\x00\xd8", b"\xef\xbb\xbf\xff"] {
            assert_eq!(decode(bytes).unwrap_err().kind(), ErrorKind::InvalidData, "{bytes:?}");
        }
    }
}
