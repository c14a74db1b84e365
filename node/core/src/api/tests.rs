#![allow(clippy::unwrap_used)]

use std::time::Duration;

use axum::http::Method;
use bizra_proto::ceremony::GenesisAccount;
use bizra_proto::v1;
use bizra_proto::v1::ledger_client::LedgerClient;
use bizra_proto::v1::submit_event::Event;
use bizra_test_support::http::{Answer, Client};
use bizra_transaction::{Address, TransactionId, Transfer};
use bytes::Bytes;
use ed25519_zebra::{SigningKey, VerificationKeyBytes};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::testing::{CHAIN, OneNode};
use super::*;

pub(super) fn key(seed: u8) -> SigningKey {
    SigningKey::from([seed; 32])
}

pub(super) fn address(seed: u8) -> Address {
    Address(VerificationKeyBytes::from(&key(seed)).into())
}

pub(super) fn transfer(nonce: u64, amount: u64) -> Bytes {
    let chain = ChainId::new(CHAIN).unwrap();
    Transfer { chain, nonce, fee: 0, expiry_height: 1_000, recipient: address(2), amount, memo: &[] }
        .sign(&key(1))
        .unwrap()
}

pub(super) async fn node() -> OneNode {
    OneNode::start(vec![GenesisAccount { address: address(1).to_string(), balance: "100".to_owned() }]).await
}

/// Sends a request without a body on a new connection.
async fn ask(node: &OneNode, method: Method, path: &str, headers: &[(&str, &str)]) -> Answer {
    Client::new(node.http, None).ask(method, path, headers, "").await.unwrap()
}

pub(super) async fn fetch(node: &OneNode, path: &str, headers: &[(&str, &str)]) -> Answer {
    ask(node, Method::GET, path, headers).await
}

pub(super) async fn get(node: &OneNode, path: &str) -> (u16, Value) {
    let answer = fetch(node, path, &[]).await;
    (answer.status, answer.json())
}

pub(super) async fn post_to(node: &OneNode, path: &str, headers: &[(&str, &str)], body: &[u8]) -> (u16, Value) {
    let answer = Client::new(node.http, None).ask(Method::POST, path, headers, body.to_vec()).await.unwrap();
    (answer.status, answer.json())
}

pub(super) async fn post(node: &OneNode, transaction: &[u8]) -> (u16, Value) {
    let body = json!({ "transaction": hex::encode(transaction) }).to_string();
    post_to(node, "/v1/transactions", &[("content-type", "application/json")], body.as_bytes()).await
}

