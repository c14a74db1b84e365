//! Reads the files that users name, up to a size limit, and regardless of how an editor or shell saved them. Text may
//! have a byte order mark, any line endings, or UTF-16 encoding, which `>` produces in Windows PowerShell.

use std::fs::File;
use std::io::{self, ErrorKind, Read as _};
use std::path::Path;

/// Maximum size of a file. Parsing can take many times as much memory.
pub const FILE_MAX_BYTES: u64 = 8 << 20;

/// Maximum size of a file that grows with the ledger, such as a genesis. It has room for 30 million accounts.
pub const LEDGER_FILE_MAX_BYTES: u64 = 4 << 30;

/// Reads a text file of at most [`FILE_MAX_BYTES`].
pub fn read(path: &Path) -> io::Result<String> {
    decode(&read_bytes(path, FILE_MAX_BYTES)?)
}

/// Reads a file, which may be a pipe or a device. Fails with [`ErrorKind::FileTooLarge`] beyond `bytes_max`.
pub fn read_bytes(path: &Path, bytes_max: u64) -> io::Result<Vec<u8>> {
    read_open(&File::open(path)?, bytes_max)
}

/// Like [`read_bytes`], for an open file.
pub fn read_open(file: &File, bytes_max: u64) -> io::Result<Vec<u8>> {
    let too_large = || {
        let message = format!("the file is larger than {} MiB; check that it is the right file", bytes_max >> 20);
        io::Error::new(ErrorKind::FileTooLarge, message)
    };
    let known_bytes = file.metadata()?.len();
    if known_bytes > bytes_max {
        return Err(too_large());
    }

    // Allocate the size up front: the content may be a secret, and reallocating would leave copies in memory.
    let mut content = Vec::new();
    content.try_reserve_exact(known_bytes as usize)?;
    file.take(bytes_max + 1).read_to_end(&mut content)?;
    if content.len() as u64 > bytes_max { Err(too_large()) } else { Ok(content) }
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
    fn a_file_is_read_up_to_the_limit_whether_or_not_its_size_is_known() {
        let file = Path::new("Cargo.toml");
        let content = std::fs::read(file).unwrap();
        let bytes = content.len() as u64;

        assert_eq!(read_bytes(file, bytes).unwrap(), content);
        assert_eq!(read_bytes(file, bytes - 1).unwrap_err().kind(), ErrorKind::FileTooLarge);
        assert!(read(Path::new("/dev/zero")).unwrap_err().to_string().contains("larger than 8 MiB"));
    }

    #[test]
    fn invalid_text_is_rejected() {
        for bytes in [&b"\xff"[..], b"\xff\xfe\x00", b"\xff\xfe\x00\xd8", b"\xef\xbb\xbf\xff"] {
            assert_eq!(decode(bytes).unwrap_err().kind(), ErrorKind::InvalidData, "{bytes:?}");
        }
    }
}
