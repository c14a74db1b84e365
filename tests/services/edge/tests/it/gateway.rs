//! Tests the operator's gateway configuration with a real Envoy, rate-limit service and Redis in front of real nodes.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::process::Command;
use std::sync::{Mutex, OnceLock};
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use bizra_test_gateway::{Issuer, Key, Settings, Stack, base64, claims, program};
use bizra_test_support::RECIPIENT;
use bizra_test_support::http::{Answer, Client};
use bizra_test_support::{HANG_TIMEOUT, Progress, named, wait, wait_for_count};
use bytes::Bytes;
use http::Method;
use serde_json::{Value, json};
use tokio::runtime::Runtime;

use crate::keys::request_until_keys_are_fetched;

pub(crate) const ISSUER: &str = "https://id.example";

/// Runs `bizra-node` with this token and returns its JSON output.
fn bizra(token: &str, arguments: &[&str]) -> Value {
    let mut command = Command::new(named("BIZRA_NODE_BINARY"));
    let output = command.args(arguments).args(["--output", "json"]).env("BIZRA_TOKEN", token).output().unwrap();
    assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    serde_json::from_slice(&output.stdout).unwrap()
}

/// A gateway stack with its token issuer and the issuer's signing key.
pub(crate) struct Edge {
    pub(crate) stack: Stack,
    issuer: Issuer,
    pub(crate) key: Key,
}

impl Edge {
    pub(crate) fn start(gateways: usize, requests_per_minute: i32) -> Self {
        Self::with_nodes(2, gateways, requests_per_minute)
    }

    /// Starts the stack on a separate thread, because an async test cannot block on a second runtime.
    pub(crate) fn with_nodes(full_nodes: u16, gateways: usize, requests_per_minute: i32) -> Self {
        let rate_limit = json!({"requestsPerMinute": requests_per_minute});
        std::thread::spawn(move || Self::begin(full_nodes, gateways, &rate_limit)).join().unwrap()
    }

    /// Starts two full nodes and a gateway whose Network sets no limit.
    pub(crate) fn with_default_limits() -> Self {
        Self::begin(2, 1, &json!({}))
    }

    fn begin(full_nodes: u16, gateways: usize, rate_limit: &Value) -> Self {
        let key = Key::new("first");
        let issuer = Issuer::start(&[&key]);
        let gateway = json!({
            "authentication": {"issuer": ISSUER, "audiences": ["bizra"], "jwksUri": issuer.jwks_uri, "publicExplorer": true},
            "rateLimit": rate_limit,
        });
        let stack = Stack::start(&named("BIZRA_NODE_BINARY"), &Settings { gateway, gateways, full_nodes, devnet: &[] });
        let edge = Self { stack, issuer, key };
        // Envoy fetches the keys and resolves the nodes in the background.
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        for index in 0..gateways {
            wait("the gateway to fetch the keys", || {
                let answer = runtime.block_on(edge.client(index, "first").get("/v1/chain"));
                (answer.status == 200).then_some(())
            });
        }
        edge
    }

    /// Returns a client for a gateway, with a token for this user.
    pub(crate) fn client(&self, gateway: usize, user: &str) -> Client {
        Client::new(self.stack.gateways[gateway], Some(&self.key.sign(&claims(ISSUER, user))))
    }

    /// Returns the key file of the devnet's funded account.
    fn account_key(&self) -> String {
        self.stack.devnet().join("account.key").to_str().unwrap().to_owned()
    }
}

/// Returns the gateway shared by all tests that do not modify it.
fn shared() -> &'static Edge {
    static SHARED: OnceLock<Edge> = OnceLock::new();
    SHARED.get_or_init(|| Edge::start(1, 100_000))
}

fn changed(claims: &Value, name: &str, value: Value) -> Value {
    let mut claims = claims.clone();
    if value.is_null() {
        claims.as_object_mut().unwrap().remove(name);
    } else {
        claims[name] = value;
    }
    claims
}

