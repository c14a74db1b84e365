//! Compares the statements, holders and changes that a node serves with its ledger, on a chain with every action.

use std::collections::BTreeSet;

use bizra_proto::v1;
use bizra_proto::v1::statements_client::StatementsClient;
use bizra_test_services::{Chain, Postgres, wait_for_write};
use bizra_test_support::wait;
use bizra_transaction::Address;
use serde_json::{Value, json};
use tokio_postgres::Client;

use crate::postgres::{REVERT_SCHEMA_4, client, migrated, reach};
use crate::postgres_assets::text;
use crate::scenario::{self, ACCOUNTS, BUYER, ISSUER, MEMO, OUTSIDER, SELLER, SPONSOR, address};

/// Repeats a request while the node asks for that.
fn get(chain: &Chain, path: &str) -> Value {
    wait(path, || {
        let body: Value = serde_json::from_str(&chain.devnet.get(4, &format!("/v1/{path}"))?.1).unwrap();
        (body["retry"] != true).then_some(body)
    })
}

/// Returns the last page, and the items of all pages.
fn pages(chain: &Chain, path: &str, field: &str) -> (Value, Vec<Value>) {
    let (mut items, mut page) = (Vec::new(), get(chain, path));
    loop {
        items.extend_from_slice(page[field].as_array().unwrap_or_else(|| panic!("{path}: {page}")));
        let Some(next) = page["next"].as_str() else { return (page, items) };
        let following = get(chain, &format!("{path}&after={next}"));
        for fixed in ["fromHeight", "toHeight", "openingBalance", "closingBalance"] {
            assert_eq!(following[fixed], page[fixed], "{path}");
        }
        page = following;
    }
}

fn number(value: &Value) -> i128 {
    value.as_str().unwrap().parse().unwrap()
}

fn words(items: &Value, field: &str) -> String {
    items.as_array().unwrap().iter().map(|item| item[field].as_str().unwrap()).collect::<Vec<_>>().join(" ")
}

fn ledger_balance(chain: &Chain, account: Address, asset: u32, height: i64) -> i128 {
    if height < 0 {
        return 0;
    }
    let path = if asset == 0 { format!("accounts/{account}") } else { format!("assets/{asset}/holdings/{account}") };
    let found = get(chain, &format!("{path}?height={height}"));
    if found["title"] == "NotFound" { 0 } else { number(&found["balance"]) }
}

/// Checks a statement against the ledger, and returns its movements.
fn reconcile(chain: &Chain, account: Address, asset: u32, (from, to): (i64, i64)) -> Vec<Value> {
    let path = format!("accounts/{account}/statements/{asset}?fromHeight={from}&toHeight={to}&limit=7");
    let (page, movements) = pages(chain, &path, "movements");
    assert_eq!(json!([page["complete"], page["fromHeight"], page["toHeight"]]), json!([true, from, to]), "{path}");
    let mut balance = number(&page["openingBalance"]);
    assert_eq!(balance, ledger_balance(chain, account, asset, from - 1), "{path}");
    for movement in &movements {
        balance += number(&movement["amount"]);
        assert_eq!(number(&movement["balance"]), balance, "{path}: {movement}");
    }
    assert_eq!([number(&page["closingBalance"]), ledger_balance(chain, account, asset, to)], [balance; 2], "{path}");
    assert!(pages(chain, &format!("{path}&newestFirst=true"), "movements").1.iter().rev().eq(&movements), "{path}");
    movements
}

fn check_balances(chain: &Chain, owner: Address, last: i64) {
    let mut kinds = BTreeSet::new();
    for account in ACCOUNTS.map(address).into_iter().chain([owner]) {
        for asset in 0..=3 {
            let movements = reconcile(chain, account, asset, (0, last));
            kinds.extend(movements.iter().map(|movement| movement["kind"].as_str().unwrap().to_owned()));
            let heights: BTreeSet<_> = movements.iter().map(|movement| movement["height"].as_i64().unwrap()).collect();
            for height in heights {
                assert!(!reconcile(chain, account, asset, (height, height)).is_empty(), "no movement at {height}");
                reconcile(chain, account, asset, (height + 1, last));
            }
        }
    }
    assert_eq!(Vec::from_iter(kinds).join(" "), "Burn Clawback Fee Genesis Mint Pay StakePaidOut StakeReserved");
}

