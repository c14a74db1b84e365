//! Checks the traces of a payment and its block in a real Jaeger.

use std::collections::BTreeSet;
use std::process::Command;

use bizra_test_services::Chain;
use bizra_test_services::monitoring::Jaeger;
use bizra_test_support::RECIPIENT;
use bizra_test_support::devnet::Service;
use bizra_test_support::{http, named, wait};
use serde_json::{Value, json};

#[test]
#[ignore = "needs Jaeger; make test-all runs it"]
fn a_payments_trace_links_to_its_blocks_spans_on_every_node() {
    let jaeger = Jaeger::start();
    let chain = Chain::start_traced(Some(&jaeger.collector()));
    let mut sign = Command::new(named("BIZRA_NODE_BINARY"));
    sign.args(["tx", "sign", "--key", &chain.key(), "--to", RECIPIENT, "--amount", "3", "--nonce", "0"]);
    let signed = sign.args(["--chain-id", "devnet", "--expiry-height", "1000"]).output().unwrap();
    assert!(signed.status.success(), "{}", String::from_utf8_lossy(&signed.stderr));
    let signed = json!({"transaction": String::from_utf8(signed.stdout).unwrap().trim()}).to_string();

    // The full node relays the payment to a validator.
    let (trace, span) = ("0af7651916cd43dd8448eb211c80319c", "b7ad6b7169203331");
    let parent = format!("00-{trace}-{span}-01");
    let headers = [("content-type", "application/json"), ("traceparent", parent.as_str())];
    let (status, body) =
        http::post(chain.devnet.port(4, Service::Rest), "/v1/transactions", &headers, signed.as_bytes()).unwrap();
    assert_eq!(status, 202, "{body}");

    let payment = wait("the payment's span", || jaeger.spans(trace).into_iter().next());
    assert_eq!((&payment["operationName"], &payment["node"]), (&Value::from("transaction"), &Value::from("f0")));
    let references: Vec<Value> = payment["references"].as_array().unwrap().clone();
    assert!(references.iter().any(|reference| reference["spanID"] == span), "{references:#?}");
    let block = references.iter().find(|reference| reference["traceID"] != trace).unwrap();
    let block = block["traceID"].as_str().unwrap();
    let spans = wait("the block's spans of all nodes", || Some(jaeger.spans(block)).filter(|spans| spans.len() == 5));
    let nodes: BTreeSet<&str> = spans.iter().map(|span| span["node"].as_str().unwrap()).collect();
    assert_eq!(nodes.len(), 5, "{nodes:?}");
    assert!(spans.iter().all(|span| span["height"] == payment["height"] && span["operationName"] == "block"));
}
