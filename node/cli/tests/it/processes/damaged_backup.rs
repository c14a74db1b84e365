//! Reads and repairs a backup that has lost objects, in a directory and on a real S3 server.

use std::fs;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::Command;

use bizra_proto::exit::ExitReason;
use bizra_test_support::s3::{BUCKET, S3};
use bizra_test_support::{repository, wait, wait_for_count};
use serde_json::Value;

use super::backup::pay;
use crate::common::devnet::Devnet;
use crate::common::process::{Process, command, run};

/// A validator that writes its own backup, and the full node `f0`, which is only restored.
struct Backup {
    devnet: Devnet,
    s3: Option<S3>,
    genesis: String,
}

impl Backup {
    /// Stops the chain in the middle of an epoch, which then has several objects.
    fn write(s3: Option<S3>) -> Self {
        let devnet = Devnet::with_full_nodes_and(1, 1, &["--accounts", "50", "--epoch-blocks", "32"]);
        fs::write(devnet.path("seed.age"), "encrypted").unwrap();
        fs::remove_dir_all(devnet.path("f0/database")).unwrap();
        let backup = Self { genesis: devnet.genesis().hash.to_string(), devnet, s3 };
        let writer = backup.start();
        backup.devnet.load_until_height(1, 170);
        backup.wait_for("snapshot_height", 1);
        writer.stop();
        while !matches!(&backup.objects("blocks")[..], [.., first, _, last] if first.parent() == last.parent()) {
            backup.extend();
        }
        backup
    }

    fn url(&self) -> String {
        if self.s3.is_some() { format!("{BUCKET}/prod") } else { format!("file://{}", self.devnet.path("prod")) }
    }

    fn settings(&self, account: &str) -> Vec<(&'static str, String)> {
        self.s3.iter().flat_map(|s3| s3.settings(account, account)).collect()
    }

    fn start(&self) -> Process {
        let mut node = self.devnet.node(0);
        node.args(["--backup", &self.url(), "--backup-owner-seed", &self.devnet.path("seed.age")]);
        let node = Process::logged(node.envs(self.settings("writer")), self.devnet.log_file(0));
        self.devnet.wait_ready(0);
        node
    }

    fn wait_for(&self, metric: &str, count: u64) -> u64 {
        wait_for_count(metric, count, || self.devnet.count(0, &format!("bizra_backup_{metric}")))
    }

    /// Runs the writer until it reports the full history, and adds a payment. Returns the payment's height.
    fn extend(&self) -> u64 {
        let writer = self.start();
        wait("the history", || self.devnet.count(0, "bizra_backup_earliest_height").filter(|height| *height == 1));
        wait("the seed", || self.objects("owners").pop());
        let height = pay(&self.devnet)["height"].as_u64().unwrap();
        writer.stop();
        height
    }

    /// The objects below a directory of the chain, sorted.
    fn objects(&self, directory: &str) -> Vec<PathBuf> {
        fn below(path: PathBuf) -> Vec<PathBuf> {
            let entries = fs::read_dir(&path).into_iter().flatten().flatten();
            if path.is_file() { vec![path] } else { entries.flat_map(|entry| below(entry.path())).collect() }
        }
        let directory = format!("prod/{}/{directory}", self.genesis);
        let mut objects = match &self.s3 {
            Some(s3) => s3.objects(&directory).into_iter().map(PathBuf::from).collect(),
            None => below(self.devnet.path(&directory).into()),
        };
        objects.sort();
        objects
    }

    fn delete(&self, objects: &[PathBuf]) {
        assert!(!objects.is_empty(), "no object was selected");
        for object in objects {
            match &self.s3 {
                Some(s3) => s3.delete(object.to_str().unwrap()),
                None => fs::remove_file(object).unwrap(),
            }
        }
    }

