//! Tests wallets that share a store or a journal, and the means to operate a wallet.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bizra_client::{
    AssetCode, AssetDefinition, AssetId, Client, FileJournal, Instruction, Journal, JournalEntry, PayError, Payment,
    PaymentState, Powers, Request, Roles, Signer, Store, Wallet, WalletBuilder, WalletOptions,
};
use ed25519_zebra::SigningKey;
use futures::future::{join_all, try_join_all};
use tokio::net::{TcpListener, TcpStream};

use super::wallet::{Setup, reason};

fn key(seed: u8) -> Signer {
    Signer::from(SigningKey::from([seed; 32]))
}

fn journaled(journal: impl Journal + 'static) -> WalletOptions {
    WalletOptions { journal: Some(Box::new(journal)), ..WalletOptions::default() }
}

impl Setup {
    /// Each wallet has its own connection to one SQLite file.
    pub(super) async fn stored(&self, signer: &Signer) -> WalletBuilder {
        Wallet::builder(self.client.clone(), signer.clone())
            .store(Store::open(self.devnet.path("store.db")).await.unwrap())
    }

    pub(super) async fn replica(&self) -> Wallet {
        self.stored(&self.signer).await.open().await.unwrap()
    }

    pub(super) fn file(&self, name: &str) -> WalletOptions {
        journaled(FileJournal::open(self.devnet.path(name)).unwrap())
    }
}

