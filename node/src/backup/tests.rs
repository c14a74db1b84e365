#![allow(clippy::unwrap_used)]

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bizra_simplex::types::Height;
use bizra_test_support::random::Random;
use bytes::Bytes;

use super::layout::{BlockObject, FORMAT, content_hash};
use super::replay::Replay;
use super::writer::{Limits, Pace, Writer};
use super::*;
use crate::block_store::{BlockReader as _, BlockStore};
use crate::chain_testing::{GENESIS_HASH, TestChain, genesis, genesis_block};
use crate::recovery::PinnedRestarts;
use crate::replay::{Depth, replay};
use crate::snapshot::SnapshotStore;
use crate::state::LedgerReader;
use crate::storage::Database;

/// A few blocks per object, and a snapshot for every few epochs.
const LIMITS: Limits = Limits {
    object_bytes: 10_000,
    transaction_delay: Duration::ZERO,
    block_delay: Duration::ZERO,
    replay_bytes: 150_000,
    snapshot_age_seconds: i64::MAX,
};

/// A chain and the directory of its backup.
struct Backed {
    chain: TestChain,
    folder: tempfile::TempDir,
}

impl Backed {
    fn new() -> Self {
        let (mut chain, folder) = (TestChain::new(), tempfile::tempdir().unwrap());
        chain.snapshots = Some(SnapshotStore::open(&folder.path().join("snapshots")).unwrap());
        Self { chain, folder }
    }

    /// A chain of this height whose backup was written as it grew.
    async fn of_height(height: u64) -> Self {
        let mut backed = Self::new();
        backed.extend(&mut backed.writer().await, height).await;
        backed
    }

    async fn extend(&mut self, writer: &mut Writer, height: u64) {
        while self.chain.height() < height {
            self.chain.run_to(height.min(self.chain.height() + 9));
            while writer.step().await.unwrap() == Pace::Busy {}
        }
    }

    fn bucket(&self) -> Bucket {
        let url = format!("file://{}/bucket/", self.folder.path().display());
        Bucket::open(&BucketSettings { url, ..BucketSettings::default() }).unwrap()
    }

    async fn writer(&self) -> Writer {
        let source = BackupSource {
            genesis: Arc::new(genesis()),
            genesis_file: Bytes::from_static(b"{}"),
            restarts: PinnedRestarts::new(GENESIS_HASH),
            blocks: self.chain.blocks.clone(),
            ledger: LedgerReader::new(self.chain.database.clone()),
            snapshots: self.chain.snapshots.clone().unwrap(),
        };
        Writer::open(self.bucket(), source, LIMITS).await.unwrap()
    }

    /// The files below a directory of the chain's backup, sorted.
    fn files(&self, directory: &str) -> Vec<PathBuf> {
        fn below(path: PathBuf) -> Vec<PathBuf> {
            let Ok(entries) = fs::read_dir(&path) else { return vec![path] };
            entries.flat_map(|entry| below(entry.unwrap().path())).collect()
        }
        let mut files = below(self.folder.path().join(format!("bucket/{GENESIS_HASH}/{directory}")));
        files.sort();
        files
    }

    async fn restore_into(&self, data: &Path, from: RestorePoint, until: Option<u64>) -> Result<Restored, BackupError> {
        let chain = (&genesis(), &PinnedRestarts::new(GENESIS_HASH));
        restore(&self.bucket(), chain, data, RestoreOptions { from, until }, &mut drop).await
    }

    /// Restores the backup and checks the result as `verify` does. A failure must leave the directory empty.
    async fn restore(&self, from: RestorePoint, until: Option<u64>) -> Result<Restored, String> {
        let data = tempfile::tempdir().unwrap();
        let restored = self.restore_into(data.path(), from, until).await;
        match &restored {
            Ok(restored) => self.assert_restored(data.path(), restored),
            Err(_) => assert_eq!(fs::read_dir(data.path()).unwrap().count(), 0),
        }
        restored.map_err(|error| error.to_string())
    }

    fn assert_restored(&self, data: &Path, restored: &Restored) {
        assert_eq!(restored.last, self.chain.blocks.get(restored.last.height).unwrap().unwrap().block);
        let database = Database::open(&data.join("database")).unwrap();
        assert_eq!(BlockStore::open(database.clone(), genesis_block()).unwrap().finalized().0, restored.last.height);
        // The check rebuilds a state from 128 blocks of history.
        if restored.snapshot_height == 0 || restored.last.height.0 > restored.snapshot_height + 160 {
            let scratch = tempfile::tempdir().unwrap();
            let (chain, target) = ((&genesis(), &PinnedRestarts::default()), Database::open(scratch.path()).unwrap());
            replay(&database, chain, &target, Depth::Everything, |_, _| {}).unwrap();
        }
    }
}

