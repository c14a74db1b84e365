//! The output directory of a command.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

/// The directory or a file in it cannot be written.
#[derive(Debug, thiserror::Error)]
#[error("cannot write {0}: {1}; choose another directory with --out")]
pub struct FolderError(PathBuf, #[source] io::Error);

/// A newly created directory.
pub(super) struct Folder<'a>(&'a Path);

impl<'a> Folder<'a> {
    /// Creates the directory. Fails without changing it if it already exists.
    pub(super) fn create(path: &'a Path) -> Result<Self, FolderError> {
        fs::create_dir(path).map_err(|error| FolderError(path.to_owned(), error))?;
        Ok(Self(path))
    }

    /// Writes a file into the directory.
    pub(super) fn write(&self, name: &str, text: &str) -> Result<(), FolderError> {
        let path = self.0.join(name);
        fs::write(&path, text).map_err(|error| FolderError(path, error))
    }
}
