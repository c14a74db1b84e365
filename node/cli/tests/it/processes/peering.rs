//! Nodes that share no CA, and find and admit each other by their consensus keys.

use std::collections::VecDeque;
use std::fs;
use std::net::TcpStream;
use std::process::Command;

use bizra_hostile::remote::{connect, introduce};
use bizra_node::configuration::{Configuration, PeeringConfiguration};
use bizra_node::identity::{ConsensusKey, SignerDirectory};
use bizra_node::p2p::remote::Rejection;
use bizra_node::peering::record::{AddressRecord, Advertisement};
use bizra_simplex::types::Digest;
use bizra_test_support::RECIPIENT;
use bizra_test_support::devnet::Service;
use bizra_test_support::{HANG_TIMEOUT, wait_for_count};
use bizra_transaction::NodeAuthorization;
use serde_json::Value;
use tokio::io::AsyncWriteExt as _;

use crate::common::devnet::Devnet;
use crate::common::process::{Process, run};
use crate::common::waiting::wait;

/// The full node of the devnet.
pub(super) const FIFTH: usize = 4;

pub(super) fn edit(devnet: &Devnet, node: usize, change: impl FnOnce(&mut Configuration)) {
    let (mut configuration, file) = (devnet.configuration(node), devnet.config(node));
    change(&mut configuration);
    fs::write(format!("{file}.new"), toml::to_string(&configuration).unwrap()).unwrap();
    fs::rename(format!("{file}.new"), file).unwrap();
}

pub(super) fn edit_peering(devnet: &Devnet, node: usize, change: impl FnOnce(&mut PeeringConfiguration)) {
    edit(devnet, node, |configuration| change(configuration.peering.as_mut().unwrap()));
}

fn listen_at(peering: &mut PeeringConfiguration, port: u16) {
    peering.listen = ([127, 0, 0, 1], port).into();
    peering.addresses = vec![peering.listen.to_string()];
}

/// Section `[peering]` with the first node as the only seed peer.
pub(super) fn peering(devnet: &Devnet, node: usize) -> PeeringConfiguration {
    let mut peering = PeeringConfiguration {
        seeds: vec![format!("127.0.0.1:{}", devnet.port(0, Service::Peering))],
        shutdown_wait_seconds: HANG_TIMEOUT.as_secs(),
        allow_loopback: true,
        ..PeeringConfiguration::default()
    };
    listen_at(&mut peering, devnet.port(node, Service::Peering));
    peering
}

/// Four validators and a full node, none of which has certificates or configured peers.
pub(super) fn consortium(arguments: &[&str]) -> Devnet {
    let devnet = Devnet::with_full_nodes_and(4, 1, arguments);
    for node in 0..5 {
        let peering = Some(peering(&devnet, node));
        edit(&devnet, node, |file| (file.tls, file.peers, file.peering) = (None, Vec::new(), peering));
    }
    devnet
}

pub(super) fn start(devnet: &mut Devnet, validators: usize) {
    (0..validators).for_each(|node| devnet.run(node));
    for node in 0..validators {
        wait_for_count("the available power", validators as u64, || {
            devnet.count(node, "bizra_peering_available_power")
        });
    }
}

fn key_of(devnet: &Devnet, node: usize) -> ConsensusKey {
    SignerDirectory::open_unchecked(&devnet.configuration(node).data_dir).unwrap().consensus_key().unwrap()
}

/// What `node` reports about `other`.
pub(super) fn seen(devnet: &Devnet, node: usize, other: usize) -> Option<Value> {
    let key = hex::encode(key_of(devnet, other).public_key());
    devnet.peers(node)?["nodes"].as_array()?.iter().find(|peer| peer["publicKey"] == key).cloned()
}

pub(super) fn blocks_continue(devnet: &Devnet, node: usize) {
    devnet.wait_height(node, wait("a height", || devnet.height(node)) + 3);
}

#[test]
fn one_seed_peer_connects_all_nodes_and_a_new_address_spreads_on_a_halted_chain() {
    let mut devnet = consortium(&[]);
    start(&mut devnet, 4);
    blocks_continue(&devnet, 3);
    let listen = devnet.configuration(0).listen;
    assert!(TcpStream::connect(listen.peer).is_err() && TcpStream::connect(listen.admin).is_err());

    (2..4).for_each(|node| devnet.kill(node));
    let error = wait("an unreachable node", || seen(&devnet, 0, 3).filter(|peer| peer["state"] == "Unreachable"));
    assert!(!error["error"].as_str().unwrap().is_empty(), "{error}");
    devnet.kill(1);
    let moved = devnet.port(1, Service::Peering) + 1;
    edit_peering(&devnet, 1, |peering| listen_at(peering, moved));
    devnet.run(1);
    wait("the new address", || seen(&devnet, 0, 1).filter(|peer| peer["addresses"][0] == format!("127.0.0.1:{moved}")));

    // With the seed peer gone, the nodes rely on the addresses that they have saved.
    devnet.kill(0);
    (2..4).for_each(|node| devnet.run(node));
    (1..4).for_each(|node| blocks_continue(&devnet, node));
}

