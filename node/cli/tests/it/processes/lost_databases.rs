//! All validators lose their databases and keep their keys (S7).

use crate::common::devnet::Devnet;
use crate::common::process::{json, run};
use crate::common::waiting::wait;

const VALIDATORS: std::ops::Range<usize> = 0..4;
const FULL_NODE: usize = 4;

#[test]
fn validators_that_are_behind_their_signing_records_serve_no_state_until_they_have_caught_up() {
    let mut devnet = Devnet::with_full_nodes_and(4, 1, &["--accounts", "50"]);
    (0..=FULL_NODE).for_each(|node| devnet.run(node));
    VALIDATORS.for_each(|node| devnet.wait_ready(node));
    let shop = run(&["keygen", "--out", &devnet.path("shop.key")]).unwrap().trim().to_owned();
    let key = devnet.path("account.key");
    let url = devnet.url(0);
    let timeout = bizra_test_support::HANG_TIMEOUT.as_secs().to_string();
    let payment = ["tx", "send", "--to", &shop, "--amount", "250", "--key", &key, "--node", &url, "--wait", &timeout];
    let paid_at = json(&payment)["height"].as_u64().unwrap();
    for node in 0..=FULL_NODE {
        devnet.wait_height(node, paid_at + 2);
    }

    // The full node stops last, so that it has every block that the validators have voted for.
    VALIDATORS.for_each(|node| devnet.stop(node));
    devnet.stop(FULL_NODE);
    for node in VALIDATORS {
        run(&["reset-database", "--data-dir", &devnet.path(&format!("v{node}"))]).unwrap();
        devnet.run(node);
    }

    let account = format!("/v1/accounts/{shop}");
    for node in VALIDATORS {
        // The validators still answer each other's queries for their last votes (S5).
        let may_sign = || devnet.metrics(node).map(|metrics| metrics.count("bizra_signing_state", &["Allowed"]) == 1);
        wait("the end of the startup lock", || may_sign().filter(|may_sign| *may_sign));

        let readiness = devnet.readiness(node).unwrap();
        assert!(readiness.contains("the database is behind the signing record"), "{readiness}");
        assert!(!devnet.is_ready(node));
        assert_eq!(devnet.get(node, &account).unwrap().0, 503);
        assert_eq!(devnet.post(node, "/v1/transactions", r#"{"transaction":"00"}"#).unwrap().0, 503);
        let (status, page) = devnet.get(node, &format!("/explorer/accounts/{shop}")).unwrap();
        assert!(status == 503 && page.contains("Node not in sync"), "{status}: {page}");
        let refusal = run(&["account", &shop, "--node", &devnet.url(node)]).unwrap_err();
        assert!(refusal.contains("behind the signing record"), "{refusal}");
    }

    devnet.run(FULL_NODE);
    for node in VALIDATORS {
        devnet.wait_ready(node);
        assert_eq!(devnet.json(node, &account).unwrap()["balance"], "250");
    }
    json(&payment);
}
