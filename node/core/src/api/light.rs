//! The light client API: epoch links and finalized headers in their canonical encoding. Clients verify this data and
//! need not trust the node that serves it.
//!
//! A *link* proves the validator set of the next epoch: it holds an epoch's last header, the finalization of that
//! header, and the next validators. Every header also *names* a checkpoint, which commits to the state at an earlier
//! height. A client needs such a header to verify a proof about that state.

use std::time::Duration;

use axum::Json;
use axum::extract::rejection::{PathRejection, QueryRejection};
use axum::extract::{Path, Query, State};
use bizra_chain::light::{Headers, Link};
use bizra_simplex::block::CHECKPOINT_INTERVAL;
use bizra_simplex::types::{Epoch, Height};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::Api;
use super::http::number_or_latest;
use super::problem::Problem;
use super::queries::QueryError;
use crate::storage::StorageError;

/// Maximum links in one response. With 128 validators, a link is 22 KB.
const LINKS_MAX: usize = 32;

/// How long one request searches for changes. With the wait for a read permit, it fits into one attempt of the gateway.
const SEARCH_TIME_MAX: Duration = Duration::from_millis(100);

/// Selects the headers to return.
#[derive(Clone, Copy, Debug)]
pub(super) enum Wanted {
    /// The last finalized one.
    Latest,
    /// From this height to the next finalization.
    Height(u64),
    /// From the first header that names this checkpoint.
    ForCheckpoint(u64),
}

/// Epoch links in ascending order, and the first epoch that they do not cover.
pub(super) struct LinkPage {
    pub(super) links: Vec<Bytes>,
    pub(super) next: u64,
}

impl Api {
    /// At most [`LINKS_MAX`] links from the epoch `from` on; none if that epoch has not ended.
    pub(super) async fn links(
        &self,
        PageQuery { from, limit, changes_only }: PageQuery,
    ) -> Result<LinkPage, QueryError> {
        let limit = limit.unwrap_or(LINKS_MAX).min(LINKS_MAX);
        self.read_query(move |api| {
            // Missing links are an error, because an empty page tells a client that the epoch has not ended.
            if let Some(gap) = api.blocks.link_gap()?.filter(|gap| gap.contains(&Epoch(from))) {
                return Err(QueryError::LinksBehind { first: gap.start.0, last: gap.end.0 - 1 });
            }

            if changes_only {
                let link_of = |epoch| Ok(api.blocks.epoch_links(Epoch(epoch), 1)?.pop());
                return Ok(api.link_changes.page(link_of, from, limit, SEARCH_TIME_MAX)?);
            }
            let links = api.blocks.epoch_links(Epoch(from), limit)?;
            Ok(LinkPage { next: from.saturating_add(links.len() as u64), links })
        })
        .await
    }

    /// Headers with the finalization of the last.
    pub(super) async fn headers(&self, wanted: Wanted) -> Result<Headers, QueryError> {
        self.read_query(move |api| {
            let (last, _) = api.blocks.finalized();
            let oldest = api.ledger.oldest()?;
            let from = match wanted {
                Wanted::Latest => last,
                Wanted::Height(height) => Height(height),
                Wanted::ForCheckpoint(checkpoint) => api.height_for_checkpoint(checkpoint, oldest, last)?,
            };

            match api.blocks.finalized_headers(from)? {
                Some(headers) => Ok(headers),
                None if from.0 < oldest => Err(QueryError::Pruned { oldest }),
                None if from > last => Err(QueryError::NotYet("this height is not finalized yet")),
                None => Err(QueryError::NotFound("no finalization certificate is close enough to this header")),
            }
        })
        .await
    }

    /// Returns the height of the first header that names a checkpoint. The node has the heights `oldest` to `last`.
    fn height_for_checkpoint(&self, checkpoint: u64, oldest: u64, last: Height) -> Result<Height, QueryError> {
        let latest_checkpoint = self.blocks.block(last)?.map_or(0, |block| block.header.checkpoint.height.0);
        let is_future_checkpoint = checkpoint > latest_checkpoint && checkpoint.is_multiple_of(CHECKPOINT_INTERVAL);

        match self.blocks.header_naming(Height(checkpoint), Height(oldest))? {
            Some(height) => Ok(height),
            None if checkpoint < oldest => Err(QueryError::Pruned { oldest }),
            None if is_future_checkpoint => Err(QueryError::NotYet("no finalized header names this checkpoint yet")),
            None => Err(QueryError::NotFound("no finalized header names this checkpoint")),
        }
    }
}

/// An epoch link. The decoded fields are informational; only the encoded link is authoritative.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct LinkBody {
    /// The epoch that ended.
    epoch: u64,
    /// Height of the epoch's last block.
    height: u64,
    /// Hash of that block.
    hash: String,
    /// Number of validators in the next epoch.
    next_validators: usize,
    /// Canonical encoding, in hex.
    link: String,
}

