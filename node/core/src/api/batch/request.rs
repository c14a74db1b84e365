//! Reads the transactions of a batch request, within its limits.

use std::fmt;

use axum::body::BodyDataStream;
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use bizra_proto::text;
use bytes::Bytes;
use futures::StreamExt as _;
use serde::de::{IgnoredAny, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use utoipa::{IntoParams, ToSchema};

use crate::api::fairness::body_problem;
use crate::api::http_submissions::encoding_hint;
use crate::api::problem::Problem;
use crate::mempool::REQUEST_TRANSACTIONS_MAX;
use crate::util::hexadecimal;

pub(super) const BATCH_MAX_BYTES: usize = 1 << 20;

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct BatchQuery {
    /// Time to wait for the transactions to be finalized. Defaults to 0. Values above 30,000 count as 30,000.
    #[serde(default)]
    pub(super) wait_milliseconds: u64,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct BatchBody {
    /// The signed transactions, in hex. List those of one sender in nonce order.
    #[schema(max_items = 1024)]
    #[serde(deserialize_with = "first_entries")]
    transactions: Vec<String>,
}

/// Keeps one entry more than a batch may have, and skips the rest without allocating them.
fn first_entries<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<String>, D::Error> {
    struct FirstEntries;

    impl<'de> Visitor<'de> for FirstEntries {
        type Value = Vec<String>;

        fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
            formatter.write_str("a sequence")
        }

        fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Vec<String>, A::Error> {
            let mut entries = Vec::new();
            while let Some(entry) = list.next_element()? {
                entries.push(entry);
                if entries.len() > REQUEST_TRANSACTIONS_MAX {
                    IgnoredAny.visit_seq(list)?;
                    break;
                }
            }
            Ok(entries)
        }
    }

    deserializer.deserialize_seq(FirstEntries)
}

/// Returns the encoded transactions. A body whose declared length exceeds the limit is not read.
pub(super) async fn read(headers: &HeaderMap, body: &mut BodyDataStream) -> Result<Vec<Bytes>, Problem> {
    let declared = headers.get(header::CONTENT_LENGTH).and_then(|length| length.to_str().ok()?.parse::<u64>().ok());
    if declared.is_some_and(|bytes| bytes > BATCH_MAX_BYTES as u64) {
        return Err(too_large());
    }

    let mut bytes = Vec::new();
    while let Some(chunk) = body.next().await {
        let chunk = chunk.map_err(|error| body_problem(&error))?;
        if bytes.len() + chunk.len() > BATCH_MAX_BYTES {
            return Err(too_large());
        }
        bytes.extend_from_slice(&chunk);
    }

    let encoding = headers.get(header::CONTENT_ENCODING).map_or(&b""[..], HeaderValue::as_bytes);
    parse(&bytes).map_err(|problem| problem.with_hint(encoding_hint(encoding, &bytes).as_deref()))
}

fn parse(body: &[u8]) -> Result<Vec<Bytes>, Problem> {
    let unreadable =
        |error: &dyn std::fmt::Display| Problem::bad_request(format!(r#"send {{"transactions": ["<hex>"]}}: {error}"#));
    let text = text::decode(body).map_err(|error| unreadable(&error))?;
    let BatchBody { transactions } = serde_json::from_str(&text).map_err(|error| unreadable(&error))?;
    if transactions.len() > REQUEST_TRANSACTIONS_MAX {
        return Err(too_large());
    }

    transactions.iter().enumerate().map(|(index, text)| decode_hex(index, text)).collect()
}

fn decode_hex(index: usize, text: &str) -> Result<Bytes, Problem> {
    let decoded = hex::decode(hexadecimal::digits(text)).map(Bytes::from);
    decoded.map_err(|error| Problem::bad_request(format!("transactions[{index}] is not hex: {error}")))
}

fn too_large() -> Problem {
    let limits = format!("{REQUEST_TRANSACTIONS_MAX} transactions and {BATCH_MAX_BYTES} bytes");
    Problem::new(StatusCode::PAYLOAD_TOO_LARGE, "TooLarge", format!("a batch may have at most {limits}; split it"))
}
