//! Snapshots stored for peers: one directory per scheduled cut-off, with a chunk file and a manifest.
//!
//! A directory is written under a temporary name, synced and renamed, so it is complete under its final name. Leftovers
//! of an interrupted process are removed and created again.
//!
//! A snapshot is derived from the database, so damage to it does not stop the node. The store stops serving it and
//! wakes the thread that creates snapshots, which deletes it and creates it again.
//!
//! [`bizra_simplex::schedule`] defines the terms *cut-off* and *era*.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::Sender;
use std::time::Instant;

use bizra_driver::wire::MANIFEST_PAGE_CHUNKS;
use bizra_simplex::types::Digest;
use parking_lot::Mutex;

use super::chunk::{Chunker, chunk_hash};
use super::lease::Lease;
pub use super::manifest::Manifest;
use super::manifest::{CHUNKS, stored_root};
use crate::p2p::PeerId;
use crate::state::{SnapshotItem, read_snapshot};
use crate::storage::{Database, Space, StorageError, reports_damage};

/// Number of snapshots retained, in addition to any that a future boundary will name. No boundary names the newest one
/// yet. A node that started an era ago may still be downloading the oldest one.
pub const SNAPSHOTS_KEPT: usize = 3;

/// Number of older snapshots that are retained while peers download them. It exceeds the number of keys with which one
/// member can connect.
const LEASED_MAX: usize = 4;

/// Such a snapshot is retained only while the volume has room for this many more of its size.
const LEASED_FREE_COPIES: u64 = 4;

/// Chunks written between two syncs. One sync of a large snapshot would delay the syncs that votes wait for.
const CHUNKS_PER_SYNC: usize = 4;

const TEMPORARY_PREFIX: &str = "making-";

/// A snapshot could not be created, listed or read.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    /// The database failed.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// A file operation failed.
    #[error("cannot {action} {path}: {source}")]
    Io {
        /// The action that failed.
        action: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// Why it failed.
        source: io::Error,
    },
    /// The node is stopping.
    #[error("the node is stopping before the snapshot is complete")]
    Stopped,
}

impl From<SnapshotError> for StorageError {
    fn from(error: SnapshotError) -> Self {
        match error {
            SnapshotError::Storage(error) => error,
            other => Self::Failed(other.to_string()),
        }
    }
}

fn failed(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> SnapshotError {
    let path = path.to_owned();
    move |source| SnapshotError::Io { action, path, source }
}

fn remove_if_present(action: &'static str, folder: &Path) -> Result<(), SnapshotError> {
    match fs::remove_dir_all(folder) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(failed(action, folder)(error)),
        _ => Ok(()),
    }
}

#[derive(Debug)]
struct Kept {
    /// Remains known after damage to the chunks, so that votes do not wait for the new copy.
    root: Digest,
    /// `None` if the snapshot is damaged.
    manifest: Option<Arc<Manifest>>,
    lease: Lease,
}

/// A snapshot that is no longer served.
#[derive(Clone, Copy, Debug)]
pub(super) struct Damaged {
    pub(super) cutoff: u64,
    /// The root that it had, if that is still known.
    pub(super) root: Option<Digest>,
}

/// The damage that the thread which creates snapshots has yet to handle.
#[derive(Debug, Default)]
struct Repairs {
    pending: Vec<Damaged>,
    wake: Option<Sender<()>>,
}

/// The snapshots of one node. Cheap to clone. Any thread may read, but only one may create snapshots.
#[derive(Clone, Debug)]
pub struct SnapshotStore {
    folder: PathBuf,
    kept: Arc<Mutex<BTreeMap<u64, Kept>>>,
    repairs: Arc<Mutex<Repairs>>,
}

impl SnapshotStore {
    /// Opens or creates the directory, and removes incomplete or unusable snapshots from it.
    pub fn open(folder: &Path) -> Result<Self, SnapshotError> {
        fs::create_dir_all(folder).map_err(failed("create", folder))?;
        let store = Self { folder: folder.to_owned(), kept: Arc::default(), repairs: Arc::default() };
        for entry in fs::read_dir(folder).map_err(failed("list", folder))? {
            let path = entry.map_err(failed("list", folder))?.path();
            let cutoff = path.file_name().and_then(|name| name.to_str()).and_then(|name| name.parse::<u64>().ok());
            let Some(cutoff) = cutoff else {
                remove_if_present("remove the unfinished snapshot", &path)?;
                continue;
            };

            match Manifest::load(&path) {
                Ok(manifest) => store.add(cutoff, manifest),
                Err(error) => {
                    store.request_repair(Damaged { cutoff, root: stored_root(&path) }, &error);
                    store.remove_files(cutoff)?;
                }
            }
        }
        Ok(store)
    }

