//! `backup`: reads the backup that `run --backup` writes. See `docs/backup.md`.
//!
//! Each variant of [`BackupCommand`] has its own arguments. They share [`BucketArgs`] and [`CredentialArgs`], which
//! open the bucket, and [`TrustArgs`], which identify the chain. This module prints progress and results;
//! [`bizra_node::backup`] reads and verifies the objects.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use bizra_monitoring::block_age;
use bizra_node::backup::{
    self, BackupError, Bucket, BucketSettings, Documents, Recovery, RestoreOptions, RestorePoint, Restored,
};
use bizra_node::block_store::{BlockReader as _, BlockStore};
use bizra_node::configuration::{Configuration, LoadedGenesis};
use bizra_node::identity::SignerDirectory;
use bizra_node::recovery::PinnedRestarts;
use bizra_node::snapshot::DatabaseFolders;
use bizra_node::state::verify_conservation;
use bizra_node::storage::{Database, StorageError};
use bizra_node::util::clock::now_milliseconds;
use bizra_node::util::{folder, hexadecimal};
use bizra_node::volume::detect_full_volume;
use bizra_proto::exit::ExitReason;
use bizra_simplex::Block;
use bizra_simplex::types::{Digest, Height};
use clap::{Args, Subcommand};
use serde_json::{Value, json};

use super::verify::WorkFolder;
use crate::files;
use crate::output::status_line::StatusLine;
use crate::output::{OutputArgs, progress};
use crate::signals::StopSignals;
use crate::termination::CliError;

/// Interval between two lines of progress.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);
/// An object that is younger than this suggests that the chain still runs.
const RECENT_SECONDS: i64 = 300;
const NO_SEED: &str = "warning: the backup has no owner seed; a restart needs the owner keys from another source";

/// Verify or restore a backup. The bucket is not trusted: everything is verified from the genesis hash.
#[derive(Subcommand, Clone, Debug)]
pub enum BackupCommand {
    /// Restore the backup into a temporary directory, check it and delete the result.
    Verify(VerifyArgs),
    /// Restore the database of a stopped node. An interrupted restore resumes.
    Restore(RestoreArgs),
    /// Download the genesis, the restart documents and the encrypted owner seed, and show the last block.
    Fetch(FetchArgs),
}

/// How to authenticate to a bucket.
#[derive(Args, Clone, Debug)]
pub struct CredentialArgs {
    /// Directory with one file for each setting of the bucket, such as `AWS_ACCESS_KEY_ID`, `AWS_ENDPOINT_URL` or
    /// `ca.crt`. The files override the environment variables of the same names.
    #[arg(long, value_name = "DIR", env = "BIZRA_BUCKET_SETTINGS")]
    pub bucket_settings: Option<PathBuf>,
    /// Get the bucket's credentials from a workload identity or the cloud's metadata service.
    #[arg(long, env = "BIZRA_CLOUD_IDENTITY")]
    pub cloud_identity: bool,
}

impl CredentialArgs {
    pub(super) fn for_bucket(self, url: String) -> BucketSettings {
        BucketSettings { url, directory: self.bucket_settings, uses_identity: self.cloud_identity }
    }
}

/// The location of a backup.
#[derive(Args, Clone, Debug)]
pub struct BucketArgs {
    /// The backup: `s3://BUCKET/PREFIX`, `gs://BUCKET/PREFIX`, `az://CONTAINER/PREFIX` or `file:///DIRECTORY`.
    #[arg(value_name = "URL")]
    url: String,
    /// How long to repeat a request while the bucket is unreachable or throttles.
    #[arg(long, value_name = "SECONDS", default_value_t = Bucket::READER_RETRY_TIME.as_secs())]
    retry_seconds: u64,
    #[command(flatten)]
    credentials: CredentialArgs,
}

impl BucketArgs {
    fn open(self) -> Result<Bucket, CliError> {
        let bucket = Bucket::open(&self.credentials.for_bucket(self.url)).map_err(CliError::failed)?;
        Ok(bucket.retrying_for(Duration::from_secs(self.retry_seconds)))
    }
}

/// The hashes that identify a chain.
#[derive(Args, Clone, Debug)]
pub struct TrustArgs {
    /// SHA-256 of the genesis file, as in the Network's `status.genesisHash`. Do not take it from the bucket.
    #[arg(long, value_name = "HASH", value_parser = parse_hash)]
    genesis_hash: Digest,
    /// Hash of a restart document that the owners signed. Repeat it for every restart of the chain.
    #[arg(long = "restart-hash", value_name = "HASH", value_parser = parse_hash)]
    restart_hashes: Vec<Digest>,
}

