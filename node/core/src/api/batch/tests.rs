#![allow(clippy::unwrap_used)]

use bizra_proto::ceremony::GenesisAccount;
use bizra_test_support::Metrics;
use bizra_transaction::{ChainId, Transfer};
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::request::BATCH_MAX_BYTES;
use super::*;
use crate::api::testing::{CHAIN, OneNode};
use crate::api::tests::{address, conforms, get, key, post_to, problem, transfer};

async fn node() -> OneNode {
    OneNode::start_at(5, vec![GenesisAccount { address: address(1).to_string(), balance: "100".to_owned() }]).await
}

async fn post(node: &OneNode, user: &str, wait: u64, transactions: &[Bytes]) -> (u16, Value) {
    let body = json!({"transactions": transactions.iter().map(hex::encode).collect::<Vec<_>>()}).to_string();
    post_to(node, &format!("{PATH}?waitMilliseconds={wait}"), &[("x-bizra-client", user)], body.as_bytes()).await
}

/// The reason or else the status of each result.
fn summary((status, body): &(u16, Value)) -> Vec<&str> {
    assert_eq!(*status, 200, "{body}");
    let results = body["results"].as_array().unwrap().iter();
    results.map(|result| result.get("reason").unwrap_or(&result["status"]).as_str().unwrap()).collect()
}

fn metric(node: &OneNode, series: &str) -> u64 {
    let text = prometheus::TextEncoder::new().encode_to_string(&node.registry.gather()).unwrap();
    let metrics = Metrics(text);
    assert!(metrics.value(series).is_some(), "{series} is missing");
    metrics.count(series, &[])
}

const ADMITTED: &str = "bizra_transaction_admitted_total";

async fn admitted(node: &OneNode, count: u64) {
    let reached = async {
        while metric(node, ADMITTED) < count {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(Duration::from_mins(1), reached).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn each_transaction_gets_its_outcome_in_request_order() {
    let node = node().await;
    let junk = Bytes::from_static(&[1]);
    let batch = [transfer(0, 60), junk, transfer(1, 60), transfer(0, 60), transfer(0, 1), transfer(9, 1)];
    let first = post(&node, "a", u64::MAX, &batch).await;
    assert_eq!(summary(&first), ["Applied", "Truncated", "Failed", "Applied", "NonceTaken", "NonceTooHigh"]);
    let (results, id) = (&first.1["results"], TransactionId::of(&batch[0]).to_string());
    assert_eq!(results[0], json!({"id": id, "status": "Applied", "height": 1, "index": 0, "failure": null}));
    assert_eq!((results[1].get("id"), &results[1]["retry"], &results[5]["retry"]), (None, &json!(false), &json!(true)));
    assert_eq!(results[2]["failure"], "InsufficientBalance");
    let (_, document) = get(&node, "/v1/openapi.json").await;
    let schema = &document["paths"][PATH]["post"]["responses"]["200"]["content"]["application/json"]["schema"];
    assert_eq!(conforms(&document, schema, &first.1), Ok(()));

    let again = post(&node, "a", 30_000, &batch[2..5]).await;
    assert_eq!(summary(&again), ["Failed", "Applied", "NonceTooLow"]);
    assert_eq!(again.1["results"][0], results[2]);
    assert_eq!(summary(&post(&node, "a", 30_000, &[]).await), Vec::<&str>::new());
}

#[tokio::test(flavor = "multi_thread")]
async fn pending_and_finalized_transactions_bypass_admission() {
    let node = node().await;
    let batch: Vec<_> = (0..1_024).map(|nonce| transfer(nonce, 0)).collect();
    node.set_paused(true);
    assert_eq!(summary(&post(&node, "a", 0, &batch[..1_000]).await), ["Pending"; 1_000]);
    admitted(&node, 1_000).await;
    let (joined, ()) = tokio::join!(post(&node, "a", 30_000, &batch), async {
        admitted(&node, 1_024).await;
        node.set_paused(false);
    });
    assert_eq!(summary(&joined), ["Applied"; 1_024]);
    assert_eq!(post(&node, "a", 0, &batch).await, joined);
    assert_eq!(metric(&node, ADMITTED), 1_024);
    assert_eq!(metric(&node, r#"bizra_gateway_batch_results_total{status="Applied"}"#), 2_048);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_drop_after_admission_is_reported() {
    let node = node().await;
    // Admission sees a balance that covers the last fee, but the transfer before it spends that balance.
    let (chain, recipient) = (ChainId::new(CHAIN).unwrap(), address(2));
    let unpaid = Transfer { chain, nonce: 1, fee: 50, expiry_height: 1_000, recipient, amount: 0, memo: &[] };
    let response = post(&node, "a", 30_000, &[transfer(0, 99), unpaid.sign(&key(1)).unwrap()]).await;
    assert_eq!((summary(&response), metric(&node, ADMITTED)), (vec!["Applied", "InsufficientBalance"], 2));
}

#[tokio::test(flavor = "multi_thread")]
async fn waiting_batches_count_against_their_user_only() {
    let node = node().await;
    let batch = vec![transfer(0, 1); 1_024];
    node.set_paused(true);
    post(&node, "greedy", 0, &batch).await;
    admitted(&node, 1).await;
    let mut waiting: FuturesUnordered<_> = (0..17).map(|_| post(&node, "greedy", 30_000, &batch)).collect();
    assert_eq!(problem(429, &waiting.next().await.unwrap()), "Busy");
    assert_eq!(summary(&post(&node, "modest", 0, &batch).await), ["Pending"; 1_024]);
    node.set_paused(false);
    assert_eq!(waiting.map(|response| response.0).collect::<Vec<_>>().await, [200; 16]);
    assert_eq!(post(&node, "greedy", 0, &batch).await.0, 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn oversized_and_malformed_requests_are_rejected_whole() {
    let node = node().await;
    let over = BATCH_MAX_BYTES + 1;
    // Neither body is ever completed.
    for rest in [
        format!("Content-Length: {over}\r\n\r\n"),
        format!("Transfer-Encoding: chunked\r\n\r\n{over:x}\r\n{}", " ".repeat(over)),
    ] {
        let (mut socket, mut status) = (TcpStream::connect(node.http).await.unwrap(), [0; 12]);
        socket.write_all(format!("POST {PATH} HTTP/1.1\r\nHost: node\r\n{rest}").as_bytes()).await.unwrap();
        socket.read_exact(&mut status).await.unwrap();
        assert_eq!(&status, b"HTTP/1.1 413");
    }
    assert_eq!(problem(413, &post(&node, "a", 0, &vec![transfer(0, 1); 1_025]).await), "TooLarge");
    let valid = hex::encode(transfer(0, 1));
    for (query, body, status) in [
        ("", json!({"transactions": [valid, "zz"]}), 400),
        ("", json!({"transaction": valid}), 400),
        ("?waitMilliseconds=-1", json!({"transactions": [valid]}), 400),
        ("?minHeight=9", json!({"transactions": [valid]}), 412),
    ] {
        problem(status, &post_to(&node, &format!("{PATH}{query}"), &[], body.to_string().as_bytes()).await);
    }
    assert_eq!(metric(&node, ADMITTED), 0);
}
