//! A slow, silent or flooding peer must not affect other peers.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use bizra_hostile::raw::{CONSENSUS_LANE, frame};
use bizra_node::identity::ConsensusKey;
use bizra_node::p2p::{NetworkEvent, PeerId};
use bizra_test_support::HANG_TIMEOUT;
use bytes::Bytes;
use tokio::io::AsyncReadExt as _;
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::task::JoinSet;

use super::world::{Node, World, free_address, honest};

#[tokio::test]
async fn a_slow_reader_loses_old_batches_and_delays_no_other_peer() {
    let world = World::new();
    let (a, b, c) = (free_address(), free_address(), free_address());
    let mut alpha = Node::start(&world, "alpha", a, &[("slow", b), ("quick", c)]).await;
    let _slow = Node::start(&world, "slow", b, &[("alpha", a)]).await;
    let mut quick = Node::start(&world, "quick", c, &[("alpha", a)]).await;
    while alpha.network.handle().connected().len() < 2 {
        alpha.next().await;
    }
    for number in 0..200_u8 {
        alpha.network.handle().broadcast(Bytes::from(vec![number; 512 * 1024]));
        alpha.network.handle().broadcast(Bytes::from(vec![number]));
        let mut received = [quick.next_frame().await, quick.next_frame().await];
        received.sort_by_key(Bytes::len);
        assert_eq!(received[0], [number].as_slice());
        assert!(received[1].len() == 512 * 1024 && received[1][0] == number);
    }
    // The slow peer was sent 100 MiB. Its queue and its allowance of unconsumed frames hold about 40 MiB.
    let dropped = alpha.count("bizra_network_frames_dropped_total", &["data"]);
    assert!((50..=180).contains(&dropped), "{dropped}");
    assert_eq!(alpha.count("bizra_network_frames_dropped_total", &["consensus"]), 0);
}

#[tokio::test]
async fn a_flooding_peer_is_throttled_to_its_budget_and_delays_no_other_peer() {
    let world = World::new();
    let (a, b, c) = (free_address(), free_address(), free_address());
    let mut alpha = Node::start(&world, "alpha", a, &[("flood", b), ("honest", c)]).await;
    let honest_peer = Node::start(&world, "honest", c, &[("alpha", a)]).await;
    while honest_peer.network.handle().connected().is_empty() {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    let key = ConsensusKey::generate().unwrap();
    let start = Instant::now();
    let mut caller = world.caller("flood", a, "alpha").await;
    let first = honest(&caller, CONSENSUS_LANE, &key, "flood", "alpha");
    let flood = tokio::spawn(async move {
        let endless = tokio_stream::iter(std::iter::once(first).chain(std::iter::repeat_with(|| frame("x"))));
        caller.client.send(endless).await
    });

    // The peer offers hundreds of thousands of frames. Its budget is a burst of 2,048, then 2,048 per second.
    let (mut flooded, mut votes, mut under_way) = (0_u32, 0, false);
    while flooded < 3 * 2_048 || votes < 100 {
        if !under_way {
            honest_peer.network.handle().broadcast(Bytes::from_static(b"vote"));
            under_way = true;
        }
        let NetworkEvent::Frame(inbound) = alpha.next().await else { continue };
        if inbound.from == PeerId(0) {
            flooded += 1;
        } else {
            votes += 1;
            under_way = false;
        }
    }
    let allowed = 2_048.0 * (1.0 + start.elapsed().as_secs_f64());
    assert!(f64::from(flooded) <= allowed, "received {flooded} frames; the budget is {allowed}");
    let pauses = alpha.count("bizra_network_frames_delayed_total", &["consensus"]);
    assert!((1..=u64::from(flooded) / 100).contains(&pauses), "{flooded} frames came with {pauses} pauses");
    flood.abort();
}

/// Forwards bytes until `silent` is set, then discards them and keeps the connections open.
async fn proxy(listen: SocketAddr, target: SocketAddr, silent: Arc<AtomicBool>) {
    let listener = TcpListener::bind(listen).await.unwrap();
    loop {
        let (inside, _) = listener.accept().await.unwrap();
        let outside = TcpStream::connect(target).await.unwrap();
        let silent = Arc::clone(&silent);
        tokio::spawn(async move {
            let mut buffers = ([0; 4096], [0; 4096]);
            loop {
                let (from, to, buffer) = tokio::select! {
                    _ = inside.readable() => (&inside, &outside, &mut buffers.0),
                    _ = outside.readable() => (&outside, &inside, &mut buffers.1),
                };
                let Ok(count) = from.try_read(buffer) else { continue };
                if count == 0 {
                    return;
                }
                if silent.load(Ordering::Relaxed) {
                    continue;
                }
                let mut written = 0;
                while written < count {
                    to.writable().await.unwrap();
                    written += to.try_write(&buffer[written..count]).unwrap_or(0);
                }
            }
        });
    }
}

#[tokio::test]
async fn pings_detect_a_silent_peer_on_an_idle_connection() {
    let world = World::new();
    let (a, b, between) = (free_address(), free_address(), free_address());
    let silent = Arc::new(AtomicBool::new(false));
    tokio::spawn(proxy(between, b, Arc::clone(&silent)));
    let mut alpha = Node::start(&world, "alpha", a, &[("beta", between)]).await;
    let _beta = Node::start(&world, "beta", b, &[("alpha", a)]).await;
    alpha.connected(0).await;
    silent.store(true, Ordering::Relaxed);
    let start = Instant::now();
    // The ping is sent after five seconds and times out after five more.
    let lost = async { while !matches!(alpha.events.recv().await, Some(NetworkEvent::Disconnected(PeerId(0)))) {} };
    tokio::time::timeout(HANG_TIMEOUT, lost).await.expect("the silent peer is detected");
    assert!(start.elapsed() > Duration::from_secs(4), "disconnected before the ping timed out: {:?}", start.elapsed());
}

#[tokio::test]
async fn stalled_handshakes_from_many_addresses_do_not_block_a_peer() {
    let world = World::new();
    let (a, b) = (free_address(), free_address());
    let alpha = Node::start(&world, "alpha", a, &[("beta", b)]).await;
    let mut strangers = JoinSet::new();
    for address in (2..18).flat_map(|last| [Ipv4Addr::new(127, 0, 0, last); 20]) {
        strangers.spawn(async move {
            loop {
                let socket = TcpSocket::new_v4().unwrap();
                socket.bind(SocketAddr::from((address, 0))).unwrap();
                if let Ok(mut stream) = socket.connect(a).await {
                    // Wait until the node closes the connection.
                    let _ = stream.read_u8().await;
                }
                tokio::time::sleep(Duration::from_millis(500)).await;
            }
        });
    }
    alpha.counted("bizra_network_connections_refused_total", &[], 64).await;
    let mut beta = Node::start(&world, "beta", b, &[("alpha", a)]).await;
    beta.connected(0).await;
}
