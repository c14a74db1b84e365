//! `backup`: reads the backup that `run --backup` writes. See `docs/backup.md`.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use bizra_simplex::Block;
use bizra_simplex::types::{Digest, Height};
use clap::{Args, Subcommand};
use serde_json::{Value, json};

use super::files;
use super::output::{OutputArgs, progress};
use super::signals::StopSignals;
use super::termination::CliError;
use super::verify::WorkFolder;
use bizra_node::backup::{self, Bucket, BucketSettings, Documents, RestoreOptions, RestorePoint, Restored};
use bizra_node::block_store::{BlockReader as _, BlockStore};
use bizra_node::configuration::LoadedGenesis;
use bizra_node::hexadecimal;
use bizra_node::identity::SignerFolder;
use bizra_node::recovery::PinnedRestarts;
use bizra_node::snapshot::DatabaseFolders;
use bizra_node::state::verify_conservation;
use bizra_node::storage::Database;

/// Interval between two lines of progress.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);
/// An object that is younger than this suggests that the chain still runs.
const RECENT_SECONDS: i64 = 300;

/// Verify or restore a backup. The bucket is not trusted: everything is verified from the genesis hash.
#[derive(Subcommand, Clone, Debug)]
pub enum BackupCommand {
    /// Restore the backup into a temporary directory, check it and delete the result.
    Verify(VerifyArgs),
    /// Restore the database of a stopped node that has no blocks. An interrupted restore resumes.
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
    #[command(flatten)]
    credentials: CredentialArgs,
}

impl BucketArgs {
    fn open(self) -> Result<Bucket, CliError> {
        Bucket::open(&self.credentials.for_bucket(self.url)).map_err(CliError::failed)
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
    /// Where to begin.
    #[arg(long, value_enum, default_value = "snapshot", value_name = "POINT")]
    from: RestorePoint,
    /// Stop at the last certificate at or below this height.
    #[arg(long, value_name = "HEIGHT")]
    until: Option<u64>,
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
    /// Where to begin. Defaults to `genesis` for an archive, and to `snapshot` otherwise.
    #[arg(long, value_enum, value_name = "POINT")]
    from: Option<RestorePoint>,
    /// Stop at the last certificate at or below this height, and discard the later blocks.
    #[arg(long, value_name = "HEIGHT")]
    until: Option<u64>,
    /// Succeed without a change if the node already has blocks.
    #[arg(long)]
    if_empty: bool,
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
    let (height, epoch, hash) = (block.height.0, block.epoch.0, block.digest().to_string());
    let time = jiff::Timestamp::from_millisecond(block.time_milliseconds.cast_signed()).unwrap_or_default();
    let text = format!("block {height} of epoch {epoch}, made at {time}, with hash {hash}");
    (json!({"height": height, "epoch": epoch, "blockHash": hash, "timeMilliseconds": block.time_milliseconds}), text)
}

/// Restores a backup with progress on standard error.
async fn restore(
    bucket: &Bucket,
    chain: (&LoadedGenesis, &PinnedRestarts),
    data_dir: &Path,
    options: RestoreOptions,
) -> Result<Restored, CliError> {
    let mut shown = Instant::now();
    let mut show = |line: String| {
        if shown.elapsed() >= PROGRESS_INTERVAL {
            shown = Instant::now();
            progress(line);
        }
    };
    backup::restore(bucket, chain, data_dir, options, &mut show).await.map_err(CliError::failed)
}

fn print(output: OutputArgs, verb: &str, restored: &Restored, started: Instant) -> Result<(), CliError> {
    let Restored { last, snapshot_height, transactions } = restored;
    let ((mut document, block), seconds) = (describe(last), started.elapsed().as_secs_f64());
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
        let (bucket, started) = (self.bucket.open()?, Instant::now());
        let Documents { genesis, restarts, .. } = self.trust.documents(&bucket).await?;
        let work = WorkFolder::create(self.work_dir.as_deref()).map_err(CliError::failed)?;
        let options = RestoreOptions { from: self.from, until: self.until };
        let restored = restore(&bucket, (&genesis, &restarts), work.path(), options).await?;
        let database = Database::open_read_only(&DatabaseFolders::new(work.path()).database());
        verify_conservation(&database.map_err(CliError::failed)?).map_err(CliError::failed)?;
        print(self.output, "verified", &restored, started)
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
        let (configuration, started) = (files::node_configuration(&self.config)?, Instant::now());
        let (data_dir, name) = (&configuration.data_dir, &configuration.node_name);
        let genesis = LoadedGenesis::load(&configuration.genesis_file).map_err(CliError::stopped)?;
        let signer = SignerFolder::open(data_dir, &configuration.volume_id).map_err(CliError::stopped)?;
        signer.pin_genesis(genesis.hash).map_err(CliError::stopped)?;
        let restarts = PinnedRestarts::load(&signer, &genesis).map_err(CliError::stopped)?;
        match finalized_height(&DatabaseFolders::new(data_dir), &genesis) {
            Ok(Height(0)) => {}
            // The node itself reports a corrupt database, which starts its repair.
            Ok(_) | Err(CliError::Stopped(_)) if self.if_empty => {
                return self.output.print(&json!({}), |_| format!("{name} has a database; nothing was changed"));
            }
            Ok(height) => {
                return Err(CliError::Failed(format!(
                    "{name} already has the chain up to height {height}; to replace it, first run `bizra-node \
                     reset-database --data-dir {}`",
                    data_dir.display()
                )));
            }
            Err(error) => return Err(error),
        }
        let usual = if configuration.is_archive() { RestorePoint::Genesis } else { RestorePoint::Snapshot };
        let options = RestoreOptions { from: self.from.unwrap_or(usual), until: self.until };
        let restored = restore(&self.bucket.open()?, (&genesis, &restarts), data_dir, options).await?;
        print(self.output, "restored", &restored, started)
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
        if seeds.is_empty() {
            progress("warning: the backup has no owner seed; a restart needs the owner keys from another source");
        }
        let name = |age: usize| if age == 0 { "owners.age".to_owned() } else { format!("owners-older-{age}.age") };
        files.extend(seeds.iter().enumerate().map(|(age, seed)| (name(age), seed.to_vec())));

        let failed = |error| CliError::Failed(format!("cannot create {}: {error}", self.out.display()));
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
                 show that there were none, so compare this height with your metrics, projections and receipts.",
                names.join(", "),
                self.out.display()
            )
        })
    }
}
