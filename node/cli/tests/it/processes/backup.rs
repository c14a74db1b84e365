//! Backs up a devnet, destroys every volume and restores the chain, with the commands in `docs/backup.md`.

use std::fs;
use std::net::Ipv4Addr;
use std::process::Command;

use bizra_node::consensus::{RecordFile, binding};
use bizra_node::identity::SignerDirectory;
use bizra_simplex::types::{Digest, Epoch, View};
use bizra_test_support::RECIPIENT;
use bizra_test_support::random::Random;
use bizra_test_support::s3::{BUCKET, S3};
use bizra_test_support::{wait, wait_for_count};
use serde_json::Value;

use super::admission::submit;
use crate::common::devnet::{Devnet, folder_with_free_space};
use crate::common::operator::certify;
use crate::common::process::{self, Process, command, run};

const NODES: [&str; 5] = ["v0", "v1", "v2", "v3", "f0"];
/// The index of the full node, which writes the backup.
const WRITER: usize = 4;

fn writer(devnet: &Devnet, url: &str) -> Command {
    let mut node = devnet.node(WRITER);
    node.args(["--backup", url, "--backup-owner-seed", &devnet.path("seed.age")]);
    node
}

fn start(devnet: &Devnet, mut writer: Command) -> Process {
    Process::logged(&mut writer, devnet.path("f0/test.log"))
}

fn wait_backed_up(devnet: &Devnet, metric: &str, height: u64) -> u64 {
    wait_for_count(metric, height, || devnet.count(WRITER, &format!("bizra_backup_{metric}")))
}

fn load(devnet: &Devnet, rate: &str) -> Process {
    Process::quiet(&mut devnet.load(4, &["--duration", "7200", "--rate", rate, "--accounts", "50"]))
}

/// Pays from the devnet's account, and returns the receipt.
pub(super) fn pay(devnet: &Devnet) -> Value {
    let (key, recipient, node) = (devnet.path("account.key"), RECIPIENT, devnet.url(0));
    process::json(&["tx", "send", "--key", &key, "--to", recipient, "--amount", "1", "--node", &node, "--wait"])
}

/// Moves every volume to `lost-ROUND-NAME`, and gives each node an empty one with new keys.
pub(super) fn lose_everything(devnet: &Devnet, round: usize) {
    for (node, name) in NODES.into_iter().enumerate() {
        let (data, lost, volume) =
            (devnet.path(name), devnet.path(&format!("lost-{round}-{name}")), devnet.configuration(node).volume_id);
        let text = fs::read_to_string(devnet.configuration_file(node)).unwrap();
        fs::rename(&data, &lost).unwrap();
        fs::write(format!("{lost}/node.toml"), text.replace(&data, &lost)).unwrap();
        fs::create_dir(&data).unwrap();
        fs::write(devnet.configuration_file(node), text).unwrap();
        let mut init = command(&["init-key", "--data-dir", &data, "--chain-id", "devnet", "--node-name", name]);
        init.args(["--volume-id", &volume]).env("BIZRA_TERMINATION_LOG", devnet.path(&format!("{name}.json")));
        assert!(init.output().unwrap().status.success());
    }
    certify(devnet, &NODES.map(|name| (name, name, name)));
}

pub(super) fn apply(document: &str, config: &str) -> Result<String, String> {
    run(&["recover", "apply", "--document", document, "--config", config])
}

/// Drafts and signs a restart from the full node's report, and returns its file and hash.
pub(super) fn restart(devnet: &Devnet, round: usize) -> (String, String) {
    let [report, document] = ["report", "restart"].map(|name| devnet.path(&format!("{name}-{round}.json")));
    let genesis = devnet.path("genesis.json");
    run(&["recover", "report", "--config", &devnet.config(WRITER), "--out", &report]).unwrap();
    let validators = [0, 1, 2, 3].map(|node| format!("--validator={}:1", devnet.path(&format!("v{node}.json"))));
    let draft = ["recover", "draft", &report, "--genesis", &genesis, "--out", &document, "--may-lose-finality"];
    let drafted = process::json(&[&draft[..], &validators.each_ref().map(String::as_str)].concat());
    let hash = drafted["hash"].as_str().unwrap();
    for owner in 0..3 {
        let key = devnet.path(&format!("lost-1-v{owner}/owner.key"));
        run(&["recover", "sign", "--document", &document, "--genesis", &genesis, "--key", &key, "--hash", hash])
            .unwrap();
    }
    (document, hash.to_owned())
}

