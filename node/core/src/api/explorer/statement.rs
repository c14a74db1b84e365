//! The statement of an account in one asset.

use axum::extract::rejection::{PathRejection, QueryRejection};
use axum::extract::{Path, Query, State};
use bizra_proto::v1;
use bizra_transaction::Address;
use jiff::civil::Date;
use jiff::tz::TimeZone;
use maud::{Markup, html};
use serde::Deserialize;

use super::markup::{self, ROWS, address_in, block_link, card, figure, full_account};
use super::page::{Page, PageError};
use crate::api::Api;
use crate::description::{Unit, reference};

const DAY_MILLISECONDS: u64 = 86_400_000;

/// The first and the last day in UTC, and the cursor. A form sends an empty text for an open end.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Period {
    from: String,
    to: String,
    after: String,
}

impl Period {
    /// The request for this period, from its first movement on.
    pub(super) fn request(&self, address: Address, asset: u32) -> Result<v1::GetStatementRequest, PageError> {
        Ok(v1::GetStatementRequest {
            account: address.0.to_vec(),
            asset,
            from_time_milliseconds: start_of_day(&self.from)?,
            to_time_milliseconds: start_of_day(&self.to)?.map(|start| start + DAY_MILLISECONDS),
            ..Default::default()
        })
    }
}

fn start_of_day(text: &str) -> Result<Option<u64>, PageError> {
    if text.is_empty() {
        return Ok(None);
    }
    let start = Date::strptime("%Y-%m-%d", text).and_then(|date| date.to_zoned_datetime(TimeZone::UTC));
    let start = start.map_err(|_| PageError::bad_request("A date must have the form 2027-01-31."))?;
    Ok(Some(start.timestamp().as_millisecond().try_into().unwrap_or(0)))
}

pub(super) async fn page(
    State(api): State<Api>,
    path: Result<Path<(String, u32)>, PathRejection>,
    period: Result<Query<Period>, QueryRejection>,
) -> Page {
    let content = async {
        let Path((address, asset)) = path?;
        let Query(period) = period?;
        let address = address.parse::<Address>()?;
        let request = v1::GetStatementRequest {
            after: period.after.clone(),
            limit: ROWS,
            newest_first: true,
            ..period.request(address, asset)?
        };
        Ok(render(address, &period, &api.statement(request, None).await?))
    };
    api.page("Statement", content).await
}

fn movement_row(unit: Unit, movement: &v1::StatementMovement) -> [Markup; 6] {
    let kind = markup::kind_label(&movement.kind);
    let kind = html! {
        @if movement.transaction_id.is_empty() { (kind) }
        @else { a href={ "/explorer/transactions/" (hex::encode(&movement.transaction_id)) } { (kind) } }
    };
    let change = unit.amount(movement.amount.unsigned_abs()).number();
    [
        markup::time(movement.time_milliseconds),
        kind,
        address_in(&movement.counterparty).map_or_default(markup::account),
        markup::reference(reference(&movement.memo).as_deref()),
        html! { @if movement.amount < 0 { span .amount { "−" (change) } } @else { span .amount.credit { "+" (change) } } },
        html! { (unit.amount(movement.balance).number()) },
    ]
}

fn render(address: Address, Period { from, to, .. }: &Period, statement: &v1::GetStatementResponse) -> Markup {
    let unit = statement.unit.as_ref().map_or(Unit::COIN, Unit::from);
    let balance =
        |units: Option<u64>| html! { (units.map_or_else(|| "unknown".to_owned(), |units| unit.amount(units).text())) };
    let columns = ["Time", "Type", "Counterparty", "Reference", "Amount", "Balance"];
    let movements = html! {
        (markup::table(columns, statement.movements.iter().map(|movement| movement_row(unit, movement))))
        (markup::more(&format!("from={from}&to={to}&after"), &statement.next))
    };

    html! {
        h1 { "Statement" }
        (markup::gaps(&statement.gaps))
        div .card {
            dl .facts {
                dt { "Account" } dd { (full_account(address)) }
                dt { "Asset" } dd { (markup::asset_with_issuer(unit)) }
                @if let Some((first, last)) = statement.from_height.zip(statement.to_height) {
                    dt { "Blocks" } dd { (block_link(first)) " to " (block_link(last)) }
                }
            }
            form .fields {
                label { "From (UTC)" input name="from" type="date" value=(from); }
                label { "Through" input name="to" type="date" value=(to); }
                button .button { "Show" }
                button .button.primary formaction={ "/explorer/accounts/" (address) "/statements/" (unit.asset) "/csv" } {
                    "Download CSV"
                }
            }
        }
        dl .figures {
            (figure("Opening balance", &balance(statement.opening_balance)))
            (figure("Closing balance", &balance(statement.closing_balance)))
        }
        (card("Movements, newest first", &movements))
    }
}