impl TrustArgs {
    async fn documents(&self, bucket: &Bucket) -> Result<Documents, CliError> {
        Documents::read(bucket, self.genesis_hash, &self.restart_hashes).await.map_err(CliError::failed)
    }
}

fn parse_hash(text: &str) -> Result<Digest, String> {
    hexadecimal::parse(text).map(Digest).ok_or_else(|| "expected 64 hex digits".to_owned())
}

/// Arguments of `backup verify`.
#[derive(Args, Clone, Debug)]
pub struct VerifyArgs {
    #[command(flatten)]
    bucket: BucketArgs,
    #[command(flatten)]
    trust: TrustArgs,
    /// Where to begin: `snapshot`, `genesis`, or a height for the newest snapshot at or below it.
    #[arg(long, default_value = "snapshot", value_name = "POINT")]
    from: RestorePoint,
    /// Stop at the last certificate at or below this height.
    #[arg(long, value_name = "HEIGHT")]
    until: Option<u64>,
    /// Fail if the last block is older than this when the command starts.
    #[arg(long, value_name = "SECONDS", env = "BIZRA_BACKUP_MAX_AGE")]
    max_age: Option<u64>,
    /// Directory for the temporary database. Defaults to the system's temporary directory.
    #[arg(long, value_name = "DIR")]
    work_dir: Option<PathBuf>,
    #[command(flatten)]
    output: OutputArgs,
}

/// Arguments of `backup restore`.
#[derive(Args, Clone, Debug)]
pub struct RestoreArgs {
    #[command(flatten)]
    bucket: BucketArgs,
    /// Configuration file of the node (`node.toml`). Apply the chain's restart documents to the node first.
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    /// Where to begin: `snapshot`, `genesis`, or a height for the newest snapshot at or below it. Defaults to `genesis`
    /// for an archive without `--recover`, and to `snapshot` otherwise.
    #[arg(long, value_name = "POINT")]
    from: Option<RestorePoint>,
    /// Stop at the last certificate at or below this height, and discard the later blocks.
    #[arg(long, value_name = "HEIGHT")]
    until: Option<u64>,
    /// Succeed without a change if the node already has blocks, however old, unless they exceed `--until`. In a
    /// recovery, use `--recover`.
    #[arg(long)]
    if_empty: bool,
    /// Recover a lost chain. If the node's database is behind the backup or beyond `--until`, as after a drill, move it
    /// to `database.old-N` and restore again.
    #[arg(long, env = "BIZRA_RESTORE_RECOVER")]
    recover: bool,
    #[command(flatten)]
    output: OutputArgs,
}

/// Arguments of `backup fetch`.
#[derive(Args, Clone, Debug)]
pub struct FetchArgs {
    #[command(flatten)]
    bucket: BucketArgs,
    #[command(flatten)]
    trust: TrustArgs,
    /// Directory to create for the files.
    #[arg(long, value_name = "DIR")]
    out: PathBuf,
    #[command(flatten)]
    output: OutputArgs,
}

impl BackupCommand {
    /// Runs the command.
    pub async fn run(self) -> Result<(), CliError> {
        let mut signals = StopSignals::listen().map_err(CliError::failed)?;
        let command = Box::pin(async {
            match self {
                Self::Verify(arguments) => arguments.run().await,
                Self::Restore(arguments) => arguments.run().await,
                Self::Fetch(arguments) => arguments.run().await,
            }
        });
        tokio::select! {
            result = command => result,
            () = signals.wait_for(false) => Err(CliError::Interrupted),
        }
    }
}

/// Describes the last block of a backup, as JSON and as text.
fn describe(block: &Block) -> (Value, String) {
    let height = block.height.0;
    let epoch = block.epoch.0;
    let hash = block.digest().to_string();
    let time = jiff::Timestamp::from_millisecond(block.time_milliseconds.cast_signed()).unwrap_or_default();
    let text = format!("block {height} of epoch {epoch}, made at {time}, with hash {hash}");
    (json!({"height": height, "epoch": epoch, "blockHash": hash, "timeMilliseconds": block.time_milliseconds}), text)
}

/// Shows some lines of progress on standard error.
fn throttled_progress() -> impl FnMut(String) {
    let mut shown = Instant::now();
    let mut status = StatusLine::new();
    move |line| {
        if status.is_visible() {
            status.show(line);
        } else if shown.elapsed() >= PROGRESS_INTERVAL {
            shown = Instant::now();
            progress(line);
        }
    }
}

