//! Serves the exact bytes of the genesis file. A client that knows their hash learns the first validators from them.

use std::fs::File;
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::path::Path;

use axum::Json;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, State};
use bizra_proto::v1;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::Api;
use super::problem::Problem;
use super::queries::QueryError;
use crate::storage::StorageError;

/// The most bytes in one response. A genesis with millions of accounts is too large to keep in memory.
const PAGE_BYTES: u64 = 1 << 20;

impl Api {
    pub(super) async fn genesis_page(&self, offset: u64) -> Result<v1::GetGenesisResponse, QueryError> {
        let path = self.genesis_file.clone().ok_or(QueryError::NotFound("this node has no genesis file"))?;
        let failed = |error| StorageError::Failed(format!("cannot read the genesis file: {error}"));
        self.read(move |_| read_page(&path, offset).map_err(failed)).await
    }
}

fn read_page(path: &Path, offset: u64) -> io::Result<v1::GetGenesisResponse> {
    let mut file = File::open(path)?;
    let size = file.metadata()?.len();
    file.seek(SeekFrom::Start(offset.min(size)))?;

    let mut content = Vec::new();
    file.take(PAGE_BYTES).read_to_end(&mut content)?;
    Ok(v1::GetGenesisResponse { content, size })
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub(super) struct GenesisQuery {
    /// The first byte to return. Defaults to 0.
    #[serde(default)]
    offset: u64,
}

#[derive(Serialize, ToSchema)]
pub(super) struct GenesisBody {
    /// Up to 1 MiB of the file, in hex, because a proxy may reformat JSON. Empty from the end of the file on.
    content: String,
    /// Size of the whole file, in bytes.
    size: u64,
}

/// Get the genesis file. Its SHA-256 is the genesis hash.
#[utoipa::path(
    get,
    path = "/v1/genesis",
    params(GenesisQuery),
    responses((status = 200, description = "A part of the file", body = GenesisBody), Problem),
)]
pub(super) async fn genesis(
    State(api): State<Api>,
    query: Result<Query<GenesisQuery>, QueryRejection>,
) -> Result<Json<GenesisBody>, Problem> {
    let Query(GenesisQuery { offset }) = query.map_err(|rejection| Problem::bad_request(rejection.body_text()))?;
    let v1::GetGenesisResponse { content, size } = api.genesis_page(offset).await?;
    Ok(Json(GenesisBody { content: hex::encode(content), size }))
}
