//! A file that was made, renamed or removed outlasts a power cut only after its folder was synced.

use std::fs::File;
use std::io;
use std::path::Path;

/// Makes the names in a folder durable.
pub(crate) fn sync(folder: &Path) -> io::Result<()> {
    File::open(folder)?.sync_all()
}

/// Makes the name of a file durable.
pub(crate) fn sync_parent(file: &Path) -> io::Result<()> {
    // The parent of a bare name is empty, and cannot be opened.
    sync(file.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new(".")))
}
