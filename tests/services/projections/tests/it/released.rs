//! The current version continues the projections and the wallet store that released versions wrote to PostgreSQL.
//! `node/core/tests/released/make.sh` recorded them with their chains.

use std::path::Path;
use std::process::Command;

use bizra_test_services::Postgres;
use bizra_test_support::RECIPIENT;
use bizra_test_support::devnet::{Devnet, Launcher};
use bizra_test_support::{HANG_TIMEOUT, Process, Progress, free_port, named, repository};
use serde_json::Value;
use tempfile::TempDir;
use tokio_postgres::Client;

use crate::postgres::{client, migrated, reach, watermark};
use crate::{postgres_assets, scenario};

/// Unpacks the chain of a release, and loads its dump into a new server.
fn restore(commit: &str) -> (TempDir, Postgres) {
    let (folder, postgres) = (tempfile::tempdir().unwrap(), Postgres::start());
    // Older versions of psql do not know the commands \restrict and \unrestrict.
    let restore = r#"tar -xzf "$1.tar.gz" -C "$2" && gzip -dc "$1.sql.gz" | grep -Ev '^\\(un)?restrict ' | "$3" -q -v ON_ERROR_STOP=1 "$4""#;
    let mut shell = Command::new("sh");
    shell.args(["-c", restore, "sh"]).arg(repository().join("node/core/tests/released").join(commit));
    shell.arg(folder.path()).arg(named("BIZRA_POSTGRES").join("psql"));
    let output = shell.arg(postgres.url()).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    (folder, postgres)
}

/// Returns the devnet and its gRPC URL.
fn start_devnet(folder: &Path) -> (Devnet, String) {
    let devnet = Launcher::new(named("BIZRA_NODE_BINARY")).validators(1).folder(folder).start();
    let url = devnet.url(0);
    (devnet, url)
}

fn projection_command(mode: &str, postgres: &Postgres, node: &str, folder: &Path) -> Command {
    let mut projection = Command::new(bizra_test_support::program("bizra-projection"));
    projection.args([mode, "--database", &postgres.url(), "--node", node]);
    projection.args(["--monitoring", &format!("127.0.0.1:{}", free_port())]);
    projection.arg("--ca").arg(postgres.ca());
    projection.arg("--genesis").arg(folder.join("genesis.json"));
    projection
}

/// Runs a command of `bizra-node` in the devnet's directory, and returns its JSON output.
fn run_command(folder: &Path, node: &str, line: &str) -> Value {
    let mut command = Command::new(named("BIZRA_NODE_BINARY"));
    command.args(line.split(' ')).args(["--output", "json"]);
    let output = command.current_dir(folder).env("BIZRA_NODE", node).output().unwrap();
    assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
    serde_json::from_slice(&output.stdout).unwrap()
}

/// Returns a query for each view that an idle chain does not change. It selects the columns that exist now.
async fn ledger_queries(client: &Client) -> Vec<String> {
    let sql = "SELECT format('SELECT ROW(%s)::text FROM bizra.%I ORDER BY 1',
             string_agg(quote_ident(column_name), ', ' ORDER BY ordinal_position), table_name)
         FROM information_schema.columns WHERE table_schema = 'bizra' AND table_name IN ('accounts', 'account_keys',
             'account_transactions', 'assets', 'asset_movements', 'holdings', 'statements', 'transactions', 'validators')
         GROUP BY table_name";
    client.query(sql, &[]).await.unwrap().iter().map(|row| row.get(0)).collect()
}

async fn results(client: &Client, queries: &[String]) -> Vec<Vec<String>> {
    let mut results = Vec::new();
    for sql in queries {
        results.push(client.query(sql.as_str(), &[]).await.unwrap().iter().map(|row| row.get(0)).collect());
    }
    results
}

