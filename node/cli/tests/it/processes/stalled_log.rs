//! A node whose log nobody reads keeps applying payments, and still exits.

use std::fs::{File, OpenOptions};
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::process::Command;

use bizra_proto::exit::ExitReason;
use bizra_test_support::wait;
use rustix::fs::{CWD, Mode, OFlags, mkfifoat};

use crate::common::devnet::Devnet;
use crate::common::process::command;

const ERA_BLOCKS: u64 = 32;

/// Creates a named pipe that is full, and stays open as long as the result does.
fn full_pipe(path: &str) -> File {
    mkfifoat(CWD, path, Mode::RWXU).unwrap();
    let flags = OFlags::NONBLOCK.bits().cast_signed();
    let mut pipe = OpenOptions::new().read(true).write(true).custom_flags(flags).open(path).unwrap();
    while pipe.write(b"\n").is_ok() {}
    pipe
}

/// The node's program, with both output streams redirected.
fn writing_to(path: &str) -> Command {
    let mut shell = Command::new("sh");
    shell.args(["-c", r#"exec "$@" >"$0" 2>&1"#, path]).arg(command(&[]).get_program());
    shell
}

#[test]
fn a_stalled_log_reader_stops_neither_payments_nor_the_exit() {
    let mut devnet = Devnet::make(1, &["--epoch-blocks", &ERA_BLOCKS.to_string()]);
    let path = devnet.path("pipe");
    let _pipe = full_pipe(&path);

    // Each snapshot is logged, and ordering pauses two eras after a missing one.
    devnet.run_with(0, &mut writing_to(&path));
    devnet.load_until_height(1, devnet.wait_height(0, 1) + 4 * ERA_BLOCKS);
    assert_eq!(devnet.count(0, "bizra_log_lines_dropped_total"), Some(0));
    devnet.stop(0);

    std::fs::write(devnet.configuration_file(0), "not TOML").unwrap();
    devnet.run_with(0, &mut writing_to(&path));
    let code = wait("the exit with an error", || devnet.exit_code(0));
    assert_eq!(code, i32::from(ExitReason::InvalidConfiguration.code()));
}
