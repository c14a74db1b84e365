//! Events through a gateway, whose connections end all the time.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use bizra_edge::{Settings, Stack};
use bizra_proto::v1;
use bizra_proto::v1::events_client::EventsClient;
use bizra_test_support::{HANG_TIMEOUT, Process, Progress, named};
use serde_json::json;

const CUTS: usize = 1_000;

/// Where an event is in the log.
type Position = (u64, u32);

fn position(text: &str) -> Position {
    let (height, index) = text.trim().split_once(':').unwrap();
    (height.parse().unwrap(), index.parse().unwrap())
}

/// Nodes take 64 readers, and need a moment to notice that one is gone.
const PAUSE: Duration = Duration::from_millis(50);

/// Reads a few events behind this one as browsers do, and hangs up. None if the node cannot tell of them now.
fn over_rest(gateway: SocketAddr, last: Position, count: usize) -> Vec<Position> {
    let mut stream = TcpStream::connect(gateway).unwrap();
    stream.set_read_timeout(Some(HANG_TIMEOUT)).unwrap();
    let (height, index) = last;
    write!(stream, "GET /v1/events HTTP/1.1\r\nHost: x\r\nLast-Event-ID: {height}:{index}\r\n\r\n").unwrap();
    let mut reader = BufReader::new(stream);
    let mut line = String::new();
    reader.read_line(&mut line).unwrap();
    // Too many readers, or the next block is not there yet.
    if [" 429 ", " 404 "].iter().any(|status| line.contains(status)) {
        std::thread::sleep(PAUSE);
        return Vec::new();
    }
    assert!(line.contains(" 200 "), "{line}");
    while line != "\r\n" {
        line.clear();
        reader.read_line(&mut line).unwrap();
    }
    let (mut text, mut found) = (String::new(), Vec::new());
    while found.len() < count {
        // A chunk: its length, its bytes, and the end of a line.
        line.clear();
        reader.read_line(&mut line).unwrap();
        let mut chunk = vec![0; usize::from_str_radix(line.trim(), 16).unwrap() + 2];
        reader.read_exact(&mut chunk).unwrap();
        text.push_str(std::str::from_utf8(&chunk[..chunk.len() - 2]).unwrap());
        while let Some((event, rest)) = text.split_once("\n\n") {
            found.extend(event.lines().find_map(|line| line.strip_prefix("id:")).map(position));
            text = rest.to_owned();
        }
    }
    found.truncate(count);
    found
}

/// The same over gRPC.
async fn over_grpc(gateway: SocketAddr, last: Position, count: usize) -> Vec<Position> {
    let mut client = EventsClient::connect(format!("http://{gateway}")).await.unwrap();
    let from = Some(v1::EventPosition { height: last.0, index: last.1 });
    let request = v1::SubscribeRequest { from, after: true, ..Default::default() };
    let Ok(events) = client.subscribe(request).await else {
        tokio::time::sleep(PAUSE).await;
        return Vec::new();
    };
    let (mut events, mut found) = (events.into_inner(), Vec::new());
    while found.len() < count {
        let event = events.message().await.unwrap().unwrap();
        found.push((event.height, event.index));
    }
    found
}

/// The log up to this event, as a node itself tells it in one piece.
async fn told(node: &str, last: Position) -> Vec<Position> {
    let from = Some(v1::EventPosition { height: 1, index: 0 });
    let request = v1::SubscribeRequest { from, ..Default::default() };
    let mut events =
        EventsClient::connect(node.to_owned()).await.unwrap().subscribe(request).await.unwrap().into_inner();
    let mut positions = Vec::new();
    while positions.last() != Some(&last) {
        let event = events.message().await.unwrap().unwrap();
        positions.push((event.height, event.index));
    }
    positions
}

#[tokio::test(flavor = "multi_thread")]
async fn a_thousand_cuts_lose_no_event_and_double_none() {
    let node = named("BIZRA_NODE_BINARY");
    let stack = tokio::task::block_in_place(|| {
        let gateway = json!({"rateLimit": {"requestsPerMinute": 1_000_000}});
        Stack::start(&node, &Settings { gateway, gateways: 1, full_nodes: 1, devnet: &["--accounts", "50"] })
    });
    let (validators, full_nodes) = stack.grpc();
    let mut load = Command::new(&node);
    load.args(["load", "--accounts", "50", "--rate", "200", "--duration", "240", "--target", &validators.join(",")]);
    let _load = Process::start(&load, Path::new("/dev/null"));

    let gateway = stack.gateways[0];
    // As if the first one had been read.
    let mut read = vec![(1, 0)];
    let (mut cut, mut progress) = (0, Progress::new("more events"));
    while cut < CUTS {
        progress.observe(cut);
        let (last, count) = (read[read.len() - 1], 1 + cut * 7 % 12);
        let events = if cut % 2 == 0 {
            tokio::task::block_in_place(|| over_rest(gateway, last, count))
        } else {
            over_grpc(gateway, last, count).await
        };
        // A refused connection does not count as a cut.
        cut += usize::from(!events.is_empty());
        read.extend(events);
    }
    let told = told(&full_nodes[0], read[read.len() - 1]).await;
    assert!(read.len() > 5 * CUTS, "{} events", read.len());
    assert!(read == told, "{} events were read, and {} were told of", read.len(), told.len());
}