#[tokio::test(flavor = "multi_thread")]
async fn a_released_projection_with_assets_keeps_its_rows_continues_and_equals_a_rebuild() {
    continue_and_rebuild("b9989e2c", 8).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_released_projection_with_statements_keeps_its_rows_continues_and_equals_a_rebuild() {
    continue_and_rebuild("d0957b77", 9).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_released_projection_with_an_early_cutoff_keeps_its_rows_continues_and_equals_a_rebuild() {
    continue_and_rebuild("8b004527", 9).await;
}

/// The release has rows in `filled_views` of the views that [`ledger_queries`] reads.
async fn continue_and_rebuild(commit: &str, filled_views: usize) {
    let (folder, postgres) = restore(commit);
    let client = client(&postgres).await;
    let (height, queries) = (watermark(&client).await, ledger_queries(&client).await);
    let before = results(&client, &queries).await;
    assert_eq!(before.iter().filter(|rows| !rows.is_empty()).count(), filled_views);

    let (_devnet, node) = start_devnet(folder.path());
    let projection = |mode: &str| projection_command(mode, &postgres, &node, folder.path());
    let _projection = Process::start(&projection("postgres"), &folder.path().join("projection.log"));
    reach(&client, height + 5).await;
    assert_eq!(results(&client, &queries).await, before);

    let mint = format!("tx submit expected/mint.hex --wait {}", HANG_TIMEOUT.as_secs());
    let receipt = run_command(folder.path(), &node, &mint);
    reach(&client, receipt["height"].as_i64().unwrap()).await;
    let totals = "SELECT (supply, (SELECT sum(balance) FROM bizra.holdings WHERE asset = 1),
         (SELECT count(*) = max(height) FROM bizra.blocks))::text FROM bizra.assets WHERE asset = 1";
    assert_eq!(client.query_one(totals, &[]).await.unwrap().get::<_, &str>(0), "(100250,100250,t)");

    migrated(&client).await;
    let queries = ledger_queries(&client).await;
    assert_eq!(queries.len(), 9);
    let continued = results(&client, &queries).await;
    let output = projection("rebuild").output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    assert_eq!(results(&client, &queries).await, continued);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_released_projection_keeps_its_rows_and_readers_and_then_projects_assets() {
    let (folder, postgres) = restore("072e8a8");

    let (report, client) = (client(&postgres).await, client(&postgres).await);
    let grants = "CREATE ROLE reader; GRANT USAGE ON SCHEMA bizra TO reader;
         GRANT SELECT ON ALL TABLES IN SCHEMA bizra TO reader;
         ALTER DEFAULT PRIVILEGES IN SCHEMA bizra GRANT SELECT ON TABLES TO reader;
         CREATE VIEW public.own_view AS SELECT * FROM bizra.transactions; SET ROLE reader";
    client.batch_execute(grants).await.unwrap();
    // A long query on a view that does not change must not delay the migration.
    report.batch_execute("BEGIN; SELECT FROM bizra.account_transactions").await.unwrap();
    let height = watermark(&client).await;
    let transactions = async || -> Vec<String> {
        let sql = "SELECT (height, index, id, sender, kind, recipient, amount, failure)::text FROM bizra.transactions \
                   ORDER BY height, index";
        client.query(sql, &[]).await.unwrap().iter().map(|row| row.get(0)).collect()
    };
    let before = transactions().await;
    assert!(height > 96 && before.len() > 480, "height {height}, {} transactions", before.len());

    let (_devnet, node) = start_devnet(folder.path());
    let key = folder.path().join("owner.key").display().to_string();
    let projection = |mode: &str| projection_command(mode, &postgres, &node, folder.path());
    let _projection = Process::start(&projection("postgres"), &folder.path().join("projection.log"));

    reach(&client, height + 5).await;
    assert_eq!(transactions().await, before);
    let without_gaps = client.query_one("SELECT count(*) = max(height) FROM bizra.blocks", &[]).await.unwrap();
    assert!(without_gaps.get::<_, bool>(0));
    report.batch_execute("COMMIT").await.unwrap();

    migrated(&client).await;
    let known = "SELECT changes_from_height, bizra.balance_at('', 0, bizra.height_before(now())) FROM bizra.coverage";
    assert_eq!(postgres_assets::text(&client, known, &[]).await, "(0,0)", "a chain without assets has had no changes");

    // An idle chain would take a minute to reach the first epoch of version 5.
    let is_active =
        "SELECT FROM bizra.parameters, bizra.epochs WHERE protocol_version >= 5 AND first_height >= since_height";
    let mut progress = Progress::new("protocol version 5");
    while client.query(is_active, &[]).await.unwrap().is_empty() {
        progress.observe(());
        scenario::pay(&node, &key, RECIPIENT, 1);
    }
    reach(&client, scenario::run(node.clone(), key).await).await;
    postgres_assets::compare(&node, &client).await;

    // A rebuild merges the changes of many blocks in one write.
    let output = projection("rebuild").output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    postgres_assets::compare(&node, &client).await;
    assert_eq!(transactions().await[..before.len()], before);
    report.batch_execute("SELECT FROM public.own_view, bizra_2.assets").await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_open_payment_of_a_released_postgres_store_is_completed_exactly_once() {
    for commit in ["d0957b77", "8b004527"] {
        finish_postgres_store(commit).await;
    }
}

async fn finish_postgres_store(commit: &str) {
    let (folder, postgres) = restore(commit);
    let dump = std::fs::read_to_string(folder.path().join("stores/postgres.sql")).unwrap();
    client(&postgres).await.batch_execute(&dump).await.unwrap();
    let (_devnet, node) = start_devnet(folder.path());

    let run = |line: &str| run_command(folder.path(), &node, line);
    let address = |key: &str| run(&format!("address --key {key}"))["address"].as_str().unwrap().to_owned();
    let payer = address("stores/rust-postgres.key");
    let wallet = format!("--key stores/rust-postgres.key --store {}", postgres.url());
    let send = format!("tx send --to {} {wallet} --wait {}", address("owner.key"), HANG_TIMEOUT.as_secs());
    let paid = run(&format!("tx status paid {wallet}"));
    let open = run(&format!("tx status open {wallet}"));
    assert_eq!([&paid["state"], &open["state"]], ["Applied", "Open"]);
    assert_eq!(run(&format!("account {payer}"))["nonce"], 1);

    for _ in 0..2 {
        assert_eq!(run(&format!("{send} --id paid --amount 5"))["id"], paid["transactions"][0]);
        assert_eq!(run(&format!("{send} --id open --amount 7 --asset 1 --memo März"))["id"], open["transactions"][0]);

        let account = run(&format!("account {payer}"));
        assert_eq!(account["nonce"], 2);
        assert_eq!(account["balance"], "95");
        assert_eq!(run(&format!("asset balance 1 {payer}"))["balance"], "93");
    }
}