#[derive(Serialize, ToSchema)]
pub(super) struct LinksBody {
    /// The links, in ascending order. With `changesOnly`, a page before the last can be empty.
    epochs: Vec<LinkBody>,
    /// The `from` of the next page. It equals this request's `from` if that epoch has not ended.
    next: u64,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct HeadersBody {
    /// Height of the first header.
    from: u64,
    /// Height of the last header, which the included certificate finalizes.
    to: u64,
    /// Hash of the first header.
    hash: String,
    /// Canonical encoding, in hex.
    headers: String,
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct PageQuery {
    /// First epoch. Defaults to 0.
    #[serde(default)]
    pub(super) from: u64,
    /// Maximum number of links, from 1 to 32. Defaults to 32.
    #[param(minimum = 1, maximum = 32)]
    pub(super) limit: Option<usize>,
    /// If true, omit links at which the validators' keys, powers and order stay the same. Defaults to false.
    #[serde(default)]
    pub(super) changes_only: bool,
}

pub(super) fn decode_link(bytes: Bytes) -> Result<Link, StorageError> {
    Link::decode(bytes).map_err(|error| StorageError::Corrupt(format!("a stored link does not decode: {error}")))
}

fn link_body(bytes: Bytes) -> Result<LinkBody, Problem> {
    let Link { block, next, .. } = decode_link(bytes.clone()).map_err(QueryError::Storage)?;
    Ok(LinkBody {
        epoch: block.epoch.0,
        height: block.height.0,
        hash: block.digest().to_string(),
        next_validators: next.len(),
        link: hex::encode(bytes),
    })
}

/// Get the link from a completed epoch to the next.
#[utoipa::path(
    get,
    path = "/v1/epochs/{epoch}",
    params(("epoch" = u64, Path, description = "An epoch that has ended")),
    responses((status = 200, description = "The link between the two validator sets", body = LinkBody), Problem),
)]
pub(super) async fn epoch(
    State(api): State<Api>,
    epoch: Result<Path<u64>, PathRejection>,
) -> Result<Json<LinkBody>, Problem> {
    let Path(epoch) = epoch.map_err(|rejection| Problem::bad_request(rejection.body_text()))?;
    let link = api.links(PageQuery { from: epoch, limit: Some(1), changes_only: false }).await?.links.pop();
    let link = link.ok_or(QueryError::NotYet("this node has not seen the end of this epoch"))?;
    Ok(Json(link_body(link)?))
}

/// List the links of consecutive epochs, or only those at which the validators change.
#[utoipa::path(get, path = "/v1/epochs", params(PageQuery), responses((status = 200, description = "A page of links", body = LinksBody), Problem))]
pub(super) async fn epochs(
    State(api): State<Api>,
    query: Result<Query<PageQuery>, QueryRejection>,
) -> Result<Json<LinksBody>, Problem> {
    let Query(query) = query.map_err(|rejection| Problem::bad_request(rejection.body_text()))?;
    if query.limit.is_some_and(|limit| !(1..=LINKS_MAX).contains(&limit)) {
        return Err(Problem::bad_request(format!("limit must be 1 to {LINKS_MAX}")));
    }
    let LinkPage { links, next } = api.links(query).await?;
    let epochs = links.into_iter().map(link_body).collect::<Result<_, _>>()?;
    Ok(Json(LinksBody { epochs, next }))
}

async fn headers_response(api: &Api, wanted: Wanted) -> Result<Json<HeadersBody>, Problem> {
    let headers = api.headers(wanted).await?;
    let ends = headers.blocks.first().zip(headers.blocks.last());
    let (first, last) = ends.ok_or(QueryError::NotYet("no header is finalized yet"))?;
    Ok(Json(HeadersBody {
        from: first.height.0,
        to: last.height.0,
        hash: first.digest().to_string(),
        headers: hex::encode(headers.encode()),
    }))
}

/// Get a header and its successors up to the next finalization certificate.
#[utoipa::path(
    get,
    path = "/v1/headers/{height}",
    params(("height" = String, Path, description = "A height, or `latest`", pattern = "^([0-9]{1,19}|latest)$")),
    responses((status = 200, description = "The headers that prove the requested one", body = HeadersBody), Problem),
)]
pub(super) async fn headers(
    State(api): State<Api>,
    height: Result<Path<String>, PathRejection>,
) -> Result<Json<HeadersBody>, Problem> {
    let wanted = number_or_latest(height, "a height")?.map_or(Wanted::Latest, Wanted::Height);
    headers_response(&api, wanted).await
}

/// Get the first header that names a checkpoint, and its successors up to the next finalization certificate.
#[utoipa::path(
    get,
    path = "/v1/checkpoints/{height}/headers",
    params(("height" = u64, Path, description = "Height of the checkpoint")),
    responses((status = 200, description = "The headers that prove the requested one", body = HeadersBody), Problem),
)]
pub(super) async fn headers_naming(
    State(api): State<Api>,
    height: Result<Path<u64>, PathRejection>,
) -> Result<Json<HeadersBody>, Problem> {
    let Path(height) = height.map_err(|rejection| Problem::bad_request(rejection.body_text()))?;
    headers_response(&api, Wanted::ForCheckpoint(height)).await
}