/// Reads a stopped node's signing record. `recover report` would fail if the node was stopped while it lacked a batch.
fn latest_vote(data: &str, genesis_hash: Digest) -> (Epoch, View) {
    let signer = SignerDirectory::open_unchecked(data.as_ref()).unwrap();
    let binding = binding(genesis_hash, &signer.volume_id().unwrap(), signer.consensus_key().unwrap().public_key());
    RecordFile::read(&signer.record_path(), &binding).unwrap().latest()
}

/// A validator that was only cut off has signed blocks above the restored height. Its key must never sign again.
fn assert_cut_off_validator_stays_silent(devnet: &mut Devnet, document: &str) {
    let (data, config) = (devnet.path("lost-1-v3"), devnet.path("lost-1-v3/node.toml"));
    let refusal = apply(document, &config).unwrap_err();
    assert!(refusal.contains("ahead of the reporting nodes") || refusal.contains("has signed in epoch"), "{refusal}");
    let genesis_hash = devnet.genesis().hash;
    let latest_vote = || latest_vote(&data, genesis_hash);
    let before = latest_vote();
    let restart: Value = serde_json::from_slice(&fs::read(document).unwrap()).unwrap();
    let epoch = restart["epoch"].as_u64().unwrap();
    // The backup node is down, so the validators can serve a proven snapshot only three eras after the restart.
    devnet.load_until_height(4, restart["height"].as_u64().unwrap() + 3 * 32 + 16);
    // An administrator discards its blocks and starts it in place of its successor.
    run(&["reset-database", "--data-dir", &data]).unwrap();
    apply(document, &config).unwrap();
    (0..4).for_each(|node| devnet.stop(node));
    let text = fs::read_to_string(&config).unwrap();
    fs::write(&config, text.replace("v3.crt", "old.crt")).unwrap();
    let mut files = NODES.map(|name| (name, name, name)).to_vec();
    files.push(("lost-1-v3", "v3", "old"));
    certify(devnet, &files);
    let old = Process::logged(&mut command(&["run", "--config", &config]), format!("{data}/test.log"));
    (0..3).for_each(|node| devnet.run(node));
    let height = devnet.wait_height(0, 1);
    devnet.wait_height(3, height + 3);
    old.stop();
    let after = latest_vote();
    assert!(after == before || after == (Epoch(epoch), View(0)), "{before:?} became {after:?}");
    devnet.run(3);
}

