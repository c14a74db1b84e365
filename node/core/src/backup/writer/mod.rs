//! Keeps a bucket equal to a node's chain. All state can be derived from the bucket and the database, so a writer may
//! stop at any point, and several may run at once.
//!
//! [`Writer::run`] repeats *sessions*. A session connects, lists the bucket, and uploads whatever a restore would lack.
//! It then runs two tasks concurrently:
//!
//! - [`Writer::upload_new_blocks`] collects finalized blocks in objects, and closes each object by size or age.
//! - [`Writer::maintain_bucket`] uploads the owners' seed and snapshots, and checks the content of the bucket.
//!
//! A session ends after a failed upload of blocks, after a failed probe, and every [`Limits::check_interval`].
//! [`Writer::maintain_history`] checks the older objects independently of the sessions.
//!
//! A *check* also repairs: it uploads what is missing or damaged. Its [`Depth`] says whether it only lists the objects
//! or downloads them too. A *probe* is a quick test for an emptied bucket.

mod audit;
mod history;
mod object;
mod recent;
mod state;

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::path::PathBuf;
use std::time::Duration;

use bizra_proto::v1::{BackupFault, BackupStatus};
use bizra_simplex::Block;
use bytes::Bytes;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use self::audit::Depth;
use self::object::NewObject;
use self::state::State;
use super::bucket::Bucket;
use super::source::BackupSource;
use super::{BackupError, catalog, documents, links};
use crate::p2p::Throttle;

/// Interval between two looks at the node's chain.
const INTERVAL: Duration = Duration::from_millis(250);
/// Pause after a failure.
const RETRY_DELAY: Duration = Duration::from_secs(2);

/// When objects are written and checked. `docs/backup.md` states the defaults.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    /// An object with blocks is closed at the first certificate after it has this size.
    pub(super) object_bytes: usize,
    /// An object is also closed this long after its first transaction.
    pub(super) transaction_delay: Duration,
    /// An object is also closed this long after its first block.
    pub(super) block_delay: Duration,
    /// A snapshot is due when the blocks since the last one exceed both this size and that snapshot's.
    pub(super) replay_bytes: u64,
    /// A snapshot is also due when the last one is this old.
    pub(super) snapshot_age_seconds: i64,
    /// How often the writer looks for an emptied bucket.
    pub(super) probe_interval: Duration,
    /// How often the writer reads everything that a recovery needs.
    pub(super) check_interval: Duration,
    /// How often the writer lists the older objects.
    pub(super) history_interval: Duration,
    /// How much of the older objects the writer downloads each time it lists them.
    pub(super) history_bytes: u64,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            object_bytes: 8 << 20,
            transaction_delay: Duration::from_secs(5),
            block_delay: Duration::from_mins(1),
            replay_bytes: 1 << 30,
            snapshot_age_seconds: 24 * 60 * 60,
            probe_interval: Duration::from_mins(1),
            check_interval: Duration::from_hours(1),
            history_interval: Duration::from_hours(24),
            history_bytes: 4 << 30,
        }
    }
}

pub(super) struct WriterSetup {
    /// Creates a client from the current settings.
    pub(super) connect: Box<dyn Fn() -> Result<Bucket, BackupError>>,
    pub(super) limits: Limits,
    /// A file with the owners' encrypted seed. It may appear or change at any time.
    pub(super) owner_seed: Option<PathBuf>,
    pub(super) is_archive: bool,
    pub(super) is_in_sync: Box<dyn Fn() -> bool>,
}

pub(super) struct Writer {
    source: BackupSource,
    setup: WriterSetup,
    state: watch::Sender<State>,
    /// The objects whose content is wrong. A write-once bucket keeps listing them.
    damaged: RefCell<BTreeSet<String>>,
    /// When the content is checked next. Failures do not postpone or repeat that check.
    content_due: Cell<Instant>,
    /// The end of the gap in the node's epoch links when the bucket's pages of [`links`] were last checked. A page below
    /// this epoch may lack links that the node has fetched since, so [`audit`] treats it as incomplete, not as lost.
    link_gap_end: Cell<u64>,
    warning: Throttle,
}

impl Writer {
    pub(super) fn new(source: BackupSource, setup: WriterSetup) -> Self {
        Self {
            source,
            setup,
            state: watch::Sender::default(),
            damaged: RefCell::default(),
            content_due: Cell::new(Instant::now()),
            link_gap_end: Cell::new(0),
            warning: Throttle::default(),
        }
    }

    pub(super) fn status(&self) -> BackupStatus {
        self.state.borrow().status()
    }

    pub(super) fn failures(&self) -> u64 {
        self.state.borrow().failures
    }

