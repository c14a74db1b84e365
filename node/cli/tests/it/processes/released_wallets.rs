//! Finishes the payments that the Rust wallet of a released version left open. `features.sh` and `stores.sh` in
//! `node/core/tests/released` describe them.

use std::fs;

use bizra_client::{Client, FileJournal, Journal as _, Payment, PaymentState, Signer, Store, Wallet, WalletOptions};
use bizra_test_support::HANG_TIMEOUT;
use bizra_transaction::{Address, AssetId, TransactionId};

use super::released::{WITH_ASSETS, WITH_STORES, start};
use crate::common::devnet::Devnet;
use crate::common::process;

const ASSET: AssetId = AssetId(1);
const PAYOUT_ROWS: u64 = 12;

/// An account of a recorded chain.
struct Payer {
    client: Client,
    signer: Signer,
    recipient: Address,
}

impl Payer {
    async fn new(devnet: &Devnet, key_file: &str) -> Self {
        Self {
            client: Client::connect(&devnet.url(0)).await.unwrap(),
            signer: Signer::from_key_file(devnet.path(key_file)).unwrap(),
            recipient: Signer::from_key_file(devnet.path("owner.key")).unwrap().address(),
        }
    }

    async fn nonce(&self) -> u64 {
        self.client.account(self.signer.address()).await.unwrap().nonce
    }

    async fn holding(&self, holder: Address) -> u64 {
        self.client.holding(ASSET, holder, None).await.unwrap().value.balance
    }

    /// Returns the balances of the coin and of the asset.
    async fn balances(&self) -> [u64; 2] {
        let address = self.signer.address();
        [self.client.account(address).await.unwrap().balance, self.holding(address).await]
    }

