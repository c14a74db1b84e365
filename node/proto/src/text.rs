//! Reads text files regardless of how an editor or shell saved them. Files may have a byte order mark, any line
//! endings, or UTF-16 encoding, which `>` produces in Windows PowerShell.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;

/// Reads a text file.
pub fn read(path: &Path) -> io::Result<String> {
    decode(&fs::read(path)?)
}

/// Decodes a file's bytes as UTF-8, or as its byte order mark specifies. The mark is removed.
pub fn decode(bytes: &[u8]) -> io::Result<String> {
    match bytes {
        [0xff, 0xfe, text @ ..] => utf16(text, u16::from_le_bytes),
        [0xfe, 0xff, text @ ..] => utf16(text, u16::from_be_bytes),
        text => {
            let text = text.strip_prefix(b"\xef\xbb\xbf").unwrap_or(text);
            std::str::from_utf8(text).map(str::to_owned).map_err(|_| invalid_text())
        }
    }
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> io::Result<String> {
    let (units, []) = bytes.as_chunks::<2>() else { return Err(invalid_text()) };
    // Allocate the maximum size up front: the text may be a secret, and reallocating would leave copies in memory.
    let mut text = String::with_capacity(3 * units.len());
    for character in char::decode_utf16(units.iter().copied().map(unit)) {
        text.push(character.map_err(|_| invalid_text())?);
    }
    Ok(text)
}

fn invalid_text() -> io::Error {
    io::Error::new(ErrorKind::InvalidData, "the file is not valid text; save it as UTF-8")
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn every_supported_encoding_decodes_to_the_same_text() {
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
    fn invalid_text_is_rejected() {
        for bytes in [&b"\xff"[..], b"\xff\xfe\x00", b"\xff\xfe\x00\xd8", b"\xef\xbb\xbf\xff"] {
            assert_eq!(decode(bytes).unwrap_err().kind(), ErrorKind::InvalidData, "{bytes:?}");
        }
    }
}
