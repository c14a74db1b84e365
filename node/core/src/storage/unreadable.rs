//! Decides whether an I/O error means that a file of the database is damaged.
//!
//! A disk reports a bad sector as an error, and so does a file system whose own checksum fails. Such an error is damage
//! if it repeats when the file is read again. Any other error, such as a lack of descriptors or memory, says nothing
//! about the data.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use rustix::io::Errno;

use super::StorageError;

/// A bad sector or a failed checksum of ZFS or Btrfs, and a failed checksum or invalid metadata of ext4 or XFS.
const DAMAGE_ERRORS: &[Errno] = &[
    Errno::IO,
    Errno::BADMSG,
    #[cfg(target_os = "linux")]
    Errno::UCLEAN,
];

const READ_BYTES: usize = 1 << 20;

/// True if the disk or the file system reports damage with this error.
pub(crate) fn reports_damage(error: &io::Error) -> bool {
    Errno::from_io_error(error).is_some_and(|errno| DAMAGE_ERRORS.contains(&errno))
}

/// RocksDB's errors have no error number, but they quote the C library's text, as Rust's do.
pub(crate) fn quotes(message: &str, errno: Errno) -> bool {
    let text = io::Error::from(errno).to_string();
    message.contains(text.split(" (os error").next().unwrap_or(&text))
}

/// Turns an I/O error into [`StorageError::Corrupt`] if it names a file in `directory` that is unreadable.
pub(super) fn classify(directory: &Path, error: StorageError) -> StorageError {
    let StorageError::Failed(message) = &error else { return error };
    if !DAMAGE_ERRORS.iter().any(|errno| quotes(message, *errno)) {
        return error;
    }

    // A volume that has failed as a whole cannot be listed, and its data may be intact.
    let files = fs::read_dir(directory).into_iter().flatten().flatten();
    let mut named = files.filter(|file| message.contains(&format!("/{}", file.file_name().display())));
    let is_unreadable = named.any(|file| read_through(&file.path()).is_err_and(|again| reports_damage(&again)));

    if is_unreadable { StorageError::Corrupt(format!("a file is unreadable: {message}")) } else { error }
}

/// Reads the whole file, because an error does not always name the offset.
fn read_through(path: &Path) -> io::Result<()> {
    let file = File::open(path)?;
    let mut buffer = vec![0; READ_BYTES];
    let mut offset = 0;
    loop {
        match file.read_at(&mut buffer, offset)? {
            0 => return Ok(()),
            bytes => offset += bytes as u64,
        }
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::super::cannot;
    use super::*;

    #[test]
    fn only_an_error_that_reports_damage_and_repeats_is_damage() {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("000001.sst"), b"intact").unwrap();
        // A read of this file at offset 0 fails with EIO.
        std::os::unix::fs::symlink("/proc/self/mem", folder.path().join("000002.sst")).unwrap();

        let is_damage = |name, errno: Errno| {
            let error = cannot("read", &folder.path().join(name))(errno.into());
            matches!(classify(folder.path(), error), StorageError::Corrupt(_))
        };
        for errno in [Errno::IO, Errno::BADMSG, Errno::UCLEAN] {
            assert!(is_damage("000002.sst", errno), "{errno}");
            assert!(!is_damage("000001.sst", errno), "{errno} did not repeat");
            assert!(!is_damage("000003.sst", errno), "{errno} of a file that was since removed");
        }
        for errno in [Errno::MFILE, Errno::NFILE, Errno::NOMEM, Errno::NOSPC] {
            assert!(!is_damage("000002.sst", errno), "{errno}");
        }
    }
}