/// Returns tokens that are forged, malformed, expired, not yet valid or meant for another audience, each with a
/// description.
fn forgeries(key: &Key) -> Vec<(String, String)> {
    let good = claims(ISSUER, "mallory");
    let token = key.sign(&good);
    let (header, payload, signature) = {
        let mut parts = token.split('.').map(str::to_owned);
        (parts.next().unwrap(), parts.next().unwrap(), parts.next().unwrap())
    };
    let now = good["iat"].as_u64().unwrap();
    let mut all: Vec<(String, String)> = Vec::new();
    let mut add = |what: String, token: String| all.push((what, token));

    let wrong = [
        (
            "iss",
            vec![
                json!(null),
                json!(""),
                json!("https://id.example/"),
                json!("http://id.example"),
                json!("HTTPS://ID.EXAMPLE"),
                json!([ISSUER]),
            ],
        ),
        (
            "aud",
            vec![
                json!(null),
                json!(""),
                json!("bizra2"),
                json!("BIZRA"),
                json!([]),
                json!(["other"]),
                json!({"bizra": 1}),
            ],
        ),
        (
            "exp",
            vec![
                json!(null),
                json!(now - 31),
                json!(now - 3_600),
                json!(0),
                json!(-1),
                json!("never"),
                json!([now + 300]),
            ],
        ),
        ("nbf", vec![json!(now + 60), json!(now + 86_400), json!("soon")]),
    ];
    for (name, values) in wrong {
        for value in values {
            add(format!("{name} {value}"), key.sign(&changed(&good, name, value)));
        }
    }
    let other = Key::new(&key.id);
    add("signed by another key with the same ID".to_owned(), other.sign(&good));
    add("signed by an unpublished key".to_owned(), Key::new("unknown").sign(&good));
    let own = json!({"alg": "ES256", "kid": "mine", "jwk": other.public(), "jku": "http://127.0.0.1:1/keys"});
    add("with an embedded key".to_owned(), other.sign_with(&own, &good.to_string()));
    for algorithm in
        ["none", "None", "NONE", "", "HS256", "HS384", "HS512", "RS256", "PS256", "ES384", "ES512", "EdDSA", "es256"]
    {
        let header = json!({"alg": algorithm, "kid": key.id});
        add(format!("alg {algorithm:?}"), key.sign_with(&header, &good.to_string()));
        let bare = format!("{}.{payload}.", base64(header.to_string().as_bytes()));
        add(format!("alg {algorithm:?} without a signature"), bare);
    }
    // Algorithm confusion: use public data as the HMAC secret.
    let public = key.public();
    for secret in [public["x"].as_str().unwrap().to_owned(), public.to_string(), String::new()] {
        let signed = format!("{}.{payload}", base64(json!({"alg": "HS256", "kid": key.id}).to_string().as_bytes()));
        let secret = ring::hmac::Key::new(ring::hmac::HMAC_SHA256, secret.as_bytes());
        let tag = ring::hmac::sign(&secret, signed.as_bytes());
        add("HS256 with a public secret".to_owned(), format!("{signed}.{}", base64(tag.as_ref())));
    }
    add("without alg".to_owned(), key.sign_with(&json!({"kid": key.id}), &good.to_string()));
    add("claims are not an object".to_owned(), key.sign_with(&json!({"alg": "ES256", "kid": key.id}), "[1]"));
    add("truncated claims".to_owned(), key.sign_with(&json!({"alg": "ES256", "kid": key.id}), &good.to_string()[..40]));
    // Change one character in each part.
    let flip = |text: &str, at: usize| {
        let mut text = text.as_bytes().to_vec();
        text[at] = if text[at] == b'A' { b'B' } else { b'A' };
        String::from_utf8(text).unwrap()
    };
    for at in (0..80).step_by(10) {
        add(format!("signature changed at {at}"), format!("{header}.{payload}.{}", flip(&signature, at)));
        add(format!("claims changed at {at}"), format!("{header}.{}.{signature}", flip(&payload, at)));
    }
    for at in (0..30).step_by(10) {
        add(format!("header changed at {at}"), format!("{}.{payload}.{signature}", flip(&header, at)));
    }
    for cut in [1, 2, 43, 85] {
        add(format!("signature cut by {cut}"), format!("{header}.{payload}.{}", &signature[..signature.len() - cut]));
    }
    for odd in [
        format!("{header}.{payload}"),
        format!("{header}.{payload}."),
        format!("{header}.{payload}.{signature}.{signature}"),
        format!("{payload}.{header}.{signature}"),
        format!("{header}..{signature}"),
        format!("..{signature}"),
        "...".to_owned(),
        "x".to_owned(),
    ] {
        add("missing or extra parts".to_owned(), odd);
    }
    all
}