pub(super) fn problem(status: u16, answer: &(u16, Value)) -> &str {
    assert_eq!(answer.0, status, "{:?}", answer.1);
    assert_eq!(answer.1["status"], status);
    answer.1["title"].as_str().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_are_timed_by_route_and_paths_create_no_series() {
    let node = node().await;
    for seed in 1..4 {
        get(&node, &format!("/v1/accounts/{}", address(seed))).await;
        get(&node, &format!("/nothing/{seed}")).await;
    }
    LedgerClient::connect(node.grpc.clone()).await.unwrap().get_chain(v1::GetChainRequest {}).await.unwrap();
    let text = prometheus::TextEncoder::new().encode_to_string(&node.registry.gather()).unwrap();
    let counts = text.lines().filter_map(|line| line.strip_prefix("bizra_gateway_request_seconds_count"));
    let wanted =
        [r#"{interface="grpc",method="GetChain"} 1"#, r#"{interface="http",method="/v1/accounts/{address}"} 3"#];
    assert_eq!(counts.collect::<Vec<_>>(), wanted);
}

#[test]
fn a_failed_read_sends_the_client_to_another_node() {
    use axum::response::IntoResponse as _;

    use crate::event_store::EventError;
    use crate::storage::StorageError;

    for error in [StorageError::Corrupt, StorageError::Failed] {
        let query = || queries::QueryError::Storage(error(String::new()));
        let event = || EventError::Storage(error(String::new()));
        for problem in [Problem::from(query()), Problem::from(event())] {
            let body = serde_json::to_value(&problem).unwrap();
            assert_eq!((&body["title"], &body["retry"]), (&json!("StorageFailed"), &json!(true)));
            assert_eq!(problem.into_response().status(), 503);
        }
        for status in [tonic::Status::from(query()), tonic::Status::from(event())] {
            assert_eq!(status.code(), tonic::Code::Unavailable);
        }
    }
}

/// A JavaScript number is exact only up to 2^53.
#[tokio::test(flavor = "multi_thread")]
async fn the_largest_balance_is_returned_exactly() {
    let most = i64::MAX.to_string();
    let node = OneNode::start(vec![GenesisAccount { address: address(1).to_string(), balance: most.clone() }]).await;
    assert_eq!(get(&node, &format!("/v1/accounts/{}", address(1))).await.1["balance"], json!(most));
    let page = fetch(&node, &format!("/explorer/accounts/{}", address(1)), &[]).await.body;
    assert!(page.contains(">9,223,372,036,854,775,807 coin units<"), "{page}");
    let mut ledger = LedgerClient::connect(node.grpc.clone()).await.unwrap();
    let request = v1::GetAccountRequest { address: address(1).0.to_vec(), height: 0 };
    assert_eq!(ledger.get_account(request).await.unwrap().into_inner().balance, i64::MAX.cast_unsigned());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transfer_over_rest_is_admitted_finalized_and_readable() {
    let node = node().await;
    let transaction = transfer(0, 40);
    let id = TransactionId::of(&transaction).to_string();
    let headers = [
        ("content-type", "application/octet-stream"),
        ("traceparent", "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"),
    ];
    assert_eq!(post_to(&node, "/v1/transactions", &headers, &transaction).await, (202, json!({ "id": id })));
    let (status, found) = get(&node, &format!("/v1/transactions/{id}?waitMilliseconds=30000")).await;
    assert_eq!((status, &found["status"], &found["height"]), (200, &json!("Applied"), &json!(1)));
    assert_eq!(found["traceId"], "0af7651916cd43dd8448eb211c80319c");
    assert_eq!(found["transaction"], hex::encode(&transaction));

    let (_, account) = get(&node, &format!("/v1/accounts/{}", address(1))).await;
    assert_eq!((&account["balance"], &account["nonce"]), (&json!("60"), &json!(1)));
    let (_, before) = get(&node, &format!("/v1/accounts/{}?height=0", address(1))).await;
    assert_eq!((&before["balance"], &before["height"]), (&json!("100"), &json!(0)));
    for query in ["minHeight=1", "minHeight=1&height=1", "height=1&minHeight=0"] {
        assert_eq!(get(&node, &format!("/v1/accounts/{}?{query}", address(1))).await.1["height"], 1, "{query}");
    }
    let behind = get(&node, "/v1/blocks?limit=1&minHeight=2").await;
    assert_eq!((problem(412, &behind), &behind.1["retry"]), ("Behind", &json!(true)));
    assert_eq!(problem(400, &get(&node, "/v1/chain?minHeight=x").await), "BadRequest");
    let future = get(&node, &format!("/v1/accounts/{}?height=9", address(1))).await;
    assert_eq!(problem(404, &future), "FutureHeight");
    let (_, checkpoint) = get(&node, "/v1/checkpoints/latest").await;
    assert_eq!((&checkpoint["height"], checkpoint["state"].as_str().unwrap().len()), (&json!(0), 64));
    assert_eq!(problem(404, &get(&node, &format!("/v1/transactions/{id}/proof")).await), "FutureHeight");
    let (_, validator) = get(&node, &format!("/v1/validators/{}", address(1))).await;
    assert_eq!((&validator["registered"], &validator["reservedStake"]), (&json!(false), &json!("0")));
    let (_, set) = get(&node, "/v1/validator-sets/latest").await;
    assert_eq!((&set["epoch"], set["members"].as_array().unwrap().len()), (&json!(0), 0));

    let (_, chain) = get(&node, "/v1/chain").await;
    assert_eq!(
        (&chain["chainId"], &chain["finalizedHeight"], &chain["transactions"]),
        (&json!(CHAIN), &json!(1), &json!(1))
    );
    let (_, blocks) = get(&node, "/v1/blocks?from=0&limit=5").await;
    assert_eq!(blocks["blocks"].as_array().unwrap().len(), 2);
    let (_, block) = get(&node, "/v1/blocks/1").await;
    assert_eq!((&block["transactions"], &block["hash"]), (&json!(1), &chain["finalizedHash"]));
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_requests_get_typed_problems_and_the_node_keeps_serving() {
    let node = node().await;
    let mut forged = transfer(0, 1).to_vec();
    forged[129] ^= 1;
    assert_eq!(problem(400, &post(&node, &forged).await), "InvalidSignature");
    assert_eq!(problem(400, &post(&node, b"").await), "Truncated");
    assert_eq!(problem(409, &post(&node, &transfer(0, 1_000)).await), "InsufficientBalance");
    assert_eq!(problem(413, &post(&node, &[1; 1_000]).await), "TooLarge");
    let large = vec![b'x'; 10_000];
    assert_eq!(problem(413, &post_to(&node, "/v1/transactions", &[], &large).await), "TooLarge");
    for body in ["", "{}", "[1]", "{\"transaction\": \"zz\"}", "{\"transaction\": 1, \"more\": 2}"] {
        let answer = post_to(&node, "/v1/transactions", &[], body.as_bytes()).await;
        assert_eq!(problem(400, &answer), "BadRequest");
    }
    assert_eq!(problem(404, &get(&node, &format!("/v1/transactions/{}", "0".repeat(64))).await), "NotFound");
    assert_eq!(problem(404, &get(&node, "/v1/blocks/99").await), "NotFound");
    assert_eq!(problem(404, &get(&node, "/v2").await), "NotFound");
    let deleted = ask(&node, Method::DELETE, "/v1/chain", &[]).await;
    assert_eq!(problem(405, &(deleted.status, deleted.json())), "MethodNotAllowed");
    assert_eq!(problem(404, &get(&node, "/v1/nothing").await), "NotFound");
    for path in ["/v1/transactions/xyz", "/v1/accounts/1", "/v1/blocks/-1", "/v1/blocks?limit=0", "/v1/blocks?limit=x"]
    {
        assert_eq!(problem(400, &get(&node, path).await), "BadRequest", "{path}");
    }
    assert_eq!(post(&node, &transfer(0, 1)).await.0, 202);
    let id = TransactionId::of(&transfer(0, 1));
    assert_eq!(get(&node, &format!("/v1/transactions/{id}?waitMilliseconds=30000")).await.0, 200);
    assert_eq!(post(&node, &transfer(0, 1)).await.0, 202, "the same bytes get the same answer");
    assert_eq!(problem(409, &post(&node, &transfer(0, 2)).await), "NonceTooLow");
}

/// Checks a value against a schema: no extra fields, no missing fields, and matching types.
pub(super) fn conforms(document: &Value, schema: &Value, value: &Value) -> Result<(), String> {
    if let Some(reference) = schema["$ref"].as_str() {
        return conforms(document, document.pointer(&reference[1..]).unwrap(), value);
    }
    if let Some(options) = schema["oneOf"].as_array() {
        return options
            .iter()
            .map(|option| conforms(document, option, value))
            .find(Result::is_ok)
            .unwrap_or_else(|| Err(format!("{value}: {schema}")));
    }
    let kinds = schema["type"].as_array().cloned().unwrap_or_else(|| vec![schema["type"].clone()]);
    let kind = match value {
        Value::Null => "null",
        Value::Bool(_) => "boolean",
        Value::Number(_) => "integer",
        Value::String(_) => "string",
        Value::Array(_) => "array",
        Value::Object(_) => "object",
    };
    if !kinds.contains(&json!(kind)) {
        return Err(format!("{value} is no {kinds:?}"));
    }
    for item in value.as_array().into_iter().flatten() {
        conforms(document, &schema["items"], item)?;
    }
    let Some(fields) = value.as_object() else { return Ok(()) };
    for (name, field) in fields {
        conforms(document, schema["properties"].get(name).ok_or_else(|| format!("{name} is not described"))?, field)?;
    }
    let missing =
        schema["required"].as_array().into_iter().flatten().find(|name| !fields.contains_key(name.as_str().unwrap()));
    missing.map_or(Ok(()), |name| Err(format!("{name} is missing")))
}

#[tokio::test(flavor = "multi_thread")]
async fn every_response_conforms_to_the_openapi_document() {
    let node = node().await;
    let transaction = transfer(0, 40);
    assert_eq!(post(&node, &transaction).await.0, 202);
    let id = TransactionId::of(&transaction).to_string();
    get(&node, &format!("/v1/transactions/{id}?waitMilliseconds=30000")).await;
    let (_, document) = get(&node, "/v1/openapi.json").await;
    let mut answered = 0;
    for (path, item) in document["paths"].as_object().unwrap() {
        let Some(described) = item.get("get").filter(|_| path != "/v1/events") else { continue };
        let address = address(1).to_string();
        let latest = path.replace("{height}", "latest").replace("{id}", &id).replace("{epoch}", "latest");
        let (status, answer) = get(&node, &latest.replace("{address}", &address).replace("{owner}", &address)).await;
        let (status, media) =
            if status == 200 { ("200", "application/json") } else { ("4XX", "application/problem+json") };
        answered += usize::from(status == "200");
        let schema = &described["responses"][status]["content"][media]["schema"];
        assert_eq!(conforms(&document, schema, &answer), Ok(()), "{path}");
    }
    assert!(answered >= 9, "{answered}");
}

#[tokio::test(flavor = "multi_thread")]
async fn paths_and_addresses_are_parsed_leniently() {
    let node = node().await;
    let address = address(1).to_string();
    for path in [
        "/".to_owned(),
        "/v1".to_owned(),
        "/v1/blocks/latest".to_owned(),
        format!("/v1/accounts/{}", address.to_uppercase()),
        format!("/v1/accounts/0x{address}"),
    ] {
        assert_eq!(get(&node, &path).await.0, 200, "{path}");
    }
    for (path, meant) in [("/v1/chain/", "/v1/chain"), ("//v1//blocks/?limit=2", "/v1/blocks?limit=2")] {
        let answer = fetch(&node, path, &[]).await;
        assert_eq!((answer.status, answer.header("location")), (308, meant));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn cors_allows_only_the_configured_origins() {
    let node = node().await;
    let (allowed, other) = ("https://wallet.example", "https://other.example");
    let preflight = |origin: &'static str| {
        [
            ("origin", origin),
            ("access-control-request-method", "POST"),
            ("access-control-request-headers", "content-type"),
        ]
    };
    let allows = |answer: &Answer| answer.header("access-control-allow-origin") == allowed;
    let answer = ask(&node, Method::OPTIONS, "/v1/transactions", &preflight(allowed)).await;
    assert!(answer.status == 200 && allows(&answer), "{answer:?}");
    assert!(answer.header("access-control-allow-headers").contains("content-type"), "{answer:?}");
    assert!(allows(&fetch(&node, "/v1/chain", &[("origin", allowed)]).await));
    assert!(!allows(&ask(&node, Method::OPTIONS, "/v1/transactions", &preflight(other)).await));
}

/// grpcurl and older tools call `list_services`, using either version of the protocol.
#[tokio::test(flavor = "multi_thread")]
async fn reflection_lists_only_the_services_of_this_port() {
    use tonic_reflection::pb::{v1, v1alpha};

    let node = node().await;
    let channel = tonic::transport::Endpoint::from_shared(node.grpc.clone()).unwrap().connect().await.unwrap();
    let expected = [
        "bizra.node.v1.Accounts",
        "bizra.node.v1.Assets",
        "bizra.node.v1.Events",
        "bizra.node.v1.Ledger",
        "bizra.node.v1.Statements",
        "bizra.node.v1.Submissions",
        "grpc.health.v1.Health",
    ];
    let (host, list) = (String::new(), String::new());

    let question = v1::server_reflection_request::MessageRequest::ListServices(list.clone());
    let request = v1::ServerReflectionRequest { host: host.clone(), message_request: Some(question) };
    let mut client = v1::server_reflection_client::ServerReflectionClient::new(channel.clone());
    let mut answers = client.server_reflection_info(futures::stream::iter([request])).await.unwrap().into_inner();
    let answer = answers.message().await.unwrap().unwrap().message_response.unwrap();
    let v1::server_reflection_response::MessageResponse::ListServicesResponse(services) = answer else {
        unreachable!("{answer:?}")
    };
    let mut names: Vec<_> = services.service.into_iter().map(|service| service.name).collect();
    names.sort_unstable();
    names.retain(|name| !name.starts_with("grpc.reflection."));
    assert_eq!(names, expected);

    let question = v1alpha::server_reflection_request::MessageRequest::ListServices(list);
    let request = v1alpha::ServerReflectionRequest { host, message_request: Some(question) };
    let mut client = v1alpha::server_reflection_client::ServerReflectionClient::new(channel);
    let mut answers = client.server_reflection_info(futures::stream::iter([request])).await.unwrap().into_inner();
    assert!(answers.message().await.unwrap().unwrap().message_response.is_some());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_grpc_stream_receives_admissions_rejections_and_receipts() {
    let node = node().await;
    let mut client = LedgerClient::connect(node.grpc.clone()).await.unwrap();
    let request =
        v1::SubmitRequest { transactions: vec![transfer(0, 1), Bytes::from_static(b"noise"), transfer(1, 1)] };
    let mut events = client.submit_stream(futures::stream::iter([request])).await.unwrap().into_inner();
    let mut heard = Vec::new();
    while let Some(event) = events.message().await.unwrap() {
        heard.push(match event.event.unwrap() {
            Event::Admission(admission) => admission.rejection,
            Event::Receipt(receipt) => format!("{}/{}{}", receipt.height, receipt.index, receipt.failure),
        });
    }
    assert_eq!(heard, ["", "UnknownVersion", "", "1/0", "1/1"]);

    let id = TransactionId::of(&transfer(1, 1)).0.to_vec();
    let request = v1::GetTransactionRequest { transaction_id: id, wait_milliseconds: 0 };
    let found = client.get_transaction(request).await.unwrap().into_inner();
    assert_eq!(found.transaction, transfer(1, 1));
    let account =
        client.get_account(v1::GetAccountRequest { address: address(2).0.to_vec(), height: 0 }).await.unwrap();
    assert_eq!(account.into_inner().balance, 2);
    let chain = client.get_chain(v1::GetChainRequest {}).await.unwrap().into_inner();
    let block = client.get_block(v1::GetBlockRequest { height: 1 }).await.unwrap().into_inner();
    assert_eq!((chain.finalized_height, chain.finalized_hash, block.transactions), (1, block.hash, 2));

    let request = v1::GetAccountRequest { address: vec![1], height: 0 };
    assert_eq!(client.get_account(request).await.unwrap_err().code(), tonic::Code::InvalidArgument);
    let request = v1::SubmitRequest { transactions: vec![transfer(2, 1); 1_025] };
    assert_eq!(client.submit(request).await.unwrap_err().code(), tonic::Code::InvalidArgument);
}

/// A transaction that waits for an earlier nonce is answered after later ones, and a duplicate also gets a final
/// response.
#[tokio::test(flavor = "multi_thread")]
async fn every_submission_on_a_compact_stream_gets_exactly_one_outcome() {
    let node = node().await;
    let mut client = v1::submissions_client::SubmissionsClient::connect(node.grpc.clone()).await.unwrap();
    let noise = || Bytes::from_static(b"noise");
    let requests = [vec![transfer(1, 1), noise(), transfer(0, 1), transfer(0, 1)], vec![noise(), transfer(2, 1)]];
    let requests = requests.map(|transactions| v1::SubmitRequest { transactions });
    let mut answers = client.submit(futures::stream::iter(requests)).await.unwrap().into_inner();
    let mut heard = vec![Vec::new(); 6];
    while let Some(progress) = answers.message().await.unwrap() {
        assert_eq!(progress.height > 0, !progress.applied.is_empty());
        for (ranges, word) in [(progress.admitted, "admitted"), (progress.applied, "applied")] {
            let numbers = ranges.into_iter().flat_map(|range| range.first..range.first + u64::from(range.count));
            numbers.for_each(|number| heard[usize::try_from(number).unwrap()].push(word.to_owned()));
        }
        for refused in progress.refused {
            heard[usize::try_from(refused.number).unwrap()].push(refused.reason);
        }
    }
    let heard: Vec<String> = heard.iter().map(|words| words.join(", ")).collect();
    let well = "admitted, applied";
    assert_eq!(heard, [well, "UnknownVersion", well, "Repeated", "UnknownVersion", well]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_shutdown_ends_a_submission_stream_with_a_status() {
    let node = node().await;
    let mut client = v1::submissions_client::SubmissionsClient::connect(node.grpc.clone()).await.unwrap();
    let mut answers = client.submit(futures::stream::pending()).await.unwrap().into_inner();
    drop(node);
    let end = tokio::time::timeout(Duration::from_mins(1), answers.message()).await.unwrap().unwrap_err();
    assert!(end.code() == tonic::Code::Unavailable && end.message().contains("resend"), "{end}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_parts_of_a_proof_ask_for_a_retry_only_if_they_will_exist() {
    let node = node().await;
    finalize(&node, 0).await;
    for (path, retry) in
        [("checkpoints/16/headers", true), ("checkpoints/17/headers", false), ("headers/2", true), ("epochs/0", true)]
    {
        let missing = get(&node, &format!("/v1/{path}")).await;
        assert_eq!((problem(404, &missing), &missing.1["retry"]), ("NotFound", &json!(retry)), "{path}");
    }
    let (_, early) = get(&node, &format!("/v1/transactions/{}/proof", TransactionId::of(&transfer(0, 1)))).await;
    assert!(early["detail"].as_str().unwrap().contains("needs height 16"), "{early}");
}

#[tokio::test(flavor = "multi_thread")]
async fn health_is_served() {
    let node = node().await;
    let channel = tonic::transport::Endpoint::from_shared(node.grpc.clone()).unwrap().connect().await.unwrap();
    let mut health = tonic_health::pb::health_client::HealthClient::new(channel);
    let request = tonic_health::pb::HealthCheckRequest { service: "bizra.node.v1.Ledger".to_owned() };
    let status = health.check(request).await.unwrap().into_inner().status();
    assert_eq!(status, tonic_health::pb::health_check_response::ServingStatus::Serving);
}

/// Returns the text of a finite event stream, without chunk framing.
async fn event_stream(node: &OneNode, query: &str, last_id: Option<&str>) -> (u16, String) {
    let header = last_id.map(|id| ("last-event-id", id));
    let answer = fetch(node, &format!("/v1/events{query}"), header.as_slice()).await;
    (answer.status, answer.body)
}

fn ids(stream: &str) -> Vec<&str> {
    stream.lines().filter_map(|line| line.strip_prefix("id: ")).collect()
}

async fn finalize(node: &OneNode, nonce: u64) {
    let transaction = transfer(nonce, 1);
    assert_eq!(post(node, &transaction).await.0, 202);
    let id = TransactionId::of(&transaction);
    assert_eq!(get(node, &format!("/v1/transactions/{id}?waitMilliseconds=30000")).await.0, 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn server_sent_events_start_anywhere_and_resume_after_the_last_event_id() {
    let node = node().await;
    finalize(&node, 0).await;
    finalize(&node, 1).await;
    let (status, stream) = event_stream(&node, "?from=1:0&follow=false", None).await;
    assert_eq!(status, 200);
    assert!(stream.starts_with("retry: 1000\n\n"));
    let expected: Vec<String> =
        (1..=2).flat_map(|height| (0..7).map(move |index| format!("{height}:{index}"))).collect();
    assert_eq!(ids(&stream), expected);
    let types: Vec<&str> = stream.lines().filter_map(|line| line.strip_prefix("event: ")).take(7).collect();
    assert_eq!(
        types,
        [
            "TransactionSubmitted",
            "BlockCreated",
            "BlockValidated",
            "ConsensusReached",
            "TransactionApplied",
            "Transferred",
            "BlockFinalized"
        ]
    );
    let data = stream.lines().filter_map(|line| line.strip_prefix("data: ")).nth(5).unwrap();
    let data: Value = serde_json::from_str(data).unwrap();
    assert_eq!((&data["amount"], &data["height"], &data["index"]), (&json!("1"), &json!(1), &json!(5)));
    assert_eq!(
        (&data["account"], &data["recipient"]),
        (&json!(address(1).to_string()), &json!(address(2).to_string()))
    );

    let (_, stream) = event_stream(&node, "?from=1:0&follow=false", Some("1:6")).await;
    assert_eq!(ids(&stream), expected[7..]);
    let (_, stream) = event_stream(&node, "?from=1:3&types=Transferred,BlockFinalized&follow=false", None).await;
    assert_eq!(ids(&stream), ["1:5", "1:6", "2:5", "2:6"]);

    // Live: what is finalized after the subscription arrives, and the stream stays open.
    let mut socket = TcpStream::connect(node.http).await.unwrap();
    socket.write_all(b"GET /v1/events HTTP/1.1\r\nHost: node\r\n\r\n").await.unwrap();
    let mut seen = Vec::new();
    while !seen.ends_with(b"\n\n\r\n") {
        seen.push(socket.read_u8().await.unwrap());
    }
    finalize(&node, 2).await;
    while !String::from_utf8_lossy(&seen).contains("event: BlockFinalized") {
        seen.push(socket.read_u8().await.unwrap());
    }
    // The stream is now idle, so a heartbeat arrives.
    while !seen.ends_with(b"\n: heartbeat\n\n") {
        seen.push(socket.read_u8().await.unwrap());
    }
    let seen = String::from_utf8_lossy(&seen).into_owned();
    assert_eq!((&ids(&seen)[..2], ids(&seen).last()), (&["2:6", "3:0"][..], Some(&"3:6")));
    assert!(seen.contains("x-accel-buffering: no\r\n"), "{seen}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_can_be_resumed_before_it_has_delivered_an_event() {
    let node = node().await;
    for height in 1..=2 {
        let (_, opened) = event_stream(&node, "?types=Transferred&follow=false", None).await;
        let mut events = v1::events_client::EventsClient::connect(node.grpc.clone()).await.unwrap();
        let subscribed = events.subscribe(v1::SubscribeRequest::default()).await.unwrap();
        assert_eq!(subscribed.metadata().get("bizra-from").unwrap(), format!("{height}:0").as_str());
        finalize(&node, height - 1).await;
        let (_, resumed) = event_stream(&node, "?types=Transferred&follow=false", Some(ids(&opened)[0])).await;
        assert_eq!(ids(&resumed), [format!("{height}:5")]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_epoch_whose_link_the_node_still_lacks_is_not_reported_as_the_current_one() {
    let node = node().await;
    for path in ["/v1/epochs?from=1000", "/v1/epochs?from=1999&changesOnly=true", "/v1/epochs/1500"] {
        assert_eq!(problem(412, &get(&node, path).await), "Behind", "{path}");
    }
    assert_eq!(get(&node, "/v1/epochs?from=2000").await.0, 200);
}

/// A request with a minimum height that the node has not reached.
fn ahead<T: Default>() -> tonic::Request<T> {
    let mut request = tonic::Request::new(T::default());
    request.metadata_mut().insert(bizra_proto::metadata::MIN_HEIGHT, 9.into());
    request
}

#[tokio::test(flavor = "multi_thread")]
async fn a_query_honors_a_parameter_or_rejects_it() {
    let node = node().await;
    for path in ["/v1/chain?height=1", "/v1/validator-sets/latest?_=1&height=0", "/v1/blocks/1?waitMilliseconds=9"] {
        assert_eq!(problem(400, &get(&node, path).await), "BadRequest", "{path}");
    }
    let disguised = format!("/v1/transactions/{}?wait%4Dilliseconds=9", "07".repeat(32));
    assert_eq!(problem(400, &get(&node, &disguised).await), "BadRequest");
    assert_eq!(get(&node, "/v1/chain?_=1&minHeight=0").await.0, 200);
    assert_eq!(problem(412, &get(&node, "/v1/chain?minHeight=0&minHeight=9").await), "Behind");

    let ledger = LedgerClient::connect(node.grpc.clone()).await.unwrap();
    let mut events = v1::events_client::EventsClient::connect(node.grpc.clone()).await.unwrap();
    let errors = tokio::join!(
        async { ledger.clone().get_chain(ahead()).await.err() },
        async { ledger.clone().get_proof(ahead()).await.err() },
        async { ledger.clone().get_epoch_links(ahead()).await.err() },
        async { ledger.clone().get_headers(ahead()).await.err() },
        async { ledger.clone().get_checkpoint(ahead()).await.err() },
        async { ledger.clone().get_validator_set(ahead()).await.err() },
        async { events.subscribe(ahead()).await.err() },
    );
    let codes = <[_; 7]>::from(errors).map(|error| error.map(|status| status.code()));
    assert_eq!(codes, [Some(tonic::Code::FailedPrecondition); 7]);
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_requests_for_events_get_typed_problems() {
    let node = node().await;
    finalize(&node, 0).await;
    for (query, status, title) in [
        ("?from=1", 400, "BadRequest"),
        ("?from=-1:0", 400, "BadRequest"),
        ("?from=1:0&types=Nothing", 400, "BadRequest"),
        ("?from=1:0&types=", 400, "BadRequest"),
        ("?follow=perhaps", 400, "BadRequest"),
        ("?colour=red", 400, "BadRequest"),
        ("?from=3:0", 404, "FutureHeight"),
        ("?from=1:9", 404, "NoSuchIndex"),
    ] {
        assert_eq!(problem(status, &get(&node, &format!("/v1/events{query}")).await), title, "{query}");
    }
    let (status, body) = event_stream(&node, "?from=1:0", Some("\"x\"")).await;
    assert_eq!((status, body.contains("HEIGHT:INDEX")), (400, true), "{body}");
}

#[tokio::test(flavor = "multi_thread")]
async fn grpc_subscribers_get_every_event_once_and_typed_errors() {
    use bizra_proto::v1::events_client::EventsClient;
    let node = node().await;
    finalize(&node, 0).await;
    let mut client = EventsClient::connect(node.grpc.clone()).await.unwrap();
    let from = |height, index| Some(v1::EventPosition { height, index });
    let request = v1::SubscribeRequest { from: from(1, 2), ..v1::SubscribeRequest::default() };
    let mut events = client.subscribe(request).await.unwrap().into_inner();
    finalize(&node, 1).await;
    for (height, index) in (2..7).map(|index| (1, index)).chain((0..7).map(|index| (2, index))) {
        let event = events.message().await.unwrap().unwrap();
        assert_eq!((event.height, event.index), (height, index));
    }
    let request = v1::SubscribeRequest {
        from: from(1, 5),
        after: true,
        types: vec!["Transferred".to_owned()],
        history_only: true,
    };
    let mut events = client.subscribe(request).await.unwrap().into_inner();
    let event = events.message().await.unwrap().unwrap();
    assert_eq!((event.height, event.index, event.amount, event.r#type.as_str()), (2, 5, Some(1), "Transferred"));
    assert_eq!(event.transaction_id, TransactionId::of(&transfer(1, 1)).0);
    assert!(events.message().await.unwrap().is_none());

    for (from, types, code) in [
        (from(9, 0), vec![], tonic::Code::OutOfRange),
        (from(1, 99), vec![], tonic::Code::OutOfRange),
        (from(1, 0), vec!["Nothing".to_owned()], tonic::Code::InvalidArgument),
        (from(1, 0), vec!["Transferred".repeat(1_000)], tonic::Code::OutOfRange),
    ] {
        let request = v1::SubscribeRequest { from, types, ..v1::SubscribeRequest::default() };
        let status = client.subscribe(request).await.unwrap_err();
        assert_eq!(status.code(), code, "{status}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn block_streams_yield_the_same_events_and_idle_streams_send_heartbeats() {
    use bizra_ledger::events::Assembler;
    use bizra_proto::v1::block_part::Part;
    use bizra_proto::v1::events_client::EventsClient;
    let node = node().await;
    finalize(&node, 0).await;
    finalize(&node, 1).await;
    let mut client = EventsClient::connect(node.grpc.clone()).await.unwrap();
    let request = v1::SubscribeRequest { from: Some(v1::EventPosition { height: 1, index: 0 }), ..Default::default() };
    let mut request = tonic::Request::new(request);
    request.metadata_mut().insert("bizra-heartbeat", "true".parse().unwrap());
    let mut events = client.subscribe(request).await.unwrap().into_inner();
    let mut blocks =
        client.blocks(v1::BlocksRequest { from_height: 1, ..Default::default() }).await.unwrap().into_inner();
    let mut assembler = Assembler::new(Digest([6; 32]), 0, None);
    for height in 1..=2 {
        let whole = loop {
            if let Some(whole) = assembler.take(blocks.message().await.unwrap().unwrap()).unwrap() {
                break whole;
            }
        };
        assert_eq!(whole.block.height.0, height);
        for event in whole.events().unwrap() {
            assert_eq!(events.message().await.unwrap().unwrap(), v1::Event::from(event));
        }
    }
    assert_eq!(events.message().await.unwrap().unwrap(), v1::Event::default());
    assert_eq!(blocks.message().await.unwrap().unwrap().part, Some(Part::IdleAt(2)));

    for (from_height, parent_hash, code) in [
        (4, vec![], tonic::Code::OutOfRange),
        (2, vec![1; 32], tonic::Code::Aborted),
        (2, vec![1; 31], tonic::Code::InvalidArgument),
    ] {
        let status =
            client.blocks(v1::BlocksRequest { from_height, parent_hash, history_only: true }).await.unwrap_err();
        assert_eq!(status.code(), code, "{status}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_body_in_another_encoding_is_rejected_with_that_cause() {
    let node = node().await;
    for (header, body, cause) in [
        (("content-type", "application/octet-stream"), &b"01ab"[..], "decode the hex"),
        (("content-type", "application/octet-stream"), &[0x1f, 0x8b, 8], "gzip"),
        (("content-type", "application/json"), &[0x1f, 0x8b, 8], "gzip"),
        (("content-encoding", "br"), &[0x0b, 0x80], "Content-Encoding br"),
    ] {
        let (status, problem) = post_to(&node, "/v1/transactions", &[header], body).await;
        assert!(status == 400 && problem["detail"].as_str().unwrap().contains(cause), "{problem}");
    }
}