async fn wait_for_state(wallet: &Wallet, id: &str, is_wanted: impl Fn(&PaymentState) -> bool) {
    let poll = async {
        while !wallet.status(id).await.unwrap().is_some_and(|status| is_wanted(&status.state)) {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(Duration::from_mins(2), poll).await.expect(id);
}

#[tokio::test(flavor = "multi_thread")]
async fn replicas_that_get_the_same_ids_pay_each_once_and_agree() {
    let setup = Setup::new().await;
    let wallets = join_all((0..3).map(|_| setup.replica())).await;
    let calls = (0..1_200).map(|call| wallets[call % 3].pay(setup.payment(&format!("'\"é{}", call / 2), 1)));
    let receipts = try_join_all(calls).await.unwrap();
    assert!(receipts.chunks(2).all(|pair| pair[0] == pair[1]));
    assert_eq!(setup.received().await, 600);
    assert!(matches!(wallets[0].pay(setup.payment("a\0", 1)).await, Err(PayError::Journal(_))));

    let other = Setup::new().await;
    let store = Store::open(setup.devnet.path("store.db")).await.unwrap();
    let error = Wallet::builder(other.client.clone(), key(9)).store(store).open().await.unwrap_err();
    assert!(error.to_string().contains("one store for each chain"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refusal_is_final_in_a_journal_and_after_its_import() {
    let (setup, payer) = (Setup::new().await, key(3));
    let treasury = setup.replica().await;
    treasury.pay(Payment::new(payer.address(), 50)).await.unwrap();
    for run in ["first", "restarted", "imported", "imported again"] {
        let builder = if run.starts_with("imported") {
            setup.stored(&payer).await
        } else {
            Wallet::builder(setup.client.clone(), payer.clone())
        };
        let wallet = builder.options(setup.file("journal")).open().await.unwrap();
        assert_eq!(reason(wallet.pay(setup.payment("payout", 100)).await), "InsufficientBalance", "{run}");
        treasury.pay(Payment::new(payer.address(), 1_000)).await.unwrap();
        wallet.pay(setup.payment("payout again", 100)).await.unwrap();
        wallet.close().await;
    }
    assert_eq!(setup.received().await, 100);

    treasury.cancel("disputed", None).await.unwrap();
    setup.wallet("other", false, &[("disputed", 1, 90, 9_000)]).await.close().await;
    let error = setup.stored(&setup.signer).await.options(setup.file("other")).open().await.unwrap_err();
    assert!(error.to_string().contains("another payment"), "{error}");
}

#[derive(Clone, Default)]
struct Table(Arc<Mutex<Vec<JournalEntry>>>);

impl Journal for Table {
    fn load(&mut self) -> std::io::Result<Vec<JournalEntry>> {
        Ok(self.0.lock().unwrap().clone())
    }

    fn append(&mut self, entries: &[JournalEntry]) -> std::io::Result<()> {
        self.0.lock().unwrap().extend_from_slice(entries);
        Ok(())
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_shared_custom_journal_fails_before_it_pays_twice() {
    let (setup, table) = (Setup::new().await, Table::default());
    let open = || Wallet::open(setup.client.clone(), setup.signer.clone(), journaled(table.clone()));
    let (first, second) = (open().await.unwrap(), open().await.unwrap());
    let receipt = first.pay(setup.payment("payout", 100)).await.unwrap();
    let error = second.pay(setup.payment("payout", 100)).await.unwrap_err();
    assert!(error.to_string().contains("another wallet"), "{error}");
    assert_eq!(open().await.unwrap().pay(setup.payment("payout", 100)).await.unwrap(), receipt);

    // A wallet that loses a close race leaves such an entry.
    table.clone().append(&[setup.entry(("payout", 100, 1, 9_000)).await]).unwrap();
    assert!(open().await.unwrap_err().to_string().contains("paid twice"));
    assert_eq!(setup.received().await, 100);
}

#[tokio::test(flavor = "multi_thread")]
async fn mints_swaps_and_sponsored_payments_are_applied_once() {
    let (setup, customer, asset) = (Setup::new().await, key(3), AssetId(1));
    let (bank, holder) = (setup.signer.address(), customer.address());
    let (code, powers, roles) = (AssetCode::new("EUR").unwrap(), Powers::default(), Roles::all(bank));
    let create = Instruction::CreateAsset(AssetDefinition { code, decimals: 2, cap: 1 << 60, powers, roles }).by(bank);
    let mint = Instruction::Mint { asset, recipient: holder, amount: 500 }.by(bank);
    let swap = [
        Instruction::Pay { asset, recipient: bank, amount: 200 }.by(holder),
        Instruction::Pay { asset: AssetId::COIN, recipient: setup.to, amount: 7 }.by(bank),
    ];
    let purchase = |id| Payment { asset, ..setup.payment(id, 30) };
    for _ in 0..2 {
        let wallet = setup.replica().await;
        wallet.execute(Request::new("create", [create.clone()])).await.unwrap();
        try_join_all(["mint 1", "mint 2"].map(|id| wallet.execute(Request::new(id, [mint.clone()])))).await.unwrap();
        wallet.execute(Request::new("swap", swap.clone()).co_signed_by(customer.clone())).await.unwrap();
        assert!(matches!(wallet.execute(Request::new("swap", [mint.clone()])).await, Err(PayError::IdInUse(_))));

        let alone = setup.stored(&customer).await.open().await.unwrap();
        assert!(alone.pay(purchase("unsponsored")).await.unwrap_err().cannot_send());
        let sponsored = setup.stored(&customer).await.sponsor(bank, [setup.signer.clone()]).open().await.unwrap();
        assert_eq!(
            sponsored.pay(purchase("sponsored")).await.unwrap(),
            alone.pay(purchase("sponsored")).await.unwrap()
        );
    }
    let held = setup.client.holding(asset, holder, None).await.unwrap().value.balance;
    assert_eq!((held, setup.received().await), (1_000 - 200 - 30, 7));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_nonce_gap_is_named_and_payments_behind_it_are_canceled_or_delivered_without_a_call() {
    let setup = Setup::new().await;
    let wallet = setup.wallet("journal", false, &[("wanted", 10, 1, 9_000), ("unwanted", 100, 2, 9_000)]).await;
    let is_gap = |state: &_| matches!(state, PaymentState::Open(Some(blocker)) if blocker.nonce == Some(0));
    wait_for_state(&wallet, "wanted", is_gap).await;
    while wallet.status("unwanted").await.unwrap().unwrap().transactions.len() < 2 {
        let error = wallet.cancel("unwanted", Some(Duration::from_millis(200))).await.unwrap_err();
        assert!(error.to_string().contains("--nonce 0"), "{error}");
    }
    wallet.close().await;
    // The node holds early transactions for a moment, which would let the canceled one win.
    let mut setup = setup;
    setup.devnet.stop(0);
    setup.devnet.run(0);
    setup.devnet.wait_ready(0);
    let wallet = setup.wallet("journal", false, &[]).await;
    setup.replica().await.pay(setup.payment("filler", 1)).await.unwrap();
    wait_for_state(&wallet, "wanted", |state| matches!(state, PaymentState::Applied(_))).await;
    assert_eq!(reason(wallet.wait("unwanted", None).await), "Canceled");
    assert!(matches!(wallet.cancel("wanted", None).await.unwrap().state, PaymentState::Applied(_)));
    assert_eq!(wallet.status("early").await.unwrap(), None);
    wallet.cancel("early", None).await.unwrap();
    assert_eq!(reason(wallet.pay(setup.payment("early", 1_000)).await), "Canceled");
    assert_eq!(setup.received().await, 11);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_chain_that_has_lost_finished_payments_gets_only_the_applied_ones_again() {
    let (mut setup, payer) = (Setup::new().await, key(3));
    let treasury = Wallet::open(setup.client.clone(), setup.signer.clone(), WalletOptions::default()).await.unwrap();
    treasury.pay(Payment::new(payer.address(), 50)).await.unwrap();
    let mut restart = |script: &str| {
        setup.devnet.stop(0);
        let status = std::process::Command::new("sh").args(["-c", script]).current_dir(setup.devnet.path("")).status();
        assert!(status.unwrap().success());
        setup.devnet.run(0);
        setup.devnet.wait_ready(0);
        setup.devnet.path("store.db")
    };
    let store = Store::open(restart("cp -a v0 copy")).await.unwrap();
    let open = || Wallet::builder(setup.client.clone(), payer.clone()).store(store.clone()).open();
    let wallet = open().await.unwrap();
    let part = Instruction::Pay { asset: AssetId::COIN, recipient: setup.to, amount: 100 }.by(payer.address());
    assert_eq!(reason(wallet.execute(Request::new("failed", [part.clone(), part])).await), "InsufficientBalance");
    wallet.pay(Payment::new(setup.to, 10)).await.unwrap();
    wallet.close().await;

    restart("rm -r v0 && mv copy v0");
    assert_eq!(setup.received().await, 0);
    treasury.pay(Payment::new(payer.address(), 1_000)).await.unwrap();
    open().await.unwrap().pay(Payment::new(setup.to, 1)).await.unwrap();
    assert_eq!(setup.received().await, 11);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wallet_leaves_an_address_that_has_stopped_responding() {
    let (setup, listener) = (Setup::new().await, TcpListener::bind("127.0.0.1:0").await.unwrap());
    let (node, is_dead) = (setup.devnet.url(0), Arc::new(AtomicBool::new(false)));
    let (addresses, has_died) = (format!("{},{node}", listener.local_addr().unwrap()), is_dead.clone());
    tokio::spawn(async move {
        let mut client = listener.accept().await.unwrap().0;
        let mut server = TcpStream::connect(node.trim_start_matches("http://")).await.unwrap();
        let mut copy = std::pin::pin!(tokio::io::copy_bidirectional(&mut client, &mut server));
        std::future::poll_fn(|context| {
            if has_died.load(Ordering::Relaxed) { std::task::Poll::Pending } else { copy.as_mut().poll(context) }
        })
        .await
    });
    let client = Client::connect(&addresses).await.unwrap();
    let wallet = Wallet::open(client, setup.signer.clone(), WalletOptions::default()).await.unwrap();
    wallet.pay(setup.payment("before", 1)).await.unwrap();
    is_dead.store(true, Ordering::Relaxed);
    wallet.pay(setup.payment("after", 10)).await.unwrap();
    assert_eq!(setup.received().await, 11);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sender_that_cannot_send_gives_no_outcome_and_keeps_its_ids() {
    let setup = Setup::new().await;
    let faucet = setup.replica().await;
    let new = Signer::from(SigningKey::from([77; 32]));
    let wallet = setup.stored(&new).await.open().await.unwrap();
    assert!(wallet.cancel("order-1", None).await.unwrap_err().cannot_send());

    // The first payment empties the account, so the second lacks its fee.
    for id in ["order-1", "order-2"] {
        assert!(wallet.pay(setup.payment(id, 100)).await.unwrap_err().cannot_send(), "{id}");
        assert_eq!(wallet.status(id).await.unwrap(), None);

        faucet.pay(Payment::new(new.address(), 101)).await.unwrap();
        wallet.pay(setup.payment(id, 100)).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_store_leaves_wal_mode_with_its_records() {
    let setup = Setup::new().await;
    let paid = setup.replica().await.pay(setup.payment("order", 100)).await.unwrap();
    let mode = |statement: &str| {
        let database = rusqlite::Connection::open(setup.devnet.path("store.db")).unwrap();
        database.query_one(statement, [], |row| row.get::<_, String>(0)).unwrap()
    };
    assert_eq!(mode("PRAGMA journal_mode = WAL"), "wal");

    assert_eq!(setup.replica().await.pay(setup.payment("order", 100)).await.unwrap(), paid);
    assert_ne!(mode("PRAGMA journal_mode"), "wal");
}
