//! Tests the format and the fee that the commands and the Rust wallet choose for a chain.

use std::fs;

use bizra_client::{Client, Payment, Signer, Wallet};
use bizra_simplex::types::Digest;
use bizra_transaction::AnyTransaction;
use serde_json::json;

use super::admission::events;
use super::assets::Terminal;
use super::capacity::wait_until;
use crate::common::devnet::Devnet;
use crate::common::waiting::wait;

/// The kind of each executed transaction, and the genesis hash that it names.
pub(super) fn executed(devnet: &Devnet) -> Vec<(String, Option<Digest>)> {
    let read = |event: &serde_json::Value| {
        let receipt = devnet.json(0, &format!("/v1/transactions/{}", event["transactionId"].as_str().unwrap()));
        let bytes = hex::decode(receipt.unwrap()["transaction"].as_str().unwrap()).unwrap();
        let transaction = AnyTransaction::decode_any(&bytes).unwrap();
        assert_eq!(event["kind"], transaction.action.name());
        (transaction.action.name().to_owned(), transaction.envelope.map(|envelope| envelope.genesis_hash))
    };
    events(devnet, "TransactionApplied").iter().map(read).collect()
}

/// Signs with each command. Returns the kinds of the transactions.
fn sign_with_every_command(terminal: &Terminal) -> Vec<&'static str> {
    let pay = "--to @first --amount 5";
    terminal.ok(&format!("tx send {pay} --wait 120"));
    terminal.ok(&format!("tx send {pay} --nonce 1 --wait 120"));

    let sign = format!("tx sign {pay} --genesis genesis.json --nonce 2 --expiry-height 10000");
    terminal.save("signed", &terminal.ok(&sign));
    terminal.ok("tx submit signed");

    terminal.ok(&format!("tx prepare {pay} --from @owner --out prepared"));
    terminal.save("attached", &terminal.ok("tx attach prepared --key owner.key"));
    terminal.ok("tx submit attached");

    terminal.save("rows.csv", "id,recipient,amount\n1,@second,7\n");
    terminal.ok("payout rows.csv --asset 0 --batch only");

    // One transfer funds the load's account, which then makes another.
    let load = "load --count 1 --accounts 1 --keys-seed unfunded --sponsor-key owner.key --require-all";
    terminal.ok(&format!("{load} --target {}", terminal.devnet.url(0)));

    terminal.ok("stake reserve 1000 --wait 120");
    terminal.ok("validator register newcomer --wait 120");
    terminal.prints("validator show @owner", &["not in the validator set; its power limit is 0"]);
    terminal.ok("validator approve @first --power 1 --key v0/owner.key --wait 120");
    [vec!["Transfer"; 7], vec!["ReserveStake", "RegisterValidator", "ApproveValidator"]].concat()
}

#[test]
fn every_command_names_the_genesis_and_a_plain_payment_is_still_a_transfer() {
    let terminal = Terminal::start(&["--admission", "approval"]);
    let kinds = sign_with_every_command(&terminal);

    let genesis = Some(terminal.devnet.genesis().hash);
    let expected: Vec<_> = kinds.into_iter().map(|kind| (kind.to_owned(), genesis)).collect();
    assert_eq!(executed(&terminal.devnet), expected);

    let transferred = events(&terminal.devnet, "Transferred");
    assert!(transferred.len() == 7 && transferred.iter().all(|event| event["action"].is_null()), "{transferred:?}");
    let shown = terminal.json("tx show signed");
    assert_eq!(json!([shown["kind"], shown["amount"], shown["fee"]]), json!(["Transfer", "5", "1"]));
}

#[test]
fn every_command_signs_format_1_for_a_chain_that_has_no_other() {
    // The chain upgrades at the end of its first epoch, which this test does not reach.
    let terminal = Terminal::start(&["--admission", "approval", "--protocol-version", "4"]);
    let kinds = sign_with_every_command(&terminal);

    let expected: Vec<_> = kinds.into_iter().map(|kind| (kind.to_owned(), None)).collect();
    assert_eq!(executed(&terminal.devnet), expected);
    terminal.fails("asset create EUR --decimals 2", "needs protocol version 5");
}

#[test]
fn a_signer_changes_its_format_when_the_chain_upgrades_and_no_payment_fails() {
    let terminal = Terminal::start(&["--protocol-version", "4", "--epoch-blocks", "32"]);
    let genesis = Some(terminal.devnet.genesis().hash);

    // Each payment adds blocks, so some fall between the cut-off that adopts the version and its first epoch.
    wait("a payment in format 2", || {
        let paid = terminal.json("tx send --to @first --amount 5 --wait 120");
        let bytes = hex::decode(paid["transaction"].as_str().unwrap()).unwrap();
        AnyTransaction::decode_any(&bytes).unwrap().envelope.map(drop)
    });

    // The genesis file alone does not show that the chain has upgraded.
    let sign = "tx sign --to @first --amount 5 --genesis genesis.json --nonce 0 --expiry-height 10000";
    for (node, expected) in [(String::new(), None), (format!(" --node {}", terminal.devnet.url(0)), genesis)] {
        let bytes = hex::decode(terminal.ok(&format!("{sign}{node}")).trim()).unwrap();
        let envelope = AnyTransaction::decode_any(&bytes).unwrap().envelope;
        assert_eq!(envelope.map(|envelope| envelope.genesis_hash), expected);
    }
}

