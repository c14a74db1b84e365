//! `devnet` beside another devnet that is running.

use std::fs;
use std::path::Path;
use std::process::Output;

use bizra_test_support::devnet::{Devnet, Launcher, Service};
use bizra_test_support::hundred_ports;

use crate::common::process::command;

fn running_devnet() -> Devnet {
    Launcher::of(command(&[])).validators(1).args(["--accounts=1"]).start()
}

/// Returns the error of a devnet that must fail before it reports anything.
fn failure(folder: &Path, base_port: u16) -> String {
    let mut devnet = command(&["devnet", "--validators=1", "--accounts=1", "--duration=1"]);
    devnet.arg(format!("--base-port={base_port}")).arg("--dir").arg(folder);
    let Output { status, stdout, stderr } = devnet.output().unwrap();
    assert_eq!((status.code(), String::from_utf8(stdout).unwrap().as_str()), (Some(1), ""));
    String::from_utf8(stderr).unwrap()
}

#[test]
fn a_devnet_does_not_report_the_nodes_of_another_devnet_on_its_ports() {
    let other = running_devnet();
    let port = other.port(0, Service::Peers);
    let error = failure(&other.scratch().join("second"), port);
    assert!(error.contains(&port.to_string()) && error.contains("--base-port"), "{error}");
}

#[test]
fn a_devnet_does_not_rewrite_the_files_of_a_running_devnet() {
    let (other, (port, _reserved)) = (running_devnet(), hundred_ports());
    let files = || ["v0/node.toml", "certificates/ca.crt"].map(|name| fs::read(other.folder().join(name)).unwrap());
    let before = files();
    let error = failure(other.folder(), port);
    assert!(files() == before, "the configuration or the CA was replaced");
    assert!(error.contains("--dir"), "{error}");
}
