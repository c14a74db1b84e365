//! The elements that the pages share. All interpolated values are escaped.

use bizra_monitoring::block_age;
use bizra_proto::v1;
use bizra_transaction::{Address, AssetId};
use jiff::Timestamp;
use maud::{Markup, html};

use crate::api::queries::QueryError;
use crate::description::{Amount, Part, Sentence, Unit, code_text, grouped};
use crate::util::clock::now_milliseconds;

/// Number of characters shown of an abbreviated ID.
pub(super) const SHORT: usize = 12;

/// Length of the checksum that ends a Bech32m address.
const CHECKSUM_CHARACTERS: usize = 6;

/// Number of colors that the style sheet has for accounts.
const ACCOUNT_COLORS: u8 = 12;

/// Rows in one page of a list.
pub(super) const ROWS: u32 = 50;

/// The address in a field of the read model, if the field is set.
pub(super) fn address_in(bytes: &[u8]) -> Option<Address> {
    bytes.try_into().ok().map(Address)
}

fn account_link(address: Address, class: &str, text: &str) -> Markup {
    html! {
        a class={ "account " (class) } data-color=(address.0[0] % ACCOUNT_COLORS) href={ "/explorer/accounts/" (address) }
            title=(address.to_bech32m()) { (text) }
    }
}

/// An abbreviated address, for lists.
pub(super) fn account(address: Address) -> Markup {
    let text = address.to_bech32m();
    let start = &text[..SHORT];
    let checksum = &text[text.len() - CHECKSUM_CHARACTERS..];
    account_link(address, "short", &format!("{start}…{checksum}"))
}

/// A whole address. An impostor can generate one with the same abbreviation, so an issuer always has this form.
pub(super) fn full_account(address: Address) -> Markup {
    account_link(address, "full", &address.to_bech32m())
}

pub(super) fn transaction_link(id: &[u8]) -> Markup {
    let id = hex::encode(id);
    html! {
        @if let Some(start) = id.get(..SHORT) {
            a href={ "/explorer/transactions/" (id) } title=(id) { code { (start) "…" } }
        }
    }
}

pub(super) fn block_link(height: u64) -> Markup {
    html! { a href={ "/explorer/blocks/" (height) } { (grouped(height)) } }
}

/// An asset's number, which must accompany its code because codes are not unique. The coin has none.
pub(super) fn asset_tag(id: AssetId) -> Markup {
    html! {
        @if id != AssetId::COIN {
            " " a .tag href={ "/explorer/assets/" (id) } title={ "Asset " (id) } { span .unseen { "asset " } "#" (id) }
        }
    }
}

/// The code and the number of an asset.
pub(super) fn asset(unit: Unit) -> Markup {
    html! {
        @match unit.label {
            Some(label) => strong { (code_text(label.code)) },
            None if unit.asset == AssetId::COIN => strong { "Coin" },
            None => "asset",
        }
        (asset_tag(unit.asset))
    }
}

pub(super) fn asset_with_issuer(unit: Unit) -> Markup {
    html! { (asset(unit)) @if let Some(label) = unit.label { " issued by " (full_account(label.issuer)) } }
}

pub(super) fn amount(amount: Amount) -> Markup {
    html! { span .amount { (amount.text()) (asset_tag(amount.unit.asset)) } }
}

pub(super) fn coins(units: u64) -> Markup {
    amount(Unit::COIN.amount(units))
}

pub(super) fn sentence(sentence: &Sentence) -> Markup {
    html! {
        @for part in &sentence.0 {
            @match part {
                Part::Text(text) => (text),
                Part::Account(address) => (account(*address)),
                Part::Key(key) => code { (key) },
                Part::Amount(value) => (amount(*value)),
                Part::Asset(unit) => (asset(*unit)),
            }
        }
    }
}

/// A memo that `description::reference` has formatted. Its direction cannot affect other text.
pub(super) fn reference(text: Option<&str>) -> Markup {
    html! { @if let Some(text) = text { bdi .reference title=(text) { (text) } } }
}

/// Turns `expiryHeight` or `ExpiryHeight` into `Expiry height`.
pub(super) fn label(name: &str) -> String {
    let mut label = String::new();
    for letter in name.chars() {
        if letter.is_ascii_uppercase() && !label.is_empty() {
            label.push(' ');
        }
        label.push(if label.is_empty() { letter.to_ascii_uppercase() } else { letter.to_ascii_lowercase() });
    }
    label
}

/// The name of a kind of transaction, action or movement.
pub(super) fn kind_label(kind: &str) -> String {
    if matches!(kind, "Pay" | "Transfer") { "Payment".to_owned() } else { label(kind) }
}

pub(super) fn timestamp(milliseconds: u64) -> Option<Timestamp> {
    Timestamp::from_millisecond(milliseconds.try_into().ok()?).ok()
}

