//! A node that finds damage in an old block stops, whoever reads the block, and keeps its data. An unreadable sector is
//! damage too, but other failed reads are only counted.

use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::process::Command;

use bizra_proto::exit::ExitReason;
use bizra_test_support::wait;
use rustix::io::Errno;

use super::history::configure;
use crate::common::devnet::Devnet;
use crate::common::process::{command, run};

const VALIDATOR: usize = 0;
const ARCHIVE: usize = 1;
const NEW_ARCHIVE: usize = 2;

/// A new node requests blocks only if it is more than eight blocks behind.
const HEIGHT_MIN: u64 = 16;

const SEGMENT: &str = "f0/database/000001.bodies";

const RECORD: &str = "f0/database/FOUND-CORRUPT";

/// Returns a stopped devnet in which the archive has a segment file, and the archive's height.
fn devnet_with_history() -> (Devnet, u64) {
    let mut devnet = Devnet::with_full_nodes(1, 2);
    for archive in [ARCHIVE, NEW_ARCHIVE] {
        configure(&devnet, archive, |node| node.sync.snapshot = false);
    }
    devnet.run(VALIDATOR);
    devnet.run(ARCHIVE);
    devnet.wait_ready(ARCHIVE);

    // Only the bodies of a busy chain go to a segment file.
    let load = ["--count", "3000", "--rate", "2000", "--accounts", "20", "--memo-bytes", "512", "--require-all"];
    assert!(devnet.load(1, &load).output().unwrap().status.success());
    let height = devnet.wait_height(ARCHIVE, HEIGHT_MIN.max(devnet.wait_height(VALIDATOR, 1) + 2));
    devnet.stop(ARCHIVE);
    devnet.stop(VALIDATOR);
    (devnet, height)
}

/// Like [`devnet_with_history`], with damage to the archive's first bodies.
fn damaged_devnet() -> (Devnet, u64) {
    let (devnet, height) = devnet_with_history();
    let segment = File::options().write(true).open(devnet.path(SEGMENT)).unwrap();
    let damage = vec![b'X'; segment.metadata().unwrap().len() as usize / 3];
    segment.write_all_at(&damage, 0).unwrap();
    (devnet, height)
}

fn start_archive(devnet: &mut Devnet) {
    devnet.run(ARCHIVE);
    devnet.wait_height(ARCHIVE, 1);
}

fn assert_stops_as_corrupt(devnet: &mut Devnet, case: &str) {
    let code = wait(&format!("the exit after {case}"), || devnet.exit_code(ARCHIVE));
    assert_eq!(code, i32::from(ExitReason::DatabaseCorrupt.code()), "{case}");
}

fn read_rest_events(devnet: &mut Devnet, _height: u64) {
    devnet.get(ARCHIVE, "/v1/events?from=1:0&follow=false");
}

fn read_grpc_events(devnet: &mut Devnet, _height: u64) {
    run(&["events", "--from", "1", "--node", &devnet.url(ARCHIVE)]).unwrap_err();
}

fn read_explorer(devnet: &mut Devnet, height: u64) {
    for block in 1..=height {
        devnet.get(ARCHIVE, &format!("/explorer/blocks/{block}"));
    }
}

fn read_as_peer(devnet: &mut Devnet, _height: u64) {
    // Without the validator, only the height of an upstream peer shows the new node that it is behind.
    configure(devnet, NEW_ARCHIVE, |node| node.peers.iter_mut().for_each(|peer| peer.upstream = peer.name == "f0"));
    devnet.run(NEW_ARCHIVE);
}

