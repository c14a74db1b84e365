//! The current version continues a projection that a released version wrote. `node/tests/released/make.sh` recorded the
//! projection with its chain.

use std::path::Path;
use std::process::Command;

use bizra_test_services::Postgres;
use bizra_test_support::devnet::{Devnet, Launcher};
use bizra_test_support::{HANG_TIMEOUT, Process, Progress, free_port, named, repository};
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
    shell.args(["-c", restore, "sh"]).arg(repository().join("node/tests/released").join(commit));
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
    let (folder, postgres) = restore("b9989e2c");
    let client = client(&postgres).await;
    let (height, queries) = (watermark(&client).await, ledger_queries(&client).await);
    let before = results(&client, &queries).await;
    assert_eq!(before.iter().filter(|rows| !rows.is_empty()).count(), 8);

    let (_devnet, node) = start_devnet(folder.path());
    let projection = |mode: &str| projection_command(mode, &postgres, &node, folder.path());
    let _projection = Process::start(&projection("postgres"), &folder.path().join("projection.log"));
    reach(&client, height + 5).await;
    assert_eq!(results(&client, &queries).await, before);

    let mut mint = Command::new(named("BIZRA_NODE_BINARY"));
    mint.args(["tx", "submit", "--wait", &HANG_TIMEOUT.as_secs().to_string(), "--node", &node, "--output", "json"]);
    let output = mint.arg(folder.path().join("expected/mint.hex")).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let receipt: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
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
        scenario::pay(&node, &key, &"07".repeat(32), 1);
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
