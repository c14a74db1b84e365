//! Tests the REST port behind nginx with its default settings, which buffer responses.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;
use std::process::Command;

use bizra_test_gateway::{Settings, Stack};
use bizra_test_support::{HANG_TIMEOUT, Process, RECIPIENT, free_port, named, wait};
use serde_json::json;

#[test]
#[ignore = "needs nginx; make test-all runs it"]
fn a_single_event_passes_through_nginx() {
    let node = named("BIZRA_NODE_BINARY");
    let stack = Stack::start(&node, &Settings { gateway: json!({}), gateways: 0, full_nodes: 1, devnet: &[] });
    let (folder, port) = (tempfile::tempdir().unwrap(), free_port());
    let paths = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(|kind| format!("{kind}_temp_path {kind};"));
    let server = format!("listen 127.0.0.1:{port}; location / {{ proxy_pass http://{}; }}", stack.full_node(0));
    let http = format!("access_log off; {} server {{ {server} }}", paths.concat());
    let settings = format!("daemon off; master_process off; pid nginx.pid; events {{}} http {{ {http} }}");
    std::fs::write(folder.path().join("nginx.conf"), settings).unwrap();
    let mut nginx = Command::new(named("BIZRA_NGINX"));
    nginx.args(["-e", "stderr", "-c", "nginx.conf", "-p"]).arg(folder.path());
    let _nginx = Process::start(&nginx, &folder.path().join("nginx.log"));

    let mut stream = wait("nginx", || TcpStream::connect(("127.0.0.1", port)).ok());
    stream.set_read_timeout(Some(HANG_TIMEOUT)).unwrap();
    stream.write_all(b"GET /v1/events?types=Transferred HTTP/1.1\r\nHost: x\r\n\r\n").unwrap();
    let mut lines = BufReader::new(stream).lines().map(Result::unwrap);
    assert!(lines.any(|line| line.starts_with("id:")), "the stream did not open");
    let mut payment = Command::new(node);
    payment.args(["tx", "send", "--amount", "250", "--to", RECIPIENT, "--node", &stack.grpc().0[0], "--key"]);
    assert!(payment.arg(stack.devnet().join("account.key")).output().unwrap().status.success());
    assert!(lines.any(|line| line == "event: Transferred"), "the stream ended");
}
