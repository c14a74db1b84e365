//! Each SDK makes 1,000 concurrent payments through the gateway, while responses are dropped, a node is killed and the
//! client is restarted. The chain's events must then show each payment exactly once.

use std::collections::BTreeSet;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use bizra_client::{Address, Client, Signer, v1};
use bizra_edge::claims;
use bizra_test_support::{KillOnDrop, named};

use crate::gateway::{Edge, ISSUER};

const PAYMENTS: usize = 1_000;
/// The proxy drops a response, and closes its connection, after it has forwarded this many bytes of others.
const BYTES_BETWEEN_DROPS: usize = 40_000;

/// Starts a proxy that delivers every request and loses some responses. Returns its address and the number lost.
fn lossy_proxy(gateway: SocketAddr) -> (SocketAddr, Arc<AtomicUsize>) {
    let (listener, dropped) = (TcpListener::bind("127.0.0.1:0").unwrap(), Arc::new(AtomicUsize::new(0)));
    let (started, forwarded) = ((listener.local_addr().unwrap(), Arc::clone(&dropped)), Arc::new(AtomicUsize::new(0)));
    std::thread::spawn(move || {
        for mut client in listener.incoming().flatten() {
            let mut server = TcpStream::connect(gateway).unwrap();
            let _ = (client.set_nodelay(true), server.set_nodelay(true));
            let (mut requests, mut upstream) = (client.try_clone().unwrap(), server.try_clone().unwrap());
            std::thread::spawn(move || {
                (std::io::copy(&mut requests, &mut upstream), upstream.shutdown(Shutdown::Both))
            });
            let (forwarded, dropped) = (Arc::clone(&forwarded), Arc::clone(&dropped));
            std::thread::spawn(move || {
                let mut buffer = [0; 4096];
                while let Ok(length @ 1..) = server.read(&mut buffer) {
                    if forwarded.fetch_add(length, Ordering::Relaxed) % BYTES_BETWEEN_DROPS + length
                        >= BYTES_BETWEEN_DROPS
                    {
                        dropped.fetch_add(1, Ordering::Relaxed);
                        break;
                    }
                    let _ = client.write_all(&buffer[..length]);
                }
                let _ = (client.shutdown(Shutdown::Both), server.shutdown(Shutdown::Both));
            });
        }
    });
    started
}

/// Returns the memo and amount of every transfer to `recipient`, in ascending order.
async fn received(node: &str, recipient: Address) -> Vec<(Vec<u8>, Option<u64>)> {
    let (from, types) = (Some(v1::EventPosition { height: 1, index: 0 }), vec!["Transferred".to_owned()]);
    let request = v1::SubscribeRequest { from, types, history_only: true, after: false };
    let (mut events, mut found) = (Client::connect(node).await.unwrap().events(request).await.unwrap(), Vec::new());
    while let Some(event) = events.next().await.unwrap() {
        found.extend((event.recipient == recipient.0).then_some((event.memo, event.amount)));
    }
    found.sort_by_key(|(_, amount)| *amount);
    found
}

fn pays_exactly_once(sdk: &str, program: impl Fn() -> Command) {
    let edge = Edge::with_nodes(2, 1, 1_000_000);
    let (devnet, mut claims) = (edge.stack.devnet(), claims(ISSUER, sdk));
    claims["exp"] = (claims["iat"].as_u64().unwrap() + 3_600).into();
    let owner = |name: &str| Signer::from_key_file(devnet.join(name).join("owner.key")).unwrap().address();
    let start = |address: SocketAddr, recipient: &str| {
        let mut payer = program();
        payer.arg(format!("http://{address}")).arg(devnet.join("account.key")).arg(owner(recipient).to_bech32m());
        payer.arg(PAYMENTS.to_string()).arg(devnet.join(recipient).join("journal"));
        let mut payer =
            KillOnDrop(payer.env("BIZRA_TOKEN", edge.key.sign(&claims)).stdout(Stdio::piped()).spawn().unwrap());
        (BufReader::new(payer.0.stdout.take().unwrap()).lines().map(Result::unwrap), payer)
    };
    let finish = |address, recipient| {
        let (lines, mut payer) = start(address, recipient);
        assert_eq!(lines.collect::<BTreeSet<_>>().len(), PAYMENTS);
        assert!(payer.0.wait().unwrap().success());
    };
    let started = Instant::now();
    finish(edge.stack.gateways[0], "v0");
    let calm = PAYMENTS as f64 / started.elapsed().as_secs_f64();

    let (started, (proxy, dropped)) = (Instant::now(), lossy_proxy(edge.stack.gateways[0]));
    let (mut lines, payer) = start(proxy, "v1");
    lines.nth(10).unwrap();
    // The gateway sends a user's submissions to one node.
    let submitted = |node| edge.stack.full_node_metrics(node).count("bizra_transaction_admitted_total", &[]);
    edge.stack.kill_full_node(u16::from(submitted(1) > submitted(0)));
    lines.nth(300).unwrap();
    drop(payer);
    finish(proxy, "v1");
    let (faulty, dropped) = (PAYMENTS as f64 / started.elapsed().as_secs_f64(), dropped.load(Ordering::Relaxed));
    println!("found {sdk}: {calm:.0} payments per second, and {faulty:.0} with faults ({dropped} responses dropped)");
    assert!(dropped > 2, "{dropped}");

    let expected: Vec<_> =
        (1..=PAYMENTS as u64).map(|number| (number.to_string().into_bytes(), Some(number))).collect();
    let (runtime, validator) = (tokio::runtime::Runtime::new().unwrap(), &edge.stack.grpc().0[0]);
    for recipient in ["v0", "v1"].map(owner) {
        let complete =
            || Some(runtime.block_on(received(validator, recipient))).filter(|found| found.len() >= PAYMENTS);
        assert!(bizra_test_support::wait("the validator's events", complete) == expected);
    }
}

/// Runs a script of another SDK.
fn script(interpreter: &str, path: &str) -> Command {
    let mut command = Command::new(interpreter);
    command.arg(format!("{}/../../sdk/{path}", env!("CARGO_MANIFEST_DIR")));
    command
}

#[test]
#[ignore = "makes 2,000 payments; make test-all runs it"]
fn the_rust_sdk_pays_exactly_once() {
    pays_exactly_once("Rust", || Command::new(env!("CARGO_BIN_EXE_bizra-payer")));
}

#[test]
#[ignore = "makes 2,000 payments; make test-all runs it"]
fn the_typescript_sdk_pays_exactly_once() {
    pays_exactly_once("TypeScript", || script("node", "typescript/test/payer.mjs"));
}

#[test]
#[ignore = "makes 2,000 payments; make test-all runs it"]
fn the_python_sdk_pays_exactly_once() {
    pays_exactly_once("Python", || {
        let mut payer = script("python3", "python/tests/payer.py");
        payer.env("PYTHONPATH", named("BIZRA_PYTHON_PATH"));
        payer
    });
}
