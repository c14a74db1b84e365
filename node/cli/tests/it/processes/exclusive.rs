//! Tests that a store which has forgotten payments is detected, by wallets and by commands.

use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt as _;
use std::sync::Arc;

use bizra_client::{Client, PayError, Store, Wallet, WalletBuilder, WalletOptions};
use futures::future::{join_all, try_join_all};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Mutex, Notify};

use super::assets::Terminal;
use super::review::on_terminal;
use super::wallet::{Setup, reason};

impl Setup {
    async fn exclusive(&self) -> Wallet {
        self.stored(&self.signer).await.exclusive().open().await.unwrap()
    }

    /// Removes records from under the running wallets.
    fn forget(&self, condition: &str) {
        let database = rusqlite::Connection::open(self.devnet.path("store.db")).unwrap();
        let removed = database.execute(&format!("DELETE FROM bizra_payments WHERE {condition}"), []).unwrap();
        assert!(removed > 0, "{condition}");
    }

    async fn pay_orders(&self, wallet: &Wallet) {
        for id in ["order-1", "order-2", "order-3"] {
            wallet.pay(self.payment(id, 100)).await.unwrap();
        }
    }
}

#[track_caller]
fn assert_unknown<T: std::fmt::Debug>(result: Result<T, PayError>, range: &str) {
    let error = result.unwrap_err();
    assert!(error.is_unknown_nonces() && error.to_string().contains(range), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn running_wallets_store_no_new_id_after_a_loss_until_it_is_accepted() {
    let setup = Setup::new().await;
    let without_option = setup.replica().await;
    let wallet = setup.exclusive().await;
    setup.pay_orders(&wallet).await;

    setup.forget("nonce >= 1");
    for wallet in [&wallet, &without_option] {
        wallet.pay(setup.payment("order-1", 100)).await.unwrap();
        assert_unknown(wallet.pay(setup.payment("order-2", 100)).await, "nonces 1 to 2");
        assert_unknown(wallet.pay(setup.payment("order-2", u64::MAX)).await, "nonces 1 to 2");
        assert_unknown(wallet.cancel("order-2", None).await, "--through 2");
        assert_eq!(wallet.status("order-2").await.unwrap(), None);
    }

    assert!(wallet.accept_nonces(3).await.unwrap_err().to_string().contains("has not used nonce 3"));
    wallet.accept_nonces(1).await.unwrap();
    assert_unknown(wallet.pay(setup.payment("order-4", 1)).await, "nonce 2,");
    wallet.accept_nonces(2).await.unwrap();
    without_option.pay(setup.payment("order-4", 1)).await.unwrap();

    // The declaration itself is lost, and a call that was left in the program accepts no more than before.
    setup.forget("true");
    assert_unknown(wallet.pay(setup.payment("order-4", 1)).await, "nonces 0 to 3");
    wallet.accept_nonces(2).await.unwrap();
    assert_unknown(wallet.pay(setup.payment("order-4", 1)).await, "nonce 3,");
    assert_eq!(setup.received().await, 301);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_later_payment_does_not_hide_a_loss() {
    let setup = Setup::new().await;
    let wallet = setup.exclusive().await;
    setup.pay_orders(&wallet).await;

    // A program of an earlier release leaves this state if it pays after a restore.
    setup.forget("nonce = 1");
    assert_unknown(wallet.pay(setup.payment("order-2", 100)).await, "nonces 1 to 2");
    assert_eq!(setup.received().await, 300);
}

#[tokio::test(flavor = "multi_thread")]
async fn replicas_and_the_removal_of_old_records_cause_no_refusal() {
    const PAYMENTS: usize = 1_020;
    let setup = Setup::new().await;
    let wallets = join_all((0..3).map(|_| setup.exclusive())).await;

    // Each caller starts its next payment while those of other replicas are on their way.
    let caller = async |first: usize| {
        for number in (first..PAYMENTS).step_by(102) {
            wallets[first % 3].pay(setup.payment(&number.to_string(), 1)).await?;
        }
        Ok::<_, PayError>(())
    };
    try_join_all((0..102).map(caller)).await.unwrap();
    assert_eq!(wallets[0].unknown_nonces().await.unwrap(), None);

    setup.forget("nonce < 1000");
    wallets[1].pay(setup.payment("later", 1)).await.unwrap();
    assert_eq!(setup.received().await, PAYMENTS as u64 + 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_payment_whose_nonce_went_to_a_forgotten_version_is_neither_repeated_nor_reported_as_unpaid() {
    let setup = Setup::new().await;
    setup.leave_open(&[("order", 100)]).await;
    setup.wallet("renewed", false, &[("order", 100, 0, 8_000)]).await.wait("order", None).await.unwrap();

    let trusting = WalletOptions { trust_node: true, ..WalletOptions::default() };
    let wallet = setup.stored(&setup.signer).await.options(trusting).exclusive().open().await.unwrap();
    let outcome = wallet.pay(setup.payment("order", 100)).await;
    assert!(matches!(outcome, Err(PayError::OutcomeUnknown { .. })), "{outcome:?}");
    assert_unknown(wallet.pay(setup.payment("next", 1)).await, "nonce 0,");

    wallet.accept_nonces(0).await.unwrap();
    assert_eq!(reason(wallet.pay(setup.payment("order", 100)).await), "NonceTooLow");
    wallet.pay(setup.payment("next", 1)).await.unwrap();
    assert_eq!(setup.received().await, 101);
}

/// A connection to a node whose requests can be held back.
#[derive(Default)]
struct Gate {
    closed: Mutex<()>,
    holds_request: Notify,
}

impl Gate {
    /// A request with a transaction is longer than the frames that only maintain the connection.
    const REQUEST_MIN_BYTES: usize = 100;

    async fn connect(self: &Arc<Self>, node: &str) -> Client {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let node = node.trim_start_matches("http://").to_owned();
        let gate = self.clone();
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(gate.clone().forward(client, TcpStream::connect(&node).await.unwrap()));
            }
        });
        Client::connect(&address).await.unwrap()
    }

    async fn forward(self: Arc<Self>, client: TcpStream, node: TcpStream) {
        let (mut requests, mut to_client) = client.into_split();
        let (mut responses, mut to_node) = node.into_split();
        tokio::spawn(async move { tokio::io::copy(&mut responses, &mut to_client).await });

        let mut buffer = vec![0; 4_096];
        while let Ok(length @ 1..) = requests.read(&mut buffer).await {
            if length >= Self::REQUEST_MIN_BYTES && self.closed.try_lock().is_err() {
                self.holds_request.notify_one();
                drop(self.closed.lock().await);
            }
            to_node.write_all(&buffer[..length]).await.unwrap();
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_version_that_a_replica_adds_during_a_round_is_not_taken_for_an_unknown_one() {
    let setup = Setup::new().await;
    setup.leave_open(&[("order", 100)]).await;
    let gate = Arc::new(Gate::default());
    let store = Store::open(setup.devnet.path("store.db")).await.unwrap();
    let slow = Wallet::builder(gate.connect(&setup.devnet.url(0)).await, setup.signer.clone());
    let slow = slow.store(store).exclusive().start_with_first_call().open().await.unwrap();

    let closed = gate.closed.lock().await;
    let cancel = async {
        gate.holds_request.notified().await;
        let replica = setup.stored(&setup.signer).await.start_with_first_call().open().await.unwrap();
        replica.cancel("order", None).await.unwrap();
        drop(closed);
    };
    let (outcome, ()) = tokio::join!(slow.wait("order", None), cancel);

    assert_eq!(reason(outcome), "Canceled");
    assert_eq!(slow.unknown_nonces().await.unwrap(), None);
}

#[tokio::test]
async fn a_wallet_warns_once_if_it_may_repeat_an_id() {
    let setup = Setup::new().await;
    let log = setup.devnet.path("wallet.log");
    let subscriber = tracing_subscriber::fmt().with_writer(Arc::new(File::create(&log).unwrap())).finish();
    let _logging = tracing::subscriber::set_default(subscriber);
    let count = |text: &str| fs::read_to_string(&log).unwrap().matches(text).count();
    let plain = || Wallet::builder(setup.client.clone(), setup.signer.clone());
    let pay = async |builder: WalletBuilder| setup.pay_orders(&builder.open().await.unwrap()).await;

    pay(plain()).await;
    assert_eq!(count("has no store"), 1);
    pay(setup.stored(&setup.signer).await).await;
    assert_eq!([count("has no store"), count("UnknownNonces"), count("nonces 0 to 2")], [1, 1, 1]);

    let error = plain().options(setup.file("journal")).exclusive().open().await.unwrap_err();
    assert!(error.to_string().contains("needs a SQLite or PostgreSQL store"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_owner_can_read_a_new_store_or_journal() {
    let setup = Setup::new().await;
    let _wallet = setup.stored(&setup.signer).await.options(setup.file("journal")).open().await.unwrap();

    for name in ["store.db", "store.db-journal", "journal"] {
        assert_eq!(fs::metadata(setup.devnet.path(name)).unwrap().permissions().mode() & 0o777, 0o600, "{name}");
    }
}

#[test]
fn a_command_refuses_a_lost_exclusive_store_and_asks_about_any_other() {
    let terminal = Terminal::start(&[]);
    let send = "tx send --to @holder --amount 100";
    terminal.ok(&format!("{send} --id first --exclusive"));
    // Without an ID or an option, the command still goes through the store.
    terminal.ok(send);
    terminal.ok(&format!("{send} --id second"));
    terminal.fails(&format!("{send} --exclusive --nonce 3"), "cannot be used with");

    let in_new_pod = format!("{send} --id first --store new.db");
    terminal.fails(&format!("{in_new_pod} --exclusive"), "nonces 0 to 2");
    terminal.fails(&in_new_pod, "tx accept-nonces --through 2");

    let (has_paid, screen) = on_terminal(&terminal, &format!("exec $NODE {send} --id first --store shared.db"), "n");
    assert!(!has_paid && screen.contains("nonces 0 to 2") && screen.contains("Continue?"), "{screen}");
    assert_eq!(terminal.json("account @holder")["balance"], "300");

    terminal.fails("tx accept-nonces --through 2 --store mistyped.db", "does not exist");
    terminal.ok("tx accept-nonces --through 2 --store new.db");
    terminal.ok(&format!("{send} --id third --store new.db"));

    let [_, warnings] = terminal.run(&format!("{send} --id fourth --store shared.db"), true);
    assert_eq!(warnings.matches("nonces 0 to 3").count(), 1, "{warnings}");
}
