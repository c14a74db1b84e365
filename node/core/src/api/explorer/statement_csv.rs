//! Serves a statement as the same CSV file that the command `statement` writes.

use std::io;
use std::time::Duration;

use axum::extract::rejection::{PathRejection, QueryRejection};
use axum::extract::{Path, Query, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use bizra_proto::v1;
use bizra_transaction::{Address, format_decimal};

use super::markup::{address_in, timestamp};
use super::page::PageError;
use super::statement::Period;
use crate::api::Api;
use crate::api::queries::QueryError;
use crate::description::{escape, grouped};
use crate::util::csv::{Cell, CsvWriter};
use crate::util::memo;

/// Maximum movements in a file, and in one request to the read model.
const MOVEMENTS_MAX: usize = 5_000;
const MOVEMENTS_PER_REQUEST: u32 = 1_000;

/// Time for all requests to the read model. It is shorter than the gateway's timeout for one attempt.
const READ_TIME_MAX: Duration = Duration::from_secs(2);

const COLUMNS: [&str; 11] = [
    "time",
    "kind",
    "amount",
    "balance",
    "code",
    "counterparty",
    "reference",
    "height",
    "transaction",
    "asset",
    "account",
];

pub(super) async fn download(
    State(api): State<Api>,
    path: Result<Path<(String, u32)>, PathRejection>,
    period: Result<Query<Period>, QueryRejection>,
) -> Response {
    let file = async {
        let Path((address, asset)) = path?;
        let address = address.parse::<Address>()?;
        let request = period?.request(address, asset)?;
        let statement = tokio::time::timeout(READ_TIME_MAX, whole_statement(&api, request)).await;
        let statement = statement.map_err(|_| QueryError::HistoryAway)??;

        let written = api.read(move |_| Ok(write(address, &statement))).await?;
        let body = written.map_err(|error| PageError(StatusCode::INTERNAL_SERVER_ERROR, error.to_string()))?;
        let disposition = format!("attachment; filename=\"statement-{}-asset-{asset}.csv\"", address.to_bech32m());
        let headers = [
            (header::CONTENT_TYPE, "text/csv; charset=utf-8"),
            (header::CONTENT_DISPOSITION, &disposition),
            (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
            (header::CACHE_CONTROL, "no-store"),
        ];
        Ok((headers, body).into_response())
    };

    match Box::pin(file).await {
        Ok(response) => {
            api.metrics.count("explorer", "Statement", response.status().as_str());
            response
        }
        Err(error) => api.page("Statement", async { Err(error) }).await.into_response(),
    }
}

/// Reads all pages. A file is never truncated, because it would look complete.
async fn whole_statement(api: &Api, request: v1::GetStatementRequest) -> Result<v1::GetStatementResponse, PageError> {
    let request = v1::GetStatementRequest { limit: MOVEMENTS_PER_REQUEST, ..request };
    let mut statement = api.statement(request.clone(), None).await?;
    while !statement.next.is_empty() {
        if statement.movements.len() >= MOVEMENTS_MAX {
            return Err(PageError::bad_request(format!(
                "This period has more than {} movements. Choose a shorter one, or run bizra statement --output csv.",
                grouped(MOVEMENTS_MAX as u64)
            )));
        }
        let page = api.statement(v1::GetStatementRequest { after: statement.next, ..request.clone() }, None).await?;
        statement.movements.extend(page.movements);
        statement.next = page.next;
    }

    // The read model may have been replaced between two pages.
    let add = |balance: Option<u64>, movement: &v1::StatementMovement| balance?.checked_add_signed(movement.amount);
    if statement.movements.iter().fold(statement.opening_balance, add) != statement.closing_balance {
        let message = "The movements do not add up. Download the statement again, or rebuild the read model.";
        return Err(PageError(StatusCode::FAILED_DEPENDENCY, message.to_owned()));
    }
    Ok(statement)
}

/// The cells of a row, by column. The other columns are empty.
type Record = Vec<(&'static str, String)>;

fn write(address: Address, statement: &v1::GetStatementResponse) -> io::Result<Vec<u8>> {
    let unit = statement.unit.clone().unwrap_or_default();
    let decimal = |units| format_decimal(units, unit.decimals as u8);
    let account = address.to_bech32m();
    let record = |kind: &str, height: Option<u64>, balance: Option<u64>| -> Record {
        vec![
            ("kind", kind.to_owned()),
            ("balance", balance.map_or_default(decimal)),
            ("code", unit.code.clone()),
            ("height", height.map_or_default(|height| height.to_string())),
            ("asset", unit.asset.to_string()),
            ("account", account.clone()),
        ]
    };

    let mut writer = CsvWriter::new(Vec::new(), &COLUMNS)?;
    for gap in &statement.gaps {
        write_record(&mut writer, &vec![("kind", "INCOMPLETE".to_owned()), ("reference", escape(&gap.message))])?;
    }
    write_record(&mut writer, &record("OpeningBalance", statement.from_height, statement.opening_balance))?;
    for movement in &statement.movements {
        let sign = if movement.amount < 0 { "-" } else { "" };
        let mut cells = record(&movement.kind, Some(movement.height), Some(movement.balance));
        cells.extend([
            ("time", timestamp(movement.time_milliseconds).map_or_default(|time| format!("{time:.3}"))),
            ("amount", format!("{sign}{}", decimal(movement.amount.unsigned_abs()))),
            ("counterparty", address_in(&movement.counterparty).map_or_default(|other| other.to_bech32m())),
            ("reference", memo::text_or_hex(&movement.memo)),
            ("transaction", hex::encode(&movement.transaction_id)),
        ]);
        write_record(&mut writer, &cells)?;
    }
    write_record(&mut writer, &record("ClosingBalance", statement.to_height, statement.closing_balance))?;
    writer.finish()
}

fn write_record(writer: &mut CsvWriter<Vec<u8>>, record: &Record) -> io::Result<()> {
    writer.row(COLUMNS.map(|column| {
        let text = record.iter().find(|(name, _)| *name == column).map_or("", |(_, text)| text.as_str());
        if column == "amount" { Cell::Number(text) } else { Cell::Text(text) }
    }))
}
