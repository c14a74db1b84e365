//! The thread that runs the writer, and its status and metrics. No error of the bucket reaches the rest of the node.

use std::path::PathBuf;
use std::thread::JoinHandle;
use std::time::Duration;

use bizra_monitoring::Registry;
use bizra_proto::v1::{BackupFault, BackupStatus, SyncState};
use prometheus::{IntCounter, PullingGauge};
use tokio::sync::oneshot;

use super::BackupError;
use super::bucket::{Bucket, BucketSettings};
use super::source::BackupSource;
use super::writer::{Limits, Pace, Writer};
use crate::clock::now_milliseconds;
use crate::history::History;
use crate::monitoring::StatusHandle;
use crate::p2p::Throttle;

/// Interval between two checks for new blocks.
const INTERVAL: Duration = Duration::from_millis(250);
/// Pause after a failure.
const RETRY_DELAY: Duration = Duration::from_secs(2);
/// How long a stopping node may take to upload its last blocks.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(5);

/// Where a node writes its backup.
#[derive(Clone, Debug)]
pub struct BackupSettings {
    /// The bucket.
    pub bucket: BucketSettings,
    /// A file with the owners' encrypted seed. It is uploaded whenever it exists and has changed.
    pub owner_seed: Option<PathBuf>,
}

/// Dependencies and settings of the service.
pub struct BackupSetup {
    /// The settings.
    pub settings: BackupSettings,
    /// The chain to upload.
    pub source: BackupSource,
    /// Learns which blocks may be pruned.
    pub history: History,
    /// Receives the backup's status.
    pub status: StatusHandle,
    /// The counter that [`register_metrics`] returns.
    pub failures: IntCounter,
}

/// Registers gauges that are computed from the status when they are scraped, and returns the counter of failures.
pub fn register_metrics(registry: &Registry, status: &StatusHandle) -> Result<IntCounter, prometheus::Error> {
    let started = now_milliseconds();
    let gauge = |name, help, read: Box<dyn Fn(BackupStatus) -> f64 + Send + Sync>| {
        let status = status.clone();
        let read = Box::new(move || read(status.current().backup.unwrap_or_default()));
        registry.register(Box::new(PullingGauge::new(name, help, read)?))
    };
    gauge(
        "bizra_backup_height",
        "Height of the last block that the backup can restore. Only a node that writes a backup has these metrics.",
        Box::new(|backup| backup.height as f64),
    )?;
    gauge(
        "bizra_backup_snapshot_height",
        "Height of the newest snapshot in the backup, or 0.",
        Box::new(|backup| backup.snapshot_height as f64),
    )?;
    gauge(
        "bizra_backup_lag_seconds",
        "Age of the last block that the backup can restore, or of the process until it knows one.",
        Box::new(move |backup| {
            let since = if backup.height == 0 { started } else { backup.time_milliseconds };
            Duration::from_millis(now_milliseconds().saturating_sub(since)).as_secs_f64()
        }),
    )?;
    let failures = IntCounter::new("bizra_backup_failures_total", "Failed attempts to write the backup.")?;
    registry.register(Box::new(failures.clone()))?;
    Ok(failures)
}

/// The running thread. Dropping this stops it, after an attempt to upload the last blocks.
pub struct BackupService(Option<(oneshot::Sender<()>, JoinHandle<()>)>);

impl BackupService {
    /// Starts the thread. From now on, pruning waits for the backup.
    pub fn start(setup: BackupSetup) -> std::io::Result<Self> {
        setup.history.set_uploaded_height(0);
        setup.status.update(|status| status.backup = Some(BackupStatus::default()));
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let (stop, stopped) = oneshot::channel();
        let thread = std::thread::Builder::new().name("backup".to_owned()).spawn(move || {
            // The thread keeps its priority: whatever it has not uploaded is lost with the cluster.
            let mut worker = Worker { setup, writer: None, has_failed: false, warning: Throttle::default() };
            runtime.block_on(worker.run(stopped));
            // A name lookup that hangs must not delay the node's exit.
            runtime.shutdown_background();
        })?;
        Ok(Self(Some((stop, thread))))
    }
}

impl Drop for BackupService {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.0.take() {
            drop(stop);
            // A panic was already logged.
            let _ = thread.join();
        }
    }
}

struct Worker {
    setup: BackupSetup,
    writer: Option<Writer>,
    has_failed: bool,
    warning: Throttle,
}

impl Worker {
    async fn run(&mut self, stopped: oneshot::Receiver<()>) {
        let repeat = async {
            loop {
                let result = self.step().await;
                self.report(result.as_ref().err());
                tokio::time::sleep(result.unwrap_or(RETRY_DELAY)).await;
            }
        };
        tokio::select! {
            _ = stopped => {}
            () = repeat => {}
        }
        if let Some(writer) = &mut self.writer
            && !matches!(tokio::time::timeout(FLUSH_TIMEOUT, writer.flush()).await, Ok(Ok(())))
        {
            tracing::warn!("the node stops before its last blocks are in the backup");
        }
    }

    /// Returns the pause before the next step.
    async fn step(&mut self) -> Result<Duration, BackupError> {
        let BackupSetup { settings, source, status, .. } = &self.setup;
        let Some(writer) = &mut self.writer else {
            let writer = Writer::open(Bucket::open(&settings.bucket)?, source.clone(), Limits::default()).await?;
            // A node that is catching up would upload blocks that the bucket already has.
            if writer.position.is_ahead && status.current().sync_state() != SyncState::InSync {
                return Ok(RETRY_DELAY);
            }
            tracing::info!(next_height = writer.position.next, url = settings.bucket.url, "writing the backup");
            self.writer = Some(writer);
            return Ok(Duration::ZERO);
        };
        if std::mem::take(&mut self.has_failed) {
            writer.reconnect(Bucket::open(&settings.bucket)?);
        }
        let pace = writer.step().await?;
        writer.upload_owner_seed(settings.owner_seed.as_ref()).await?;
        Ok(if pace == Pace::Busy { Duration::ZERO } else { INTERVAL })
    }

    fn report(&mut self, error: Option<&BackupError>) {
        let mut backup = BackupStatus::default();
        if let Some(Writer { position, owner_seed, .. }) = &self.writer {
            self.setup.history.set_uploaded_height(position.next - 1);
            if let Some(block) = &position.restorable {
                (backup.height, backup.time_milliseconds) = (block.height.0, block.time_milliseconds);
                backup.block_hash = block.digest().to_string();
            }
            backup.snapshot_height = position.snapshot.map_or(0, |snapshot| snapshot.cutoff);
            backup.has_owner_seed = owner_seed.is_some();
            if let Some(first) = position.after_gap {
                backup.set_fault(BackupFault::Gap);
                backup.error = format!("the node lacks the blocks below {first}; waiting for the next proven snapshot");
            }
        }
        if let Some(error) = error {
            self.has_failed = true;
            self.setup.failures.inc();
            if self.warning.allows() {
                tracing::warn!("cannot write the backup, retrying: {error}");
            }
            let is_other_chain = matches!(error, BackupError::OtherChain(_));
            backup.set_fault(if is_other_chain { BackupFault::OtherChain } else { BackupFault::UploadFailed });
            backup.error = error.to_string();
        }
        self.setup.status.update(|status| status.backup = Some(backup));
    }
}
