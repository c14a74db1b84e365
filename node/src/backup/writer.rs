//! Uploads a node's chain, one step at a time. All state can be derived from the bucket and the database, so a writer
//! may stop at any point, and several may run at once.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use bizra_simplex::Block;
use bizra_simplex::types::{Epoch, Height};
use bytes::Bytes;
use jiff::Timestamp;

use super::bucket::Bucket;
use super::layout::{FORMAT, content_hash};
use super::position::{Position, StoredSnapshot, locate};
use super::snapshots::Upload;
use super::source::BackupSource;
use super::{BackupError, documents, links};

/// When objects are written.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    /// An object with blocks is closed at the first certificate after it has this size,
    pub(super) object_bytes: usize,
    /// or this long after its first transaction,
    pub(super) transaction_delay: Duration,
    /// or this long after its first block.
    pub(super) block_delay: Duration,
    /// A snapshot is due when the blocks since the last one exceed both this size and that snapshot's,
    pub(super) replay_bytes: u64,
    /// or when the last one is this old.
    pub(super) snapshot_age_seconds: i64,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            object_bytes: 8 << 20,
            transaction_delay: Duration::from_secs(5),
            block_delay: Duration::from_mins(1),
            replay_bytes: 1 << 30,
            snapshot_age_seconds: 24 * 60 * 60,
        }
    }
}

/// Blocks that are not uploaded yet.
struct OpenObject {
    first: u64,
    last: Block,
    content: Vec<u8>,
    due: Instant,
    /// True once nothing may be added, because of its size or the end of its epoch.
    is_full: bool,
}

/// Whether a step left work undone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Pace {
    Busy,
    Idle,
}

pub(super) struct Writer {
    bucket: Bucket,
    source: BackupSource,
    limits: Limits,
    pub(super) position: Position,
    open: Option<OpenObject>,
    /// The epoch of the last uploaded block. The links before it are uploaded.
    epoch: Option<Epoch>,
    upload: Option<Upload>,
    /// The encrypted seed that is known to be in the bucket.
    pub(super) owner_seed: Option<Bytes>,
}

impl Writer {
    /// Uploads the documents that define the chain, and finds the position.
    pub(super) async fn open(bucket: Bucket, source: BackupSource, limits: Limits) -> Result<Self, BackupError> {
        documents::upload(&bucket, &source).await?;
        let position = locate(&bucket, &source).await?;
        Ok(Self { bucket, source, limits, position, open: None, epoch: None, upload: None, owner_seed: None })
    }

    /// Replaces the client, whose credentials may have changed.
    pub(super) fn reconnect(&mut self, bucket: Bucket) {
        self.bucket = bucket;
    }

    /// Uploads the file with the encrypted seed if it exists and has changed.
    pub(super) async fn upload_owner_seed(&mut self, file: Option<&PathBuf>) -> Result<(), BackupError> {
        let seed = file.and_then(|file| std::fs::read(file).ok()).map(Bytes::from);
        if let Some(seed) = seed.filter(|seed| !seed.is_empty() && self.owner_seed.as_ref() != Some(seed)) {
            documents::upload_owner_seed(&self.bucket, self.source.layout(), seed.clone()).await?;
            self.owner_seed = Some(seed);
        }
        Ok(())
    }

    /// Uploads at most one object with blocks, and a part of a snapshot. After an error, call it again.
    pub(super) async fn step(&mut self) -> Result<Pace, BackupError> {
        self.collect()?;
        let is_due = self.open.as_ref().is_some_and(|open| open.is_full || open.due <= Instant::now());
        if is_due {
            self.upload_blocks().await?;
        }
        self.advance_snapshot().await?;
        Ok(if is_due || self.upload.is_some() { Pace::Busy } else { Pace::Idle })
    }

    /// Uploads all executed blocks without waiting for more.
    pub(super) async fn flush(&mut self) -> Result<(), BackupError> {
        self.collect()?;
        while self.open.is_some() {
            self.upload_blocks().await?;
            self.collect()?;
        }
        Ok(())
    }