    fn add(&self, cutoff: u64, manifest: Manifest) {
        let kept = Kept { root: manifest.root(), manifest: Some(Arc::new(manifest)), lease: Lease::default() };
        self.kept.lock().insert(cutoff, kept);
    }

    fn remove_files(&self, cutoff: u64) -> Result<(), SnapshotError> {
        remove_if_present("remove the snapshot", &self.path(cutoff))
    }

    /// Stops serving a snapshot if the error of a read shows damage, unless it was removed or replaced in the meantime.
    fn report_failed_read(&self, cutoff: u64, manifest: &Arc<Manifest>, error: &io::Error) {
        let is_damage = reports_damage(error)
            || matches!(error.kind(), ErrorKind::InvalidData | ErrorKind::UnexpectedEof | ErrorKind::NotFound);
        if !is_damage {
            return tracing::warn!(cutoff, %error, "cannot read a stored snapshot");
        }

        let mut all = self.kept.lock();
        let Some(kept) = all.get_mut(&cutoff) else { return };
        if kept.manifest.take_if(|current| Arc::ptr_eq(current, manifest)).is_some() {
            // The lock is still held, so the snapshot cannot be created again before its repair is requested.
            self.request_repair(Damaged { cutoff, root: Some(kept.root) }, error);
        }
    }

    fn request_repair(&self, damaged: Damaged, error: &io::Error) {
        tracing::warn!(cutoff = damaged.cutoff, %error, "a stored snapshot is damaged; deleting it");
        let mut repairs = self.repairs.lock();
        repairs.pending.push(damaged);
        if let Some(wake) = &repairs.wake {
            // The thread exits only when the node stops.
            let _ = wake.send(());
        }
    }

    /// Sends to `wake` whenever [`Self::take_damaged`] has a new result.
    pub(super) fn wake_on_damage(&self, wake: Sender<()>) {
        self.repairs.lock().wake = Some(wake);
    }

    /// The snapshots that were found damaged since the last call.
    pub(super) fn take_damaged(&self) -> Vec<Damaged> {
        std::mem::take(&mut self.repairs.lock().pending)
    }

    /// Deletes a damaged snapshot, unless it was already created again.
    pub(super) fn remove_damaged(&self, cutoff: u64) -> Result<(), SnapshotError> {
        if self.manifest(cutoff).is_some() { Ok(()) } else { self.remove_files(cutoff) }
    }

    /// Removes the old snapshots below `needed` that no peer downloads.
    pub(super) fn remove_old(&self, needed: u64) -> Result<(), SnapshotError> {
        let room_bytes = Space::of(&self.folder)?.free_bytes / LEASED_FREE_COPIES;
        let mut kept = self.kept.lock();
        let old = || kept.range(..needed).take(kept.len().saturating_sub(SNAPSHOTS_KEPT));

        let mut leases: Vec<(Instant, u64)> = old()
            .filter(|(_, kept)| kept.manifest.as_ref().is_some_and(|manifest| manifest.bytes() <= room_bytes))
            .filter_map(|(cutoff, kept)| Some((kept.lease.renewed(Instant::now())?, *cutoff)))
            .collect();
        leases.sort_unstable();
        let downloading: Vec<u64> = leases.into_iter().rev().map(|(_, cutoff)| cutoff).take(LEASED_MAX).collect();

        let removed: Vec<u64> =
            old().map(|(cutoff, _)| *cutoff).filter(|cutoff| !downloading.contains(cutoff)).collect();
        kept.retain(|cutoff, _| !removed.contains(cutoff));
        drop(kept);

        removed.into_iter().try_for_each(|cutoff| self.remove_files(cutoff))
    }

