//! Readiness and maintenance in a consortium with one-way failures, broken links and wrong clocks.

use std::process::Command;

use bizra_client::Client;
use bizra_proto::v1::SubscribeRequest;
use bizra_test_support::RECIPIENT;
use bizra_test_support::devnet::Service;
use bizra_test_support::{HANG_TIMEOUT, http, wait, wait_for_count};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Runtime;

use super::clocks::WrongClock;
use super::peering::{FIFTH, blocks_continue, consortium, edit, edit_peering, peering, seen, start};
use crate::common::devnet::Devnet;
use crate::common::process::{json, run};

/// Forwards the port after `port` to it, until the runtime is dropped.
fn load_balancer(port: u16) -> Runtime {
    let runtime = Runtime::new().unwrap();
    let listener = runtime.block_on(TcpListener::bind(("127.0.0.1", port + 1))).unwrap();
    runtime.spawn(async move {
        while let Ok((mut caller, _)) = listener.accept().await {
            tokio::spawn(async move {
                tokio::io::copy_bidirectional(&mut caller, &mut TcpStream::connect(("127.0.0.1", port)).await?).await
            });
        }
    });
    runtime
}

/// Connects the four validators only by peering, and the full node only to the last one.
pub(super) fn connect_members_and_pool(devnet: &Devnet) {
    for node in 0..4 {
        edit(devnet, node, |file| {
            file.peers.retain(|peer| node == 3 && peer.name == "f0");
            file.peering = Some(peering(devnet, node));
        });
    }
    edit(devnet, FIFTH, |file| {
        file.peers.retain(|peer| peer.name == "v3");
        file.peers[0].upstream = true;
    });
}

/// Sends SIGTERM to a node, which must delay its shutdown for this cause.
fn assert_shutdown_waits(devnet: &Devnet, node: usize, cause: &str) {
    wait_for_count("the excluded power", 1, || devnet.count(node, "bizra_peering_excluded_power"));
    assert!(Command::new("kill").arg(devnet.pid(node).to_string()).status().unwrap().success());
    wait("the cause of the delay", || devnet.log(node).contains(cause).then_some(()));
    wait_for_count("the blocking validators", 1, || devnet.count(node, "bizra_peering_blocks_shutdown"));
    blocks_continue(devnet, node);
}

