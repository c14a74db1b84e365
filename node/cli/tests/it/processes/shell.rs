//! Tests the commands as they are used in a shell: output is truncated, redirected or parsed, and input files come from
//! editors.

use std::fs;
use std::process::Stdio;

use bizra_proto::exit::{ExitReason, Termination};

use crate::common::devnet::Devnet;
use crate::common::process::{command, run};

/// Runs a command with a closed standard output, as after `| head -1`, and asserts that it succeeds silently.
fn run_with_closed_stdout(arguments: &[&str]) {
    let mut child = command(arguments).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    drop(child.stdout.take());
    let output = child.wait_with_output().unwrap();
    let stderr = String::from_utf8(output.stderr).unwrap();
    assert!(output.status.success() && stderr.is_empty(), "{arguments:?}: {}, {stderr}", output.status);
}

#[test]
fn a_closed_stdout_is_not_an_error_and_a_genesis_is_identified_by_its_bytes() {
    let mut devnet = Devnet::make(1, &[]);
    devnet.run(0);
    devnet.wait_height(0, 2);
    let (node, genesis, tidied) = (devnet.url(0), devnet.path("genesis.json"), devnet.path("tidied.json"));
    for arguments in [
        &["--help"][..],
        &["completions", "bash"],
        &["load", "accounts"],
        &["blocks", "--node", &node],
        &["events", "--from", "1", "--follow", "--node", &node],
    ] {
        run_with_closed_stdout(arguments);
    }

    let document: serde_json::Value = serde_json::from_slice(&fs::read(&genesis).unwrap()).unwrap();
    fs::write(&tidied, document.to_string()).unwrap();
    run(&["light", "--genesis", &genesis, "--node", &node]).unwrap();
    let error = run(&["light", "--genesis", &tidied, "--node", &node]).unwrap_err();
    assert!(error.contains("exact bytes"), "{error}");

    devnet.stop(0);
    let output = command(&["verify", "--data-dir", &devnet.path("v0"), "--genesis", &tidied]).output().unwrap();
    let wrong = Some(i32::from(ExitReason::WrongGenesis.code()));
    assert!(output.status.code() == wrong && output.stdout.is_empty(), "{output:?}");
    fs::rename(&tidied, &genesis).unwrap();
    let log = devnet.path("termination");
    let output = devnet.node(0).env("BIZRA_TERMINATION_LOG", &log).output().unwrap();
    let termination: Termination = serde_json::from_slice(&fs::read(log).unwrap()).unwrap();
    assert!(output.status.code() == wrong && termination.message.contains("exact bytes"), "{termination:?}");
}

#[test]
fn a_key_report_redirected_as_utf16_can_be_used_in_a_genesis() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name).to_str().unwrap().to_owned();
    let (data, report, genesis) = (path("data"), path("v0.json"), path("genesis.json"));
    let made =
        run(&["init-key", "--data-dir", &data, "--chain-id", "c", "--node-name", "v0", "--volume-id", "u"]).unwrap();
    let utf16 = format!("\u{feff}{made}").encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>();
    fs::write(&report, utf16).unwrap();
    let validator = format!("{report}:1");
    let arguments = ["genesis", "--chain-id", "c", "--validator", &validator, "--out", &genesis, "-o", "json"];
    let document: serde_json::Value = serde_json::from_str(&run(&arguments).unwrap()).unwrap();
    assert_eq!(document["file"], genesis.as_str());
}

#[test]
fn an_init_container_logs_its_result_as_json_and_a_shell_gets_text() {
    let devnet = Devnet::make(1, &[]);
    let reset = ["reset-database", "--data-dir", &devnet.path("v0"), "--order", "first"];
    let output = command(&reset).env("BIZRA_LOG", "info").env("BIZRA_LOG_RESULT", "true").output().unwrap();
    assert!(output.status.success() && output.stdout.is_empty(), "{output:?}");
    let log = String::from_utf8(output.stderr).unwrap();
    let record: serde_json::Value = serde_json::from_str(log.lines().last().unwrap()).unwrap();
    assert!(record["message"].as_str().unwrap().contains("`signer/` is untouched"), "{record}");
    assert!(run(&reset).unwrap().starts_with("a reset with this --order has already run"));
}