    fn read(&self, action: &str, more: &[&str]) -> Result<Value, String> {
        let mut read = command(&["backup", action, &self.url(), "--output", "json"]);
        match action {
            "restore" => read.args(["--config", &self.devnet.config(1)]),
            _ => read.args(["--genesis-hash", &self.genesis]),
        };
        let output = read.args(more).envs(self.settings("reader")).output().unwrap();
        let error = String::from_utf8(output.stderr).unwrap();
        output.status.success().then(|| serde_json::from_slice(&output.stdout).unwrap()).ok_or(error)
    }

    fn height(&self, action: &str, more: &[&str]) -> u64 {
        self.read(action, more).unwrap()["height"].as_u64().unwrap()
    }

    fn assert_fails(&self, action: &str, more: &[&str], cause: &str) {
        let error = self.read(action, more).unwrap_err();
        assert!(error.contains(cause), "{cause}: {error}");
    }
}

fn heights(object: &Path) -> [u64; 2] {
    [0, 1].map(|field| object.file_name().unwrap().to_str().unwrap().split('-').nth(field).unwrap().parse().unwrap())
}

fn gaps_are_refused_and_repaired(backup: &Backup) {
    let blocks = backup.objects("blocks");
    let second_last = blocks.len() - 2;
    let [first, last] = heights(&blocks[second_last]);
    backup.delete(&blocks[second_last..=second_last]);
    backup.assert_fails("verify", &[], &format!("blocks {first} to {last} are missing"));
    backup.assert_fails("restore", &[], &format!("--until {}", first - 1));
    assert_eq!(backup.height("restore", &["--until", &(first - 1).to_string()]), first - 1);

    // The writer uploads the gap and the new blocks, and nothing twice.
    let paid = backup.extend();
    assert!(backup.height("verify", &[]) >= paid);
    let blocks = backup.objects("blocks");
    assert!(blocks.windows(2).all(|pair| heights(&pair[0])[1] + 1 == heights(&pair[1])[0]), "{blocks:#?}");

    // An epoch is missing, and then all later ones, which only the links show.
    let epochs: Vec<&[PathBuf]> = blocks.chunk_by(|left, right| left.parent() == right.parent()).collect();
    for lost in [epochs[3].to_vec(), epochs[4..].concat()] {
        backup.delete(&lost);
        backup.assert_fails(
            "verify",
            &["--from", "genesis"],
            &format!("block {} is missing", heights(&epochs[3][0])[0]),
        );
    }
    let paid = backup.extend();
    assert!(backup.height("verify", &["--from", "genesis"]) >= paid);

    backup.delete(&backup.objects(""));
    let paid = backup.extend();
    for from in ["snapshot", "genesis", "100"] {
        assert!(backup.height("verify", &["--from", from]) >= paid);
    }
}

#[test]
fn gaps_in_a_directory_are_refused_and_repaired() {
    gaps_are_refused_and_repaired(&Backup::write(None));
}

#[test]
#[ignore = "needs SeaweedFS; make test-all runs it"]
fn gaps_on_an_s3_server_are_refused_and_repaired() {
    gaps_are_refused_and_repaired(&Backup::write(Some(S3::start_at(Ipv4Addr::LOCALHOST))));
}

#[test]
fn verify_fails_for_a_stalled_backup_a_bad_seed_and_missing_links_which_a_restore_survives() {
    let backup = Backup::write(None);
    let last = backup.height("verify", &["--max-age", "3600"]);
    let stalled = wait("the block to age", || backup.read("verify", &["--max-age", "0"]).err());
    assert!(stalled.contains("--max-age is 0"), "{stalled}");

    let seeds = backup.objects("owners");
    fs::write(&seeds[0], "garbled").unwrap();
    backup.assert_fails("verify", &[], ".age is truncated or altered");
    let fetched = backup.read("fetch", &["--out", &backup.devnet.path("first")]).unwrap();
    assert_eq!(fetched["files"], serde_json::json!(["genesis.json"]));
    backup.delete(&seeds);
    backup.assert_fails("verify", &[], "the owner seed is missing");

    backup.delete(&backup.objects("links"));
    backup.assert_fails("verify", &[], "the link of epoch 0 is missing");
    assert_eq!(backup.height("fetch", &["--out", &backup.devnet.path("second")]), last);
    assert_eq!(backup.height("restore", &[]), last);
}