/// Gives a full volume its exit code, on which the operator expands the volume.
fn failure(error: BackupError, directory: &Path) -> CliError {
    match error {
        BackupError::Storage(error @ StorageError::Failed(_)) => {
            let termination = detect_full_volume(error.into(), directory);
            match termination.reason {
                ExitReason::VolumeFull => CliError::Stopped(termination),
                _ => CliError::Failed(termination.message),
            }
        }
        error => CliError::failed(error),
    }
}

fn warn<'a>(defects: impl IntoIterator<Item = &'a String>) {
    defects.into_iter().for_each(|defect| progress(format_args!("warning: {defect}")));
}

fn print(
    output: OutputArgs,
    verb: &str,
    restored: &Restored,
    until: Option<u64>,
    started: Instant,
) -> Result<(), CliError> {
    let Restored { last, snapshot_height, transactions, defects } = restored;
    warn(defects);
    if let Some(until) = until.filter(|until| *until > last.height.0) {
        progress(format_args!("warning: the backup has no certificate at height {until}"));
    }

    let (mut document, block) = describe(last);
    let seconds = started.elapsed().as_secs_f64();
    document["snapshotHeight"] = json!(snapshot_height);
    document["transactions"] = json!(transactions);
    document["seconds"] = json!(seconds);
    let from =
        if *snapshot_height == 0 { "the genesis".to_owned() } else { format!("the snapshot at {snapshot_height}") };
    output.print(&document, |_| {
        format!("{verb} the chain from {from} to {block}; executed {transactions} transactions in {seconds:.1} s")
    })
}

impl VerifyArgs {
    async fn run(self) -> Result<(), CliError> {
        let bucket = self.bucket.open()?;
        let started = Instant::now();
        let now = now_milliseconds();
        let documents = self.trust.documents(&bucket).await?;
        let seeds = documents.owner_seeds(&bucket).await.map_err(CliError::failed)?;

        let work = WorkFolder::create(self.work_dir.as_deref()).map_err(CliError::failed)?;
        let options = RestoreOptions { from: self.from, until: self.until };
        let mut report = throttled_progress();
        let restored =
            backup::restore(&bucket, &documents.genesis, &documents.restarts, work.path(), options, &mut report).await;
        let restored = restored.map_err(|error| failure(error, work.path()))?;
        let database = Database::open_read_only(&DatabaseFolders::new(work.path()).database());
        verify_conservation(&database.map_err(CliError::failed)?).map_err(CliError::failed)?;

        // The age counts from the start of the check, and blocks that were uploaded during it are not from the future.
        let time = restored.last.time_milliseconds;
        let age = block_age(time, now.max(time.min(now_milliseconds()))).map(|age| age.as_secs());
        let stalled = self.max_age.and_then(|limit| match age {
            Ok(age) => (age > limit).then(|| format!("that block is {age} s old, and --max-age is {limit}")),
            Err(ahead) => Some(format!("--max-age cannot be checked, because that block is {ahead}")),
        });
        let defects: Vec<String> =
            [stalled, seeds.defect].into_iter().flatten().chain(restored.defects.clone()).collect();
        if !defects.is_empty() {
            return Err(CliError::Failed(format!(
                "block {} can be restored, but {}; check that the chain runs, and restart the node that writes the backup",
                restored.last.height,
                defects.join("; ")
            )));
        }

        if seeds.files.is_empty() {
            progress(NO_SEED);
        }
        print(self.output, "verified", &restored, self.until, started)
    }
}

/// The height of a stopped node's last finalized block.
fn finalized_height(folders: &DatabaseFolders, genesis: &LoadedGenesis) -> Result<Height, CliError> {
    let block = genesis.block();
    if folders.database().exists() && Database::is_in_use(&folders.database()).map_err(CliError::stopped)? {
        return Err(CliError::failed("a running node is using this database; stop it first"));
    }
    folders.settle(&block).map_err(CliError::stopped)?;
    if !folders.is_started() {
        return Ok(Height(0));
    }
    let blocks = Database::open_read_only(&folders.database()).and_then(|database| BlockStore::open(database, block));
    Ok(blocks.map_err(CliError::stopped)?.finalized().0)
}

impl RestoreArgs {
    async fn run(self) -> Result<(), CliError> {
        let configuration = files::node_configuration(&self.config)?;
        self.restore(&configuration).await.map_err(|error| match error {
            CliError::Stopped(termination) => {
                CliError::Stopped(detect_full_volume(termination, &configuration.data_dir))
            }
            error => error,
        })
    }

