//! Uploads and downloads a snapshot. Its manifest is the format byte followed by the hashes of its chunks.

use bizra_simplex::types::Digest;
use futures::future::try_join_all;
use futures::{StreamExt as _, stream};

use super::BackupError;
use super::bucket::Bucket;
use super::layout::{FORMAT, Layout};
use super::source::NamedSnapshot;
use crate::snapshot::chunk::{chunk_hash, decode_chunk, snapshot_root};
use crate::snapshot::{OpenSnapshot, Proven, SnapshotStore};
use crate::state::{put_items, seal_snapshot};
use crate::storage::{Database, StorageError};

/// Chunks that are transferred at the same time.
const CHUNKS_AT_ONCE: usize = 8;

/// An upload in progress. It advances in steps, so that blocks are not delayed.
pub(super) struct Upload {
    pub(super) named: NamedSnapshot,
    snapshot: OpenSnapshot,
    uploaded_chunks: usize,
    /// The size of the chunks uploaded so far.
    pub(super) bytes: u64,
}

impl Upload {
    /// Returns `None` if the node does not have this snapshot.
    pub(super) fn begin(store: &SnapshotStore, named: NamedSnapshot) -> Option<Self> {
        let snapshot = store.open_snapshot(named.cutoff).filter(|_| store.root(named.cutoff) == Some(named.root))?;
        Some(Self { named, snapshot, uploaded_chunks: 0, bytes: 0 })
    }

    /// Uploads some chunks, or else the manifest. Returns true when the snapshot is complete.
    pub(super) async fn advance(&mut self, bucket: &Bucket, layout: Layout) -> Result<bool, BackupError> {
        let (NamedSnapshot { cutoff, root, .. }, hashes) = (self.named, self.snapshot.hashes());
        let next = hashes.iter().enumerate().skip(self.uploaded_chunks).take(CHUNKS_AT_ONCE);
        let uploads = next.map(async |(index, hash)| {
            let corrupt = || StorageError::Corrupt(format!("chunk {index} of the snapshot at {cutoff} is unreadable"));
            let chunk = self.snapshot.chunk(index).ok_or_else(corrupt)?;
            let bytes = chunk.len() as u64;
            bucket.put(&layout.chunk(cutoff, *hash), chunk.into()).await.map(|()| bytes)
        });
        let sizes = try_join_all(uploads).await?;
        if sizes.is_empty() {
            let manifest: Vec<u8> = [FORMAT].into_iter().chain(hashes.iter().flat_map(|hash| hash.0)).collect();
            bucket.put(&layout.manifest(cutoff, root), manifest.into()).await?;
        }
        self.uploaded_chunks += sizes.len();
        self.bytes += sizes.iter().sum::<u64>();
        Ok(sizes.is_empty())
    }
}

/// Builds the ledger of a proven snapshot in an empty database, and keeps the snapshot in `store` for peers.
pub(super) async fn download(
    (bucket, layout): (&Bucket, Layout),
    proven: &Proven,
    (database, store): (&Database, &SnapshotStore),
    progress: &mut dyn FnMut(String),
) -> Result<(), BackupError> {
    let (cutoff, path) = (proven.cutoff.0, layout.manifest(proven.cutoff.0, proven.root));
    let manifest = bucket.get(&path).await?;
    let (hashes, rest) = manifest.strip_prefix(&[FORMAT]).unwrap_or_default().as_chunks();
    let hashes: Vec<Digest> = hashes.iter().copied().map(Digest).collect();
    if !rest.is_empty() || snapshot_root(&hashes) != proven.root {
        return Err(bucket.invalid(&path, "is truncated or altered: it does not match the root that validators signed"));
    }
    let get = async |hash: &Digest| {
        let path = layout.chunk(cutoff, *hash);
        let chunk = bucket.get(&path).await?;
        let altered = || bucket.invalid(&path, "is truncated or altered: it does not match its hash");
        (chunk_hash(&chunk) == *hash).then_some(chunk).ok_or_else(altered)
    };
    let mut chunks = std::pin::pin!(stream::iter(&hashes).map(get).buffered(CHUNKS_AT_ONCE).enumerate());
    let mut copy = store.begin(cutoff)?;
    while let Some((index, chunk)) = chunks.next().await {
        let chunk = chunk?;
        // A quorum vouches for these bytes, so a decoding failure means a format that this build does not support.
        let newer = |error| StorageError::Failed(format!("the snapshot cannot be used: {error}; use a newer binary"));
        let mut writes = database.writes();
        put_items(database, &mut writes, &decode_chunk(&chunk).map_err(newer)?)?;
        writes.commit_unsynced()?;
        copy.push(&chunk)?;
        progress(format!("read chunk {} of {} of the snapshot at height {cutoff}", index + 1, hashes.len()));
    }
    copy.finish()?;
    seal_snapshot(database, cutoff)?;
    Ok(())
}