    /// The highest block that the writer no longer needs from its node.
    pub(super) fn prunable_height(&self) -> u64 {
        let state = self.state.borrow();
        let earliest = state.restorable.as_ref().map_or(u64::MAX, |range| range.earliest);
        let covers_node = || self.source.oldest().is_ok_and(|oldest| earliest <= oldest);
        // Nothing may be pruned while blocks that are older than the restorable range may still have to be uploaded.
        if state.awaits_history && !covers_node() { 0 } else { state.uploaded_height() }
    }

    /// Calls `publish` after every change of the status. Never returns.
    pub(super) async fn on_change(&self, publish: impl Fn()) {
        let mut states = self.state.subscribe();
        states.mark_changed();
        while states.changed().await.is_ok() {
            publish();
        }
    }

    /// Writes the backup. Never returns, and may be dropped at any point.
    pub(super) async fn run(&self) {
        let sessions = async {
            loop {
                if let Err(error) = self.run_session().await {
                    self.report(Err(error));
                    sleep(RETRY_DELAY).await;
                }
            }
        };
        tokio::join!(Box::pin(sessions), Box::pin(self.maintain_history()));
    }

    /// Uploads the remaining blocks after [`Self::run`] was dropped.
    pub(super) async fn flush(&self) -> Result<(), BackupError> {
        if self.state.borrow().uploaded.is_none() {
            return Ok(());
        }
        let bucket = (self.setup.connect)()?;
        loop {
            let mut object = NewObject::beginning_at(self.uploaded().height.0 + 1);
            object.fill(&self.source, u64::MAX, self.setup.limits.object_bytes)?;
            if object.last.is_none() {
                return Ok(());
            }
            self.append(&bucket, object).await?;
        }
    }

    fn uploaded(&self) -> Block {
        self.state.borrow().uploaded.clone().unwrap_or_else(|| self.source.genesis.block())
    }

    fn report(&self, result: Result<(), BackupError>) {
        let Err(error) = result else {
            self.state.send_if_modified(|state| state.error.take().is_some());
            return;
        };

        if self.warning.allows() {
            tracing::warn!("cannot write the backup, retrying: {error}");
        }

        let is_other_chain = matches!(error, BackupError::OtherChain(_));
        let fault = if is_other_chain { BackupFault::OtherChain } else { BackupFault::UploadFailed };
        self.state.send_modify(|state| {
            state.error = Some((fault, error.to_string()));
            state.failures += 1;
        });
    }

    /// Connects, repairs the bucket, and keeps it current until the session ends.
    async fn run_session(&self) -> Result<(), BackupError> {
        let bucket = (self.setup.connect)()?;
        let head = self.wait_for_node(&bucket).await?;
        self.check_and_repair(&bucket, &head, Depth::Names, None).await?;
        self.report(Ok(()));
        tracing::info!(next_height = head.height.0 + 1, url = bucket.url(""), "writing the backup");

        tokio::select! {
            biased;
            result = self.upload_new_blocks(&bucket) => result,
            () = self.maintain_bucket(&bucket) => Ok(()),
        }
    }

    /// Returns the node's last certified block. A node that is catching up would upload blocks that the bucket already
    /// has, so it first waits for them.
    async fn wait_for_node(&self, bucket: &Bucket) -> Result<Block, BackupError> {
        let mut bucket_height = 0;
        if self.state.borrow().uploaded.is_none() && !(self.setup.is_in_sync)() {
            let layout = self.source.layout();
            let restarts = &self.source.restarts;
            bucket_height = catalog::end(bucket, layout, restarts.domain()).await?.map_or(0, |(_, object)| object.last);
            self.report(Ok(()));
        }

        loop {
            match self.source.head()? {
                Some(head) if head.height.0 >= bucket_height || (self.setup.is_in_sync)() => return Ok(head),
                _ => sleep(INTERVAL).await,
            }
        }
    }

    /// Uploads new blocks. Returns if the node has pruned the next one.
    async fn upload_new_blocks(&self, bucket: &Bucket) -> Result<(), BackupError> {
        let limits = self.setup.limits;
        loop {
            let previous = self.uploaded();
            let mut object = NewObject::beginning_at(previous.height.0 + 1);
            let mut due = None::<Instant>;
            loop {
                object.fill(&self.source, u64::MAX, limits.object_bytes)?;
                if let Some(last) = &object.last {
                    let delay = if object.has_transactions { limits.transaction_delay } else { limits.block_delay };
                    let now = Instant::now();
                    let deadline = due.map_or(now + delay, |earlier| earlier.min(now + delay));
                    due = Some(deadline);

                    if self.has_resumed_or_restarted(&previous, last) || object.is_full || deadline <= now {
                        break;
                    }
                }

                sleep(INTERVAL).await;
                if object.last.is_none() && object.next() < self.source.oldest()? {
                    return Ok(());
                }
            }
            self.append(bucket, object).await?;
        }
    }

