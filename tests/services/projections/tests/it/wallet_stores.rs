//! Tests a wallet's PostgreSQL store with the roles, TLS settings and poolers of production servers.

use std::process::Command;

use bizra_test_services::{PgBouncer, Postgres};
use bizra_test_support::RECIPIENT;
use bizra_test_support::certificates::PrivateCa;
use bizra_test_support::devnet::{Devnet, Launcher};
use bizra_test_support::named;
use serde_json::Value;

use crate::postgres::client;

/// Pays from the devnet's account with the command line.
struct Payer(Devnet);

impl Payer {
    fn start() -> Self {
        Self(Launcher::of(Command::new(named("BIZRA_NODE_BINARY"))).validators(1).start())
    }

    /// Returns standard error if the command fails.
    fn run(&self, arguments: &[&str], store: &str) -> Result<(), String> {
        let mut command = Command::new(named("BIZRA_NODE_BINARY"));
        command.args(arguments).args(["--store", store, "--node", &self.0.url(0)]);
        let output = command.arg("--key").arg(self.0.folder().join("account.key")).output().unwrap();
        if output.status.success() { Ok(()) } else { Err(String::from_utf8(output.stderr).unwrap()) }
    }

    fn pay(&self, id: &str, store: &str) -> Result<(), String> {
        self.run(&["tx", "send", "--to", RECIPIENT, "--amount", "100", "--wait", "--id", id, "--exclusive"], store)
    }

    fn assert_paid(&self, total: &str) {
        let (_, account) = self.0.get(0, &format!("/v1/accounts/{RECIPIENT}")).unwrap();
        assert_eq!(serde_json::from_str::<Value>(&account).unwrap()["balance"], total);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_has_one_store_whatever_the_role() {
    let payer = Payer::start();
    let postgres = Postgres::start();
    let admin = client(&postgres).await;
    let roles = "CREATE ROLE service LOGIN; CREATE SCHEMA AUTHORIZATION service;
                 CREATE ROLE clerk LOGIN; CREATE SCHEMA AUTHORIZATION clerk";
    admin.batch_execute(roles).await.unwrap();
    let url = |role: &str| format!("postgres://{role}@127.0.0.1:{}/postgres", postgres.port());

    payer.pay("refund", &url("service")).unwrap();
    let error = payer.pay("refund", &url("clerk")).unwrap_err();
    assert!(error.contains("SET search_path = service"), "{error}");

    // A role that has passed its inspection before the first store existed must not create another either.
    let statements = include_str!("../../../../../sdk/sql/postgres.sql");
    let create = statements.split("-- name: ").find_map(|section| section.strip_prefix("create\n")).unwrap();
    admin.batch_execute(create).await.unwrap();
    let stores = admin.query("SELECT FROM pg_tables WHERE tablename = 'bizra_payments'", &[]).await.unwrap();
    assert_eq!(stores.len(), 1);

    let remedy = "GRANT USAGE ON SCHEMA service TO clerk; ALTER ROLE clerk SET search_path = service;
                  GRANT SELECT, INSERT, UPDATE ON ALL TABLES IN SCHEMA service TO clerk";
    admin.batch_execute(remedy).await.unwrap();
    payer.pay("refund", &url("clerk")).unwrap();
    payer.pay("another", &url("clerk")).unwrap();
    payer.assert_paid("200");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_documented_url_verifies_the_server_and_connection_errors_name_their_remedy() {
    let payer = Payer::start();
    let postgres = Postgres::start();
    let url = |query: &str| format!("{}?{query}", postgres.url());
    let verified = url(&format!("sslmode=verify-full&sslrootcert={}", postgres.ca().display()));
    payer.pay("order", &verified).unwrap();

    let other_ca = PrivateCa::default();
    let impostor = url(&format!("sslmode=verify-full&sslrootcert={}", other_ca.file().display()));
    for (store, remedy) in [
        (impostor, "provide the server's CA certificate"),
        (url("sslmode=require"), "sslmode=verify-full&sslrootcert="),
        (verified.replace("127.0.0.1", "localhost"), "a subjectAltName for the host"),
    ] {
        let error = payer.pay("order", &store).unwrap_err();
        assert!(error.contains("certificate") && error.contains(remedy), "{error}");
    }
    payer.assert_paid("100");
}

/// Pays three orders, loses the second, and accepts that.
async fn lose_a_payment(postgres: &Postgres, store: &str) {
    let payer = Payer::start();
    for id in ["order-1", "order-2", "order-3", "order-1"] {
        payer.pay(id, store).unwrap();
    }

    client(postgres).await.batch_execute("DELETE FROM bizra_payments WHERE nonce = 1").await.unwrap();
    let error = payer.pay("order-2", store).unwrap_err();
    assert!(error.contains("nonces 1 to 2"), "{error}");

    payer.run(&["tx", "accept-nonces", "--through", "2"], store).unwrap();
    payer.pay("order-4", store).unwrap();
    payer.assert_paid("400");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_exclusive_store_detects_a_lost_payment() {
    let postgres = Postgres::start();
    lose_a_payment(&postgres, &postgres.url()).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PgBouncer; make test-all runs it"]
async fn an_exclusive_store_works_behind_pgbouncer_in_transaction_mode() {
    let postgres = Postgres::start();
    let pooler = PgBouncer::start(&postgres);
    lose_a_payment(&postgres, &pooler.url()).await;
}
