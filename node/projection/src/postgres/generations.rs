//! Manages generations of tables: creates them, switches the views to them, and drops replaced generations.

use std::time::Duration;

use bizra_proto::ceremony::{Genesis, decode_hex};
use tokio_postgres::Transaction;

use super::connection::{Connection, begin, connect};
use super::number::Number;
use super::{Generation, Postgres, PostgresSink, movements, rows};
use crate::sink::SinkError;

/// The advisory lock that must be held to create, replace or drop tables.
const LOCK: &str = "SELECT pg_advisory_xact_lock(hashtext('bizra-projection'))";

const SCHEMA: &str = include_str!("schema.sql");

/// The step from one schema version to the next.
struct Migration {
    sql: &'static str,
    /// The tables that get new columns.
    altered: &'static [&'static str],
    /// The new tables and views that readers see.
    added: &'static [&'static str],
}

/// Schema migrations, starting at version 2. They are additive, so the previous release keeps working on the result.
const MIGRATIONS: [Migration; 3] = [
    Migration { sql: include_str!("schema-2.sql"), altered: &["blocks"], added: &[] },
    Migration {
        sql: include_str!("schema-3.sql"),
        altered: &["transactions"],
        added: &["assets", "holdings", "asset_movements", "account_keys"],
    },
    Migration {
        sql: concat!(include_str!("schema-4.sql"), include_str!("schema-4-addresses.sql")),
        altered: &["registry_events"],
        added: &["payments", "movements", "statements", "holders", "changes", "coverage"],
    },
];

/// About one minute of attempts to switch the views while readers hold locks.
const SWITCH_ATTEMPTS_MAX: u32 = 200;
const SWITCH_RETRY_DELAY: Duration = Duration::from_millis(100);

/// The views of schema version 1.
const VIEWS: [&str; 10] = [
    "watermark",
    "blocks",
    "transactions",
    "account_transactions",
    "accounts",
    "validators",
    "epochs",
    "epoch_members",
    "parameters",
    "registry_events",
];

impl Postgres {
    /// Opens a generation of tables, and creates it if it does not exist.
    pub async fn open(&self, generation: Generation) -> Result<PostgresSink, SinkError> {
        let mut connection = connect(&self.settings).await?;
        let transaction = begin(&mut connection, "bizra").await?;
        transaction.batch_execute(LOCK).await?;
        transaction
            .batch_execute(
                "CREATE SCHEMA IF NOT EXISTS bizra;
                 CREATE TABLE IF NOT EXISTS bizra.generations (one boolean PRIMARY KEY DEFAULT true CHECK (one), current integer NOT NULL)",
            )
            .await?;

        let current = current(&transaction).await?;
        let number = match generation {
            Generation::Current => current.unwrap_or(1),
            Generation::Next => current.unwrap_or(0) + 1,
        };
        let schema = schema(number);
        let is_new = transaction.query_one("SELECT to_regnamespace($1) IS NULL", &[&schema]).await?.get(0);

        // Do not wait for a long-running reader, because other readers would queue behind this lock. The caller
        // retries.
        transaction.batch_execute("SET LOCAL lock_timeout = '1s'").await?;
        if is_new {
            transaction.batch_execute(&format!("CREATE SCHEMA {schema}")).await?;
        }
        transaction.batch_execute(&format!("SET LOCAL search_path = {schema}")).await?;
        if is_new {
            transaction.batch_execute(SCHEMA).await?;
            self.put_genesis(&transaction).await?;
        }

        if transaction.query_one("SELECT genesis_hash FROM watermark", &[]).await?.get::<_, &[u8]>(0)
            != self.genesis_hash.0
        {
            let what = "the database contains another chain; use a different database, or drop the schemas `bizra` and `bizra_<number>`";
            return Err(SinkError::Refused(what.to_owned()));
        }

        let published = current.filter(|current| *current == number && !is_new);
        migrate(&transaction, published).await?;
        movements::put_genesis(&transaction, &self.genesis).await?;
        let lacks_views = current.is_none() || is_new;
        if generation == Generation::Current && lacks_views {
            switch_views(&transaction, number).await?;
        }
        transaction.commit().await?;

        let is_current = generation == Generation::Current;
        PostgresSink::new(connection, number, is_current, self.keep_bytes).await
    }

