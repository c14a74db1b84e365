//! Directory syncs. Creating, renaming or removing a file survives a power failure only after its directory is synced.

use std::fs::File;
use std::io;
use std::path::Path;

/// Makes a directory's entries durable.
pub(crate) fn sync(folder: &Path) -> io::Result<()> {
    File::open(folder)?.sync_all()
}

/// Makes a file's directory entry durable.
pub(crate) fn sync_parent(file: &Path) -> io::Result<()> {
    // The parent of a bare name is empty, and cannot be opened.
    sync(file.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new(".")))
}
