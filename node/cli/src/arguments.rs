//! Parses the values that many commands accept: addresses, asset numbers and transaction IDs.

use std::str::FromStr;

use bizra_node::util::hexadecimal;
use bizra_transaction::{Address, AddressError, AssetId, TransactionId};

use crate::termination::CliError;

/// Default of `--wait` without a value, in seconds.
pub(crate) const WAIT_SECONDS: &str = "60";

/// Parses the number of an asset.
pub(crate) fn asset_number(text: &str) -> Result<AssetId, &'static str> {
    text.parse().map(AssetId).map_err(|_| "expected the number that `asset list` shows, because codes are not unique")
}

/// Parses a transaction ID.
pub(crate) fn transaction_id(text: &str) -> Result<TransactionId, CliError> {
    let id = hexadecimal::parse(text).map(TransactionId);
    id.ok_or_else(|| CliError::Failed(format!("{text:?} is not a transaction id; expected 64 hex digits")))
}

/// Parses an address in either form.
pub(crate) fn address(text: &str) -> Result<Address, CliError> {
    text.parse().map_err(|error| CliError::Failed(format!("{text:?} is not an address: {error}")))
}

/// An address as a user entered it. A typo in the hex form gives another valid address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Entered {
    pub(crate) address: Address,
    pub(crate) is_checksummed: bool,
}

impl Entered {
    /// Returns the addresses in an action's JSON.
    pub(crate) fn all_in(value: &serde_json::Value) -> Vec<Self> {
        match value {
            serde_json::Value::Object(fields) => fields.values().flat_map(Self::all_in).collect(),
            serde_json::Value::String(text) => text.parse().into_iter().collect(),
            _ => Vec::new(),
        }
    }
}

impl FromStr for Entered {
    type Err = AddressError;

    fn from_str(text: &str) -> Result<Self, AddressError> {
        Ok(Self { address: text.parse()?, is_checksummed: Address::looks_like_bech32m(text) })
    }
}