    async fn restore(self, configuration: &Configuration) -> Result<(), CliError> {
        let data_dir = &configuration.data_dir;
        let name = &configuration.node_name;
        let started = Instant::now();
        let genesis = LoadedGenesis::load(&configuration.genesis_file).map_err(CliError::stopped)?;
        let signer = SignerDirectory::open(data_dir, &configuration.volume_id).map_err(CliError::stopped)?;
        signer.pin_genesis(genesis.hash).map_err(CliError::stopped)?;
        let restarts = PinnedRestarts::load(&signer, &genesis).map_err(CliError::stopped)?;

        let existing = finalized_height(&DatabaseFolders::new(data_dir), &genesis);
        let exceeds_until = matches!((&existing, self.until), (Ok(height), Some(until)) if height.0 > until);
        match existing {
            Ok(Height(0)) => {}
            Ok(_) | Err(CliError::Stopped(_)) if self.recover => {}
            // The node itself reports a corrupt database, which starts its repair.
            Ok(_) | Err(CliError::Stopped(_)) if self.if_empty && !exceeds_until => {
                return self.output.print(&json!({}), |_| format!("{name} has a database; nothing was changed"));
            }
            Ok(height) => {
                return Err(CliError::Failed(format!(
                    "{name} already has the chain up to height {height}; to replace it, pass --recover, or first run \
                     `bizra-node reset-database --data-dir {}`",
                    data_dir.display()
                )));
            }
            Err(error) => return Err(error),
        }

        let usual =
            if configuration.is_archive() && !self.recover { RestorePoint::Genesis } else { RestorePoint::Snapshot };
        let bucket = self.bucket.open()?;
        let options = RestoreOptions { from: self.from.unwrap_or(usual), until: self.until };
        let recovery =
            backup::recover(&bucket, &genesis, &restarts, data_dir, options, &mut throttled_progress()).await;
        match recovery.map_err(|error| failure(error, data_dir))? {
            Recovery::Kept(last) => {
                let (document, block) = describe(&last);
                self.output.print(&document, |_| format!("the backup adds nothing to {name}, which ends with {block}"))
            }
            Recovery::Restored(restored, previous) => {
                if let Some(previous) = previous {
                    progress(format_args!("moved the previous database to {}", previous.display()));
                }
                print(self.output, "restored", &restored, self.until, started)
            }
        }
    }
}

impl FetchArgs {
    async fn run(self) -> Result<(), CliError> {
        let bucket = self.bucket.open()?;
        let documents = self.trust.documents(&bucket).await?;
        let head = backup::head(&bucket, &documents).await.map_err(CliError::failed)?;
        let head = head.ok_or_else(|| CliError::failed("the backup has no block yet"))?;

        let mut files = vec![("genesis.json".to_owned(), documents.genesis_file.to_vec())];
        let restarts = (1..=documents.restarts.count()).filter_map(|number| documents.restarts.get(number));
        files.extend(restarts.map(|one| (format!("restart-{}.json", one.document.number), one.document.to_file())));

        let seeds = documents.owner_seeds(&bucket).await.map_err(CliError::failed)?;
        warn(head.defects.iter().chain(&seeds.defect));
        if seeds.files.is_empty() {
            progress(NO_SEED);
        }
        let name = |age: usize| if age == 0 { "owners.age".to_owned() } else { format!("owners-older-{age}.age") };
        files.extend(seeds.files.iter().enumerate().map(|(age, seed)| (name(age), seed.to_vec())));

        let failed =
            |error| CliError::Failed(format!("cannot create {}: {error}", folder::absolute(&self.out).display()));
        fs::create_dir(&self.out).map_err(failed)?;
        files.iter().try_for_each(|(name, content)| fs::write(self.out.join(name), content)).map_err(failed)?;

        let age = head.written_seconds.map(|written| jiff::Timestamp::now().as_second().saturating_sub(written));
        if let Some(age) = age.filter(|age| *age < RECENT_SECONDS) {
            progress(format_args!(
                "warning: the backup was written {age} s ago, so the chain may still be running; restarting a running \
                 chain creates two chains"
            ));
        }

        let (mut document, block) = describe(&head.block);
        let names: Vec<&str> = files.iter().map(|(name, _)| name.as_str()).collect();
        document["files"] = json!(names);
        self.output.print(&document, |_| {
            format!(
                "wrote {} to {}\nthe backup ends with {block}\nA restore loses all later blocks. The bucket cannot \
                 show that there were none, so compare this height with your metrics, projections and receipts. \
                 Only `backup verify` or a restore detects a gap below it.",
                names.join(", "),
                self.out.display()
            )
        })
    }
}