#[test]
fn a_recovery_after_a_drill_reaches_the_end_of_the_backup_and_deletes_nothing() {
    let backup = Backup::write(None);
    let mut archive = backup.devnet.configuration(1);
    archive.sync.snapshot = false;
    fs::write(backup.devnet.configuration_file(1), toml::to_string(&archive).unwrap()).unwrap();
    let drill = backup.read("restore", &["--recover"]).unwrap();
    assert!(archive.is_archive() && drill["snapshotHeight"].as_u64() > Some(0), "{drill}");
    let drill = drill["height"].as_u64().unwrap();
    let reported = || {
        let (config, report) = (backup.devnet.config(1), backup.devnet.path("report.json"));
        let printed = run(&["recover", "report", "--config", &config, "--out", &report]).unwrap();
        fs::remove_file(report).unwrap();
        printed
    };
    let old_databases =
        || (1..5).filter(|n| Path::new(&backup.devnet.path(&format!("f0/database.old-{n}"))).exists()).count();

    let paid = backup.extend();
    let last = backup.height("restore", &["--recover"]);
    assert!(last >= paid && reported().contains(&format!("height {last}")), "{}", reported());
    assert_eq!((backup.height("restore", &["--recover"]), old_databases()), (last, 1));

    // A database that is ahead of the bucket stays.
    backup.delete(backup.objects("blocks").pop().as_slice());
    assert_eq!((backup.height("restore", &["--recover"]), old_databases()), (last, 1));

    let until = drill.to_string();
    backup.assert_fails("restore", &["--if-empty", "--until", &until], "pass --recover");
    assert_eq!((backup.height("restore", &["--recover", "--until", &until]), old_databases()), (drill, 2));
    assert_eq!(
        backup.read("restore", &["--recover", "--until", &until, "--from", "genesis"]).unwrap()["snapshotHeight"],
        0
    );

    // Without the first blocks, a restore can end only after the proof of a snapshot.
    backup.delete(&backup.objects("blocks")[..1]);
    let snapshot = backup.read("verify", &["--until", &until]).unwrap()["snapshotHeight"].as_u64().unwrap();
    backup.assert_fails("verify", &["--until", &(snapshot + 1).to_string()], "for a restore that ends below height");
}

#[test]
#[ignore = "mounts a file system; make test-all runs it"]
fn a_restore_on_a_full_volume_exits_with_its_code_and_continues_when_the_volume_has_grown() {
    let backup = Backup::write(None);
    let writer = backup.start();
    let mut load = backup.devnet.load(1, &["--count", "30000", "--rate", "3000", "--accounts", "50"]);
    assert!(load.output().unwrap().status.success());
    writer.stop();
    let whole = backup.read("verify", &["--from", "genesis"]).unwrap();
    let script = r#"cd "$1" && mount -t tmpfs volume "$1" && cp -a . "$1" || exit
        for size in $(seq "$(du -sm "$1" | cut -f1)" 500); do
            mount -o "remount,size=${size}m" "$1" || exit
            "$0" backup restore "$2" --config "$1/node.toml" --from genesis --output json && exit
            [ $? = "$3" ] || exit 1
        done"#;
    let mut restore = Command::new(repository().join("scripts/as-root.sh"));
    restore.args(["unshare", "--mount", "sh", "-c", script]).arg(command(&[]).get_program());
    let output = restore
        .args([backup.devnet.path("f0"), backup.url(), ExitReason::VolumeFull.code().to_string()])
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let restored: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(restored["blockHash"], whole["blockHash"]);
    assert!(restored["transactions"].as_u64() < whole["transactions"].as_u64(), "{restored}");
}