    async fn put_genesis(&self, transaction: &Transaction<'_>) -> Result<(), SinkError> {
        let genesis = &*self.genesis;
        let hash = self.genesis_hash.0.as_slice();
        let time = rows::time(genesis.time_milliseconds.cast_signed());
        let watermark = "INSERT INTO watermark (chain_id, genesis_hash, height, block_time) VALUES ($1, $2, 0, $3)";
        transaction.execute(watermark, &[&genesis.chain_id, &hash, &time]).await?;

        // Parsing the genesis has already validated addresses and amounts.
        let amount = |amount: Option<u64>| amount.unwrap_or_default().cast_signed();
        let (addresses, balances) = funded_accounts(genesis);
        let funded = "INSERT INTO accounts (address, balance, nonce, staked, updated_height)
             SELECT *, 0, 0, 0 FROM unnest($1::bytea[], $2::bigint[])";
        transaction.execute(funded, &[&addresses, &balances]).await?;

        let power: i64 = genesis.validators.iter().map(|validator| amount(validator.power())).sum();
        let epoch = "INSERT INTO epochs (epoch, chosen_height, validators_hash, total_power) VALUES (0, 0, '', $1)";
        transaction.execute(epoch, &[&power]).await?;

        for (index, validator) in (0_i32..).zip(&genesis.validators) {
            let key = decode_hex::<32>(&validator.public_key).unwrap_or_default();
            let owner = validator.owner(key).unwrap_or_default().to_vec();
            let key = key.to_vec();
            let stake = amount(validator.stake());
            if stake > 0 {
                let staked =
                    "INSERT INTO accounts (address, balance, nonce, staked, updated_height) VALUES ($1, 0, 0, $2, 0)
             ON CONFLICT (address) DO UPDATE SET staked = EXCLUDED.staked";
                transaction.execute(staked, &[&owner, &stake]).await?;
            }

            let registered = "INSERT INTO validators (owner, name, consensus_key, status, updated_height) VALUES ($1, $2, $3, 'Active', 0)";
            transaction.execute(registered, &[&owner, &validator.name, &key]).await?;

            let member = "INSERT INTO epoch_members VALUES (0, $1, $2, $3, $4, $5, 1024, 0, 0)";
            let power = amount(validator.power());
            transaction.execute(member, &[&index, &owner, &validator.name, &key, &power]).await?;
        }

        put_parameters(transaction, 0, &genesis.parameters).await
    }
}

/// Returns the addresses and balances of the genesis, which parsing has already validated.
pub(super) fn funded_accounts(genesis: &Genesis) -> (Vec<Vec<u8>>, Vec<i64>) {
    let address = |text: &str| decode_hex::<32>(text).unwrap_or_default().to_vec();
    genesis
        .accounts
        .iter()
        .map(|entry| (address(&entry.address), entry.balance().unwrap_or_default().cast_signed()))
        .unzip()
}

/// Applies missing migrations. `published` is the number of the generation if the views show it.
///
/// To avoid deadlocks with readers, a migration locks only the views that change, and each view before its table.
async fn migrate(transaction: &Transaction<'_>, published: Option<i32>) -> Result<(), SinkError> {
    transaction.batch_execute("CREATE TABLE IF NOT EXISTS migrations (version integer PRIMARY KEY)").await?;
    let present = "SELECT coalesce(max(version), 1) FROM migrations";
    let present: i32 = transaction.query_one(present, &[]).await?.get(0);
    for (version, Migration { sql, altered, added }) in (2..).zip(MIGRATIONS) {
        if version <= present {
            continue;
        }
        if let Some(number) = published {
            // Replacing a view with itself locks it.
            put_views(transaction, altered, number).await?;
        }
        transaction.batch_execute(sql).await?;
        if let Some(number) = published {
            put_views(transaction, &[altered, added].concat(), number).await?;
        }
        transaction.execute("INSERT INTO migrations VALUES ($1)", &[&version]).await?;
    }
    Ok(())
}

/// Stores the parameters that take effect at a height.
pub(super) async fn put_parameters(
    transaction: &Transaction<'_>,
    height: i64,
    parameters: &bizra_proto::parameters::Parameters,
) -> Result<(), SinkError> {
    let epoch_blocks = Number(parameters.epoch_blocks);
    let unbonding = i64::from(parameters.unbonding_epochs);
    let stake_per_power = Number(parameters.stake_per_power);
    let version = i64::from(parameters.protocol_version);
    let slashed = i32::from(parameters.slash_per_mille);

    let values: [&(dyn tokio_postgres::types::ToSql + Sync); 6] =
        [&height, &epoch_blocks, &unbonding, &stake_per_power, &slashed, &version];
    transaction.execute("INSERT INTO parameters VALUES ($1, $2, $3, $4, $5, $6)", &values).await?;
    Ok(())
}

