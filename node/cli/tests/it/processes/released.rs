//! Opens the data of released versions with the current version. `node/core/tests/released/make.sh` records it, and
//! `features.sh` and `stores.sh` beside it describe the files. `rules.sh` records the chains `protocol-*`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use bizra_node::configuration::PeeringConfiguration;
use bizra_node::snapshot::SnapshotStore;
use bizra_simplex::Protocol;
use bizra_test_support::devnet::{self, Launcher, Service};
use bizra_test_support::{HANG_TIMEOUT, repository};
use rocksdb::{DB, IteratorMode, Options};
use serde_json::{Map, Value};
use tempfile::TempDir;

use crate::common::devnet::Devnet;
use crate::common::process;
use crate::common::waiting::wait;

/// The releases with assets, account keys, backups, peering and SDKs.
pub(super) const WITH_ASSETS: [&str; 3] = ["b9989e2c", "d0957b77", "8b004527"];
/// The releases with capacity votes, wallet stores and payouts.
pub(super) const WITH_STORES: [&str; 2] = ["d0957b77", "8b004527"];

fn released(commit: &str, extension: &str) -> PathBuf {
    repository().join(format!("node/core/tests/released/{commit}.{extension}"))
}

/// Returns true if `now` contains everything in `before`. Later versions may add fields.
fn is_superset(now: &Value, before: &Value) -> bool {
    match (now, before) {
        (Value::Object(now), Value::Object(before)) => {
            before.iter().all(|(name, before)| now.get(name).is_some_and(|now| is_superset(now, before)))
        }
        (Value::Array(now), Value::Array(before)) => {
            now.len() == before.len() && now.iter().zip(before).all(|(now, before)| is_superset(now, before))
        }
        _ => now == before,
    }
}

fn assert_as_recorded(now: &Value, file: impl AsRef<Path>) {
    let before: Value = serde_json::from_slice(&fs::read(file).unwrap()).unwrap();
    assert!(is_superset(now, &before), "{now}\nbefore: {before}");
}

/// Returns the recorded responses by path.
fn responses(commit: &str) -> Map<String, Value> {
    serde_json::from_slice(&fs::read(released(commit, "json")).unwrap()).unwrap()
}

fn assert_same_responses(devnet: &devnet::Devnet, commit: &str) {
    for (path, before) in &responses(commit) {
        let now = devnet.json(0, path).unwrap_or_else(|| panic!("{path}: {:?}", devnet.get(0, path)));
        assert!(is_superset(&now, before), "{path}: {now}\nbefore: {before}");
    }
}

pub(super) fn start(commit: &str) -> Devnet {
    let mut devnet = Devnet::in_folder(unpack(commit), 1, &[]);
    devnet.run(0);
    devnet.wait_ready(0);
    devnet
}

fn unpack(commit: &str) -> TempDir {
    println!("the data of release {commit}");
    let folder = tempfile::tempdir().unwrap();
    let archive = released(commit, "tar.gz");
    let unpacked = Command::new("tar").arg("-xzf").arg(archive).arg("-C").arg(folder.path()).status().unwrap();
    assert!(unpacked.success());
    folder
}

#[test]
fn the_snapshots_of_every_release_are_kept_and_served() {
    for commit in ["ea1cc75", "072e8a8"].into_iter().chain(WITH_ASSETS) {
        let folder = unpack(commit);
        let path = folder.path().join("v0/snapshots");
        let names = fs::read_dir(&path).unwrap().map(|entry| entry.unwrap().file_name());
        let cutoffs: Vec<u64> = names.map(|name| name.to_str().unwrap().parse().unwrap()).collect();

        let store = SnapshotStore::open(&path).unwrap();
        assert!(!cutoffs.is_empty() && cutoffs.iter().all(|cutoff| store.chunk(*cutoff, 0).is_some()), "{commit}");
    }
}

#[test]
fn a_chain_of_format_1_verifies_gives_the_same_responses_and_continues() {
    open_and_continue("ea1cc75");
}

