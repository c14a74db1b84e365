//! Each SDK makes 1,000 payments with a journal through the gateway, while responses are dropped, a node is killed and
//! the client is restarted. The chain's events must then show each payment exactly once.
//!
//! These programs use only the released API. [`replicas`] tests workers that share a store.

mod oracle;
mod replicas;
mod service;

use std::collections::BTreeSet;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bizra_client::{Address, Client, Signer, v1};
use bizra_test_gateway::{Sdk, Stack, claims};
use bizra_test_support::{KillOnDrop, repository, wait};

use crate::gateway::{Edge, ISSUER};

const PAYMENTS: usize = 1_000;
/// The proxy drops a response, and closes its connection, after it has forwarded this many bytes of others.
const BYTES_BETWEEN_DROPS: usize = 16_000;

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
    let request = v1::SubscribeRequest { from, types, history_only: true, ..Default::default() };
    let (mut events, mut found) = (Client::connect(node).await.unwrap().events(request).await.unwrap(), Vec::new());
    while let Some(event) = events.next().await.unwrap() {
        found.extend((event.recipient == recipient.0).then_some((event.memo, event.amount)));
    }
    found.sort_by_key(|(_, amount)| *amount);
    found
}

/// The directory of the Rust SDK's `payer` and `worker`.
fn binaries() -> &'static Path {
    Path::new(env!("CARGO_BIN_EXE_bizra-payer")).parent().unwrap()
}

/// Returns the number of transactions that each full node has admitted.
fn admitted(stack: &Stack) -> [u64; 2] {
    [0, 1].map(|node| stack.full_node_count(node, "bizra_transaction_admitted_total").unwrap_or(0))
}

/// Returns the full node that has admitted the most transactions since `before`, if it has admitted any.
fn busiest_node(stack: &Stack, before: [u64; 2]) -> Option<u16> {
    let now = admitted(stack);
    (now != before).then(|| u16::from(now[1] - before[1] > now[0] - before[0]))
}

fn pays_exactly_once(sdk: Sdk) {
    let edge = Edge::with_nodes(2, 1, 1_000_000);
    let (devnet, mut claims) = (edge.stack.devnet(), claims(ISSUER, "payer"));
    claims["exp"] = (claims["iat"].as_u64().unwrap() + 3_600).into();
    let owner = |name: &str| Signer::from_key_file(devnet.join(name).join("owner.key")).unwrap().address();
    let start = |address: SocketAddr, recipient: &str, count: usize| {
        let mut payer = sdk.command("payer", &repository(), binaries());
        payer.arg(format!("http://{address}")).arg(devnet.join("account.key")).arg(owner(recipient).to_bech32m());
        payer.arg(count.to_string()).arg(devnet.join(recipient).join("journal"));
        KillOnDrop(payer.env("BIZRA_TOKEN", edge.key.sign(&claims)).stdout(Stdio::piped()).spawn().unwrap())
    };
    let finish = |mut payer: KillOnDrop, count| {
        let lines = BufReader::new(payer.0.stdout.take().unwrap()).lines().map(Result::unwrap);
        assert_eq!(lines.collect::<BTreeSet<_>>().len(), count);
        assert!(payer.0.wait().unwrap().success());
    };
    finish(start(edge.stack.gateways[0], "v0", PAYMENTS), PAYMENTS);

    // One batch could finish all payments before a fault, so the chain is halted until the fault has happened.
    let (proxy, dropped) = lossy_proxy(edge.stack.gateways[0]);
    let start_in_flight = |count| {
        edge.stack.halt_chain();
        let (before, mut payer) = (admitted(&edge.stack), start(proxy, "v1", count));
        let node = wait("a node to admit payments", || busiest_node(&edge.stack, before));
        assert_eq!(payer.0.try_wait().unwrap(), None);
        (payer, node)
    };
    let (payer, node) = start_in_flight(PAYMENTS / 3);
    edge.stack.kill_full_node(node);
    edge.stack.resume_chain();
    finish(payer, PAYMENTS / 3);
    // This payer is killed with finished and unfinished payments in its journal.
    drop(start_in_flight(PAYMENTS));
    edge.stack.resume_chain();
    finish(start(proxy, "v1", PAYMENTS), PAYMENTS);
    let dropped = dropped.load(Ordering::Relaxed);
    assert!(dropped > 2, "{dropped}");

    let expected: Vec<_> =
        (1..=PAYMENTS as u64).map(|number| (number.to_string().into_bytes(), Some(number))).collect();
    let (runtime, validator) = (tokio::runtime::Runtime::new().unwrap(), &edge.stack.grpc().0[0]);
    for recipient in ["v0", "v1"].map(owner) {
        let complete =
            || Some(runtime.block_on(received(validator, recipient))).filter(|found| found.len() >= PAYMENTS);
        assert_eq!(wait("the validator's events", complete), expected);
    }
}

#[test]
#[ignore = "makes 2,000 payments; make test-all runs it"]
fn the_rust_sdk_pays_exactly_once() {
    pays_exactly_once(Sdk::Rust);
}

#[test]
#[ignore = "makes 2,000 payments; make test-all runs it"]
fn the_typescript_sdk_pays_exactly_once() {
    pays_exactly_once(Sdk::TypeScript);
}

#[test]
#[ignore = "makes 2,000 payments; make test-all runs it"]
fn the_python_sdk_pays_exactly_once() {
    pays_exactly_once(Sdk::Python);
}
