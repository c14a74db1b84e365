//! Compares what PostgreSQL stores of [`crate::scenario`] with the node's state and with the transactions that were sent.

use bizra_proto::v1;
use bizra_proto::v1::assets_client::AssetsClient;
use bizra_proto::v1::ledger_client::LedgerClient;
use tokio_postgres::types::ToSql;
use tokio_postgres::{Client, Row};

use crate::scenario::{ACCOUNTS, BUYER, ISSUER, MEMO, OUTSIDER, SELLER, SPONSOR, address};

/// The node and the store must both have the last block of the scenario.
pub(crate) async fn compare(node: &str, client: &Client) {
    compare_state(node, client).await;
    compare_transactions(node, client).await;
    compare_movements(client).await;
}

fn unsigned(row: &Row, column: &str) -> u64 {
    row.get::<_, i64>(column).try_into().unwrap()
}

fn asset(row: &Row) -> v1::Asset {
    let [allowlist, freeze, clawback, pause] =
        ["has_allowlist", "can_freeze", "can_claw_back", "can_pause"].map(|column| row.get(column));
    let [issuer, administrator, minter, controller] =
        ["issuer", "administrator", "minter", "controller"].map(|column| row.get(column));
    let definition = Some(v1::AssetDefinition {
        code: row.get("code"),
        decimals: row.get::<_, i16>("decimals").try_into().unwrap(),
        cap: unsigned(row, "cap"),
        powers: Some(v1::AssetPowers { allowlist, freeze, clawback, pause }),
        roles: Some(v1::AssetRoles { administrator, minter, controller }),
    });
    let (asset, supply) = (unsigned(row, "asset") as u32, unsigned(row, "supply"));
    v1::Asset { asset, issuer, definition, supply, paused: row.get("paused") }
}

/// Returns the rows of a query as text, separated by spaces.
pub(crate) async fn text(client: &Client, sql: &str, values: &[&(dyn ToSql + Sync)]) -> String {
    let rows = client.query(&format!("SELECT found::text FROM ({sql}) found"), values).await.unwrap();
    rows.iter().map(|row| row.get(0)).collect::<Vec<&str>>().join(" ")
}

async fn compare_state(node: &str, client: &Client) {
    let mut ledger = LedgerClient::connect(node.to_owned()).await.unwrap();
    let mut assets = AssetsClient::connect(node.to_owned()).await.unwrap();
    let listed = assets.list_assets(v1::ListAssetsRequest::default()).await.unwrap().into_inner().assets;
    let stored = client.query("SELECT * FROM bizra.assets ORDER BY asset", &[]).await.unwrap();
    assert_eq!(stored.iter().map(asset).collect::<Vec<_>>(), listed);
    let counts = "SELECT (SELECT count(*) FROM bizra.assets), (SELECT count(*) FROM bizra.holdings),
         (SELECT count(*) FROM bizra.account_keys)";
    assert_eq!(text(client, counts, &[]).await, "(3,6,2)");

    for seed in ACCOUNTS {
        let (address, height) = (address(seed).0.to_vec(), 0);
        let request = v1::GetAccountRequest { address: address.clone(), height };
        let account = ledger.get_account(request).await.unwrap().into_inner();
        let row = client.query_opt("SELECT * FROM bizra.accounts WHERE address = $1", &[&address]).await.unwrap();
        let stored = row.map(|row| (unsigned(&row, "balance"), unsigned(&row, "nonce")));
        assert_eq!(stored.unwrap_or_default(), (account.balance, account.nonce), "account {seed}");

        let request = v1::GetAccountKeysRequest { address: address.clone(), height };
        let keys = assets.get_account_keys(request).await.unwrap().into_inner().keys.unwrap();
        let row = client.query_opt("SELECT * FROM bizra.account_keys WHERE address = $1", &[&address]).await.unwrap();
        let stored = row.map_or((1, vec![address.clone()]), |row| (row.get::<_, i16>("threshold"), row.get("keys")));
        assert_eq!(stored, (i16::try_from(keys.threshold).unwrap(), keys.keys), "account {seed}");

        for &v1::Asset { asset, .. } in &listed {
            let request = v1::GetHoldingRequest { asset, address: address.clone(), height };
            let held = assets.get_holding(request).await.unwrap().into_inner();
            let sql = "SELECT * FROM bizra.holdings WHERE asset = $1 AND address = $2";
            let row = client.query_opt(sql, &[&i64::from(asset), &address]).await.unwrap();
            let stored = row.map(|row| (unsigned(&row, "balance"), row.get("allowed"), row.get("frozen")));
            assert_eq!(stored.unwrap_or_default(), (held.balance, held.allowed, held.frozen), "{seed}, asset {asset}");
        }
    }
}