#[test]
fn a_chain_of_format_2_verifies_gives_the_same_responses_and_continues() {
    open_and_continue("072e8a8");
}

#[test]
fn the_recorded_chain_of_format_2_has_body_files_runs_and_protocol_version_3() {
    let folder = unpack("072e8a8");
    let path = folder.path().join("v0/database");
    assert!(fs::metadata(path.join("000001.bodies")).unwrap().len() > 0);
    let database = DB::open_cf_for_read_only(&Options::default(), &path, ["runs"], false).unwrap();
    assert!(database.iterator_cf(database.cf_handle("runs").unwrap(), IteratorMode::Start).next().is_some());
    assert!(fs::read_to_string(released("072e8a8", "json")).unwrap().contains("\"protocolVersion\":3"));
}

#[test]
fn a_chain_with_assets_and_account_keys_verifies_gives_the_same_responses_and_continues() {
    open_and_continue("b9989e2c");
}

#[test]
fn a_chain_with_a_capacity_vote_verifies_gives_the_same_responses_and_continues() {
    open_and_continue("d0957b77");
}

#[test]
fn a_chain_with_an_early_cutoff_verifies_gives_the_same_responses_and_continues() {
    let is_early = |set: &Value| set["cutoff"].as_u64().is_some_and(|cutoff| !cutoff.is_multiple_of(64));
    assert!(responses("8b004527").values().any(is_early));
    open_and_continue("8b004527");
}

#[test]
fn a_chain_with_the_rules_of_protocol_version_1_replays_to_the_same_roots() {
    replay_rules(1, &["BadNonce", "Expired", "InsufficientBalance", "NameTaken", "StaleKeyProof", "AlreadyPunished"]);
}

#[test]
fn a_chain_with_the_rules_of_protocol_version_4_replays_to_the_same_roots() {
    replay_rules(4, &["FeeRequired", "UnbondingTooShort", "AlreadyPunished"]);
}

#[test]
fn a_chain_with_the_rules_of_protocol_version_7_replays_to_the_same_roots() {
    replay_rules(7, &["FeeRequired", "UnbondingTooShort", "AlreadyPunished"]);
}

/// Checks a chain of `rules.sh`, whose receipts must include these failures.
fn replay_rules(version: u32, failures: &[&str]) {
    let name = format!("protocol-{version}");
    let recorded = responses(&name);
    for failure in failures {
        assert!(recorded.values().any(|receipt| receipt["failure"] == *failure), "the recording lacks {failure}");
    }

    let folder = unpack(&name);
    replay_and_verify(folder.path());

    // The recording has no quorum, so a full node serves its database.
    let mut devnet = Launcher::of(process::command(&[])).validators(1).create_empty(Vec::new());
    fs::copy(folder.path().join("genesis.json"), devnet.genesis_file()).unwrap();
    fs::rename(folder.path().join("v0/database"), devnet.node_folder(0).join("database")).unwrap();
    devnet.start(0);
    devnet.wait_height(0, 1);
    assert_eq!(devnet.count(0, "bizra_consensus_protocol_version"), Some(version.into()));
    assert_same_responses(&devnet, &name);
}

#[test]
fn a_voted_capacity_stays_in_effect_on_its_node_and_after_a_restore_from_a_snapshot() {
    WITH_STORES.into_iter().for_each(restore_voted_capacity);
}

fn restore_voted_capacity(commit: &str) {
    let mut devnet = start(commit);
    assert_voted_capacity(&devnet);
    devnet.stop(0);

    let url = format!("file://{}", devnet.path("backup"));
    process::run(&["reset-database", "--data-dir", &devnet.path("v0")]).unwrap();
    let restored = process::json(&["backup", "restore", &url, "--config", &devnet.config(0)]);
    assert!(restored["snapshotHeight"].as_u64() > Some(0), "{restored}");
    devnet.run(0);
    devnet.wait_height(0, 1);
    assert_voted_capacity(&devnet);
}

fn assert_voted_capacity(devnet: &Devnet) {
    assert_as_recorded(&devnet.json(0, "/v1/chain").unwrap()["capacity"], devnet.path("expected/capacity.json"));
}

