//! Finds where a writer continues, from the bucket alone: the newest snapshot of its chain, and the blocks that follow
//! it without a gap.

use bizra_simplex::Block;
use bizra_simplex::types::{Epoch, Height};

use super::bucket::Bucket;
use super::layout::{BlockObject, number_in};
use super::source::{BackupSource, domains};
use super::{BackupError, blocks};

/// The newest snapshot in the bucket.
#[derive(Clone, Copy, Debug)]
pub(super) struct StoredSnapshot {
    pub(super) cutoff: u64,
    pub(super) written_seconds: i64,
    /// Its size, or 0 if an earlier process wrote it.
    pub(super) bytes: u64,
}

/// What the bucket holds of the writer's chain.
#[derive(Clone, Debug, Default)]
pub(super) struct Position {
    pub(super) snapshot: Option<StoredSnapshot>,
    /// The last block that can be restored.
    pub(super) restorable: Option<Block>,
    /// The next block to upload.
    pub(super) next: u64,
    /// After a gap, the first block that follows it. Later blocks can be restored only with a later snapshot.
    pub(super) after_gap: Option<u64>,
    /// The size of the blocks since the snapshot.
    pub(super) block_bytes: u64,
    /// Whether the bucket claims to have blocks that this node has not executed.
    pub(super) is_ahead: bool,
}

/// The newest snapshot whose root the node's own links name, and the epoch of its cut-off.
async fn newest_snapshot(
    bucket: &Bucket,
    source: &BackupSource,
) -> Result<Option<(StoredSnapshot, Epoch)>, BackupError> {
    let (layout, epoch_blocks) = (source.layout(), source.genesis.genesis.parameters.epoch_blocks);
    for object in bucket.list(&layout.snapshots()).await?.1.into_iter().rev() {
        let Some(cutoff) = number_in(&object.path, 0) else { continue };
        if let Some(named) = source.named_snapshot(Epoch(cutoff / epoch_blocks))?
            && object.path == layout.manifest(named.cutoff, named.root)
        {
            let stored = StoredSnapshot { cutoff, written_seconds: object.written_seconds, bytes: 0 };
            return Ok(Some((stored, Epoch(named.epoch.0 - 1))));
        }
    }
    Ok(None)
}

/// The last block of an object, unless the object is damaged or the node has another block at that height.
async fn matching_end(
    bucket: &Bucket,
    source: &BackupSource,
    object: &BlockObject,
) -> Result<Option<Block>, BackupError> {
    let runs = match blocks::read(bucket, object).await {
        Err(error @ BackupError::Object { .. }) => {
            tracing::warn!("{error}; uploading its blocks again");
            return Ok(None);
        }
        runs => runs?,
    };
    let own = source.blocks.get(Height(object.last))?.map(|stored| stored.block);
    Ok(runs.last().and_then(blocks::Run::last).filter(|last| own.is_none_or(|own| own == **last)).cloned())
}

/// Lists the bucket. Objects above the node's own height do not count, because the node cannot check them.
pub(super) async fn locate(bucket: &Bucket, source: &BackupSource) -> Result<Position, BackupError> {
    let (layout, executed) = (source.layout(), source.executed()?);
    let snapshot = newest_snapshot(bucket, source).await?;
    let (first, epoch) = snapshot.map_or((1, Epoch(0)), |(snapshot, epoch)| (snapshot.cutoff, epoch));
    let (mut objects, mut is_ahead) = (Vec::new(), false);
    for (domain, end) in domains(&source.restarts, source.genesis.hash) {
        let mut found =
            BlockObject::among(bucket.list_after(&layout.domain(domain), &layout.epoch(domain, epoch)).await?);
        found.retain(|object| end.is_none_or(|end| object.last < end));
        is_ahead |= found.iter().any(|object| object.last > executed);
        objects.extend(found.into_iter().filter(|object| object.last <= executed));
    }
    objects.sort_by_key(|object| object.first);
    let mut position = Position { snapshot: snapshot.map(|(snapshot, _)| snapshot), is_ahead, ..Position::default() };
    loop {
        let (mut next, mut last) = (first, None);
        position.block_bytes = 0;
        for (index, object) in objects.iter().enumerate() {
            if object.covers(next) {
                (next, last) = (object.last + 1, Some(index));
                position.block_bytes += object.listed.bytes;
            }
        }
        position.next = next;
        let Some(last) = last else { return Ok(position) };
        position.restorable = matching_end(bucket, source, &objects.remove(last)).await?;
        if position.restorable.is_some() {
            return Ok(position);
        }
    }
}
