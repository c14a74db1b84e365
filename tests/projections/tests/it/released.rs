//! The current version continues a projection that a released version wrote. `node/tests/released/make.sh` recorded the
//! projection with its chain.

use std::process::Command;

use bizra_projections::{Postgres, beside_node};
use bizra_test_support::{Process, free_port, hundred_ports, named};

use crate::postgres::{client, reach, watermark};

const RELEASED: &str = "../../node/tests/released/072e8a8";

#[tokio::test(flavor = "multi_thread")]
async fn a_released_projection_keeps_its_rows_and_follows_its_chain() {
    let (folder, postgres) = (tempfile::tempdir().unwrap(), Postgres::start());
    // Older versions of psql do not know the commands \restrict and \unrestrict.
    let restore = r#"tar -xzf "$1.tar.gz" -C "$2" && gzip -dc "$1.sql.gz" | grep -Ev '^\\(un)?restrict ' | "$3" -q -v ON_ERROR_STOP=1 "$4""#;
    let mut shell = Command::new("sh");
    shell.args(["-c", restore, "sh", RELEASED]).arg(folder.path()).arg(named("BIZRA_POSTGRES").join("psql"));
    let output = shell.arg(postgres.url()).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));

    let client = client(&postgres).await;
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
    let mut projection = Command::new(beside_node("bizra-projection"));
    projection.args(["postgres", "--database", &postgres.url(), "--node", &format!("http://127.0.0.1:{}", port + 1)]);
    projection.args(["--monitoring", &format!("127.0.0.1:{}", free_port())]);
    projection.arg("--ca").arg(postgres.ca());
    projection.arg("--genesis").arg(folder.path().join("genesis.json"));
    let _projection = Process::start(&projection, &folder.path().join("projection.log"));

    reach(&client, height + 5).await;
    assert_eq!(transactions().await, before);
    let without_gaps = client.query_one("SELECT count(*) = max(height) FROM bizra.blocks", &[]).await.unwrap();
    assert!(without_gaps.get::<_, bool>(0));
}