#[test]
fn an_authorized_node_joins_becomes_a_validator_and_is_disconnected_when_it_is_expelled() {
    let mut devnet = consortium(&["--accounts", "20", "--epoch-blocks", "32", "--admission", "approval"]);
    start(&mut devnet, 4);
    let _load = Process::quiet(&mut devnet.load(4, &["--count", "40000", "--rate", "40", "--accounts", "20"]));
    devnet.run(FIFTH);
    let is_rejected =
        |devnet: &Devnet| devnet.peers(FIFTH)?["seedErrors"].to_string().contains("no authorization").then_some(());
    wait("the rejection", || is_rejected(&devnet));

    let [genesis, key, report, proof] =
        ["genesis.json", "new.key", "new.json", "new.proof"].map(|name| devnet.path(name));
    let owner = run(&["keygen", "--out", &key]).unwrap().trim().to_owned();
    let Configuration { data_dir, volume_id, .. } = devnet.configuration(FIFTH);
    let volume = ["--data-dir", data_dir.to_str().unwrap(), "--volume-id", &volume_id];
    fs::write(
        &report,
        run(&[&["init-key", "--chain-id", "devnet", "--node-name", "f0"], &volume[..]].concat()).unwrap(),
    )
    .unwrap();
    let authorize = |report: &str| run(&["validator", "authorize-node", report, "--genesis", &genesis, "--key", &key]);
    let (elsewhere, foreign) = (devnet.path("elsewhere"), devnet.path("foreign.json"));
    fs::create_dir(&elsewhere).unwrap();
    let init = ["init-key", "--chain-id", "other", "--node-name", "f0", "--data-dir", &elsewhere, "--volume-id", "v"];
    fs::write(&foreign, run(&init).unwrap()).unwrap();
    assert!(authorize(&foreign).unwrap_err().contains("--chain-id devnet"));
    let authorization = authorize(&report).unwrap();
    edit_peering(&devnet, FIFTH, |peering| peering.authorization = Some(authorization));
    let submit = |node: usize, key: &str, arguments: &[&str]| {
        let (node, timeout) = (devnet.url(node), HANG_TIMEOUT.as_secs().to_string());
        run(&[arguments, &["--key", key, "--node", &node, "--wait", &timeout]].concat()).unwrap();
    };
    let approve = |power: &str| {
        for voter in 0..4 {
            submit(
                voter,
                &devnet.path(&format!("v{voter}/owner.key")),
                &["validator", "approve", &owner, "--power", power],
            );
        }
    };
    submit(0, &devnet.path("account.key"), &["tx", "send", "--to", &owner, "--amount", "1001"]);
    assert_eq!(devnet.count(FIFTH, "bizra_network_connected_peers"), Some(0), "its owner is not known yet");
    approve("1");
    devnet.wait_ready(FIFTH);

    // The node relays these to the validators.
    fs::write(
        &proof,
        run(&[&["validator", "prove-key", "--owner", &owner, "--genesis", &genesis], &volume[..]].concat()).unwrap(),
    )
    .unwrap();
    for step in [
        &["stake", "reserve", "1000"][..],
        &["validator", "register", "f0"],
        &["validator", "activate", "--proof", &proof],
    ] {
        submit(FIFTH, &key, step);
    }
    wait_for_count("the available power", 5, || devnet.count(0, "bizra_peering_available_power"));
    wait_for_count("the new validator's vote", 1, || devnet.count(FIFTH, "bizra_last_voted_height"));

    approve("0");
    wait("the expulsion", || is_rejected(&devnet));
    wait("the end of its connections", || (devnet.count(0, "bizra_network_peers")? == 3).then_some(()));
}

#[test]
fn validators_that_all_receive_sigterm_stop_one_at_a_time() {
    let mut devnet = consortium(&[]);
    start(&mut devnet, 4);
    let mut stopping = vec![0, 1, 2, 3];
    let pids = stopping.iter().map(|node| devnet.pid(*node).to_string());
    assert!(Command::new("kill").args(pids).status().unwrap().success());
    while !stopping.is_empty() {
        let place = wait("a node to stop", || stopping.iter().position(|node| devnet.height(*node).is_none()));
        let stopped = stopping.remove(place);
        // This needs all three others.
        blocks_continue(&devnet, (stopped + 1) % 4);
        devnet.kill(stopped);
        assert!(!devnet.log(stopped).contains("without a reservation"));
        devnet.run(stopped);
    }
}

