//! An interrupted `make` terminates every process that it started.

use std::ffi::OsString;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use std::{fs, thread};

use bizra_script_tests::Machine;
use bizra_test_support::proc;

/// Returns the processes that have this machine's home directory in their environment.
fn running(machine: &Machine) -> Vec<String> {
    let (name, home) = (OsString::from("HOME"), machine.home().as_os_str().to_owned());
    let ours = proc::find(|process| process.environ().is_ok_and(|variables| variables.get(&name) == Some(&home)));
    ours.into_iter().map(|process| proc::command_line(process).join(" ")).collect()
}

fn wait_until(what: &str, mut holds: impl FnMut() -> bool) {
    let end = Instant::now() + Duration::from_mins(2);
    while !holds() {
        assert!(Instant::now() < end, "timed out: {what}");
        thread::sleep(Duration::from_millis(50));
    }
}

/// Starts `make test` and waits until it is in a long compilation.
fn testing(machine: &Machine) -> Child {
    let version = fs::read_to_string(machine.checkout().join("Cargo.lock")).unwrap();
    let version = version
        .split("name = \"librocksdb-sys\"\nversion = \"")
        .nth(1)
        .unwrap()
        .split(['+', '"'])
        .nth(1)
        .unwrap()
        .to_owned();
    fs::create_dir_all(
        machine.home().join(format!(".cache/bizra/native/rocksdb-{version}-{}", std::env::consts::ARCH)),
    )
    .unwrap();
    machine.install("cargo", "touch \"$HOME/compiling\"; sleep 1000").unwrap();
    machine.install("go", "[[ $1 != build ]] && echo go1.27.5 || sleep 1000").unwrap();
    // Restore SIGINT, which is ignored if the tests run in the background.
    let mut command = machine.command("exec env --default-signal=INT BIZRA_CLUSTER_SOURCE=1 make test");
    let child =
        command.process_group(0).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    wait_until("a compiler runs", || machine.home().join("compiling").exists());
    child
}

#[test]
fn ctrl_c_terminates_every_process_of_make_test() {
    let machine = Machine::complete().unwrap();
    let mut make = testing(&machine);
    // A terminal signals the whole process group.
    assert!(Command::new("kill").args(["-INT", "--", &format!("-{}", make.id())]).status().unwrap().success());
    assert!(!make.wait().unwrap().success());
    wait_until("nothing is left", || running(&machine).is_empty());
}

#[test]
fn terminating_only_make_terminates_all_its_descendants() {
    let machine = Machine::complete().unwrap();
    let mut make = testing(&machine);
    assert!(Command::new("kill").args(["-TERM", &make.id().to_string()]).status().unwrap().success());
    assert!(!make.wait().unwrap().success());
    wait_until("nothing is left", || running(&machine).is_empty());
}

/// `make` forwards SIGTERM, so a script receives it twice if the process group is terminated.
#[test]
fn a_second_signal_does_not_interrupt_the_removal_of_clusters() {
    for (target, clusters) in [("e2e", 1), ("e2e-regions", 5), ("audit-rbac", 1), ("test-dockerfile", 1)] {
        let machine = Machine::complete().unwrap();
        let replace = |path: &str, script: &str| {
            fs::write(machine.checkout().join(path), format!("#!/bin/bash\n{script}\n")).unwrap();
        };
        for name in ["build", "install", "packages", "setup", "step"] {
            replace(&format!("scripts/{name}.sh"), "");
        }
        replace("tests/cargo-test.sh", "");
        for path in ["tests/with.sh", "scripts/demo.sh"] {
            replace(path, "kill -TERM 0");
        }
        let cluster = r#"case $1 in
            up) touch "$HOME/up" ;;
            status) [[ -f $HOME/up ]] ;;
            down) kill -TERM 0; echo removed >>"$HOME/removed" ;;
        esac"#;
        replace("scripts/cluster.sh", cluster);

        let mut make = machine.command(&format!("BIZRA_CLUSTER_BIN=. BIZRA_IMAGE_ARCHIVE=Makefile make {target}"));
        let output = make.process_group(0).output().unwrap();
        let removed = fs::read_to_string(machine.home().join("removed")).unwrap_or_default();
        assert_eq!(removed.lines().count(), clusters, "{target}: {output:?}");
        assert!(!output.status.success());
    }
}
