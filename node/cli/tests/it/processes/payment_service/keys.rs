//! One key has one outcome, across repetitions, timeouts, restarts and a lost store.

use std::process::Command;

use bizra_test_support::{Metrics, Progress, suspend};
use futures::future::join_all;
use serde_json::json;

use super::{RECIPIENT, Setup, pay_action, payment, problem, success};
use crate::common::process::run;

#[tokio::test(flavor = "multi_thread")]
async fn a_key_keeps_its_outcome_and_refuses_another_body() {
    let mut setup = Setup::serving(&[]);

    let concurrent = join_all((0..5).map(|_| setup.pay("order 1/a", 250))).await;
    let paid = success(&concurrent[0]);
    assert!(concurrent.iter().all(|answer| success(answer) == paid));
    assert_eq!((&paid["state"], &paid["actions"][0]["amount"]), (&json!("Applied"), &json!("250")));

    let too_much = setup.pay("too-much", u64::MAX).await;
    problem(&too_much, 402, "InsufficientBalance");

    setup.start(&[]);
    assert_eq!(success(&setup.pay("\"order 1/a\"", 250).await), paid);
    assert_eq!(success(&setup.request("order 1/a", &json!({"actions": [pay_action(250)]})).await), paid);
    assert_eq!(success(&setup.get("/v1/payments/order%201%2Fa").await), paid);
    assert_eq!(setup.pay("too-much", u64::MAX).await.body, too_much.body);

    let other_memo = json!({"recipient": RECIPIENT, "asset": 0, "amount": "250", "memo": "other"});
    problem(&setup.request("order 1/a", &other_memo).await, 422, "KeyInUse");
    problem(&setup.pay("order 1/a", 251).await, 422, "KeyInUse");
    problem(&setup.pay("too-much", 1).await, 422, "KeyInUse");
    problem(&setup.get("/v1/payments/unused").await, 404, "NotFound");
    assert_eq!(setup.received(), 250);

    let metrics = Metrics(setup.get("/metrics").await.body);
    assert_eq!(metrics.count("bizra_wallet_requests_total", &["route=\"/v1/payments\"", "status=\"422\""]), 3);
    assert!(!metrics.0.contains("order"), "{}", metrics.0);
}

