//! An account's movements of one asset in a period.

use bizra_proto::v1;
use bizra_proto::v1::statements_client::StatementsClient;
use bizra_transaction::{Address, AssetId, TransactionId};
use futures::{StreamExt as _, TryStreamExt as _, stream};

use super::{PAGE_ROWS, Page, Rows, Unit, malformed, optional, paged};
use crate::client::Client;
use crate::error::ClientError;

/// One end of a period.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Boundary {
    /// A block, which belongs to the period. Height 0 is the genesis.
    Height(u64),
    /// A Unix time. It belongs to the period that begins with it, and not to the one that ends with it.
    TimeMilliseconds(u64),
}

impl Boundary {
    fn height(self) -> Option<u64> {
        if let Self::Height(height) = self { Some(height) } else { None }
    }

    fn time_milliseconds(self) -> Option<u64> {
        if let Self::TimeMilliseconds(time) = self { Some(time) } else { None }
    }
}

/// The period of a statement.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Period {
    /// By default, the genesis.
    pub from: Option<Boundary>,
    /// By default, the latest block at the time of the call.
    pub to: Option<Boundary>,
}

/// A statement. If it has gaps, its heights and balances describe only the part that it covers.
#[non_exhaustive]
pub struct Statement {
    /// What the amounts count.
    pub unit: Unit,
    /// The first block covered, if any.
    pub from_height: Option<u64>,
    /// The last block covered, if any.
    pub to_height: Option<u64>,
    /// The balance before the first block, if known.
    pub opening_balance: Option<u64>,
    /// The balance after the last block, if known.
    pub closing_balance: Option<u64>,
    /// The missing history. Empty if the statement is complete.
    pub gaps: Vec<v1::HistoryGap>,
    /// Oldest first. The stream fails unless they lead from the opening balance to the closing balance.
    pub movements: Rows<Movement>,
}

/// A change of a balance.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Movement {
    /// Height of the block.
    pub height: u64,
    /// Index of the transaction in the block.
    pub index: u32,
    /// Unix time of the block.
    pub time_milliseconds: u64,
    /// The transaction, if one caused the movement.
    pub transaction_id: Option<TransactionId>,
    /// `Genesis`, `Pay`, `Mint`, `Burn`, `Clawback`, `Fee`, `StakeReserved` or `StakePaidOut`.
    pub kind: String,
    /// Base units, negative for a debit.
    pub amount: i64,
    /// The balance after the movement.
    pub balance: u64,
    /// The payer, recipient or minter, if any.
    pub counterparty: Option<Address>,
    /// The transaction's memo, which anyone may have written.
    pub memo: Vec<u8>,
}

impl Client {
    /// Returns a statement. Fails with the code `Unimplemented` if the node has no PostgreSQL read model.
    pub async fn statement(&self, account: Address, asset: AssetId, period: Period) -> Result<Statement, ClientError> {
        let client = self.clone();
        let fetch = move |after| {
            let request = v1::GetStatementRequest {
                account: account.0.to_vec(),
                asset: asset.0,
                from_height: period.from.and_then(Boundary::height),
                to_height: period.to.and_then(Boundary::height),
                from_time_milliseconds: period.from.and_then(Boundary::time_milliseconds),
                to_time_milliseconds: period.to.and_then(Boundary::time_milliseconds),
                after,
                limit: PAGE_ROWS,
                ..Default::default()
            };
            let client = client.clone();
            async move { client.call(StatementsClient::new(client.channel()).get_statement(request)).await }
        };
        let (first, movements) = paged(fetch).await?;

        let v1::GetStatementResponse { unit, from_height, to_height, opening_balance, closing_balance, gaps, .. } =
            first;
        let unit = Unit::read(unit).ok_or_else(malformed)?;
        let movements = reconciled(movements, opening_balance, closing_balance);
        Ok(Statement { unit, from_height, to_height, opening_balance, closing_balance, gaps, movements })
    }
}

/// Detects a missing or repeated movement, which a read model that was replaced between two pages could cause.
fn reconciled(movements: Rows<Movement>, opening: Option<u64>, closing: Option<u64>) -> Rows<Movement> {
    let rows = stream::try_unfold((movements, opening), move |(mut movements, balance)| async move {
        match movements.try_next().await? {
            None if balance == closing => Ok(None),
            Some(row) if follows_from(&row, balance) => {
                let balance = Some(row.balance);
                Ok(Some((row, (movements, balance))))
            }
            _ => Err(ClientError::InvalidResponse(
                "movements that do not add up; request the statement again, or rebuild the read model".to_owned(),
            )),
        }
    });
    rows.boxed()
}

fn follows_from(movement: &Movement, balance_before: Option<u64>) -> bool {
    balance_before.and_then(|before| before.checked_add_signed(movement.amount)) == Some(movement.balance)
}

impl Page for v1::GetStatementResponse {
    type Row = Movement;

    fn read(self) -> Option<(Vec<Movement>, String)> {
        Some((self.movements.into_iter().map(read_movement).collect::<Option<_>>()?, self.next))
    }
}

fn read_movement(row: v1::StatementMovement) -> Option<Movement> {
    Some(Movement {
        height: row.height,
        index: row.index,
        time_milliseconds: row.time_milliseconds,
        transaction_id: optional(row.transaction_id).ok()?.map(TransactionId),
        kind: row.kind,
        amount: row.amount,
        balance: row.balance,
        counterparty: optional(row.counterparty).ok()?.map(Address),
        memo: row.memo,
    })
}