#[test]
fn a_chain_that_loses_every_volume_twice_is_restored_from_its_backup() {
    let mut devnet = Devnet::with_full_nodes_and(4, 1, &["--accounts", "50", "--epoch-blocks", "32"]);
    let (url, genesis) = (format!("file://{}", devnet.path("bucket")), devnet.genesis().hash.to_string());
    fs::write(devnet.path("seed.age"), "encrypted").unwrap();
    let (mut documents, mut receipts) = (Vec::<(String, String)>::new(), Vec::new());
    let verify = |documents: &[(String, String)], more: &[&str]| {
        let trusted: Vec<&str> = documents.iter().flat_map(|(_, hash)| ["--restart-hash", hash]).collect();
        run(&[&["backup", "verify", &url, "--genesis-hash", &genesis, "-o", "json"], &trusted[..], more].concat())
    };
    for round in 1..=3 {
        (0..4).for_each(|node| devnet.run(node));
        let backup = start(&devnet, writer(&devnet, &url));
        (0..4).for_each(|node| devnet.wait_ready(node));
        // Each round issues an asset, and the restores must keep those of the earlier rounds.
        let mut issue = devnet.load(1, &["--count", "9", "--accounts", "3", "--asset-payments", "2", "--require-all"]);
        issue.args(["--keys-seed", "assets", "--sponsor-key", &devnet.path("account.key")]);
        assert!(issue.output().unwrap().status.success());
        assert_eq!(run(&["asset", "list", "--node", &devnet.url(0)]).unwrap().matches("LOAD").count(), round);
        receipts.push(pay(&devnet));
        let mut traffic = load(&devnet, "100");
        let paid = receipts[round - 1]["height"].as_u64().unwrap();
        wait_backed_up(&devnet, "height", paid);
        if round == 3 {
            // `verify` needs enough blocks after the snapshot that the node was restored from.
            let oldest = devnet.count(WRITER, "bizra_oldest_height").unwrap();
            wait_backed_up(&devnet, "height", bizra_node::state::rebuildable(oldest + 1));
            backup.stop();
            (0..4).for_each(|node| devnet.stop(node));
            break;
        }
        wait_backed_up(&devnet, "snapshot_height", 1);
        drop(backup);
        let lost = devnet.wait_height(3, devnet.height(3).unwrap() + 5);
        if let [(first, _)] = &documents[..] {
            // This check sends from the same accounts, and ends the load's streams by stopping every validator.
            drop(traffic);
            devnet.wait_height(3, lost + 5);
            assert_cut_off_validator_stays_silent(&mut devnet, first);
            (0..4).for_each(|node| devnet.wait_ready(node));
            traffic = load(&devnet, "100");
        }
        // The validators crash while they execute transfers.
        let receipt_count = || devnet.count(0, "bizra_transaction_finality_seconds_count");
        wait_for_count("the transfers before the crash", receipt_count().unwrap() + 10, receipt_count);
        (0..4).for_each(|node| devnet.kill(node));
        drop(traffic);

        lose_everything(&devnet, round);
        let config = devnet.config(WRITER);
        let restore = ["backup", "restore", &url, "--config", &config];
        for (document, hash) in &documents {
            // A node that lacks a restart must not restore only the blocks before it.
            assert!(run(&restore).unwrap_err().contains(hash));
            (0..5).for_each(|node| drop(apply(document, &devnet.config(node)).unwrap()));
        }
        let restored = process::json(&restore);
        let height = restored["height"].as_u64().unwrap();
        assert!((paid..lost).contains(&height) && restored["snapshotHeight"].as_u64() > Some(0), "{restored}");
        assert!(run(&restore).unwrap_err().contains(&format!("already has the chain up to height {height}")));
        documents.push(restart(&devnet, round));
        (0..5).for_each(|node| drop(apply(&documents[round - 1].0, &devnet.config(node)).unwrap()));
    }

    let genesis_file = devnet.path("genesis.json");
    run(&["verify", "--data-dir", &devnet.path("f0"), "--genesis", &genesis_file]).unwrap();
    verify(&documents, &["--from", "snapshot"]).unwrap();
    assert!(verify(&documents[..1], &[]).unwrap_err().contains(&documents[1].1));
    // A height that only the unknown restart leads to is not a request for less.
    let refusal = verify(&documents[..1], &["--until", "1000000"]).unwrap_err();
    let known = refusal.split_once("pass --until ").unwrap().1.split(' ').next().unwrap();
    verify(&documents[..1], &["--until", known]).unwrap();
    // The full history has every receipt, across both restarts.
    let (data, config) = (devnet.path("f0"), devnet.config(WRITER));
    run(&["reset-database", "--data-dir", &data]).unwrap();
    run(&["backup", "restore", &url, "--config", &config, "--from", "genesis"]).unwrap();
    assert_eq!(process::json(&["verify", "--data-dir", &data, "--genesis", &genesis_file])["oldestHeight"], 0);
    devnet.run(WRITER);
    devnet.wait_height(WRITER, 1);
    for receipt in &receipts {
        let served = devnet.json(WRITER, &format!("/v1/transactions/{}", receipt["id"].as_str().unwrap())).unwrap();
        assert_eq!((&served["height"], &served["index"]), (&receipt["height"], &receipt["index"]));
    }

    let bundle = devnet.path("bundle");
    let trusted = documents.iter().flat_map(|(_, hash)| ["--restart-hash", hash]);
    let fetch = ["backup", "fetch", &url, "--genesis-hash", &genesis, "--out", &bundle].into_iter().chain(trusted);
    let fetched = process::json(&fetch.collect::<Vec<_>>());
    assert_eq!(fetched["files"], serde_json::json!(["genesis.json", "restart-1.json", "restart-2.json", "owners.age"]));
    assert_eq!(fetched["height"].as_u64(), devnet.height(WRITER));
    assert_eq!(fs::read(format!("{bundle}/genesis.json")).unwrap(), fs::read(genesis_file).unwrap());
}

