//! Opens data directories written by released versions with the current version. `tests/released/make.sh` records a new
//! one.

use std::fs;
use std::process::Command;

use rocksdb::{DB, IteratorMode, Options};
use serde_json::{Map, Value};
use tempfile::TempDir;

use crate::common::devnet::Devnet;
use crate::common::process;
use crate::common::waiting::wait;

/// Relative to the package directory, where Cargo runs tests.
const RELEASED: &str = "tests/released";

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

fn unpack(commit: &str) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    let archive = format!("{RELEASED}/{commit}.tar.gz");
    let unpacked = Command::new("tar").args(["-xzf", &archive, "-C"]).arg(folder.path()).status().unwrap();
    assert!(unpacked.success());
    folder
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
    assert!(fs::read_to_string(format!("{RELEASED}/072e8a8.json")).unwrap().contains("\"protocolVersion\":3"));
}

fn open_and_continue(commit: &str) {
    let folder = unpack(commit);
    let path = |name: &str| folder.path().join(name).to_str().unwrap().to_owned();
    let (data, genesis, key) = (path("v0"), path("genesis.json"), path("owner.key"));
    // Check the data before a node of this version writes to it.
    for command in ["replay", "verify"] {
        let report = process::json(&[command, "--data-dir", &data, "--genesis", &genesis]);
        assert!(report["blocks"].as_u64() > Some(96), "{command}: {report}");
    }

    let mut devnet = Devnet::in_folder(folder, 1, &[]);
    devnet.run(0);
    devnet.wait_height(0, 1);
    let answers = fs::read_to_string(format!("{RELEASED}/{commit}.json")).unwrap();
    let answers: Map<String, Value> = serde_json::from_str(&answers).unwrap();
    for (path, before) in &answers {
        let now = devnet.json(0, path).unwrap();
        assert!(is_superset(&now, before), "{path}: {now}\nbefore: {before}");
    }

    let epoch = || devnet.json(0, "/v1/validator-sets/latest")?["epoch"].as_u64();
    let before = wait("the validator set", epoch);
    let load = ["--count", "300", "--rate", "100", "--accounts", "5", "--sponsor-key", &key, "--require-all"];
    let load = devnet.load(1, &load).output().unwrap();
    assert!(load.status.success(), "{}", String::from_utf8_lossy(&load.stderr));
    wait("the next epoch", || epoch().filter(|now| *now > before));
    devnet.stop(0);
}