    /// Like [`Self::chunk`], and retains the snapshot for the peer's further requests. A peer has one lease.
    pub(crate) fn serve_chunk(&self, peer: PeerId, cutoff: u64, index: u32) -> Option<Vec<u8>> {
        let mut kept = self.kept.lock();
        kept.values_mut().for_each(|kept| kept.lease.release(peer));
        kept.get_mut(&cutoff).filter(|kept| kept.manifest.is_some())?.lease.renew(peer, Instant::now());
        drop(kept);
        self.chunk(cutoff, index)
    }

    /// The cut-off of the oldest snapshot that a peer downloads. That peer needs the blocks from there on.
    pub(crate) fn oldest_leased(&self) -> Option<u64> {
        self.kept
            .lock()
            .iter()
            .find(|(_, kept)| kept.lease.renewed(Instant::now()).is_some())
            .map(|(cutoff, _)| *cutoff)
    }

    fn path(&self, cutoff: u64) -> PathBuf {
        self.folder.join(cutoff.to_string())
    }

    fn temporary_path(&self, cutoff: u64) -> PathBuf {
        self.folder.join(format!("{TEMPORARY_PREFIX}{cutoff}"))
    }

    /// The heights of the snapshots that are kept and not damaged, in ascending order.
    pub(crate) fn cutoffs(&self) -> Vec<u64> {
        self.kept.lock().iter().filter(|(_, kept)| kept.manifest.is_some()).map(|(cutoff, _)| *cutoff).collect()
    }

    /// The Merkle root over the chunks of the snapshot at a cut-off height, if it is kept.
    pub fn root(&self, cutoff: u64) -> Option<Digest> {
        self.kept.lock().get(&cutoff).map(|kept| kept.root)
    }

    /// The chunks of the snapshot at a cut-off height, if it is kept and not damaged.
    pub fn manifest(&self, cutoff: u64) -> Option<Arc<Manifest>> {
        self.kept.lock().get(&cutoff)?.manifest.clone()
    }

    /// One page of the chunk hashes of a snapshot. It is empty if there is no such snapshot or page.
    pub fn page(&self, cutoff: u64, page: u32) -> Vec<Digest> {
        let read =
            |manifest: Arc<Manifest>| Some(manifest.hashes.chunks(MANIFEST_PAGE_CHUNKS).nth(page as usize)?.to_vec());
        self.manifest(cutoff).and_then(read).unwrap_or_default()
    }

    /// Reads a chunk. Returns `None` if it does not exist or no longer matches its hash.
    pub fn chunk(&self, cutoff: u64, index: u32) -> Option<Vec<u8>> {
        self.open_snapshot(cutoff)?.chunk(index as usize)
    }

    /// Opens the snapshot at a cut-off height, if it is kept.
    pub fn open_snapshot(&self, cutoff: u64) -> Option<OpenSnapshot> {
        let manifest = self.manifest(cutoff)?;
        let file = File::open(self.path(cutoff).join(CHUNKS));
        let file = file.inspect_err(|error| self.report_failed_read(cutoff, &manifest, error)).ok()?;
        Some(OpenSnapshot { store: self.clone(), cutoff, manifest, file })
    }

