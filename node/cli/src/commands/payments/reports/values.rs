//! The forms in which reports show their values.

use bizra_client::Unit;
use bizra_node::description::{self, Label, title};
pub(super) use bizra_node::util::memo::text_or_hex as reference;
use bizra_transaction::Address;
use jiff::Timestamp;
use serde_json::{Value, json};

use crate::output::terminal;

/// The length of a checksummed address.
pub(super) const ADDRESS_WIDTH: usize = 64;

pub(super) fn or_empty(value: Option<impl ToString>) -> String {
    value.map_or_default(|value| value.to_string())
}

pub(super) fn checksummed(address: Option<Address>) -> String {
    address.map_or_default(|address| address.to_bech32m())
}

/// An amount such as `25.50 EUR`. The coin has no code.
pub(crate) fn amount(unit: Unit, units: u64) -> String {
    let label = unit.code.zip(unit.issuer).map(|(code, issuer)| Label { code, decimals: unit.decimals, issuer });
    terminal::amount(description::Unit { asset: unit.asset, label }.amount(units))
}

pub(crate) fn unit_text(unit: Unit) -> String {
    match unit.code.zip(unit.issuer) {
        Some((code, issuer)) => format!("{} ({})", unit.asset, title(code, issuer)),
        None => "the coin, in base units".to_owned(),
    }
}

/// Adds the fields of a unit to an object.
pub(super) fn with_unit(mut object: Value, unit: Unit) -> Value {
    object["asset"] = json!(unit.asset.0);
    object["code"] = json!(unit.code.map(|code| code.to_string()));
    object["decimals"] = json!(unit.decimals);
    object["issuer"] = json!(unit.issuer.map(|issuer| issuer.to_string()));
    object
}

/// RFC 3339, in UTC.
pub(super) fn time(milliseconds: u64) -> String {
    let time = i64::try_from(milliseconds).ok().and_then(|time| Timestamp::from_millisecond(time).ok());
    time.map_or_else(|| format!("{milliseconds} ms"), |time| format!("{time:.3}"))
}

pub(super) fn memo_hex(memo: &[u8]) -> Option<String> {
    (!memo.is_empty()).then(|| hex::encode(memo))
}