/// The seller was paid by the buyer, in a transaction that the sponsor sent.
fn check_sponsored_payment(chain: &Chain) {
    let [seller, buyer, sponsor, issuer] = [SELLER, BUYER, SPONSOR, ISSUER].map(|seed| address(seed).to_string());
    let statement = |query: &str| get(chain, &format!("accounts/{seller}/statements/1?{query}"));
    let paid = &statement("")["movements"][0];
    assert_eq!(json!([paid["amount"], paid["counterparty"], paid["memo"]]), json!(["300", buyer, hex::encode(MEMO)]));
    let history = get(chain, &format!("accounts/{seller}/transactions"));
    let listed =
        history["transactions"].as_array().unwrap().iter().find(|one| one["id"] == paid["transactionId"]).unwrap();
    assert_eq!(json!([listed["sender"], listed["amount"]]), json!([sponsor, null]));
    let payment = json!({
        "kind": "Pay", "asset": 1, "code": "EUR", "decimals": 2, "issuer": issuer, "amount": "300", "payer": buyer,
        "recipient": seller,
    });
    assert_eq!(listed["payments"][0], payment);

    // A list of holders that began before the clawback keeps its balances.
    let holders = get(chain, &format!("assets/1/holders?after={}.{}", paid["height"], "00".repeat(32)));
    let held = holders["holders"].as_array().unwrap().iter().find(|holder| holder["address"] == seller).unwrap();
    assert_eq!(json!([holders["height"], held["balance"]]), json!([paid["height"], "300"]));

    let (time, max) = (listed["timeMilliseconds"].as_u64().unwrap(), u64::MAX);
    let between = |from: u64, to: u64| format!("fromTimeMilliseconds={from}&toTimeMilliseconds={to}");
    for (query, expected) in [
        (between(0, 0), json!(["0", "", "0", ""])),
        (between(0, time), json!(["0", "", "0", ""])),
        (between(time, time + 1), json!(["0", "300", "300", ""])),
        (between(time + 1, time + 1), json!(["300", "", "300", ""])),
        (between(time + 1, max), json!(["300", "-100", "200", "Behind"])),
        (format!("toHeight={max}"), json!(["0", "300 -100", "200", "Behind"])),
        (format!("fromHeight={max}"), json!([null, "", null, "Behind"])),
    ] {
        let page = statement(&query);
        let (amounts, gaps) = (words(&page["movements"], "amount"), words(&page["gaps"], "reason"));
        assert_eq!(json!([page["openingBalance"], amounts, page["closingBalance"], gaps]), expected, "{query}");
        assert_eq!(page["complete"], gaps.is_empty());
    }
    for query in ["fromHeight=1&toHeight=0", "toHeight=1&toTimeMilliseconds=1", "after=1.2", "after='", "limit=1001"] {
        assert_eq!(statement(query)["status"], 400, "{query}");
    }
    assert_eq!(statement(&format!("after=0.1.{0}.{0}.{0}.{0}", i64::MAX))["movements"], json!([]));
}

fn check_holders_and_changes(chain: &Chain) {
    let holders = |asset: u32| pages(chain, &format!("assets/{asset}/holders?limit=1"), "holders").1;
    let mut expected = [(ISSUER, "40", false), (BUYER, "700", false), (SELLER, "200", true), (OUTSIDER, "0", true)];
    expected.sort_by_key(|(seed, ..)| address(*seed));
    let expected = expected.map(|(seed, balance, frozen)| {
        json!({"address": address(seed).to_string(), "balance": balance, "allowed": true, "frozen": frozen})
    });
    assert_eq!(holders(1), expected);
    assert_eq!(holders(2).len(), 1, "the issuer's emptied holding is not listed");

    let changes = |of: &str| Value::from(pages(chain, &format!("{of}/changes?limit=2"), "changes").1);
    let of_asset = changes("assets/1");
    assert_eq!(
        words(&of_asset, "kind"),
        "ControllerSet AdministratorSet Paused MinterSet Allowed Unfrozen Unfrozen Disallowed Frozen Frozen Frozen \
         Allowed Allowed Allowed ControllerSet MinterSet AdministratorSet Created"
    );
    let [issuer, buyer, outsider] = [ISSUER, BUYER, OUTSIDER].map(|seed| address(seed).to_string());
    assert_eq!(json!([of_asset[3]["party"], of_asset[3]["account"]]), json!([issuer, buyer]));
    let of_sponsor = changes(&format!("accounts/{}", address(SPONSOR)));
    assert_eq!(words(&of_sponsor, "kind"), "KeysSet Unfrozen Disallowed");
    assert_eq!(of_sponsor[0]["keys"], json!({"threshold": 1, "keys": [outsider]}));
}