    /// Begins to store the snapshot at a cut-off height.
    pub fn begin(&self, cutoff: u64) -> Result<NewSnapshot<'_>, SnapshotError> {
        let folder = self.temporary_path(cutoff);
        remove_if_present("remove", &folder)?;
        fs::create_dir(&folder).map_err(failed("create", &folder))?;
        let file = File::create(folder.join(CHUNKS)).map_err(failed("create", &folder.join(CHUNKS)))?;
        Ok(NewSnapshot { store: self, cutoff, folder, file, manifest: Manifest::default() })
    }

    /// Creates the snapshot at an executed cut-off height unless it exists, and returns its root. Scans the whole
    /// state, so do not call it on a latency-sensitive thread. Removes old snapshots, except those from `needed` on.
    pub fn make(&self, database: &Database, cutoff: u64, needed: u64) -> Result<Digest, SnapshotError> {
        self.make_with(Chunker::default(), database, cutoff, needed, || Ok(()))
    }

    /// Like [`Self::make`], with this chunker. The size has no limit, because no era can end without its root (E1).
    /// `between_chunks` may pause, or cancel the snapshot with an error.
    pub(super) fn make_with(
        &self,
        chunker: Chunker,
        database: &Database,
        cutoff: u64,
        needed: u64,
        between_chunks: impl FnMut() -> Result<(), SnapshotError>,
    ) -> Result<Digest, SnapshotError> {
        if let Some(manifest) = self.manifest(cutoff) {
            return Ok(manifest.root());
        }

        let root = self.write(chunker, database, cutoff, between_chunks)?.finish()?;
        self.remove_old(needed)?;
        Ok(root)
    }

    /// Creates a damaged snapshot again that no future boundary names. Pruning may have removed a part of its content,
    /// so it is kept only if it has the same `root` as before. Returns whether it is kept.
    pub(super) fn remake(
        &self,
        database: &Database,
        cutoff: u64,
        root: Digest,
        between_chunks: impl FnMut() -> Result<(), SnapshotError>,
    ) -> Result<bool, SnapshotError> {
        let result = self.write(Chunker::default(), database, cutoff, between_chunks).and_then(|snapshot| {
            if snapshot.manifest.root() == root { snapshot.finish().map(|_| true) } else { Ok(false) }
        });
        remove_if_present("remove", &self.temporary_path(cutoff))?;
        result
    }

    fn write(
        &self,
        mut chunker: Chunker,
        database: &Database,
        cutoff: u64,
        mut between_chunks: impl FnMut() -> Result<(), SnapshotError>,
    ) -> Result<NewSnapshot<'_>, SnapshotError> {
        let mut snapshot = self.begin(cutoff)?;
        read_snapshot(database, cutoff, |item: SnapshotItem| {
            chunker.push(&item).map_or(Ok(()), |chunk| snapshot.push(&chunk).and_then(|()| between_chunks()))
        })?;
        chunker.finish().map_or(Ok(()), |chunk| snapshot.push(&chunk))?;
        Ok(snapshot)
    }
}

/// A stored snapshot. It stays readable after the store has removed it.
pub struct OpenSnapshot {
    store: SnapshotStore,
    cutoff: u64,
    manifest: Arc<Manifest>,
    file: File,
}

impl OpenSnapshot {
    /// Hash of each chunk, in order.
    pub fn hashes(&self) -> &[Digest] {
        &self.manifest.hashes
    }

    /// Reads a chunk. Returns `None` if it does not exist or no longer matches its hash.
    pub fn chunk(&self, index: usize) -> Option<Vec<u8>> {
        self.hashes().get(index)?;
        let chunk = self.manifest.read_chunk(&self.file, index);
        chunk.inspect_err(|error| self.store.report_failed_read(self.cutoff, &self.manifest, error)).ok()
    }
}

/// A snapshot that is being written under a temporary name.
pub struct NewSnapshot<'a> {
    store: &'a SnapshotStore,
    cutoff: u64,
    folder: PathBuf,
    file: File,
    manifest: Manifest,
}

impl NewSnapshot<'_> {
    /// Appends the next chunk.
    pub fn push(&mut self, chunk: &[u8]) -> Result<(), SnapshotError> {
        self.manifest.push(chunk_hash(chunk), chunk.len() as u32);
        self.file.write_all(chunk).map_err(failed("write to", &self.folder))?;
        if self.manifest.hashes.len().is_multiple_of(CHUNKS_PER_SYNC) {
            self.file.sync_data().map_err(failed("sync", &self.folder))?;
        }
        Ok(())
    }

    /// Makes the snapshot durable under its final name, and returns its root.
    pub fn finish(self) -> Result<Digest, SnapshotError> {
        let Self { store, cutoff, folder, file, manifest } = self;
        file.sync_all().map_err(failed("sync", &folder))?;

        manifest.store(&folder).map_err(failed("write the manifest in", &folder))?;
        crate::util::folder::sync(&folder).map_err(failed("sync", &folder))?;

        store.remove_damaged(cutoff)?;
        fs::rename(&folder, store.path(cutoff)).map_err(failed("rename", &folder))?;
        crate::util::folder::sync(&store.folder).map_err(failed("sync", &store.folder))?;

        let root = manifest.root();
        store.add(cutoff, manifest);
        Ok(root)
    }
}