#[test]
fn a_member_that_is_cut_off_and_its_full_node_send_clients_to_other_nodes() {
    let mut devnet = Devnet::with_full_nodes(4, 1);
    connect_members_and_pool(&devnet);
    let port = devnet.port(3, Service::Peering);
    edit_peering(&devnet, 3, |peering| peering.addresses = vec![format!("127.0.0.1:{}", port + 1)]);
    let balancer = load_balancer(port);
    start(&mut devnet, 4);
    devnet.run(FIFTH);
    devnet.wait_ready(FIFTH);
    devnet.wait_height(FIFTH, 2);
    let (runtime, nodes) = (Runtime::new().unwrap(), format!("{},{}", devnet.url(3), devnet.url(0)));
    let client = runtime.block_on(Client::connect(&nodes)).unwrap();
    let applied = SubscribeRequest { types: vec!["TransactionApplied".to_owned()], ..SubscribeRequest::default() };
    let mut events = runtime.block_on(client.events(applied)).unwrap();

    drop(balancer);
    let (key, recipient, timeout) = (devnet.path("account.key"), RECIPIENT, HANG_TIMEOUT.as_secs().to_string());
    let pay = ["tx", "send", "--to", recipient, "--amount", "7", "--key", &key, "--wait", &timeout];
    let receipt = json(&[&pay[..], &["--node", &devnet.url(0)]].concat());
    let account = format!("/v1/accounts/{recipient}");
    let transaction = format!("/v1/transactions/{}", receipt["id"].as_str().unwrap());
    let rest_port = devnet.configuration(3).listen.http.port();
    let stream = std::thread::spawn(move || http::get(rest_port, "/v1/events"));
    wait("the end of the stream", || stream.is_finished().then_some(()));
    let (_, stream) = stream.join().unwrap().unwrap();
    assert!(stream.contains("event: error") && stream.contains("Unavailable"), "{stream}");
    let event = runtime.block_on(async { tokio::time::timeout(HANG_TIMEOUT, events.next()).await }).unwrap();
    assert_eq!(receipt["id"], hex::encode(event.unwrap().unwrap().transaction_id));
    for node in [3, FIFTH] {
        wait("the loss of readiness", || devnet.readiness(node).filter(|reason| reason.contains("cannot confirm")));
        for path in [&account, &format!("{account}/keys"), &transaction, &format!("{transaction}/proof")] {
            assert_eq!(devnet.get(node, path).unwrap().0, 503, "{path}");
        }
        for path in [&format!("{account}/tags"), "/v1/validator-sets/latest"] {
            assert_eq!(devnet.get(node, path).unwrap().0, 503, "{path}");
        }
        assert_eq!(devnet.get(node, &format!("{account}?height=1")).unwrap().0, 200);
        let is_refused = |(status, _): &(u16, String)| *status == 503;
        wait("a refusal", || devnet.post(node, "/v1/transactions", r#"{"transaction":"00"}"#).filter(is_refused));
    }
    assert!(run(&["account", recipient, "--node", &devnet.url(3)]).unwrap_err().contains("query another node"));
    assert_eq!(json(&["account", recipient, "--node", &nodes])["balance"], "7");
    json(&[&pay[..], &["--node", &nodes]].concat());
    wait_for_count("the network height", devnet.height(0).unwrap(), || devnet.count(3, "bizra_network_height"));

    let _balancer = load_balancer(port);
    for node in [3, FIFTH] {
        devnet.wait_ready(node);
        wait("the balance", || devnet.json(node, &account).filter(|account| account["balance"] == "14"));
    }
    let owner: bizra_transaction::Address = seen(&devnet, 3, 0).unwrap()["owner"].as_str().unwrap().parse().unwrap();
    let stored = devnet.count(3, "bizra_member_stored_bytes_total").unwrap().to_string();
    assert_eq!(devnet.peers(3).unwrap()["traffic"][owner.to_bech32m()]["storedBytes"], stored);
}

#[test]
fn a_change_to_a_wrong_address_is_reported() {
    let mut devnet = consortium(&[]);
    start(&mut devnet, 4);
    let wait_state = |state: &str| wait(state, || seen(&devnet, 1, 3).filter(|node| node["state"] == state));
    wait_state("Available");
    for (listener, state) in [(2, "Unreachable"), (3, "Available")] {
        let address = format!("127.0.0.1:{}", devnet.port(listener, Service::Peering));
        edit_peering(&devnet, 3, |peering| peering.addresses = vec![address]);
        wait_state(state);
    }
}

#[test]
fn a_shutdown_waits_while_two_other_members_cannot_reach_each_other() {
    let mut devnet = Devnet::make(4, &[]);
    for node in 0..4 {
        edit(&devnet, node, |file| {
            file.peers.retain(|peer| ![(1, "v2"), (2, "v1")].contains(&(node, peer.name.as_str())));
            file.peering = Some(peering(&devnet, node));
        });
    }
    // Only v1 depends on this address, at which nothing listens yet.
    let port = devnet.port(2, Service::Peering);
    edit_peering(&devnet, 2, |peering| peering.addresses = vec![format!("127.0.0.1:{}", port + 1)]);
    (0..4).for_each(|node| devnet.run(node));
    wait_for_count("the available power", 4, || devnet.count(3, "bizra_peering_available_power"));
    wait_for_count("the reports of the link", 2, || devnet.count(3, "bizra_peering_broken_link"));
    assert_shutdown_waits(&devnet, 3, "it reports no connection to v2");

    let _balancer = load_balancer(port);
    wait("the shutdown", || devnet.height(3).is_none().then_some(()));
    assert!(!devnet.log(3).contains("without a reservation"));
    blocks_continue(&devnet, 1);
}

#[test]
fn a_slow_clock_is_reported_and_delays_only_the_shutdowns_of_other_members() {
    let mut devnet = consortium(&[]);
    let clock = WrongClock::new(&devnet, -600);
    clock.go_wrong();
    devnet.run_with(3, &mut clock.program());
    start(&mut devnet, 3);
    let offset = wait("the offset", || seen(&devnet, 2, 3)?["clockOffsetMilliseconds"].as_i64());
    assert!((-610_000..-590_000).contains(&offset), "{offset}");
    wait_for_count("the available power", 4, || devnet.count(2, "bizra_peering_available_power"));
    assert_shutdown_waits(&devnet, 2, "its clock is behind");
    devnet.stop(3);
    assert!(!devnet.log(3).contains("without a reservation"));
}
