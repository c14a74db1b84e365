//! A folder that a command writes for its reader.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

/// It cannot be written.
#[derive(Debug, thiserror::Error)]
#[error("cannot write {0}: {1}; choose another directory with --out")]
pub struct FolderError(PathBuf, #[source] io::Error);

/// A new folder.
pub(super) struct Folder<'a>(&'a Path);

impl<'a> Folder<'a> {
    /// Makes it; one that is there already is left as it is.
    pub(super) fn create(path: &'a Path) -> Result<Self, FolderError> {
        fs::create_dir(path).map_err(|error| FolderError(path.to_owned(), error))?;
        Ok(Self(path))
    }

    /// Writes a file into it.
    pub(super) fn write(&self, name: &str, text: &str) -> Result<(), FolderError> {
        let path = self.0.join(name);
        fs::write(&path, text).map_err(|error| FolderError(path, error))
    }
}