    /// Repeats both recorded payments, checks that each was applied once, and returns their transactions.
    async fn repeat_payments(&self, wallet: &Wallet) -> [TransactionId; 2] {
        let payment = |id: &str, amount| Payment {
            id: Some(id.to_owned()),
            timeout: Some(HANG_TIMEOUT),
            ..Payment::new(self.recipient, amount)
        };
        let paid = wallet.pay(payment("paid", 5)).await.unwrap();
        let open = wallet.pay(Payment { asset: ASSET, memo: "März".into(), ..payment("open", 7) }).await.unwrap();

        assert_eq!(self.nonce().await, 2);
        assert_eq!(self.balances().await, [95, 93]);
        [paid.id, open.id]
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_open_payment_of_a_rust_journal_is_completed_exactly_once() {
    for commit in WITH_ASSETS {
        let devnet = start(commit);
        let payer = Payer::new(&devnet, "rust.key").await;
        assert_eq!(payer.nonce().await, 1);

        // The second wallet stands for a restart. It has its own copy, because a wallet unlocks its file asynchronously.
        for copy in ["first.jsonl", "second.jsonl"].map(|name| devnet.path(name)) {
            fs::copy(devnet.path("rust.jsonl"), &copy).unwrap();
            let mut journal = FileJournal::open(&copy).unwrap();
            let entries = journal.load().unwrap();
            let recorded: Vec<_> =
                entries.iter().map(|entry| TransactionId::of(&hex::decode(&entry.transaction).unwrap())).collect();

            let options = WalletOptions { journal: Some(Box::new(journal)), ..WalletOptions::default() };
            let wallet = Wallet::open(payer.client.clone(), payer.signer.clone(), options).await.unwrap();
            assert_eq!(recorded, payer.repeat_payments(&wallet).await);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_open_payment_of_a_rust_sqlite_store_is_completed_exactly_once() {
    for commit in WITH_STORES {
        finish_sqlite_store(commit).await;
    }
}

async fn finish_sqlite_store(commit: &str) {
    let devnet = start(commit);
    let payer = Payer::new(&devnet, "stores/rust-sqlite.key").await;
    let open_store = async || Store::open(devnet.path("stores/rust.db")).await.unwrap();
    let status = async |id| open_store().await.status(payer.signer.address(), id).await.unwrap().unwrap();
    let paid = status("paid").await;
    let open = status("open").await;
    assert!(matches!(paid.state, PaymentState::Applied(_)), "{paid:?}");
    assert_eq!(open.state, PaymentState::Open(None));
    assert_eq!(payer.nonce().await, 1);

    let recorded = [paid.transactions, open.transactions].concat();
    for _ in 0..2 {
        let builder = Wallet::builder(payer.client.clone(), payer.signer.clone());
        let wallet = builder.store(open_store().await).open().await.unwrap();
        assert_eq!(recorded, payer.repeat_payments(&wallet).await);
        wallet.close().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_half_finished_payout_pays_each_row_exactly_once() {
    for commit in WITH_STORES {
        finish_payout(commit).await;
    }
}

async fn finish_payout(commit: &str) {
    let devnet = start(commit);
    let payer = Payer::new(&devnet, "payout/bank.key").await;
    assert_eq!(payer.nonce().await, 6, "the store knows of only three of the applied rows");

    let [file, key] = ["payout/salaries.csv", "payout/bank.key"].map(|name| devnet.path(name));
    let node = devnet.url(0);
    // These releases had a default batch.
    let options = ["--batch", "default", "--asset", "1", "--unit", "base-units", "--key", &key, "--node", &node];
    let payout = [&["payout", &file], &options[..]].concat();
    let other_store = process::run(&[&payout[..], &["--store", &devnet.path("other.db")]].concat());
    assert!(other_store.unwrap_err().contains("paid twice"), "the result file must still identify its store");

    for paid_earlier in [3, PAYOUT_ROWS] {
        let summary = process::json(&payout);
        assert_eq!(summary["paidEarlier"]["rows"], paid_earlier);
        assert_eq!(summary["paid"]["rows"], PAYOUT_ROWS);
    }

    let mut rows = csv::Reader::from_path(&file).unwrap();
    for row in rows.records().map(Result::unwrap) {
        let recipient = row[1].parse().unwrap();
        assert_eq!(payer.holding(recipient).await.to_string(), row[2], "{row:?}");
    }
    assert_eq!(payer.nonce().await, PAYOUT_ROWS);

    // Each new holding costs the entry price that the owner voted for.
    let charges = 2 * PAYOUT_ROWS;
    let total: u64 = (1..=PAYOUT_ROWS).sum();
    assert_eq!(payer.balances().await, [100 - charges, 100 - total]);
}

/// Rows 1 to 6 are applied, 7 to 9 are signed but not sent, and 10 to 12 were never signed.
#[tokio::test(flavor = "multi_thread")]
async fn a_half_finished_payout_holds_up_another_until_it_is_canceled() {
    for commit in WITH_STORES {
        cancel_payout(commit).await;
    }
}

async fn cancel_payout(commit: &str) {
    let devnet = start(commit);
    let payer = Payer::new(&devnet, "payout/bank.key").await;
    let [stopped, other, key] = ["payout/salaries.csv", "other.csv", "payout/bank.key"].map(|name| devnet.path(name));
    fs::write(&other, format!("id,recipient,amount\nother,{},5", payer.recipient.to_bech32m())).unwrap();
    let node = devnet.url(0);
    let options = ["--batch", "default", "--asset", "1", "--unit", "base-units", "--key", &key, "--node", &node];
    let [stopped, other] = [&stopped, &other].map(|file| [&["payout", file], &options[..]].concat());

    let refusal = process::run(&other).unwrap_err();
    assert!(refusal.contains("3 open payments of 0.24 "), "{refusal}");
    assert_eq!(payer.nonce().await, 6);

    for _ in 0..2 {
        let summary = process::json(&[&stopped[..], &["--cancel"]].concat());
        assert_eq!([&summary["paid"]["rows"], &summary["canceled"]["rows"], &summary["pending"]["rows"]], [6, 6, 0]);
        assert_eq!(payer.nonce().await, 9, "only the signed rows need a transaction");
    }
    assert!(process::run(&stopped).unwrap_err().contains("--retry-canceled"));

    process::run(&other).unwrap();
    assert_eq!(payer.balances().await[1], 100 - (1..=6).sum::<u64>() - 5);
}