fn name(path: &Path) -> &str {
    path.file_name().unwrap().to_str().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn two_writers_that_are_interrupted_200_times_leave_no_gap() {
    let (mut backed, mut random) = (Backed::new(), Random::new(47));
    for height in (4..=400).step_by(4) {
        backed.chain.run_to(height);
        // Each writer is dropped in the middle of whatever it does then.
        let interrupted = async |microseconds| {
            let mut writer = backed.writer().await;
            let work = async { while writer.step().await.unwrap() == Pace::Busy {} };
            let _ = tokio::time::timeout(Duration::from_micros(microseconds), work).await;
        };
        tokio::join!(interrupted(random.below(4_000)), interrupted(random.below(4_000)));
    }
    backed.extend(&mut backed.writer().await, 420).await;
    let whole = backed.restore(RestorePoint::Genesis, None).await.unwrap();
    assert_eq!((whole.last.height, whole.snapshot_height), (Height(420), 0));
    assert_eq!(whole.transactions, LedgerReader::new(backed.chain.database.clone()).totals().unwrap().transactions);
    let recent = backed.restore(RestorePoint::Snapshot, None).await.unwrap();
    assert!(recent.last == whole.last && recent.snapshot_height > 200, "{recent:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restarted_writer_uploads_nothing_twice() {
    let backed = Backed::of_height(200).await;
    let before = backed.files("");
    let mut writer = backed.writer().await;
    assert_eq!(writer.step().await.unwrap(), Pace::Idle);
    assert_eq!(writer.position.restorable.map(|block| block.height), Some(Height(200)));
    assert_eq!(backed.files(""), before);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_restored_from_an_old_snapshot_passes_verification_and_serves_the_proven_snapshots() {
    let backed = Backed::of_height(300).await;
    let manifests = backed.files("snapshots").into_iter().filter(|path| name(path).contains('-'));
    manifests.skip(1).for_each(|manifest| fs::remove_file(manifest).unwrap());
    let data = tempfile::tempdir().unwrap();
    let restored = backed.restore_into(data.path(), RestorePoint::Snapshot, None).await.unwrap();
    assert_eq!((restored.snapshot_height, restored.last.height), (32, Height(300)));
    backed.assert_restored(data.path(), &restored);
    let (served, original) = (SnapshotStore::open(&data.path().join("snapshots")).unwrap(), backed.chain.snapshots);
    for cutoff in [224, 256] {
        assert_eq!(served.root(cutoff).unwrap(), original.as_ref().unwrap().root(cutoff).unwrap());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_truncated_altered_or_missing_object_is_named_and_nothing_is_restored() {
    let backed = Backed::of_height(120).await;
    let (blocks, snapshot) = (backed.files("blocks"), backed.files("snapshots"));
    let (middle, links) = (&blocks[blocks.len() - 3], backed.files("links").pop().unwrap());
    let newest = snapshot.iter().rev().take(2);
    for path in newest.chain([middle, blocks.last().unwrap(), &links]) {
        let original = fs::read(path).unwrap();
        let mut altered = original.clone();
        altered[original.len() / 2] ^= 1;
        for content in [&original[..original.len() - 1], &altered, &[]] {
            fs::write(path, content).unwrap();
            let error = backed.restore(RestorePoint::Snapshot, None).await.unwrap_err();
            assert!(error.contains(name(path)) && error.contains("truncated or altered"), "{error}");
        }
        fs::write(path, original).unwrap();
    }

    fs::remove_file(middle).unwrap();
    let [first, last] = [0, 1].map(|field| layout::number_in(name(middle), field).unwrap());
    let error = backed.restore(RestorePoint::Snapshot, None).await.unwrap_err();
    assert!(error.contains(&format!("blocks {first} to {last} are missing")), "{error}");
    assert!(error.ends_with(&format!("--until {}", first - 1)), "{error}");
    assert_eq!(backed.restore(RestorePoint::Snapshot, Some(first - 1)).await.unwrap().last.height.0, first - 1);

    // The next writer finds the gap and fills it.
    let mut writer = backed.writer().await;
    while writer.step().await.unwrap() == Pace::Busy {}
    assert_eq!(backed.restore(RestorePoint::Snapshot, None).await.unwrap().last.height, Height(120));
}

/// Anyone who can write to the bucket can also give an object the right name.
#[tokio::test(flavor = "multi_thread")]
async fn every_flipped_byte_of_a_renamed_object_is_rejected() {
    let backed = Backed::of_height(2).await;
    let (bucket, original) = (backed.bucket(), fs::read(&backed.files("blocks")[0]).unwrap());
    assert_eq!(original[0], FORMAT);
    let scratch = tempfile::tempdir().unwrap();
    let chain = (&genesis(), &PinnedRestarts::new(GENESIS_HASH));
    let mut replay = Replay::open(Database::open(scratch.path()).unwrap(), chain, None).unwrap();
    let mut is_accepted = async |content: Vec<u8>| {
        let path = format!("1-2-{}", content_hash(&content));
        fs::write(backed.folder.path().join("bucket").join(&path), content).unwrap();
        let object = BlockObject { first: 1, last: 2, listed: bucket::Listed { path, bytes: 0, written_seconds: 0 } };
        let _ = blocks::read(&bucket, &object).await.map(|runs| replay.apply(runs, u64::MAX));
        replay.next() > 1
    };
    for index in 0..original.len() {
        let mut altered = original.clone();
        altered[index] ^= 1 << (index % 8);
        assert!(!is_accepted(altered).await, "byte {index} of {}", original.len());
    }
    assert!(is_accepted(original).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_object_of_another_chain_is_rejected_unless_a_valid_one_covers_its_blocks() {
    let (backed, mut other) = (Backed::of_height(20).await, Backed::new());
    other.chain.usurped = Some(3);
    other.extend(&mut other.writer().await, 20).await;
    let (own, foreign) = (&backed.files("blocks")[2], &other.files("blocks")[2]);
    fs::copy(foreign, own.with_file_name(name(foreign))).unwrap();
    assert_eq!(backed.restore(RestorePoint::Genesis, None).await.unwrap().last.height, Height(20));
    fs::remove_file(own).unwrap();
    let error = backed.restore(RestorePoint::Genesis, None).await.unwrap_err();
    assert!(error.contains(name(foreign)) && error.contains("is not part of this chain"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_writer_that_has_pruned_unsent_blocks_resumes_with_a_snapshot() {
    let mut backed = Backed::of_height(40).await;
    backed.chain.run_to(480);
    while crate::retention::step(1, &backed.chain.database, &backed.chain.blocks).unwrap() {}
    let mut writer = backed.writer().await;
    writer.step().await.unwrap();
    let heights = |writer: &Writer| (writer.position.restorable.as_ref().unwrap().height.0, writer.position.after_gap);
    assert_eq!(heights(&writer), (40, Some(224)));
    while writer.step().await.unwrap() == Pace::Busy {}
    assert_eq!(heights(&writer), (480, None));
    assert_eq!(backed.restore(RestorePoint::Snapshot, None).await.unwrap().last.height, Height(480));
    let error = backed.restore(RestorePoint::Genesis, None).await.unwrap_err();
    assert!(error.contains("blocks 41 to 223 are missing"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_interrupted_restore_resumes() {
    let (backed, data) = (Backed::of_height(200).await, tempfile::tempdir().unwrap());
    let (bucket, chain) = (backed.bucket(), (&genesis(), &PinnedRestarts::new(GENESIS_HASH)));
    let (options, interruption) =
        (RestoreOptions { from: RestorePoint::Genesis, until: None }, tokio::sync::Notify::new());
    let mut interrupt = |line: String| {
        if line.contains("epoch 3") {
            interruption.notify_one();
        }
    };
    let was_interrupted = tokio::select! {
        biased;
        () = interruption.notified() => true,
        _ = restore(&bucket, chain, data.path(), options, &mut interrupt) => false,
    };
    assert!(was_interrupted && !data.path().join("database").exists());
    let restored = backed.restore_into(data.path(), RestorePoint::Genesis, None).await.unwrap();
    let all = LedgerReader::new(backed.chain.database.clone()).totals().unwrap().transactions;
    assert!(restored.last.height == Height(200) && restored.transactions < all * 2 / 3, "{restored:?}");
    backed.assert_restored(data.path(), &restored);
}

#[test]
fn a_bucket_without_credentials_or_with_an_unknown_scheme_is_rejected_before_any_request() {
    // An empty file overrides a variable of the environment.
    let folder = tempfile::tempdir().unwrap();
    for name in ["AWS_ACCESS_KEY_ID", "GOOGLE_SERVICE_ACCOUNT_KEY", "GOOGLE_APPLICATION_CREDENTIALS"] {
        fs::write(folder.path().join(name), "\n").unwrap();
    }
    for (url, cause) in [
        ("s3://ledger/prod", "set AWS_ACCESS_KEY_ID"),
        ("gs://ledger", "set GOOGLE_SERVICE_ACCOUNT_KEY"),
        ("https://ledger.example/prod", "expected s3://"),
        ("file://relative", "file:///DIRECTORY"),
        ("ledger", "expected s3://"),
    ] {
        let settings =
            BucketSettings { url: url.to_owned(), directory: Some(folder.path().into()), uses_identity: false };
        let error = Bucket::open(&settings).err().unwrap().to_string();
        assert!(error.contains(cause), "{url}: {error}");
    }
}