    /// Adds the blocks that were executed since the last call to the open object.
    fn collect(&mut self) -> Result<(), BackupError> {
        let (executed, oldest, restarts) =
            (self.source.executed()?, self.source.oldest()?, self.source.restarts.consensus());
        if self.open.is_none() && self.position.next < oldest {
            let first = self.position.next;
            tracing::warn!("this node lacks blocks {first} to {}; the backup resumes with a snapshot", oldest - 1);
            (self.position.next, self.position.after_gap, self.upload) = (oldest, Some(oldest), None);
        }
        while !self.open.as_ref().is_some_and(|open| open.is_full) {
            let next = self.open.as_ref().map_or(self.position.next, |open| open.last.height.0 + 1);
            let Some(run) = self.source.run(next, executed)? else { break };
            let Some(last) = run.last() else { break };
            let now = Instant::now();
            let open = self.open.get_or_insert_with(|| OpenObject {
                first: next,
                last: last.clone(),
                content: vec![FORMAT],
                due: now + self.limits.block_delay,
                is_full: false,
            });
            run.append_to(&mut open.content);
            if run.blocks.iter().any(|(_, batches)| !batches.is_empty()) {
                open.due = open.due.min(now + self.limits.transaction_delay);
            }
            open.is_full = open.content.len() >= self.limits.object_bytes || restarts.after(last).is_some();
            open.last = last.clone();
        }
        Ok(())
    }

    /// Uploads the open object. The links that lead to its epoch go first.
    async fn upload_blocks(&mut self) -> Result<(), BackupError> {
        let Some(OpenObject { first, last, content, .. }) = &self.open else { return Ok(()) };
        let (bucket, source, epoch) = (&self.bucket, &self.source, last.epoch);
        match self.epoch {
            Some(previous) if previous == epoch => {}
            Some(previous) if previous.next() == epoch => links::upload_page(bucket, source, previous).await?,
            _ => links::upload_missing(bucket, source, epoch).await?,
        }
        let directory = source.layout().epoch(source.restarts.consensus().domain(source.genesis.hash, epoch), epoch);
        let path = format!("{directory}/{first:020}-{:020}-{}", last.height.0, content_hash(content));
        bucket.put(&path, Bytes::copy_from_slice(content)).await?;
        self.position.next = last.height.0 + 1;
        self.position.block_bytes += content.len() as u64;
        if self.position.after_gap.is_none() {
            self.position.restorable = Some(last.clone());
        }
        (self.epoch, self.open) = (Some(epoch), None);
        Ok(())
    }

    fn is_snapshot_due(&self) -> bool {
        let Position { snapshot, after_gap, block_bytes, .. } = &self.position;
        after_gap.is_some()
            || snapshot.is_none_or(|last| {
                *block_bytes > self.limits.replay_bytes.max(last.bytes)
                    || Timestamp::now().as_second().saturating_sub(last.written_seconds)
                        > self.limits.snapshot_age_seconds
            })
    }

    /// Begins the snapshot that the epoch before the uploaded blocks proves, if one is due. A reader can then always
    /// restore a block beyond that proof, so the restored node can serve the snapshot to the others.
    fn begin_snapshot(&self) -> Result<Option<Upload>, BackupError> {
        let Some(ended) = self.epoch.and_then(|epoch| epoch.0.checked_sub(1)) else { return Ok(None) };
        let lowest = self.position.snapshot.map(|last| last.cutoff + 1).max(self.position.after_gap).unwrap_or(0);
        let named = self.source.named_snapshot(Epoch(ended))?.filter(|named| named.cutoff >= lowest);
        Ok(named.and_then(|named| Upload::begin(&self.source.snapshots, named)))
    }

    async fn advance_snapshot(&mut self) -> Result<(), BackupError> {
        if self.upload.is_none() && self.is_snapshot_due() {
            self.upload = self.begin_snapshot()?;
        }
        let Some(upload) = &mut self.upload else { return Ok(()) };
        match upload.advance(&self.bucket, self.source.layout()).await {
            Ok(false) => return Ok(()),
            Ok(true) => {}
            Err(error) => {
                // A snapshot that is corrupt on disk must not block the later ones.
                self.upload.take_if(|_| matches!(error, BackupError::Storage(_)));
                return Err(error);
            }
        }
        let (cutoff, bytes) = (upload.named.cutoff, upload.bytes);
        tracing::info!(height = cutoff, bytes, "uploaded a snapshot");
        self.position.snapshot = Some(StoredSnapshot { cutoff, written_seconds: Timestamp::now().as_second(), bytes });
        (self.upload, self.position.block_bytes) = (None, 0);
        if self.position.after_gap.take().is_some() {
            self.position.restorable = self.source.blocks.get(Height(self.position.next - 1))?.map(|last| last.block);
        }
        Ok(())
    }
}