#[test]
fn a_chain_that_is_created_again_with_the_same_id_and_account_rejects_an_old_payment() {
    let pilot = Terminal::start(&[]);
    let paid = pilot.json("tx send --to @first --amount 5 --wait 120");

    let folder = tempfile::tempdir().unwrap();
    fs::copy(pilot.devnet.path("account.key"), folder.path().join("account.key")).unwrap();
    let mut production = Devnet::in_folder(folder, 1, &["--accounts", "1"]);
    production.run(0);
    production.wait_ready(0);

    let body = json!({"transaction": paid["transaction"]}).to_string();
    let (status, response) = production.post(0, "/v1/transactions", &body).unwrap();
    assert!(status == 400 && response.contains("WrongChain"), "{status}: {response}");
}

#[test]
fn a_new_chain_has_a_minimum_fee_and_a_genesis_admits_by_approval() {
    let terminal = Terminal::start(&[]);
    let policy = |file: &str| {
        let genesis: serde_json::Value =
            serde_json::from_slice(&fs::read(terminal.devnet.path(file)).unwrap()).unwrap();
        genesis["policy"].clone()
    };
    assert_eq!(policy("genesis.json"), json!({"admission": "Stake", "minimumFee": 1}));
    terminal.fails("tx send --to @first --amount 5 --fee 0", "FeeTooLow");

    terminal.save("a.json", &terminal.ok("init-key --data-dir a --chain-id c --node-name a --volume-id a"));
    let genesis = "genesis --chain-id c --validator a.json:1 --owner a:@owner --account @owner:100";
    terminal.ok(&format!("{genesis} --out new.json"));
    assert_eq!(policy("new.json"), json!({"admission": "Approval", "minimumFee": 1}));
    terminal.ok(&format!("{genesis} --out old.json --protocol-version 3"));
    assert!(policy("old.json").is_null());
}

#[test]
fn one_base_unit_buys_one_transaction_on_a_new_chain() {
    let terminal = Terminal::start(&[]);
    terminal.ok("tx send --to @first --amount 1");

    let spam = "tx send --key first.key --to @first --amount 0";
    terminal.fails(&format!("{spam} --fee 0"), "FeeTooLow");
    terminal.ok(&format!("{spam} --wait 120"));
    terminal.fails(&format!("{spam} --nonce 1"), "InsufficientBalance");
}

#[test]
fn the_default_fee_covers_new_entries_and_a_vote_cannot_raise_what_a_signed_payment_costs() {
    let terminal = Terminal::start(&["--epoch-blocks", "32"]);
    let balance = |name: &str| terminal.json(&format!("account {name}"))["balance"].as_str().unwrap().to_owned();
    terminal.ok("tx send --to @first --amount 1000");
    terminal.ok("tx send --to @third --amount 10");
    let sign = "tx sign --key first.key --to @second --amount 250 --genesis genesis.json --expiry-height 10000";
    terminal.save("early", &terminal.ok(&format!("{sign} --nonce 0")));

    terminal.ok("validator approve-policy --entry-price 100 --key v0/owner.key --wait 120");
    wait_until(&terminal, "/capacity/entryPrice", "100");
    terminal.fails("tx submit early", "EntryChargeUnpaid; new accounts, holdings, assets and key lists cost the coin");
    assert_eq!(balance("@first"), "999");

    // Both the wallet and a command with its own nonce sign the cap. Only a new account is charged for.
    let new = terminal.json("tx send --key first.key --to @second --amount 250 --wait 120");
    assert_eq!(balance("@first"), "649");
    let known = terminal.json("tx send --key first.key --to @second --amount 250 --nonce 2 --wait 120");
    assert_eq!(balance("@first"), "398");
    for paid in [new, known] {
        let bytes = hex::decode(paid["transaction"].as_str().unwrap()).unwrap();
        assert_eq!(AnyTransaction::decode_any(&bytes).unwrap().terms.fee, 100);
    }

    // The balance need not cover the cap.
    let [_, warnings] = terminal.run("tx send --key third.key --to @second --amount 9 --wait 120", true);
    assert_eq!((balance("@third").as_str(), warnings.as_str()), ("0", ""));

    terminal.ok("asset create EUR --decimals 2");
    terminal.ok("asset mint 1 --to @owner --amount 500");
    terminal.ok("keys set @holder --threshold 1 --from @holder --key holder.key --sponsor owner.key");
    terminal.save("rows.csv", "id,recipient,amount\n1,@second,1.00 EUR\n");
    terminal.ok("payout rows.csv --asset 1 --batch only");
}

#[test]
fn a_running_wallet_signs_for_a_new_price_as_soon_as_the_node_reports_it() {
    let terminal = Terminal::start(&["--epoch-blocks", "32"]);
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let signer = Signer::from_key_file(terminal.devnet.path("owner.key")).unwrap();
    let client = runtime.block_on(Client::connect(&terminal.devnet.url(0))).unwrap();
    let wallet = runtime.block_on(Wallet::builder(client, signer).open()).unwrap();
    let pay = |name: &str| runtime.block_on(wallet.pay(Payment::new(terminal.expand(name).parse().unwrap(), 1)));

    // The payments keep the wallet's view recent, and make blocks.
    terminal.ok("validator approve-policy --entry-price 100 --key v0/owner.key --wait 120");
    wait("the new price", || {
        pay("@first").unwrap();
        terminal.devnet.json(0, "/v1/chain").filter(|chain| chain["capacity"]["entryPrice"] == "100")
    });
    pay("@second").unwrap();
}