#[test]
fn damage_stops_an_archive_for_every_reader_and_it_restarts_only_as_another_kind_of_node() {
    type Reader = fn(&mut Devnet, u64);
    let (mut devnet, height) = damaged_devnet();
    let bodies = fs::read(devnet.path(SEGMENT)).unwrap();
    let record = devnet.path(RECORD);

    let readers: [(&str, Reader); 4] = [
        ("a REST subscription", read_rest_events),
        ("a gRPC subscription", read_grpc_events),
        ("the explorer's pages", read_explorer),
        ("a peer's request", read_as_peer),
    ];
    for (name, read) in readers {
        let _ = fs::remove_file(&record);
        start_archive(&mut devnet);
        read(&mut devnet, height);
        assert_stops_as_corrupt(&mut devnet, name);
        assert!(fs::read_to_string(&record).unwrap().contains("does not match its checksum"), "{name}");
    }
    devnet.kill(NEW_ARCHIVE);

    devnet.run(ARCHIVE);
    assert_stops_as_corrupt(&mut devnet, "a restart");

    configure(&devnet, ARCHIVE, |node| node.sync.snapshot = true);
    start_archive(&mut devnet);
    assert_eq!(devnet.get(ARCHIVE, "/v1/blocks/1").unwrap().0, 200);
    assert!(fs::read(devnet.path(SEGMENT)).unwrap() == bodies, "no data is deleted");
}

/// Makes the archive's reads fail.
struct FailingReads {
    library: String,
    plan: String,
}

impl FailingReads {
    fn new(devnet: &Devnet) -> Self {
        let library = devnet.path("failing_reads.so");
        let source = "tests/it/processes/failing_reads.c";
        let compiled = Command::new("cc").args(["-std=gnu23", "-shared", "-fPIC", "-o", &library, source]).status();
        assert!(compiled.unwrap().success());
        Self { library, plan: devnet.path("failing_reads") }
    }

    fn run_archive(&self, devnet: &mut Devnet) {
        let _ = fs::remove_file(devnet.path(RECORD));
        devnet.run_with(ARCHIVE, command(&[]).env("LD_PRELOAD", &self.library).env("FAILING_PLAN", &self.plan));
    }

    fn begin(&self, extension: &str, errno: Errno, reads: u32) {
        fs::write(&self.plan, format!("{extension} {} {reads}", errno.raw_os_error())).unwrap();
    }

    fn end(&self) {
        fs::remove_file(&self.plan).unwrap();
    }
}

#[test]
fn a_read_error_is_damage_only_if_the_disk_reports_it_twice() {
    let (mut devnet, height) = devnet_with_history();
    let failing = FailingReads::new(&devnet);
    let assert_is_unreadable = |devnet: &mut Devnet, extension: &str| {
        assert_stops_as_corrupt(devnet, extension);
        let record = fs::read_to_string(devnet.path(RECORD)).unwrap();
        assert!(record.contains("unreadable") && record.contains(extension), "{record}");
        failing.end();
    };

    for (errno, reads) in [(Errno::IO, 1), (Errno::NOMEM, u32::MAX)] {
        failing.run_archive(&mut devnet);
        devnet.wait_height(ARCHIVE, 1);
        failing.begin(".bodies", errno, reads);

        let statuses = (1..=height).map(|block| devnet.get(ARCHIVE, &format!("/explorer/blocks/{block}")).unwrap().0);
        let failures = statuses.filter(|status| *status == 503).count() as u64;
        assert!(failures > 0, "{errno}");
        assert_eq!(devnet.count(ARCHIVE, "bizra_storage_read_failures_total"), Some(failures), "{errno}");
        failing.end();
        devnet.stop(ARCHIVE);
    }

    for (extension, errno) in [(".bodies", Errno::IO), (".sst", Errno::IO), (".sst", Errno::BADMSG)] {
        failing.run_archive(&mut devnet);
        devnet.wait_height(ARCHIVE, 1);
        failing.begin(extension, errno, u32::MAX);
        read_rest_events(&mut devnet, height);
        assert_is_unreadable(&mut devnet, extension);
    }

    // Opening the database reads these files.
    for extension in [".sst", ".log"] {
        failing.begin(extension, Errno::IO, u32::MAX);
        failing.run_archive(&mut devnet);
        assert_is_unreadable(&mut devnet, extension);
    }
}
