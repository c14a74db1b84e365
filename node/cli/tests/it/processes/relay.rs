//! Full nodes do not order transactions, so they relay them to validators. One validator is killed during the test.

use bizra_client::{Address, Client, Payment, Signer, Wallet, WalletOptions};
use bizra_test_support::{Progress, RECIPIENT, wait_for_count};
use bizra_transaction::{AnyAction, ChainId, Terms};
use bytes::Bytes;
use ed25519_zebra::SigningKey;
use futures::future::try_join_all;

use crate::common::devnet::Devnet;
use crate::common::process::{json, run};
use crate::common::waiting::wait;

/// Enough senders that some almost certainly use the validator that is killed.
const SENDERS: u8 = 50;
const ROUNDS: u64 = 20;
const TRANSFERS_PER_ROUND: u64 = 4;

/// Submits transactions until each is admitted. A full node rejects one that no validator admits in time, which happens
/// on a busy machine. An admitted transaction is never sent again, so only the relay can recover it.
async fn admit(client: &Client, mut transactions: Vec<Bytes>) {
    let mut progress = Progress::new("the admission of transfers");
    while !transactions.is_empty() {
        progress.observe(transactions.len());
        let mut admissions = client.submit(transactions.clone()).await.unwrap().into_iter();
        transactions.retain(|_| !admissions.next().unwrap().rejection.is_empty());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn transactions_sent_to_full_nodes_are_finalized_while_a_validator_is_killed() {
    let mut devnet = Devnet::with_full_nodes(4, 2);
    (0..6).for_each(|node| devnet.run(node));
    let key = devnet.path("account.key");
    let recipient = RECIPIENT;
    (0..6).for_each(|node| devnet.wait_ready(node));
    // Send one account's payments to the full nodes in turn, as a Service would.
    for payment in 0..10 {
        let url = devnet.url(4 + payment % 2);
        run(&["tx", "send", "--to", recipient, "--amount", "1", "--wait", "--key", &key, "--node", &url]).unwrap();
    }
    // Submit through the REST API alone, as in docs/clients.md.
    let chain = devnet.json(4, "/v1/chain").unwrap();
    let expiry = (chain["finalizedHeight"].as_u64().unwrap() + 1_000).to_string();
    let sender = json(&["account", "--key", &key, "--node", &devnet.url(4)])["address"].clone();
    let account = devnet.json(4, &format!("/v1/accounts/{}", sender.as_str().unwrap())).unwrap();
    let terms = ["--chain-id", "devnet", "--nonce", &account["nextNonce"].to_string(), "--expiry-height", &expiry];
    let transfer = ["tx", "sign", "--to", recipient, "--amount", "1", "--key", &key];
    let body = json(&[&transfer[..], &terms].concat()).to_string();
    let (status, answer) = devnet.post(4, "/v1/transactions", &body).unwrap();
    assert_eq!(status, 202, "{answer}");
    let balance = || json(&["account", recipient, "--node", &devnet.url(0)])["balance"].clone();
    wait("eleven payments at a validator", || (balance() == "11").then_some(()));

    let clients = [Client::connect(&devnet.url(4)).await.unwrap(), Client::connect(&devnet.url(5)).await.unwrap()];
    let senders: Vec<Signer> = (1..=SENDERS).map(|seed| SigningKey::from([seed; 32]).into()).collect();
    let funder = Wallet::open(clients[0].clone(), Signer::from_key_file(&key).unwrap(), WalletOptions::default());
    let funder = funder.await.unwrap();
    let deposits = senders.iter().map(|sender| funder.pay(Payment::new(sender.address(), 1_000)));
    let height = try_join_all(deposits).await.unwrap().iter().map(|receipt| receipt.height).max().unwrap();
    (0..6).for_each(|node| _ = devnet.wait_height(node, height));
    let (chain, expiry_height) = (ChainId::new("devnet").unwrap(), height + 20_000);
    let transfer = AnyAction::Transfer { recipient: Address([9; 32]), amount: 1, memo: &[] };
    for round in 0..ROUNDS {
        for (client, senders) in clients.iter().zip(senders.chunks(senders.len() / 2)) {
            let mut transactions = Vec::new();
            for sender in senders {
                for nonce in round * TRANSFERS_PER_ROUND..(round + 1) * TRANSFERS_PER_ROUND {
                    let terms = Terms { chain, nonce, fee: 1, expiry_height };
                    transactions.push(sender.sign(&terms, &transfer).await.unwrap());
                }
            }
            admit(client, transactions).await;
        }
        match round {
            5 => devnet.kill(3),
            15 => devnet.run(3),
            _ => {}
        }
    }
    let paid = 11 + u64::from(SENDERS) * ROUNDS * TRANSFERS_PER_ROUND;
    let received = || devnet.json(0, &format!("/v1/accounts/{recipient}"))?["balance"].as_str()?.parse().ok();
    assert_eq!(wait_for_count("the recipient's balance", paid, received), paid);
}