pub(super) fn time(milliseconds: u64) -> Markup {
    html! {
        @if let Some(time) = timestamp(milliseconds).filter(|_| milliseconds > 0) {
            time datetime={ (format!("{time:.3}")) } title=(age(milliseconds)) { (time.strftime("%Y-%m-%d %H:%M:%S UTC")) }
        }
    }
}

/// How long ago something happened, by this node's clock.
pub(super) fn age(milliseconds: u64) -> String {
    const MINUTE: u64 = 60;
    const HOUR: u64 = 60 * MINUTE;
    const DAY: u64 = 24 * HOUR;
    const TWO_DAYS: u64 = 2 * DAY;

    let Ok(age) = block_age(milliseconds, now_milliseconds()) else { return "in the future".to_owned() };
    let seconds = age.as_secs();
    match seconds {
        0..MINUTE => format!("{seconds} s ago"),
        MINUTE..HOUR => format!("{} min ago", seconds / MINUTE),
        HOUR..TWO_DAYS => format!("{} h ago", seconds / HOUR),
        _ => format!("{} days ago", grouped(seconds / DAY)),
    }
}

pub(super) fn standing(allowed: bool, frozen: bool) -> Markup {
    html! { @if frozen { span .badge.bad { "Frozen" } } @else if allowed { span .badge.good { "Allowed" } } }
}

/// A titled part of a page.
pub(super) fn card(title: &str, content: &Markup) -> Markup {
    html! { section .card { h2 { (title) } (content) } }
}

/// A card that shows the beginning of the page at `path`.
pub(super) fn preview(title: &str, path: &str, content: &Markup) -> Markup {
    html! {
        section .card {
            div .heading { h2 { (title) } a href=(path) { "View all" span .unseen { ": " (title) } } }
            (content)
        }
    }
}

/// One key figure, for a `dl .figures`.
pub(super) fn figure(name: &str, value: &Markup) -> Markup {
    html! { div { dt { (name) } dd { (value) } } }
}

/// A table whose rows become cards on a narrow screen.
pub(super) fn table<const N: usize>(columns: [&str; N], rows: impl IntoIterator<Item = [Markup; N]>) -> Markup {
    let mut rows = rows.into_iter().peekable();
    if rows.peek().is_none() {
        return html! { p .empty { "None." } };
    }

    let is_number = |column: &str| matches!(column, "Amount" | "Balance" | "Supply" | "Power" | "Transactions");
    html! {
        table .cards {
            thead { tr { @for column in columns { th .number[is_number(column)] { (column) } } } }
            tbody {
                @for row in rows {
                    tr {
                        @for (column, cell) in columns.into_iter().zip(row) {
                            td .number[is_number(column)] data-label=(column) { @if !cell.0.is_empty() { div { (cell) } } }
                        }
                    }
                }
            }
        }
    }
}

/// The link to the next page, if there is one. `query` ends with the name of the cursor's parameter.
pub(super) fn more(query: &str, cursor: &str) -> Markup {
    html! { @if !cursor.is_empty() { p .note { a .button href={ "?" (query) "=" (cursor) } { "More" } } } }
}

pub(super) fn gaps(gaps: &[v1::HistoryGap]) -> Markup {
    html! { @for gap in gaps { p .alert { "Incomplete: " (gap.message) } } }
}

/// Why a query failed, for a reader who may not know what a read model is.
pub(super) fn explanation(error: &QueryError) -> String {
    if matches!(error, QueryError::NoHistory) {
        return "Statements and lists of holders need a PostgreSQL read model. To add one, see “Statements” in the \
            manual."
            .to_owned();
    }
    let text = error.to_string();
    let mut letters = text.chars();
    let first = letters.next().unwrap_or_default().to_ascii_uppercase();
    format!("{first}{}.", letters.as_str())
}

/// A card with the result of a query, or with the reason that it failed.
pub(super) fn section<T>(title: &str, found: &Result<T, QueryError>, render: impl FnOnce(&T) -> Markup) -> Markup {
    let content = match found {
        Ok(found) => render(found),
        Err(error) => html! { p .empty { (explanation(error)) } },
    };
    card(title, &content)
}

/// Role, freeze and key changes.
pub(super) fn changes(page: &v1::ListChangesResponse) -> Markup {
    let row = |change: &v1::ControlChange| {
        [
            html! {
                (label(&change.kind))
                @if let Some(list) = &change.keys { ", " (list.threshold) " of " (list.keys.len()) }
            },
            change.asset.map(AssetId).map_or_default(asset_tag),
            address_in(&change.account).map_or_default(account),
            address_in(&change.party).map_or_default(account),
            transaction_link(&change.transaction_id),
            time(change.time_milliseconds),
        ]
    };
    html! {
        (gaps(&page.gaps))
        (table(["Change", "Asset", "Account", "By", "Transaction", "Time"], page.changes.iter().map(row)))
        (more("changes", &page.next))
    }
}