#[tokio::test(flavor = "multi_thread")]
async fn one_string_names_one_payment_on_every_route() {
    let setup = Setup::serving(&[]);
    let cancel = async |key: &str| setup.post("/v1/cancellations", &[("idempotency-key", key)], &json!({})).await;

    let paid = success(&setup.pay("\"java/17\"", 250).await);
    assert_eq!(success(&setup.get("/v1/payments/%22java%2F17%22").await), paid);
    for answer in [setup.cancel("%22java%2F17%22").await, cancel("\"java/17\"").await, cancel("java/17").await] {
        problem(&answer, 409, "AlreadyApplied");
    }

    // Each of these could be a paid key in another form.
    for path in ["java%252F17", "%20java%2F17", "%22unused%22"] {
        assert!(problem(&setup.cancel(path).await, 400, "BadRequest").contains("/v1/cancellations"), "{path}");
    }
    assert_eq!(success(&cancel("100%25").await)["reason"], "Canceled");
    assert_eq!(success(&setup.cancel("100%2525").await)["reason"], "Canceled");
    problem(&setup.pay("100%25", 1).await, 402, "Canceled");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_payment_without_an_asset_is_refused_and_keeps_its_key() {
    let setup = Setup::serving(&[]);
    let missing = json!({"recipient": RECIPIENT, "amount": "1250"});
    let null = json!({"recipient": RECIPIENT, "amount": "1250", "asset": null});
    for body in [missing, null] {
        assert!(problem(&setup.request("order", &body).await, 400, "BadRequest").contains(r#""asset": 0"#));
    }

    success(&setup.pay("order", 7).await);
    assert_eq!(setup.received(), 7);
}

#[tokio::test(flavor = "multi_thread")]
async fn actions_are_applied_together_or_not_at_all() {
    let setup = Setup::serving(&[]);
    let create = json!({"kind": "CreateAsset", "code": "EUR", "decimals": 2, "powers": {"freeze": true}});
    success(&setup.request("create", &json!({"actions": [create]})).await);

    let mint = json!({"kind": "Mint", "asset": 1, "recipient": RECIPIENT, "amount": "7"});
    let applied = success(&setup.request("both", &json!({"actions": [pay_action(5), mint], "memo": "ü"})).await);
    assert_eq!((&applied["actions"][1]["kind"], &applied["memo"]), (&json!("Mint"), &json!("ü")));

    let burn = json!({"kind": "Burn", "asset": 1, "amount": "1"});
    problem(&setup.request("neither", &json!({"actions": [pay_action(50), burn]})).await, 402, "InsufficientBalance");
    let failed = success(&setup.get("/v1/payments/neither").await);
    assert_eq!((&failed["state"], &failed["failedAction"]), (&json!("NotApplied"), &json!(1)));
    assert_eq!(setup.received(), 5);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_invalid_request_names_its_fault_and_does_not_use_up_its_key() {
    let setup = Setup::serving(&[]);
    let with = |field: &str, value| {
        let mut body = payment(1);
        body[field] = value;
        body
    };

    for (body, fault) in [
        (with("amount", json!(1)), "amount: invalid type"),
        (with("amount", json!("2.50")), "whole number of base units"),
        (with("recipient", json!(RECIPIENT.replace("32yw", "33yw"))), "recipient"),
        (with("recipient", json!("02".repeat(32))), "no key belongs"),
        (with("memo", json!("m".repeat(513))), "512"),
        (with("currency", json!("EUR")), "unknown field `currency`"),
        (with("actions", json!([pay_action(1)])), "either"),
        (json!({"actions": []}), "1 to 16 actions"),
        (json!({"actions": vec![pay_action(1); 17]}), "1 to 16 actions"),
        (json!({"actions": [pay_action(1), {"kind": "Burn", "asset": 1}]}), "actions[1]: the field \"amount\""),
        (json!({"actions": [{"kind": "SetKeys"}]}), "unknown variant `SetKeys`"),
    ] {
        let detail = problem(&setup.request("order", &body).await, 400, "BadRequest");
        assert!(detail.contains(fault), "{body}: {detail}");
    }
    assert!(
        problem(&setup.post("/v1/payments", &[], &payment(1)).await, 400, "BadRequest").contains("Idempotency-Key")
    );

    success(&setup.pay("order", 10).await);
    assert_eq!(setup.received(), 10);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_payment_outlasts_its_timeout_and_a_kill_unless_it_is_canceled() {
    let mut setup = Setup::new(2);
    setup.start(&[]);

    suspend(setup.devnet.pid(1)).unwrap();
    let mut progress = Progress::new("the payment to be stored");
    let open = loop {
        let headers = [("idempotency-key", "slow")];
        problem(&setup.post("/v1/payments?waitMilliseconds=0", &headers, &payment(1)).await, 503, "OutcomeUnknown");
        let open = success(&setup.get("/v1/open-payments").await);
        if open["payments"] != json!([]) {
            break open;
        }
        progress.observe(open.to_string());
    };
    assert_eq!((&open["payments"][0]["key"], &open["more"]), (&json!("slow"), &json!(false)));
    assert_eq!(success(&setup.get("/v1/open-payments?limit=0").await), json!({"payments": [], "more": true}));
    assert_eq!(success(&setup.get("/v1/payments/slow").await)["state"], "Open");

    setup.service = None;
    assert!(Command::new("kill").args(["-CONT", &setup.devnet.pid(1).to_string()]).status().unwrap().success());
    setup.start(&[]);
    success(&setup.pay("slow", 1).await);
    problem(&setup.cancel("slow").await, 409, "AlreadyApplied");

    let canceled = success(&setup.cancel("late").await);
    assert_eq!((&canceled["state"], &canceled["reason"]), (&json!("NotApplied"), &json!("Canceled")));
    problem(&setup.pay("late", 10).await, 402, "Canceled");
    assert_eq!(setup.received(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_payment_that_the_node_rejects_shows_the_reason_and_can_be_canceled() {
    let mut setup = Setup::new(1);
    let address = run(&["address", "--key", &setup.devnet.path("service.key")]).unwrap();
    let (key, store) = (setup.devnet.path("service.key"), setup.devnet.path("payments.db"));
    let options = ["--from", address.trim(), "--store", &store];

    std::fs::rename(&key, setup.devnet.path("right.key")).unwrap();
    run(&["keygen", "--out", &key]).unwrap();
    setup.start(&options);
    problem(&setup.pay("stuck", 1).await, 503, "OutcomeUnknown");
    let stuck = success(&setup.get("/v1/payments/stuck").await);
    assert_eq!((&stuck["state"], &stuck["reason"]), (&json!("Open"), &json!("Unauthorized")));

    std::fs::rename(setup.devnet.path("right.key"), &key).unwrap();
    setup.start(&options);
    assert_eq!(success(&setup.cancel("stuck").await)["reason"], "Canceled");
    success(&setup.pay("next", 10).await);
    assert_eq!(setup.received(), 10);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_store_pays_nothing_and_calls_no_key_unused_until_its_nonces_are_accepted() {
    let mut setup = Setup::serving(&[]);
    success(&setup.pay("paid", 1).await);
    success(&setup.get("/readyz").await);

    let store = setup.devnet.path("empty.db");
    setup.start(&["--store", &store]);
    for answer in [setup.pay("paid", 1).await, setup.get("/v1/payments/paid").await, setup.cancel("paid").await] {
        let remedy = format!("accept-nonces --through 0` for the store {store}");
        assert!(problem(&answer, 500, "UnknownNonces").contains(&remedy));
    }
    problem(&setup.get("/readyz").await, 503, "UnknownNonces");
    assert_eq!(Metrics::scrape(setup.monitoring_port).unwrap().count("bizra_wallet_unknown_nonces", &[]), 1);

    let (key, node) = (setup.devnet.path("service.key"), setup.devnet.url(0));
    let accepted = run(&["tx", "accept-nonces", "--through=0", "--key", &key, "--store", &store, "--node", &node]);
    assert!(accepted.unwrap().contains(&store));
    success(&setup.pay("new", 10).await);
    assert_eq!(setup.received(), 11);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_service_that_was_started_for_a_new_keys_own_address_gives_no_outcome() {
    let mut setup = Setup::serving(&[]);
    success(&setup.pay("paid", 250).await);

    let key = setup.devnet.path("service.key");
    std::fs::remove_file(&key).unwrap();
    let address = run(&["keygen", "--out", &key]).unwrap();
    setup.start(&[]);

    for answer in [setup.pay("paid", 250).await, setup.cancel("paid").await, setup.get("/v1/payments/paid").await] {
        assert!(problem(&answer, 503, "CannotSend").contains(address.trim()));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hex_recipient_is_paid_only_if_the_chain_knows_it() {
    let setup = Setup::serving(&[]);
    let hex = RECIPIENT.parse::<bizra_transaction::Address>().unwrap().to_string();
    let request = json!({"recipient": hex, "asset": 0, "amount": "5"});
    assert!(problem(&setup.request("hex", &request).await, 400, "BadRequest").contains("has no checksum"));

    success(&setup.pay("first", 1).await);
    success(&setup.request("hex", &request).await);
    assert_eq!(setup.received(), 6);
}