#[test]
fn a_backup_and_its_restores_cross_an_epoch_that_ends_early() {
    const ERA_BLOCKS: u64 = 128;
    const RESTORED: usize = 5;
    let mut devnet = Devnet::with_full_nodes_and(5, 1, &["--accounts", "50", "--epoch-blocks", "128"]);
    let url = format!("file://{}", devnet.path("bucket"));
    let genesis = devnet.genesis().hash.to_string();
    let writer = Process::logged(devnet.node(0).args(["--backup", &url]), devnet.log_file(0));
    (1..5).for_each(|node| devnet.run(node));
    let _traffic = load(&devnet, "100");
    let snapshot_height = wait_for_count("a snapshot", 1, || devnet.count(0, "bizra_backup_snapshot_height"));

    // At least one of the change's two cut-offs is early.
    submit(&devnet, "v4/owner.key", &["validator", "deactivate"]);
    let set = |epoch: u64| devnet.json(0, &format!("/v1/validator-sets/{epoch}")).filter(|set| set["cutoff"].is_u64());
    let cutoff = |set: &Value| set["cutoff"].as_u64().unwrap();
    let after_early = wait("an early cut-off", || (1..).map_while(set).find(|set| cutoff(set) % ERA_BLOCKS != 0));
    let next_era = cutoff(&after_early).next_multiple_of(ERA_BLOCKS);
    let height = wait_for_count("the backup", next_era, || devnet.count(0, "bizra_backup_height"));
    assert_eq!(devnet.count(0, "bizra_backup_earliest_height"), Some(1));

    let epoch = after_early["epoch"].as_u64().unwrap();
    let directory = devnet.path(&format!("bucket/{genesis}/blocks/{genesis}/{epoch:020}"));
    let first_object = fs::read_dir(directory).unwrap().map(|object| object.unwrap().file_name()).min().unwrap();
    let first_block: u64 = first_object.to_str().unwrap().split('-').next().unwrap().parse().unwrap();
    let until = first_block + 8;
    for (from, base) in [("snapshot", snapshot_height), ("genesis", 0)] {
        let verify = ["backup", "verify", &url, "--genesis-hash", &genesis, "--from", from];
        let whole = process::json(&verify);
        assert!(whole["height"].as_u64() >= Some(height) && whole["snapshotHeight"] == base, "{whole}");
        let part = process::json(&[&verify[..], &["--until", &until.to_string()]].concat());
        assert!(part["height"].as_u64() <= Some(until) && part["epoch"] == epoch, "{part}");
    }

    // A node that was restored into the short epoch follows the chain from there.
    run(&["reset-database", "--data-dir", &devnet.path("f0")]).unwrap();
    process::json(&["backup", "restore", &url, "--config", &devnet.config(RESTORED), "--until", &until.to_string()]);
    devnet.run(RESTORED);
    devnet.wait_height(RESTORED, height);
    writer.stop();
}

#[test]
fn a_prefix_with_another_chain_of_the_same_id_is_left_unchanged() {
    let devnets = [(); 2].map(|()| Devnet::make(1, &[]));
    let url = format!("file://{}", devnets[0].path("bucket"));
    let start = |devnet: &Devnet| Process::logged(devnet.node(0).args(["--backup", &url]), devnet.log_file(0));
    let first = start(&devnets[0]);
    wait("the first backup", || devnets[0].log(0).contains("writing the backup").then_some(()));
    first.stop();
    let _second = start(&devnets[1]);
    wait("the refusal", || devnets[1].log(0).contains("holds the backup of another chain devnet").then_some(()));
    devnets[1].wait_height(0, devnets[1].wait_height(0, 1) + 2);
    assert_eq!(fs::read_dir(devnets[0].path("bucket")).unwrap().count(), 1);
    let [own, other] = devnets.each_ref().map(|devnet| devnet.genesis().hash.to_string());
    let error = run(&["backup", "verify", &url, "--genesis-hash", &other]).unwrap_err();
    assert!(error.contains(&format!("it holds only {own}")), "{error}");
}