#[test]
fn a_backup_verifies_from_both_points_and_restores_a_node_that_gives_the_same_responses() {
    WITH_ASSETS.into_iter().for_each(verify_and_restore_backup);
}

fn verify_and_restore_backup(commit: &str) {
    let mut devnet = Devnet::in_folder(unpack(commit), 1, &[]);
    let (url, hash) = (format!("file://{}", devnet.path("backup")), devnet.genesis().hash.to_string());
    for point in ["genesis", "snapshot"] {
        let report = process::json(&["backup", "verify", &url, "--genesis-hash", &hash, "--from", point]);
        assert_as_recorded(&report, devnet.path(&format!("expected/backup-{point}.json")));
    }
    process::run(&["backup", "fetch", &url, "--genesis-hash", &hash, "--out", &devnet.path("fetched")]).unwrap();
    for name in ["genesis.json", "owners.age"] {
        assert_eq!(fs::read(devnet.path(&format!("fetched/{name}"))).unwrap(), fs::read(devnet.path(name)).unwrap());
    }

    process::run(&["reset-database", "--data-dir", &devnet.path("v0")]).unwrap();
    process::run(&["backup", "restore", &url, "--config", &devnet.config(0), "--from", "genesis"]).unwrap();
    devnet.run(0);
    devnet.wait_height(0, 1);
    assert_same_responses(&devnet, commit);
}

#[test]
fn a_backup_is_continued_by_its_node_and_by_one_restored_from_it() {
    WITH_ASSETS.into_iter().for_each(continue_backup);
}

fn continue_backup(commit: &str) {
    let devnet = Devnet::in_folder(unpack(commit), 1, &[]);
    let (url, hash) = (format!("file://{}", devnet.path("backup")), devnet.genesis().hash.to_string());
    let writer = || process::Process::logged(devnet.node(0).args(["--backup", &url]), devnet.log_file(0));
    let wait_for_history =
        || wait("the history", || devnet.count(0, "bizra_backup_earliest_height").filter(|one| *one == 1));
    let verify =
        |from| process::json(&["backup", "verify", &url, "--genesis-hash", &hash, "--from", from])["height"].as_u64();
    let node = writer();
    wait_for_history();

    // The chain activates the latest protocol version, and two epochs end under it.
    let sponsor = devnet.path("owner.key");
    let load = ["--duration", "3600", "--rate", "100", "--accounts", "5", "--sponsor-key", &sponsor];
    let traffic = process::Process::quiet(&mut devnet.load(1, &load));
    let latest = || devnet.json(0, "/v1/validator-sets/latest");
    let activated =
        wait("the activation", || latest().filter(|set| set["protocolVersion"] == Protocol::LATEST.version().0));
    wait("three cut-offs", || {
        latest().filter(|set| set["epoch"].as_u64() > activated["epoch"].as_u64().map(|epoch| epoch + 2))
    });
    drop(traffic);
    let height = devnet.wait_height(0, 1);
    devnet.wait_height(0, height + 1);
    node.stop();
    assert!(verify("snapshot") >= Some(height) && verify("genesis") >= Some(height));

    process::run(&["reset-database", "--data-dir", &devnet.path("v0")]).unwrap();
    let restored = process::json(&["backup", "restore", &url, "--config", &devnet.config(0), "--recover"]);
    assert!(restored["snapshotHeight"].as_u64() > Some(0), "{restored}");
    let _node = writer();
    wait_for_history();
    assert!(devnet.count(0, "bizra_backup_height") >= restored["height"].as_u64());
}

#[test]
fn an_offline_receipt_verifies_with_the_genesis_its_links_or_a_validator_list() {
    WITH_ASSETS.into_iter().for_each(verify_receipt);
}

