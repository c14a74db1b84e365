//! An account's tags, and the transactions that have appended them (A10). A wallet need not trust these responses: a wrong
//! list gives it a head that the ledger refuses, and it proves the outcome of a transaction separately.

use axum::Json;
use axum::extract::rejection::{PathRejection, QueryRejection};
use axum::extract::{Path, Query, State};
use bizra_ledger::{Failure, TagList};
use bizra_proto::v1;
use bizra_transaction::{Address, AnyTransaction, TransactionId};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::Api;
use super::http::{TransactionBody, path_address};
use super::problem::Problem;
use super::queries::{FinalizedTransaction, QueryError};
use crate::state::{AppendedTag, TagPage};

/// Maximum tags in one response, which are 256 KiB.
const TAGS_MAX: u64 = 16_384;

/// Maximum transactions in one response.
const TAGGED_MAX: u32 = 1_000;

impl Api {
    pub(super) async fn tags(&self, account: Address, from: u64) -> Result<v1::ListTagsResponse, QueryError> {
        self.ensure_current().await?;
        let (list, tags) = self.read_query(move |api| api.read_tags(account, from, TAGS_MAX)).await?;
        let tags = tags.iter().flat_map(|appended| appended.link.tag.0).collect();
        Ok(v1::ListTagsResponse { tags, count: list.count, head: list.head.0.to_vec() })
    }

    fn read_tags(&self, account: Address, from: u64, limit: u64) -> Result<(TagList, Vec<AppendedTag>), QueryError> {
        let TagPage { list, tags } = self.ledger.tags(account, from, limit)?;
        let Some(tags) = tags else { return Err(QueryError::Pruned { oldest: self.ledger.oldest()? }) };
        Ok((list, tags))
    }

    /// The transactions that have appended the tags from a position on, as far as they are in one block.
    pub(super) async fn tagged_transactions(
        &self,
        account: Address,
        from: u64,
        limit: u32,
    ) -> Result<Vec<FinalizedTransaction>, QueryError> {
        if !(1..=TAGGED_MAX).contains(&limit) {
            return Err(QueryError::Invalid(format!("limit must be 1 to {TAGGED_MAX}")));
        }

        self.read_query(move |api| {
            let (_, mut tags) = api.read_tags(account, from, limit.into())?;
            let height = tags.first().ok_or(QueryError::NotYet("the account has no tag at this position"))?.height;
            tags.retain(|appended| appended.height == height);

            let found = api.find_tagged(height, &tags)?;
            if found.len() < tags.len() {
                return Err(QueryError::Pruned { oldest: api.ledger.oldest()? });
            }
            Ok(found)
        })
        .await
    }

    /// Finds the transactions that have appended these consecutive tags in one block.
    fn find_tagged(&self, height: u64, tags: &[AppendedTag]) -> Result<Vec<FinalizedTransaction>, QueryError> {
        let mut found = Vec::new();
        for encoded in self.ordered_bytes(height)?.unwrap_or_default() {
            let Some(wanted) = tags.get(found.len()) else { break };
            if AnyTransaction::decode_any(&encoded).ok().and_then(|decoded| decoded.tag()) != Some(wanted.link) {
                continue;
            }

            // The block can also order rivals with the same tag, which it has skipped or refused.
            let receipt = self.ledger.transaction(&TransactionId::of(&encoded))?.map(|record| record.receipt);
            if let Some(receipt) = receipt.filter(|receipt| receipt.failure.is_none_or(Failure::appends_tag)) {
                found.push(FinalizedTransaction { receipt, encoded: Some(encoded) });
            }
        }
        Ok(found)
    }
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub(super) struct TagsQuery {
    /// Position of the first tag, from 0. Defaults to 0.
    #[serde(default)]
    from: u64,
}

#[derive(Serialize, ToSchema)]
pub(super) struct TagsBody {
    /// Up to 16,384 tags of 32 hex digits each, without separators. Empty if the account has no more than `from` tags.
    tags: String,
    /// Number of all the account's tags.
    count: u64,
    /// The hash over all of them.
    head: String,
}

/// List the tags that an account's transactions have appended.
#[utoipa::path(
    get,
    path = "/v1/accounts/{address}/tags",
    params(("address" = String, Path, description = "Bech32m, or 64 hex digits", pattern = "^((0x)?[0-9a-fA-F]{64}|bizra1[02-9ac-hj-np-z]{58})$"), TagsQuery),
    responses((status = 200, description = "A part of the list", body = TagsBody), Problem),
)]
pub(super) async fn tags(
    State(api): State<Api>,
    address: Result<Path<String>, PathRejection>,
    query: Result<Query<TagsQuery>, QueryRejection>,
) -> Result<Json<TagsBody>, Problem> {
    let Query(TagsQuery { from }) = query.map_err(|rejection| Problem::bad_request(rejection.body_text()))?;
    let v1::ListTagsResponse { tags, count, head } = api.tags(path_address(address)?, from).await?;
    Ok(Json(TagsBody { tags: hex::encode(tags), count, head: hex::encode(head) }))
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub(super) struct TaggedQuery {
    /// Position of the first tag, from 0.
    from: u64,
    /// Maximum number of transactions, from 1 to 1,000. Defaults to 1.
    #[param(minimum = 1, maximum = 1000)]
    limit: Option<u32>,
}

#[derive(Serialize, ToSchema)]
pub(super) struct TaggedBody {
    /// At least one, in the order of their tags.
    transactions: Vec<TransactionBody>,
}

/// List the transactions that have appended consecutive tags of an account in one block.
#[utoipa::path(
    get,
    path = "/v1/accounts/{address}/tagged-transactions",
    params(("address" = String, Path, description = "Bech32m, or 64 hex digits", pattern = "^((0x)?[0-9a-fA-F]{64}|bizra1[02-9ac-hj-np-z]{58})$"), TaggedQuery),
    responses((status = 200, description = "The transactions and their receipts", body = TaggedBody), Problem),
)]
pub(super) async fn tagged_transactions(
    State(api): State<Api>,
    address: Result<Path<String>, PathRejection>,
    query: Result<Query<TaggedQuery>, QueryRejection>,
) -> Result<Json<TaggedBody>, Problem> {
    let Query(TaggedQuery { from, limit }) = query.map_err(|rejection| Problem::bad_request(rejection.body_text()))?;
    let found = api.tagged_transactions(path_address(address)?, from, limit.unwrap_or(1)).await?;
    Ok(Json(TaggedBody { transactions: found.into_iter().map(TransactionBody::from).collect() }))
}