#[test]
#[ignore = "kills nodes 200 times; make test-all runs it"]
fn two_writers_that_are_killed_200_times_leave_no_gap() {
    let mut devnet = Devnet::with_full_nodes_and(1, 2, &["--accounts", "50", "--epoch-blocks", "32"]);
    let url = format!("file://{}", devnet.path("bucket"));
    devnet.run(0);
    devnet.wait_ready(0);
    let _traffic = Process::quiet(&mut devnet.load(1, &["--duration", "3600", "--rate", "100", "--accounts", "50"]));
    let start = |node| Process::quiet(devnet.node(node).args(["--backup", &url]));
    let backed_up = |node, height| wait_for_count("the backup", height, || devnet.count(node, "bizra_backup_height"));
    std::thread::scope(|scope| {
        for node in [1, 2] {
            scope.spawn(move || {
                let mut random = Random::new(node as u64);
                for _ in 0..100 {
                    let _writer = start(node);
                    backed_up(node, 1);
                    // An epoch, and so an object, takes less than a second.
                    std::thread::sleep(random.milliseconds(0, 1_000));
                }
            });
        }
    });
    let _writer = start(1);
    let height = backed_up(1, devnet.height(0).unwrap());
    for from in ["genesis", "snapshot"] {
        let genesis = devnet.genesis().hash.to_string();
        let verified = process::json(&["backup", "verify", &url, "--genesis-hash", &genesis, "--from", from]);
        assert!(verified["height"].as_u64() >= Some(height), "{verified}");
    }
}

/// Each outage lasts for more blocks than the nodes retain. `BIZRA_OUTAGE_BLOCKS=11000` takes about five minutes.
#[test]
#[ignore = "needs SeaweedFS; make test-all runs it"]
fn the_backup_has_no_gap_after_wrong_credentials_and_outages_of_the_bucket_and_of_its_node() {
    let blocks = std::env::var("BIZRA_OUTAGE_BLOCKS").map_or(600, |blocks| blocks.parse().unwrap());
    let arguments = ["--full-nodes", "1", "--accounts", "50", "--epoch-blocks", "32"];
    let mut devnet = Devnet::in_folder(folder_with_free_space(), 4, &arguments);
    for (node, name) in NODES.into_iter().enumerate() {
        let mut configuration = devnet.configuration(node);
        (configuration.retention.archive, configuration.retention.blocks) = (false, 256);
        // Any other node would skip the outage with a snapshot.
        configuration.sync.snapshot_behind_blocks = 64;
        fs::write(devnet.configuration_file(node), toml::to_string(&configuration).unwrap()).unwrap();
        fs::write(devnet.path(&format!("{name}/backups")), if node == WRITER { "" } else { "f0" }).unwrap();
    }
    let (mut s3, url) = (S3::start_at(Ipv4Addr::LOCALHOST), format!("{BUCKET}/prod"));
    let settings = s3.write_settings("writer", "wrong");
    let start_writer = |devnet: &Devnet| {
        let mut node = writer(devnet, &url);
        node.env("BIZRA_BUCKET_SETTINGS", &settings);
        start(devnet, node)
    };
    (0..4).for_each(|node| devnet.run(node));
    let backup = start_writer(&devnet);
    (0..4).for_each(|node| devnet.wait_ready(node));
    let _traffic = load(&devnet, "1000");
    wait("the cause", || devnet.log(WRITER).contains("SignatureDoesNotMatch").then_some(()));
    s3.write_settings("writer", "writer");
    let before = wait_backed_up(&devnet, "height", 1);

    let wait_out = |before: u64| {
        let (began, height) = (std::time::Instant::now(), devnet.wait_height(0, before + blocks));
        println!("the outage lasted {:?}; {} transactions so far", began.elapsed(), devnet.wait_executed(0, 1));
        height
    };
    s3.kill();
    let height = wait_out(before);
    let resumed = std::time::Instant::now();
    s3.resume();
    let before = wait_backed_up(&devnet, "height", height);
    println!("caught up {:?} after the bucket's server was started", resumed.elapsed());
    drop(backup);
    let height = wait_out(before);
    let (resumed, _backup) = (std::time::Instant::now(), start_writer(&devnet));
    wait_backed_up(&devnet, "height", height);
    println!("caught up {:?} after the node returned", resumed.elapsed());
    println!("seconds without a block: {:?}", devnet.count(0, "bizra_consensus_stalled_seconds_total"));
    wait_for_count("the pruned height", blocks, || devnet.count(WRITER, "bizra_oldest_height"));

    let mut verify = command(&["backup", "verify", &url, "--from", "genesis", "-o", "json", "--genesis-hash"]);
    let output = verify.arg(devnet.genesis().hash.to_string()).envs(s3.settings("reader", "reader")).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let verified: Value = serde_json::from_slice(&output.stdout).unwrap();
    println!("{verified}");
    assert!(verified["height"].as_u64() >= Some(height), "{verified}");
}
