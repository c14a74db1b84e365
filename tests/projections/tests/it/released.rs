//! The current version continues a projection that a released version wrote. `node/tests/released/make.sh` recorded the
//! projection with its chain.

use std::process::Command;

use bizra_projections::{Postgres, beside_node};
use bizra_test_support::{Process, Progress, free_port, hundred_ports, named};

use crate::postgres::{client, reach, watermark};
use crate::{postgres_assets, scenario};

const RELEASED: &str = "../../node/tests/released/072e8a8";

#[tokio::test(flavor = "multi_thread")]
async fn a_released_projection_keeps_its_rows_and_readers_and_then_projects_assets() {
    let (folder, postgres) = (tempfile::tempdir().unwrap(), Postgres::start());
    // Older versions of psql do not know the commands \restrict and \unrestrict.
    let restore = r#"tar -xzf "$1.tar.gz" -C "$2" && gzip -dc "$1.sql.gz" | grep -Ev '^\\(un)?restrict ' | "$3" -q -v ON_ERROR_STOP=1 "$4""#;
    let mut shell = Command::new("sh");
    shell.args(["-c", restore, "sh", RELEASED]).arg(folder.path()).arg(named("BIZRA_POSTGRES").join("psql"));
    let output = shell.arg(postgres.url()).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));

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

    let (port, _held) = hundred_ports();
    let mut devnet = Command::new(named("BIZRA_NODE_BINARY"));
    devnet.args(["devnet", "--validators", "1", "--base-port", &port.to_string(), "--dir"]).arg(folder.path());
    let _devnet = Process::start(&devnet, &folder.path().join("devnet.log"));
    let (node, key) = (format!("http://127.0.0.1:{}", port + 1), folder.path().join("owner.key").display().to_string());
    let projection = |mode: &str| {
        let mut projection = Command::new(beside_node("bizra-projection"));
        projection.args([mode, "--database", &postgres.url(), "--node", &node]);
        projection.args(["--monitoring", &format!("127.0.0.1:{}", free_port())]);
        projection.arg("--ca").arg(postgres.ca());
        projection.arg("--genesis").arg(folder.path().join("genesis.json"));
        projection
    };
    let _projection = Process::start(&projection("postgres"), &folder.path().join("projection.log"));

    reach(&client, height + 5).await;
    assert_eq!(transactions().await, before);
    let without_gaps = client.query_one("SELECT count(*) = max(height) FROM bizra.blocks", &[]).await.unwrap();
    assert!(without_gaps.get::<_, bool>(0));
    report.batch_execute("COMMIT").await.unwrap();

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
