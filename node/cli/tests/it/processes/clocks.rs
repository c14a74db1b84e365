//! The validators' clocks share a wrong time (H4).

use std::fs;
use std::process::Command;

use bizra_node::util::clock::now_milliseconds;
use bizra_test_support::{wait, wait_for_count};

use crate::common::devnet::Devnet;
use crate::common::process::{command, json, run};

const DAY_SECONDS: u32 = 24 * 3_600;

/// A wall clock for node processes, which a test can set wrong and correct.
pub(super) struct WrongClock {
    library: String,
    /// The clock is wrong while this file exists.
    switch: String,
}

impl WrongClock {
    pub(super) fn new(devnet: &Devnet, offset_seconds: i64) -> Self {
        let clock = Self { library: devnet.path("wrong_clock.so"), switch: devnet.path("wrong_clock") };
        let mut compiler = Command::new("cc");
        compiler.args(["-std=gnu23", "-shared", "-fPIC", "-o", &clock.library, "tests/it/processes/wrong_clock.c"]);
        compiler.args([format!("-DOFFSET_SECONDS={offset_seconds}"), format!("-DWRONG_WHILE=\"{}\"", clock.switch)]);
        assert!(compiler.status().unwrap().success());
        clock
    }

    /// Returns the node program with this clock.
    pub(super) fn program(&self) -> Command {
        let mut program = command(&[]);
        program.env("LD_PRELOAD", &self.library);
        program
    }

    pub(super) fn go_wrong(&self) {
        fs::write(&self.switch, "").unwrap();
    }

    fn correct(&self) {
        fs::remove_file(&self.switch).unwrap();
    }
}

/// Waits for more blocks, and returns how many seconds the last one is ahead of the true time.
fn seconds_ahead_after(devnet: &Devnet, blocks: u64) -> u64 {
    let height = devnet.wait_height(0, devnet.wait_height(0, 1) + blocks);
    let block = wait("the block", || devnet.json(0, &format!("/v1/blocks/{height}")));
    block["timeMilliseconds"].as_u64().unwrap().saturating_sub(now_milliseconds()) / 1_000
}

#[test]
fn blocks_do_not_follow_a_jump_of_all_clocks() {
    let mut devnet = Devnet::make(4, &["--accounts", "5"]);
    let clock = WrongClock::new(&devnet, (30 * DAY_SECONDS).into());
    devnet.validators().for_each(|node| devnet.run_with(node, &mut clock.program()));
    devnet.validators().for_each(|node| devnet.wait_ready(node));

    clock.go_wrong();
    let jump = || devnet.count(0, "bizra_consensus_clock_jump_seconds");
    wait_for_count("the jump", (29 * DAY_SECONDS).into(), jump);
    assert!(seconds_ahead_after(&devnet, 5) < DAY_SECONDS.into());
    assert_eq!(devnet.log(0).matches("the clock has jumped ahead").count(), 1);

    clock.correct();
    wait("the correction", || jump().filter(|seconds| *seconds == 0));
    assert!(seconds_ahead_after(&devnet, 2) < DAY_SECONDS.into());
}

#[test]
fn no_monitor_takes_a_block_from_the_future_as_recent() {
    let mut devnet = Devnet::make(1, &["--accounts", "5"]);
    let clock = WrongClock::new(&devnet, (30 * DAY_SECONDS).into());
    fs::create_dir(devnet.path("bucket")).unwrap();
    let bucket = format!("file://{}", devnet.path("bucket"));

    // A validator believes the clock with which it starts.
    clock.go_wrong();
    devnet.run_with(0, clock.program().env("BIZRA_BACKUP", &bucket));
    assert!(seconds_ahead_after(&devnet, 2) > (29 * DAY_SECONDS).into());
    clock.correct();

    let ahead = || devnet.count(0, "bizra_consensus_time_ahead_seconds");
    wait_for_count("the metric", (29 * DAY_SECONDS).into(), ahead);
    assert!(devnet.log(0).contains("ahead of this clock"));
    wait("an unknown lag", || devnet.metric(0, "bizra_backup_lag_seconds").filter(|lag| lag.is_infinite()));
    devnet.wait_ready(0);
    assert!(devnet.get(0, "/explorer").unwrap().1.contains("Block time is in the future"));
    let header = json(&["light", "--node", &devnet.url(0), "--genesis", &devnet.path("genesis.json")]);
    assert_eq!(header.get("ageSeconds"), Some(&serde_json::Value::Null));

    let hash = devnet.genesis().hash.to_string();
    devnet.stop(0);
    let verify = ["backup", "verify", &bucket, "--genesis-hash", &hash];
    run(&verify).unwrap();
    let refusal = run(&[&verify[..], &["--max-age", "3600"]].concat()).unwrap_err();
    assert!(refusal.contains("ahead of this clock"), "{refusal}");
}