/// Transactions are identified by their nonces.
async fn compare_transactions(node: &str, client: &Client) {
    let failed = "SELECT nonce, failure, failed_action FROM bizra.transactions WHERE failed_action >= 0 ORDER BY 1";
    assert_eq!(text(client, failed, &[]).await, "(5,CapExceeded,0) (6,InsufficientBalance,2) (8,HolderFrozen,1)");

    // Each transaction pays the chain's minimum fee, and the charge for its entries.
    let mut ledger = LedgerClient::connect(node.to_owned()).await.unwrap();
    let chain = ledger.get_chain(v1::GetChainRequest {}).await.unwrap().into_inner();
    let minimum_fee = chain.policy.unwrap().minimum_fee.cast_signed();
    let charged = "SELECT nonce, fee - $2::int8 FROM bizra.transactions WHERE memo = $1 AND fee <> $2::int8 ORDER BY 1";
    assert_eq!(text(client, charged, &[&MEMO, &minimum_fee]).await, "(0,27) (4,2) (7,1) (10,8) (11,8)");

    let history = "SELECT nonce, incoming FROM bizra.account_transactions JOIN bizra.transactions USING (height, index)
         WHERE account = $1 AND kind = 'Atomic' ORDER BY 1";
    for (seed, expected) in [
        (SPONSOR, "(0,f) (1,f) (2,f) (3,f) (4,f) (5,f) (6,f) (7,f) (8,f) (9,f) (10,f) (11,f)"),
        (ISSUER, "(0,f) (4,f) (7,f) (9,f) (10,f) (11,f)"),
        (BUYER, "(0,t) (2,f) (3,f) (4,f) (7,t) (9,t)"),
        (SELLER, "(0,t) (1,t) (2,f) (7,t) (9,f)"),
        (OUTSIDER, "(3,t) (7,t) (9,t)"),
    ] {
        assert_eq!(text(client, history, &[&address(seed).0.as_slice()]).await, expected, "account {seed}");
    }
}

async fn compare_movements(client: &Client) {
    let kinds = "SELECT kind, count(*) FROM bizra.asset_movements GROUP BY 1 ORDER BY 1";
    assert_eq!(text(client, kinds, &[]).await, "(Burn,2) (Clawback,2) (Mint,3) (Pay,25)");
    // Accounts appear as their positions in `ACCOUNTS`, from 1.
    let rows = "SELECT action, m.kind, asset, m.amount, array_position($1, party), array_position($1, payer),
             array_position($1, m.recipient)
         FROM bizra.asset_movements m JOIN bizra.transactions USING (height, index)
         WHERE nonce IN (0, 2, 9) ORDER BY nonce, action";
    assert_eq!(
        text(client, rows, &[&ACCOUNTS.map(|seed| address(seed).0.to_vec()).as_slice()]).await,
        "(6,Mint,1,1000,2,,3) (0,Pay,1,300,3,3,4) (1,Pay,0,30,4,4,3) (2,Pay,0,1,4,4,1) (0,Clawback,1,100,2,4,2) \
         (1,Burn,1,60,2,2,)"
    );
    let unexplained = "SELECT asset, address FROM (
             SELECT asset, address, balance FROM bizra.holdings
             UNION ALL SELECT asset, payer, amount FROM bizra.asset_movements
             UNION ALL SELECT asset, recipient, -amount FROM bizra.asset_movements
         ) entries WHERE asset > 0 AND address IS NOT NULL GROUP BY 1, 2 HAVING sum(balance) <> 0";
    assert_eq!(text(client, unexplained, &[]).await, "");
}