pub(super) fn schema(generation: i32) -> String {
    format!("bizra_{generation}")
}

/// The generation that readers see.
pub(super) async fn current(transaction: &Transaction<'_>) -> Result<Option<i32>, SinkError> {
    Ok(transaction.query_opt("SELECT current FROM bizra.generations", &[]).await?.map(|row| row.get(0)))
}

/// Points views at the tables of a generation.
async fn put_views(transaction: &Transaction<'_>, views: &[&str], number: i32) -> Result<(), SinkError> {
    let schema = schema(number);
    for view in views {
        // Replace the view instead of dropping it, which preserves its privileges.
        let sql = format!("CREATE OR REPLACE VIEW bizra.{view} AS SELECT * FROM {schema}.{view}");
        transaction.batch_execute(&sql).await?;
    }
    Ok(())
}

/// Points all views at a generation. The change takes effect when the transaction commits.
async fn switch_views(transaction: &Transaction<'_>, number: i32) -> Result<(), SinkError> {
    put_views(transaction, &VIEWS, number).await?;
    for migration in MIGRATIONS {
        put_views(transaction, migration.added, number).await?;
    }
    let sql = "INSERT INTO bizra.generations (current) VALUES ($1) ON CONFLICT (one) DO UPDATE SET current = EXCLUDED.current";
    transaction.execute(sql, &[&number]).await?;
    Ok(())
}

/// The result of an attempt to switch the views.
enum Switch {
    /// Readers would see fewer blocks than before.
    Behind,
    Done {
        replaced: Option<i32>,
    },
}

/// Switches the views to this generation. The lock timeout is short because a reader locks several views in its own
/// order, so waiting longer could deadlock.
async fn try_switch_views(connection: &mut Connection, number: i32) -> Result<Switch, SinkError> {
    let transaction = begin(connection, "bizra").await?;
    transaction.batch_execute(&format!("{LOCK}; SET LOCAL lock_timeout = '200ms'")).await?;

    let replaced = current(&transaction).await?.filter(|before| *before != number);
    if let Some(replaced) = replaced {
        // The lock blocks the old generation's writer, which then detects that it was replaced.
        let old = schema(replaced);
        let new = schema(number);
        let sql =
            format!("SELECT old.height <= new.height FROM {old}.watermark old, {new}.watermark new FOR UPDATE OF old");
        let has_caught_up: bool = transaction.query_one(&sql, &[]).await?.get(0);
        if !has_caught_up {
            return Ok(Switch::Behind);
        }
    }

    switch_views(&transaction, number).await?;
    transaction.commit().await?;
    Ok(Switch::Done { replaced })
}

/// Switches the views to this generation and drops the previous one. Returns false if the previous one is ahead.
pub(super) async fn publish(connection: &mut Connection, number: i32) -> Result<bool, SinkError> {
    let mut attempts = 0;
    loop {
        match try_switch_views(connection, number).await {
            Ok(Switch::Behind) => return Ok(false),
            Ok(Switch::Done { replaced: None }) => return Ok(true),
            Ok(Switch::Done { replaced: Some(old) }) => return drop_generation(connection, old).await.map(|()| true),
            Err(error) if attempts == SWITCH_ATTEMPTS_MAX => return Err(error),
            Err(_) => attempts += 1,
        }
        tokio::time::sleep(SWITCH_RETRY_DELAY).await;
    }
}

/// Drops a generation table by table. Dropping all at once would need more locks than a server has by default.
async fn drop_generation(Connection { client, .. }: &Connection, number: i32) -> Result<(), SinkError> {
    let schema = schema(number);
    let partitions = "SELECT relname::text FROM pg_class WHERE relispartition AND relkind = 'r' AND relnamespace = to_regnamespace($1)";
    // Outside a transaction, only an unnamed statement is safe behind a pooler.
    for row in client.query_typed(partitions, &[(&schema, tokio_postgres::types::Type::TEXT)]).await? {
        let partition: String = row.get(0);
        client.batch_execute(&format!("DROP TABLE {schema}.{partition}")).await?;
    }
    client.batch_execute(&format!("DROP SCHEMA {schema} CASCADE")).await?;
    Ok(())
}
