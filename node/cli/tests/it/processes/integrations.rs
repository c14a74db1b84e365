//! Tests that an optional integration never stops a node, and that the node's TLS client accepts a private CA.

use std::io::Read as _;
use std::net::TcpListener;
use std::process::Command;

use bizra_test_support::RECIPIENT;
use bizra_test_support::certificates::PrivateCa;
use bizra_test_support::{HANG_TIMEOUT, wait};
use rustls::{ServerConnection, StreamOwned};

use crate::common::devnet::Devnet;
use crate::common::process::{Process, command};

/// The command of a node whose system has no CA certificates.
fn node_without_system_cas(devnet: &Devnet) -> Command {
    let mut node = devnet.node(0);
    node.env("SSL_CERT_FILE", devnet.path("missing")).env("SSL_CERT_DIR", devnet.path("missing"));
    node
}

#[test]
fn a_node_runs_without_a_collector_or_a_read_model_that_it_cannot_use() {
    let devnet = Devnet::make(1, &[]);
    let mut node = node_without_system_cas(&devnet);
    node.env("BIZRA_TRACES", "https://localhost:1").env("BIZRA_HISTORY", "not a URL");
    let _node = Process::logged(&mut node, devnet.log_file(0));
    devnet.wait_ready(0);
    let log = devnet.log(0);
    assert!(log.contains("tracing is disabled") && log.contains("install them, or set BIZRA_CA"), "{log}");
    assert!(log.contains("account history is disabled"), "{log}");
}

#[test]
fn traces_are_sent_to_a_collector_with_a_private_ca() {
    let (devnet, ca) = (Devnet::make(1, &[]), PrivateCa::default());
    let mut tls = ca.issue("localhost").server_config();
    tls.alpn_protocols = vec![b"h2".into()];
    let tls = std::sync::Arc::new(tls);
    // The operator passes the certificate itself, and a user passes its path.
    for setting in [std::fs::read_to_string(ca.file()).unwrap(), ca.file().display().to_string()] {
        let collector = TcpListener::bind("127.0.0.1:0").unwrap();
        collector.set_nonblocking(true).unwrap();
        let url = format!("https://localhost:{}", collector.local_addr().unwrap().port());
        let _node = Process::quiet(node_without_system_cas(&devnet).env("BIZRA_TRACES", url).env("BIZRA_CA", setting));
        // Only one block in a hundred has spans, unless it has a traced transaction.
        devnet.wait_ready(0);
        let mut pay =
            command(&["tx", "send", "--key", &devnet.path("account.key"), "--node", &devnet.url(0), "--wait"]);
        pay.args(["--to", RECIPIENT, "--amount", "1"]);
        pay.env("TRACEPARENT", format!("00-{}-{}-01", "ab".repeat(16), "cd".repeat(8)));
        assert!(pay.output().unwrap().status.success());
        let (stream, _) = wait("the node to connect", || collector.accept().ok());
        stream.set_read_timeout(Some(HANG_TIMEOUT)).unwrap();
        let mut preface = [0; 14];
        StreamOwned::new(ServerConnection::new(tls.clone()).unwrap(), stream).read_exact(&mut preface).unwrap();
        assert_eq!(&preface, b"PRI * HTTP/2.0");
    }
}