#[test]
fn a_full_node_behind_one_validator_becomes_ready() {
    let mut devnet = Devnet::with_full_nodes(4, 1);
    for node in 0..4 {
        let peering = Some(peering(&devnet, node));
        edit(&devnet, node, |file| {
            // The first two validators share a cluster, and the full node is connected only to the first.
            file.peers.retain(|peer| [(0, "v1"), (1, "v0"), (0, "f0")].contains(&(node, peer.name.as_str())));
            file.peering = peering;
        });
    }
    edit(&devnet, FIFTH, |file| {
        file.peers.retain(|peer| peer.name == "v0");
        file.peers[0].upstream = true;
    });
    start(&mut devnet, 4);
    devnet.run(FIFTH);
    devnet.wait_ready(FIFTH);
    wait("one peer for each key", || (devnet.count(0, "bizra_network_peers")? == 4).then_some(()));
    // The chain now depends on the connection between the first two.
    devnet.kill(3);
    let (key, node, timeout) = (devnet.path("account.key"), devnet.url(FIFTH), HANG_TIMEOUT.as_secs().to_string());
    run(&["tx", "send", "--to", RECIPIENT, "--amount", "1", "--key", &key, "--node", &node, "--wait", &timeout])
        .unwrap();
}

#[test]
fn a_hostile_member_and_a_thousand_unauthenticated_clients_neither_impersonate_a_node_nor_stop_the_chain() {
    let mut devnet = consortium(&[]);
    // The hostile member has the fourth key, so the chain needs all three others.
    start(&mut devnet, 3);
    let (chain, port, before) = (devnet.genesis().hash, devnet.port(0, Service::Peering), seen(&devnet, 0, 1).unwrap());
    let (hostile, victim, unauthorized) = (key_of(&devnet, 3), key_of(&devnet, 1), ConsensusKey::generate().unwrap());
    // The address is that of another honest node.
    let record = |key: &ConsensusKey, sequence, authorization| {
        let addresses = vec![format!("127.0.0.1:{}", devnet.port(2, Service::Peering))];
        AddressRecord::sign(key, chain, sequence, Advertisement { name: "v1".to_owned(), addresses, authorization })
            .bytes
    };
    let forged = [&victim.public_key()[..], &record(&hostile, u64::MAX, None)[32..]].concat();
    let owner = bizra_client::parse_secret_key(&fs::read(devnet.path("v3/owner.key")).unwrap()).unwrap();
    let expired = Some(NodeAuthorization::sign(&owner, chain, &unauthorized.public_key(), 1));

    let runtime = tokio::runtime::Runtime::new().unwrap();
    let _connections = runtime.block_on(async {
        let verdict = async |key, record| introduce(port, (chain, key), record, |_| {}).await.unwrap();
        assert_eq!(verdict(&unauthorized, record(&unauthorized, 1, None)).await, Err(Rejection::NotAuthorized));
        assert_eq!(verdict(&unauthorized, record(&unauthorized, 1, expired)).await, Err(Rejection::Expired));
        assert_eq!(verdict(&hostile, forged.into()).await, Err(Rejection::Malformed));
        // Even the key's holder cannot go back to an older record.
        assert_eq!(verdict(&victim, record(&victim, 1, None)).await, Ok(()));
        assert_eq!(verdict(&hostile, record(&hostile, 1, None)).await, Ok(()));
        let own = record(&hostile, 2, None);
        let as_victim =
            introduce(port, (chain, &hostile), own.clone(), |sent| sent.proof.public_key = victim.public_key());
        assert_eq!(as_victim.await.unwrap(), Err(Rejection::WrongProof));
        let other_chain = introduce(port, (Digest([1; 32]), &hostile), own, |_| {});
        assert_eq!(other_chain.await.unwrap(), Err(Rejection::WrongChain));

        let mut connections = VecDeque::new();
        for number in 0..1_000 {
            // The node closes many of them, at the limits on the number and the rate of handshakes.
            let Ok(mut stream) = connect(devnet.port(number % 3, Service::Peering)).await else { continue };
            let _ = stream.write_all([&[][..], &[7], &[0xff; 4_096]][number / 3 % 3]).await;
            connections.push_back(stream);
            // Stay below the usual limit on open files.
            connections.drain(..connections.len().saturating_sub(300));
        }
        connections
    });
    blocks_continue(&devnet, 0);
    wait_for_count("the rejected connections", 300, || devnet.count(0, "bizra_network_connections_refused_total"));
    assert_eq!(seen(&devnet, 0, 1).unwrap()["addresses"], before["addresses"]);
    let diverted = |peer: &Value| peer["error"].as_str().is_some_and(|error| error.contains("another key"));
    assert_eq!(wait("the cause", || seen(&devnet, 0, 3).filter(diverted))["name"], "v3");
    blocks_continue(&devnet, 2);
}