#[tokio::test(flavor = "multi_thread")]
async fn forged_and_stale_tokens_are_rejected_and_reach_no_node() {
    let edge = shared();
    let forgeries = forgeries(&edge.key);
    assert!(forgeries.len() >= 80, "{}", forgeries.len());
    let mut client = edge.client(0, "first");
    assert_eq!(client.get("/v1/chain").await.status, 200);
    for (what, token) in &forgeries {
        client.set_token(token);
        let answer = client.get("/v1/chain?forged").await;
        // The audience is checked first, and a wrong audience has a different status.
        let refusals = [(401, "Unauthorized"), (403, "Forbidden")];
        let refusal = (answer.status, answer.json()["title"].as_str().unwrap_or_default().to_owned());
        assert!(refusals.contains(&(refusal.0, &refusal.1)), "{what}: {refusal:?} {token}");
    }
    // A token anywhere but in a bearer `Authorization` header is ignored.
    let good = edge.key.sign(&claims(ISSUER, "mallory"));
    let mut client = Client::new(edge.stack.gateways[0], None);
    let (cookie, basic) = (format!("access_token={good}"), format!("Basic {good}"));
    for headers in [
        vec![],
        vec![("cookie", cookie.as_str())],
        vec![("authorization", basic.as_str())],
        vec![("x-bizra-user", "first")],
    ] {
        let path = format!("/v1/chain?access_token={good}&forged");
        let answer = client.ask(Method::GET, &path, &headers, Bytes::new()).await.unwrap();
        assert_eq!(answer.status, 401, "{headers:?}");
    }
    let reached =
        |line: &Value| line["path"].as_str().unwrap_or_default().contains("forged") && !line["node"].is_null();
    let is_forged = |line: &&Value| line["path"].as_str().unwrap_or_default().contains("forged");
    let logged = || Some(edge.stack.log(0).iter().filter(is_forged).count() as u64);
    wait_for_count("the logged forgeries", forgeries.len() as u64 + 4, logged);
    assert_eq!(edge.stack.log(0).iter().find(|line| reached(line)), None);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_grants_its_scopes_in_every_supported_notation() {
    let edge = shared();
    let good = claims(ISSUER, "reader");
    for (name, scopes, expected) in [
        ("scope", json!("read"), [200, 403, 403]),
        ("scope", json!("events tx:submit"), [403, 200, 400]),
        ("scp", json!("openid read"), [200, 403, 403]),
        ("scp", json!(["tx:submit", "read"]), [200, 403, 400]),
        ("scope", json!("reader"), [403, 403, 403]),
        ("other", json!("read"), [403, 403, 403]),
    ] {
        let token = changed(&changed(&good, "scope", Value::Null), name, scopes.clone());
        let mut client = Client::new(edge.stack.gateways[0], Some(&edge.key.sign(&token)));
        let read = client.get("/v1/chain").await.status;
        let events = client.get("/v1/events?from=1:0&follow=false").await.status;
        let submitted = client.ask(Method::POST, "/v1/transactions", &[], "x").await.unwrap().status;
        assert_eq!([read, events, submitted], expected, "{name} {scopes}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_explorer_is_accessible_without_a_token() {
    let gateway = shared().stack.gateways[0];
    for (path, status) in [
        ("/explorer", 200),
        ("/explorer/validators", 200),
        ("/explorer/live.js", 200),
        ("/explorer/assets/1", 404),
        ("/v1/assets/1/holders", 401),
        ("/v1/accounts/any/statements/0", 401),
        ("/v1/chain", 401),
        ("/explorer/../v1/chain", 401),
        ("/explorer/..%2f..%2fv1/chain", 400),
    ] {
        let answer = Client::new(gateway, None).get(path).await;
        assert_eq!(answer.status, status, "{path}: {}", answer.body);
    }
    // Anonymous clients are rate-limited per IP address and do not share one budget.
    let answer = Client::new(gateway, None).get("/explorer").await;
    assert!(answer.header("x-ratelimit-limit").starts_with("100000"), "{:?}", answer.headers);
}

/// Returns the Unix time in seconds.
fn clock() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs()
}

/// Sends one request more than the limit allows, to both gateways in turn. Returns each response with the clock before
/// and after it.
async fn exhaust(edge: &Edge, user: usize) -> Vec<(u64, Answer, u64)> {
    let mut clients = [edge.client(0, &format!("user-{user}")), edge.client(1, &format!("user-{user}"))];
    let mut responses = Vec::new();
    for request in 0..=LIMIT {
        responses.push((clock(), clients[request % 2].get("/v1/chain").await, clock()));
    }
    responses
}

/// Checks the result of [`exhaust`], which must be from one clock minute.
fn assert_exact_limit(responses: &[(u64, Answer, u64)]) {
    let statuses: Vec<u16> = responses.iter().map(|(_, response, _)| response.status).collect();
    assert_eq!(statuses, [vec![200; LIMIT], vec![429]].concat());
    let (before, refusal, after) = &responses[LIMIT];
    let retry_after: u64 = refusal.header("retry-after").parse().unwrap();
    let rest_of_minute = 59 - after % 60..=61 - before % 60;
    assert!(rest_of_minute.contains(&retry_after), "Retry-After is {retry_after}, expected {rest_of_minute:?}");
    assert_eq!(refusal.json()["title"], "TooManyRequests");
}

/// The allowed requests per minute and user.
const LIMIT: usize = 5;

#[tokio::test(flavor = "multi_thread")]
async fn the_limit_is_exact_over_two_gateways_and_a_thousand_users() {
    const USERS: usize = 1_000;
    let mut edge = Edge::start(2, i32::try_from(LIMIT).unwrap());
    // The limit applies per clock minute, and a request passes uncounted when the rate-limit service times out.
    // A group of users that meets either case proves nothing and is replaced by new users.
    let conditions = || {
        let errors = [0, 1].map(|gateway| edge.stack.metrics(gateway).count("envoy_cluster_ratelimit_error", &[]));
        (clock() / 60, errors)
    };
    let mut progress = Progress::new("users whose requests were all counted");
    let (mut next_user, mut checked) = (0, 0);
    while checked < USERS {
        progress.observe(checked);
        let before = conditions();
        let group = futures::future::join_all((next_user..next_user + 20).map(|user| exhaust(&edge, user))).await;
        next_user += group.len();
        if conditions() == before {
            for responses in &group {
                assert_exact_limit(responses);
            }
            checked += group.len();
        }
    }

    // The gateway fails open when Redis or the rate-limit service is down.
    for what in ["Redis", "the rate-limit service"] {
        if what == "Redis" {
            drop(edge.stack.redis.take());
        } else {
            drop(edge.stack.limits.take());
        }
        let mut client = edge.client(0, &format!("without {what}"));
        for _ in 0..LIMIT {
            assert_eq!(client.get("/v1/chain").await.status, 200, "without {what}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn key_rotation_under_load_rejects_no_request() {
    let edge = Edge::start(1, 100_000);
    let second = Key::new("second");
    let mut client = edge.client(0, "first");
    // Rotate as a real issuer does: publish the new key, use it once every gateway has it, and withdraw the old key
    // when its tokens have expired.
    edge.issuer.publish(&[&edge.key, &second]);
    request_until_keys_are_fetched(&edge.stack, &mut client).await;
    client.set_token(&second.sign(&claims(ISSUER, "first")));
    assert_eq!(client.get("/v1/chain").await.status, 200, "the new key is accepted beside the old one");
    edge.issuer.publish(&[&second]);
    request_until_keys_are_fetched(&edge.stack, &mut client).await;
    assert_eq!(edge.client(0, "first").get("/v1/chain").await.status, 401, "the old key must be rejected");
}

#[test]
fn a_slow_request_times_out_after_three_seconds() {
    let edge = shared();
    // A busy machine delays the response, so the configuration stands in for an upper limit on the time.
    for setting in ["request_timeout", "request_headers_timeout"] {
        assert!(edge.stack.configuration(0).contains(&format!(r#""{setting}":"3s""#)), "{setting}");
    }
    let token = edge.key.sign(&claims(ISSUER, "slow"));
    for sent in ["GET /v1/chain HTTP/1.1\r\nHost: x\r\n".to_owned(), {
        format!(
            "POST /v1/transactions HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer {token}\r\nContent-Length: 100\r\n\r\nhalf"
        )
    }] {
        let mut stream = TcpStream::connect(edge.stack.gateways[0]).unwrap();
        let begun = Instant::now();
        stream.write_all(sent.as_bytes()).unwrap();
        let mut answer = String::new();
        stream.set_read_timeout(Some(HANG_TIMEOUT)).unwrap();
        let _ = stream.read_to_string(&mut answer);
        let took = begun.elapsed().as_secs_f64();
        assert!(took >= 2.5, "{took} s: {answer}");
        assert!(answer.starts_with("HTTP/1.1 408") && answer.contains("RequestTimeout"), "{answer}");
    }
}

/// Serializes the payments from the devnet's only funded account.
static PAYER: Mutex<()> = Mutex::new(());

/// Signs a payment from that account offline and returns the request body.
fn signed(edge: &Edge, client: &mut Client, runtime: &Runtime, to: &str) -> String {
    let key = edge.account_key();
    let mut get = |path: &str| runtime.block_on(client.get(path)).json();
    let sender = bizra("", &["account", "--key", &key, "--node", &edge.stack.grpc().1[0]]);
    let (chain, account) = (get("/v1/chain"), get(&format!("/v1/accounts/{}", sender["address"].as_str().unwrap())));
    let expiry = (chain["finalizedHeight"].as_u64().unwrap() + 1_000).to_string();
    let nonce = account["nextNonce"].to_string();
    let terms = ["--chain-id", "devnet", "--nonce", &nonce, "--expiry-height", &expiry];
    bizra("", &[&["tx", "sign", "--key", &key, "--to", to, "--amount", "1"], &terms[..]].concat()).to_string()
}

#[test]
fn a_payment_keeps_its_trace_id_from_the_gateway_log_to_its_event() {
    let edge = shared();
    let _turn = PAYER.lock();
    let token = edge.key.sign(&claims(ISSUER, "payer"));
    let gateway = format!("http://{}", edge.stack.gateways[0]);
    let key = edge.account_key();
    // Pay with the CLI, which uses gRPC.
    let to = RECIPIENT;
    bizra(&token, &["tx", "send", "--key", &key, "--to", to, "--amount", "3", "--wait", "--node", &gateway]);
    assert_eq!(bizra(&token, &["account", to, "--node", &gateway])["balance"], "3");

    // Pay with HTTP alone, in a trace that the client has started.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let mut client = Client::new(edge.stack.gateways[0], Some(&token));
    let payment = signed(edge, &mut client, &runtime, to);
    let trace = "0af7651916cd43dd8448eb211c80319c";
    let parent = format!("00-{trace}-b7ad6b7169203331-01");
    let headers = [("content-type", "application/json"), ("traceparent", parent.as_str())];
    let answer = runtime.block_on(client.ask(Method::POST, "/v1/transactions", &headers, payment)).unwrap();
    assert_eq!((answer.status, answer.header("x-trace-id")), (202, trace), "{}", answer.body);
    let id = answer.json()["id"].as_str().unwrap().to_owned();
    let found = wait("the receipt", || {
        let found = runtime.block_on(client.get(&format!("/v1/transactions/{id}?waitMilliseconds=2000"))).json();
        found["height"].is_u64().then_some(found)
    });
    assert_eq!(found["traceId"], trace);
    let height = found["height"].as_u64().unwrap();
    let events = runtime.block_on(client.get(&format!("/v1/events?from={height}:0&follow=false"))).body;
    assert!(events.contains(trace), "{events}");
    let logged = |line: &Value| line["trace"] == trace && line["user"] == "payer" && line["status"] == 202;
    wait("the gateway's log", || edge.stack.log(0).iter().any(logged).then_some(()));
}

#[test]
fn a_client_generated_from_the_openapi_document_can_pay() {
    let edge = shared();
    let _turn = PAYER.lock();
    let token = edge.key.sign(&claims(ISSUER, "generated"));
    let folder = tempfile::tempdir().unwrap();
    let file = |name: &str| folder.path().join(name).to_str().unwrap().to_owned();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let mut client = Client::new(edge.stack.gateways[0], Some(&token));
    std::fs::write(file("openapi.json"), runtime.block_on(client.get("/v1/openapi.json")).body).unwrap();

    let generator = program("openapi");
    let python = |arguments: &[&str]| {
        let path = std::env::join_paths([generator.as_path(), folder.path()]).unwrap();
        let programs = std::env::var_os("PATH").unwrap();
        let programs = std::env::split_paths(&programs).chain([generator.join("bin")]);
        let mut command = Command::new("python3");
        command.args(arguments).env("PYTHONPATH", path).env("PATH", std::env::join_paths(programs).unwrap());
        let output = command.output().unwrap();
        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(output.status.success(), "{arguments:?}: {stderr}");
        (String::from_utf8(output.stdout).unwrap(), stderr)
    };
    let (document, made) = (file("openapi.json"), file("bizra"));
    let (printed, warned) = python(&[
        "-m",
        "openapi_python_client",
        "generate",
        "--path",
        &document,
        "--meta",
        "none",
        "--output-path",
        &made,
    ]);
    assert!(!format!("{printed}{warned}").contains("arning"), "{printed}{warned}");

    std::fs::write(
        file("payment.json"),
        signed(edge, &mut client, &runtime, "bizra132yw8ht5p8cetl2jmvknewjawt9xwzdlrk2pyxlnwjyqrdq0dawq5dznpm"),
    )
    .unwrap();
    let gateway = format!("http://{}", edge.stack.gateways[0]);
    let script = "../../../examples/pay.py";
    let (receipt, _) = python(&[script, &gateway, &token, &file("payment.json")]);
    let receipt: Value = serde_json::from_str(&receipt).unwrap();
    assert_eq!(receipt["status"], "Applied", "{receipt}");
}

#[tokio::test(flavor = "multi_thread")]
async fn paths_are_normalized_before_authorization() {
    let edge = shared();
    let token = changed(&claims(ISSUER, "reader"), "scope", json!("read"));
    let mut client = Client::new(edge.stack.gateways[0], Some(&edge.key.sign(&token)));
    for path in ["/v1/../v1/events?from=1:0&follow=false", "//v1//events?from=1:0", "/v1/./events", "/v1/%65vents"] {
        let status = client.get(path).await.status;
        assert_eq!(status, 403, "{path}");
    }
    assert_eq!(client.get("/v1%2fevents").await.status, 400);
}
