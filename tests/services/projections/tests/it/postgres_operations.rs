//! Tests the PostgreSQL projection with the settings and faults of production servers.

use bizra_test_services::{Chain, PgBouncer, Postgres, kill, wait_for_cause, wait_for_lag, wait_for_write};
use bizra_test_support::RECIPIENT;
use bizra_test_support::certificates::PrivateCa;
use bizra_test_support::{Progress, wait};
use serde_json::Value;

use crate::postgres::{client, reach, watermark};

#[tokio::test(flavor = "multi_thread")]
async fn every_tls_mode_of_libpq_works_for_the_owner_of_a_database() {
    let (chain, postgres, clients) = (Chain::start(), Postgres::start(), PrivateCa::default());
    let admin = client(&postgres).await;
    let (trusted, rules) = (postgres.folder().join("clients.crt"), postgres.folder().join("data/pg_hba.conf"));
    std::fs::copy(clients.file(), &trusted).unwrap();
    let own = "hostssl chain certified all cert\nhostssl chain app all scram-sha-256\nhost chain all all reject\n";
    std::fs::write(&rules, own.to_owned() + &std::fs::read_to_string(&rules).unwrap()).unwrap();
    for sql in [
        "CREATE ROLE app LOGIN PASSWORD 'p@ss word'",
        "CREATE ROLE certified LOGIN IN ROLE app",
        "CREATE DATABASE chain OWNER app",
        &format!("ALTER SYSTEM SET ssl_ca_file = '{}'", trusted.display()),
        "SELECT pg_reload_conf()",
    ] {
        admin.batch_execute(sql).await.unwrap();
    }
    let (port, ca) = (postgres.port(), postgres.ca().display().to_string());
    let url = |host: &str, query: &str| format!("postgresql://app:p%40ss%20word@{host}:{port}/chain{query}");
    let identity = clients.issue("certified");
    let (certificate, key) = (identity.certificate.to_str().unwrap(), identity.key.to_str().unwrap());
    // The server's certificate is only for 127.0.0.1.
    for (database, options) in [
        (url("localhost", ""), &[][..]),
        (url("127.0.0.1", ""), &["--ca", &ca]),
        (url("127.0.0.1", &format!("?sslmode=verify-full&sslrootcert={ca}")), &[]),
        (url("localhost", "?sslmode=verify-ca"), &["--ca", &ca]),
        (
            format!("host=127.0.0.1 port={port} dbname=chain user=certified sslmode=verify-full"),
            &["--ca", &ca, "--certificate", certificate, "--key", key],
        ),
    ] {
        let (_projection, port) =
            chain.monitored_projection(&[&["postgres", "--database", &database], options].concat());
        wait_for_write(&[port]);
    }
    let other_ca = clients.file().display().to_string();
    for (database, ca, cause) in [
        (url("localhost", "?sslmode=verify-full"), &ca, "a subjectAltName for the host"),
        (url("127.0.0.1", "?sslmode=require"), &other_ca, "provide the server's CA"),
        (url("localhost", "?sslmode=verify-ca"), &other_ca, "provide the server's CA"),
    ] {
        let (_projection, port) = chain.monitored_projection(&["postgres", "--database", &database, "--ca", ca]);
        wait_for_cause(port, cause);
    }

    // A wallet's store has the same explanation, and does not repeat the URL that its user has given.
    let store = url("localhost", &format!("?sslmode=verify-full&sslrootcert={ca}"));
    let mut command = std::process::Command::new(bizra_test_support::named("BIZRA_NODE_BINARY"));
    let output = command.args(["tx", "status", "any", "--key", &chain.key(), "--store", &store]).output().unwrap();
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(error.contains("a subjectAltName for the host") && !error.contains("CA_FILE"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_writer_survives_a_long_reader_and_a_frozen_backend_and_reports_an_outage() {
    let (chain, mut postgres) = (Chain::start(), Postgres::start());
    let (admin, reader) = (client(&postgres).await, client(&postgres).await);
    let start = || chain.monitored_projection(&["postgres", "--database", &postgres.url(), "--timeout", "5"]);
    let (first, port) = start();
    wait_for_write(&[port]);
    drop(first);

    // The next writer has to create a partition while a query holds its locks, as `pg_dump` does.
    admin.batch_execute("DROP TABLE bizra_1.changes_0").await.unwrap();
    reader.batch_execute("BEGIN; SELECT FROM bizra.transactions, bizra.changes").await.unwrap();
    let (_projection, port) = start();
    reach(&admin, watermark(&admin).await + 2).await;
    admin.batch_execute("SELECT FROM bizra_1.changes_0, bizra.changes").await.unwrap();

    let backends = async || -> Vec<i32> {
        let sql = "SELECT pid FROM pg_stat_activity WHERE application_name = 'bizra-projection'";
        admin.query(sql, &[]).await.unwrap().iter().map(|row| row.get(0)).collect()
    };
    let frozen = backends().await[0];
    kill("-STOP", &frozen.to_string());
    let mut progress = Progress::new("the writer to open another connection");
    while backends().await == [frozen] {
        progress.observe(());
        tokio::time::sleep(std::time::Duration::from_millis(100)).await;
    }
    kill("-CONT", &frozen.to_string());
    reach(&admin, watermark(&admin).await + 2).await;

    let url = postgres.url();
    postgres.kill();
    drop((admin, reader));
    wait_for_lag(port);
    let (_restarted, port) = chain.monitored_projection(&["postgres", "--database", &url]);
    wait_for_cause(port, "Connection refused");
}

/// Pays with a memo, and returns the path that reads the recipient's history as of that payment.
fn pay(chain: &Chain, memo: &str) -> String {
    let recipient = RECIPIENT;
    chain.owner(&["tx", "send", "--to", recipient, "--amount", "1", "--memo", memo, "--wait"]);
    let height = &serde_json::from_str::<Value>(&chain.devnet.get(0, "/v1/chain").unwrap().1).unwrap();
    format!("/v1/accounts/{recipient}/transactions?minHeight={}", height["finalizedHeight"])
}

/// Asserts that the history has this payment as soon as it is served at all.
fn assert_latest(chain: &Chain, path: &str, memo: &str) {
    let page = wait("the history", || chain.devnet.get(4, path).filter(|(status, _)| *status == 200));
    assert_eq!(serde_json::from_str::<Value>(&page.1).unwrap()["transactions"][0]["memo"], hex::encode(memo));
}

#[tokio::test(flavor = "multi_thread")]
async fn account_history_shows_memos_and_is_never_older_than_the_minimum_height() {
    let (chain, postgres) = (Chain::start(), Postgres::start());
    let (_projection, port) =
        chain.monitored_projection(&["postgres", "--database", &postgres.url(), "--listen", chain.history()]);
    wait_for_write(&[port]);
    for memo in ["104729", "104743", "104759"] {
        assert_latest(&chain, &pay(&chain, memo), memo);
    }
    // The lock stops the writer, but not the readers.
    let admin = client(&postgres).await;
    admin.batch_execute("BEGIN; SELECT FROM bizra_1.watermark FOR UPDATE").await.unwrap();
    let path = pay(&chain, "late");
    let behind = |(status, text): &(u16, String)| {
        assert_ne!(*status, 200, "{text}");
        *status == 412 && text.contains("account history is at height")
    };
    wait("the refusal", || chain.devnet.get(4, &path).filter(behind));
    admin.batch_execute("COMMIT").await.unwrap();
    assert_latest(&chain, &path, "late");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PgBouncer; make test-all runs it"]
async fn writes_history_and_rebuilds_work_behind_pgbouncer_in_transaction_mode() {
    let chain = Chain::start();
    let postgres = Postgres::start();
    let pooler = PgBouncer::start(&postgres);

    let url = pooler.url();
    for round in ["first", "second"] {
        let (_projection, port) =
            chain.monitored_projection(&["postgres", "--database", &url, "--listen", chain.history()]);
        wait_for_write(&[port]);
        assert_latest(&chain, &pay(&chain, round), round);
        chain.run_projection(&["rebuild", "--database", &url]);
        assert_latest(&chain, &pay(&chain, "rebuilt"), "rebuilt");
    }
    let admin = client(&postgres).await;
    let state = "SELECT (SELECT current FROM bizra.generations), (SELECT count(*) FROM bizra.transactions),
                 (SELECT count(*) FROM pg_locks WHERE locktype = 'advisory')";
    let state = admin.query_one(state, &[]).await.unwrap();
    assert_eq!((state.get(0), state.get(1), state.get(2)), (3_i32, 4_i64, 0_i64));
}