async fn check_holdings(chain: &Chain) {
    let mut node = StatementsClient::connect(chain.devnet.url(4)).await.unwrap();
    let mut projection = StatementsClient::connect(format!("http://{}", chain.history())).await.unwrap();
    for (seed, count) in ACCOUNTS.into_iter().zip([0, 2, 2, 1, 1]) {
        let request = v1::ListHoldingsRequest { account: address(seed).0.to_vec(), ..Default::default() };
        let holdings = node.list_holdings(request.clone()).await.unwrap().into_inner().holdings;
        assert_eq!(holdings.len(), count);
        assert_eq!(projection.list_holdings(request).await.unwrap().into_inner().holdings, holdings);
    }
}

async fn check_address_functions(client: &Client) {
    let sql = "SELECT bizra.bech32m($1), bizra.address($2) = $1 AND bizra.address(encode($1, 'hex')) = $1";
    for (at, address) in (0..62).map(address).chain([Address([0; 32]), Address([255; 32])]).enumerate() {
        let mut text = address.to_bech32m();
        let row = client.query_one(sql, &[&address.0.as_slice(), &text]).await.unwrap();
        assert_eq!((row.get(0), row.get(1)), (text.as_str(), true));
        let typo = if &text[at..=at] == "q" { "p" } else { "q" };
        text.replace_range(at..=at, typo);
        let error = client.query_one("SELECT bizra.address($1)", &[&text]).await.unwrap_err();
        assert!(error.as_db_error().unwrap().message().contains("typos"), "{error:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn statements_equal_the_ledger_for_every_action_and_name_what_they_lack() {
    let chain = Chain::start_with(&["--epoch-blocks", "64", "--unbonding-epochs", "1", "--accounts", "100"]);
    let postgres = Postgres::start();
    let start =
        || chain.monitored_projection(&["postgres", "--database", &postgres.url(), "--listen", chain.history()]);
    let ((projection, port), client) = (start(), client(&postgres).await);
    chain.owner(&["stake", "reserve", "5000", "--fee", "3"]);
    chain.owner(&["stake", "release", "2000"]);
    let (matures, load) = (chain.devnet.height(4).unwrap() + 3 * 64, chain.load(600));
    chain.release_excessive_stake();
    scenario::run(chain.devnet.url(4), chain.key()).await;
    chain.wait_for_height(matures);
    drop(load);
    chain.owner(&["stake", "reserve", "1"]);
    wait_for_write(&[port]);
    let stakers = "SELECT owner, height FROM bizra.registry_events WHERE type = 'StakePaidOut'";
    reach(&client, chain.devnet.height(4).unwrap().cast_signed() + 5).await;
    let payout = client.query_one(stakers, &[]).await.unwrap();
    let (owner, last) = (Address(payout.get::<_, &[u8]>(0).try_into().unwrap()), payout.get::<_, i64>(1) + 1);
    reach(&client, last).await;

    check_balances(&chain, owner, last);
    check_sponsored_payment(&chain);
    check_holders_and_changes(&chain);
    check_holdings(&chain).await;
    check_address_functions(&client).await;

    // The lock stops the writer, but not the readers.
    let statement = |query: &str| get(&chain, &format!("accounts/{owner}/statements/0?{query}"));
    client.batch_execute("BEGIN; SELECT FROM bizra_1.watermark FOR UPDATE").await.unwrap();
    chain.wait_for_height(chain.devnet.height(4).unwrap() + 2);
    assert_eq!(words(&statement("")["gaps"], "reason"), "Behind");
    assert_eq!(statement(&format!("toHeight={last}"))["complete"], true);
    client.batch_execute("COMMIT").await.unwrap();

    let all = format!("SELECT * FROM bizra.movements WHERE height <= {last} ORDER BY 1, 2, 3, account");
    let written = text(&client, &all, &[]).await;
    drop(projection);
    client.batch_execute(REVERT_SCHEMA_4).await.unwrap();
    let (_projection, port) = start();
    wait_for_write(&[port]);
    migrated(&client).await;
    assert!(text(&client, &all, &[]).await == written, "the migration derives other movements");
    assert_eq!(get(&chain, "assets/1/changes")["gaps"][0]["reason"], "NotMigrated");

    let first_page = statement("limit=1");
    client.execute("UPDATE bizra_1.watermark SET oldest_height = $1", &[&(last - 1)]).await.unwrap();
    assert_eq!(statement(&format!("after={}", first_page["next"].as_str().unwrap()))["title"], "Pruned");
    let pruned = statement(&format!("toHeight={last}"));
    assert_eq!(json!([words(&pruned["gaps"], "reason"), pruned["fromHeight"]]), json!(["Pruned", last - 1]));
    assert_eq!(pruned["movements"], json!(reconcile(&chain, owner, 0, (last - 1, last))));
    assert_eq!(statement("toHeight=0")["closingBalance"], Value::Null);
}