    /// After a halt or a restart of the chain, the backup is current again with the first block.
    fn has_resumed_or_restarted(&self, previous: &Block, last: &Block) -> bool {
        let lag = Duration::from_millis(last.time_milliseconds.saturating_sub(previous.time_milliseconds));
        let has_resumed = lag >= self.setup.limits.block_delay && (self.setup.is_in_sync)();
        let has_restarted = self.source.domain(last.epoch) != self.source.domain(previous.epoch);
        has_resumed || has_restarted
    }

    /// Uploads the blocks after the uploaded ones. The link that leads to their epoch goes first.
    async fn append(&self, bucket: &Bucket, object: NewObject) -> Result<(), BackupError> {
        let previous = self.uploaded();
        if object.last.as_ref().is_some_and(|last| last.epoch == previous.epoch.next()) {
            links::upload_page(bucket, &self.source, previous.epoch).await?;
        }

        let Some(uploaded) = object.upload(bucket, &self.source).await? else { return Ok(()) };
        self.state.send_modify(|state| {
            if let Some(range) = state.restorable.as_mut().filter(|range| range.last == previous) {
                range.last = uploaded.last.clone();
                range.block_bytes += uploaded.bytes;
            }
            state.uploaded = Some(uploaded.last);
            state.last_object = Some(uploaded.path);
        });
        Ok(())
    }

    /// Uploads the seed and snapshots, and checks the bucket. Its failures do not delay the blocks. Returns when the
    /// session should end.
    async fn maintain_bucket(&self, bucket: &Bucket) {
        let limits = self.setup.limits;
        let connected = Instant::now();
        let mut probed = connected;
        let mut pause = INTERVAL;
        let mut stored_seed = None;
        let mut last_snapshot_height = 0;

        while connected.elapsed() < limits.check_interval {
            if probed.elapsed() >= limits.probe_interval {
                probed = Instant::now();
                if !self.probe(bucket).await.is_ok_and(|is_intact| is_intact) {
                    return;
                }
            }

            let seed_result = self.upload_owner_seed(bucket, &mut stored_seed).await;
            let generation = self.state.borrow().generation;
            let check_result = self.add_snapshot_or_check_if_due(bucket, &mut last_snapshot_height).await;
            // A bucket that has lost objects may have lost the seed too.
            if self.state.borrow().generation != generation {
                stored_seed = None;
            }

            let result = check_result.and(seed_result);
            pause = if result.is_ok() { INTERVAL } else { (pause * 2).max(RETRY_DELAY).min(limits.probe_interval) };
            self.report(result);
            sleep(pause).await;
        }
    }

    /// `last_snapshot_height` is the height of the last snapshot that was added or found unusable.
    async fn add_snapshot_or_check_if_due(
        &self,
        bucket: &Bucket,
        last_snapshot_height: &mut u64,
    ) -> Result<(), BackupError> {
        let head = self.uploaded();
        if let Some(new) = self.due_snapshot(&head)?.filter(|new| new.cutoff > *last_snapshot_height) {
            self.check_and_repair(bucket, &head, Depth::Names, Some(new)).await?;
            *last_snapshot_height = new.cutoff;
        }

        let started = Instant::now();
        if started >= self.content_due.get() {
            self.check_and_repair(bucket, &self.uploaded(), Depth::Content, None).await?;
            self.content_due.set(started + self.setup.limits.check_interval);
        }
        Ok(())
    }

    /// Uploads the file with the encrypted seed, if it exists and differs from `stored`.
    async fn upload_owner_seed(&self, bucket: &Bucket, stored: &mut Option<Bytes>) -> Result<(), BackupError> {
        let Some(file) = &self.setup.owner_seed else { return Ok(()) };
        let seed = match bizra_proto::text::read_bytes(file, bizra_proto::text::FILE_MAX_BYTES) {
            Ok(seed) => Bytes::from(seed),
            Err(error) if error.kind() == ErrorKind::NotFound => Bytes::new(),
            Err(error) => {
                return Err(BackupError::Settings(format!(
                    "cannot read --backup-owner-seed {}: {error}",
                    file.display()
                )));
            }
        };

        if !seed.is_empty() && stored.as_ref() != Some(&seed) {
            let set = |is_stored| self.state.send_modify(|state| state.has_owner_seed = is_stored);
            documents::upload_owner_seed(bucket, self.source.layout(), seed.clone(), &|| set(false)).await?;
            *stored = Some(seed);
            set(true);
        }
        Ok(())
    }
}
