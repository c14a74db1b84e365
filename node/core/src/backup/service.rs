//! The thread that runs the writer, and its status and metrics. No error of the bucket reaches the rest of the node.

use std::path::PathBuf;
use std::thread::JoinHandle;
use std::time::Duration;

use bizra_monitoring::{Registry, block_age};
use bizra_proto::v1::{BackupStatus, SyncState};
use prometheus::{IntCounter, PullingGauge};
use tokio::sync::oneshot;

use super::bucket::Bucket;
use super::settings::BucketSettings;
use super::source::BackupSource;
use super::writer::{Limits, Writer, WriterSetup};
use crate::history::History;
use crate::monitoring::StatusHandle;
use crate::supervision;
use crate::util::clock::now_milliseconds;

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
    /// Whether the node is an archive, whose backup must keep every block.
    pub is_archive: bool,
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
        "bizra_backup_earliest_height",
        "Lowest height that the backup is known to restore, or 0. It is 1 with the full history.",
        Box::new(|backup| backup.earliest_height as f64),
    )?;
    gauge(
        "bizra_backup_snapshot_height",
        "Height of the newest snapshot in the backup, or 0.",
        Box::new(|backup| backup.snapshot_height as f64),
    )?;
    gauge(
        "bizra_backup_lag_seconds",
        "Age of the last block that the backup can restore, or of the process until it knows one. Infinite if that \
         block is dated ahead of the clock.",
        Box::new(move |backup| {
            let since = if backup.height == 0 { started } else { backup.time_milliseconds };
            block_age(since, now_milliseconds()).map_or(f64::INFINITY, |age| age.as_secs_f64())
        }),
    )?;

    registry.counter("bizra_backup_failures_total", "Failed attempts to write or check the backup.")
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
        // The thread keeps its priority: whatever it has not uploaded is lost with the cluster.
        let thread = supervision::permanent_thread("backup", move || {
            runtime.block_on(run(setup, stopped));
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

async fn run(setup: BackupSetup, stopped: oneshot::Receiver<()>) {
    let BackupSetup { settings, source, is_archive, history, status, failures } = setup;
    let BackupSettings { bucket, owner_seed } = settings;
    let node = status.clone();
    let connect = Box::new(move || Bucket::open(&bucket));
    let is_in_sync = Box::new(move || node.current().sync_state() == SyncState::InSync);
    let writer =
        Writer::new(source, WriterSetup { connect, limits: Limits::default(), owner_seed, is_archive, is_in_sync });

    let publish = || {
        history.set_uploaded_height(writer.prunable_height());
        failures.inc_by(writer.failures().saturating_sub(failures.get()));
        status.update(|status| status.backup = Some(writer.status()));
    };

    tokio::select! {
        _ = stopped => {}
        () = writer.run() => {}
        () = writer.on_change(publish) => {}
    }
    if !matches!(tokio::time::timeout(FLUSH_TIMEOUT, writer.flush()).await, Ok(Ok(()))) {
        tracing::warn!("the node stops before its last blocks are in the backup");
    }
}