fn verify_receipt(commit: &str) {
    let folder = unpack(commit);
    let [receipt, genesis, links, validators] = ["receipt.json", "genesis.json", "links.txt", "validators.json"]
        .map(|name| folder.path().join(name).to_str().unwrap().to_owned());
    let choices: [&[&str]; 3] =
        [&["--genesis", &genesis], &["--genesis", &genesis, "--links", &links], &["--validators", &validators]];
    for trust in choices {
        let report = process::json(&[&["proof", "check", "--offline", &receipt][..], trust].concat());
        assert_as_recorded(&report, folder.path().join("expected/receipt.json"));
    }
}

#[test]
fn a_prepared_transaction_with_one_of_two_signatures_is_completed_and_applied_once() {
    WITH_ASSETS.into_iter().for_each(complete_prepared_transaction);
}

fn complete_prepared_transaction(commit: &str) {
    let devnet = start(commit);
    let [prepared, signature, key, signed] =
        ["mint.bin", "mint.sig", "second.key", "expected/mint.hex"].map(|name| devnet.path(name));
    assert_as_recorded(&process::json(&["tx", "show", &prepared]), devnet.path("expected/mint.json"));
    let attached = process::run(&["tx", "attach", &prepared, "--signature", &signature, "--key", &key]).unwrap();
    assert_eq!(attached, fs::read_to_string(&signed).unwrap());
    let (node, timeout) = (devnet.url(0), HANG_TIMEOUT.as_secs().to_string());
    for _ in 0..2 {
        process::run(&["tx", "submit", &signed, "--node", &node, "--wait", &timeout]).unwrap();
        assert_eq!(devnet.json(0, "/v1/assets/1").unwrap()["supply"], "100250");
    }
}

#[test]
fn a_node_without_seed_peers_knows_every_node_of_its_address_book() {
    WITH_ASSETS.into_iter().for_each(read_address_book);
}

fn read_address_book(commit: &str) {
    let mut devnet = Devnet::in_folder(unpack(commit), 1, &[]);
    let expected = devnet.path("expected/peers.json");
    let peers: [Value; 2] = serde_json::from_slice(&fs::read(&expected).unwrap()).unwrap();
    let mut configuration = devnet.configuration(0);
    // Without `allow_loopback`, the node does not connect to the recorded addresses.
    configuration.peering = Some(PeeringConfiguration {
        listen: ([127, 0, 0, 1], devnet.port(0, Service::Peering)).into(),
        members: peers.iter().map(|peer| peer["owner"].as_str().unwrap().to_owned()).collect(),
        ..PeeringConfiguration::default()
    });
    fs::write(devnet.configuration_file(0), toml::to_string(&configuration).unwrap()).unwrap();
    devnet.run(0);
    devnet.wait_ready(0);
    assert_as_recorded(&devnet.peers(0).unwrap()["nodes"], expected);
}

/// Executes all blocks again, and compares every receipt, event and checkpoint. Call it before a node of this version
/// writes to the data.
fn replay_and_verify(folder: &Path) {
    let [data, genesis] = ["v0", "genesis.json"].map(|name| folder.join(name).to_str().unwrap().to_owned());
    for command in ["replay", "verify"] {
        let report = process::json(&[command, "--data-dir", &data, "--genesis", &genesis]);
        assert!(report["blocks"].as_u64() > Some(96), "{command}: {report}");
        assert_eq!(report["baseHeight"], 0, "{command}: {report}");
    }
}

fn open_and_continue(commit: &str) {
    let folder = unpack(commit);
    replay_and_verify(folder.path());

    let mut devnet = Devnet::in_folder(folder, 1, &[]);
    let key = devnet.path("owner.key");
    devnet.run(0);
    devnet.wait_height(0, 1);
    assert_same_responses(&devnet, commit);

    let epoch = || devnet.json(0, "/v1/validator-sets/latest")?["epoch"].as_u64();
    let before = wait("the validator set", epoch);
    let load = ["--count", "300", "--rate", "100", "--accounts", "5", "--sponsor-key", &key, "--require-all"];
    let load = devnet.load(1, &load).output().unwrap();
    assert!(load.status.success(), "{}", String::from_utf8_lossy(&load.stderr));
    wait("the next epoch", || epoch().filter(|now| *now > before));
    devnet.stop(0);
}
