//! Full nodes do not order transactions, so they relay them to validators. One validator is killed during the test.

use std::process::Stdio;

use crate::common::devnet::Devnet;
use crate::common::process::{json, run};
use crate::common::waiting::wait;

#[test]
fn transactions_sent_to_full_nodes_are_finalized_while_a_validator_is_killed() {
    let mut devnet = Devnet::with_full_nodes(4, 2);
    (0..6).for_each(|node| devnet.run(node));
    let key = devnet.path("account.key");
    let recipient = "07".repeat(32);
    (0..6).for_each(|node| devnet.wait_ready(node));
    // Send one account's payments to the full nodes in turn, as a Service would.
    for payment in 0..10 {
        let url = devnet.url(4 + payment % 2);
        run(&["tx", "send", "--to", &recipient, "--amount", "1", "--wait", "--key", &key, "--node", &url]).unwrap();
    }
    // Submit through the REST API alone, as in docs/clients.md.
    let chain = devnet.json(4, "/v1/chain").unwrap();
    let expiry = (chain["finalizedHeight"].as_u64().unwrap() + 1_000).to_string();
    let sender = json(&["account", "--key", &key, "--node", &devnet.url(4)])["address"].clone();
    let account = devnet.json(4, &format!("/v1/accounts/{}", sender.as_str().unwrap())).unwrap();
    let terms = ["--chain-id", "devnet", "--nonce", &account["nextNonce"].to_string(), "--expiry-height", &expiry];
    let transfer = ["tx", "sign", "--to", &recipient, "--amount", "1", "--key", &key];
    let body = json(&[&transfer[..], &terms].concat()).to_string();
    let (status, answer) = devnet.post(4, "/v1/transactions", &body).unwrap();
    assert_eq!(status, 202, "{answer}");
    let balance = || json(&["account", &recipient, "--node", &devnet.url(0)])["balance"].clone();
    wait("eleven payments at a validator", || (balance() == "11").then_some(()));

    let arguments = ["--count", "4000", "--rate", "400", "--accounts", "50", "--require-all"];
    let mut load = devnet.load_at(4..6, &arguments);
    let load = load.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let executed = devnet.wait_executed(3, 800);
    devnet.kill(3);
    devnet.wait_executed(0, (executed + 800).min(4_000));
    devnet.run(3);
    let output = load.wait_with_output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}
