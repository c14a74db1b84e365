//! Proves receipts of one block: by a quorum's attestations while the block is recent, and later by a header (H5).
//! `docs/wire-format.md` specifies how a client checks the response.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::rejection::{PathRejection, QueryRejection};
use axum::extract::{Path, Query, State};
use bizra_chain::Attested;
use bizra_proto::codec::TRANSACTIONS_MAX;
use bizra_proto::v1;
use bizra_proto::v1::get_outcomes_response::Proof;
use bizra_simplex::types::{Digest, Height};
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;
use utoipa::{IntoParams, ToSchema};

use super::Api;
use super::light::Wanted;
use super::problem::Problem;
use super::queries::QueryError;
use crate::state::{AttestedBlock, OutcomeTree, checkpoint_of};

/// How long a request waits for attestations, which take one network delay. With the wait for a read permit, it fits into
/// one attempt of the gateway.
const ATTESTATIONS_WAIT_MAX: Duration = Duration::from_millis(400);

impl Api {
    pub(super) async fn outcomes(
        &self,
        v1::GetOutcomesRequest { indices, height }: v1::GetOutcomesRequest,
    ) -> Result<v1::GetOutcomesResponse, QueryError> {
        if height == 0 || !(1..=TRANSACTIONS_MAX).contains(&indices.len()) {
            return Err(QueryError::Invalid(format!("name a height above 0, and 1 to {TRANSACTIONS_MAX} indices")));
        }

        let recent = tokio::time::timeout(ATTESTATIONS_WAIT_MAX, self.outcomes.wait_for(Height(height))).await;
        if let Ok(Some(AttestedBlock { outcomes, attested })) = recent {
            return self.read_query(move |api| api.prove(height, &indices, &outcomes, attestations(attested))).await;
        }

        let headers = match self.headers(Wanted::ForCheckpoint(checkpoint_of(height))).await {
            Err(QueryError::NotYet(_)) => {
                Err(QueryError::NotYet("neither a quorum nor a header proves this block yet"))
            }
            found => found,
        };
        let headers = headers?.encode().into();

        self.read_query(move |api| {
            let ordered = api.ordered_transactions(height)?;
            let receipts = ordered.map_or(Ok(None), |ids| api.ledger.block_receipts(height, &ids))?;
            let Some((receipts, block_path)) = receipts.zip(api.ledger.block_path(height)?) else {
                return Err(QueryError::Pruned { oldest: api.ledger.oldest()? });
            };

            let proof = Proof::Headers(v1::CoveringHeaders { block_path: path_message(&block_path), headers });
            api.prove(height, &indices, &OutcomeTree::new(Arc::new(receipts)), proof)
        })
        .await
    }

    fn prove(
        &self,
        height: u64,
        indices: &[u32],
        tree: &OutcomeTree,
        proof: Proof,
    ) -> Result<v1::GetOutcomesResponse, QueryError> {
        let Some(block) = self.ledger.block_summary(height)? else {
            return Err(QueryError::Pruned { oldest: self.ledger.oldest()? });
        };

        let mut outcomes = Vec::with_capacity(indices.len());
        for index in indices {
            let (receipt, path) =
                tree.proven(*index as usize).ok_or(QueryError::NotFound("the block has no receipt with this index"))?;
            outcomes.push(v1::ProvenOutcome {
                transaction_id: receipt.id.0.to_vec(),
                outcome: receipt.failure.map_or(0, |failure| failure as u32),
                path: path_message(&path),
            });
        }

        let transactions_root = block.transactions_root.0.to_vec();
        Ok(v1::GetOutcomesResponse {
            transactions: block.transactions,
            transactions_root,
            outcomes,
            proof: Some(proof),
        })
    }
}

fn path_message(path: &[Digest]) -> Vec<Vec<u8>> {
    path.iter().map(|digest| digest.0.to_vec()).collect()
}

fn attestations(Attested { result, signatures }: Attested) -> Proof {
    let signatures = signatures
        .into_iter()
        .map(|(signer, signature)| v1::Attestation { signer: signer.0.into(), signature: signature.0.to_vec() });
    Proof::Attestations(v1::Attestations { epoch: result.epoch.0, signatures: signatures.collect() })
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub(super) struct OutcomesQuery {
    /// Positions among the transactions that the block executed: 1 to 1,024, separated by commas.
    #[param(pattern = "^[0-9]{1,9}(,[0-9]{1,9}){0,1023}$")]
    indices: String,
}

/// Receipts of one block, with either `attestations` or `headers` as their proof.
#[skip_serializing_none]
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct OutcomesBody {
    /// Number of transactions that the block executed.
    transactions: u32,
    /// Merkle root over their IDs.
    transactions_root: String,
    /// One for each index, in the order of the request.
    outcomes: Vec<OutcomeBody>,
    /// The signatures of a quorum over the block's result.
    attestations: Option<AttestationsBody>,
    /// The header that covers the block.
    headers: Option<CoveringHeadersBody>,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct OutcomeBody {
    /// ID of the transaction.
    transaction_id: String,
    /// Failure code, or 0 if the transaction was applied.
    outcome: u32,
    /// Merkle path from the receipt to the block's outcomes root.
    path: Vec<String>,
}

#[derive(Serialize, ToSchema)]
struct AttestationsBody {
    /// The block's epoch.
    epoch: u64,
    /// In the order of the signers.
    signatures: Vec<AttestationBody>,
}

#[derive(Serialize, ToSchema)]
struct AttestationBody {
    /// The signer's index in the epoch's validator set.
    signer: u32,
    /// Ed25519 signature, in hex.
    signature: String,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct CoveringHeadersBody {
    /// Merkle path from the block to the receipts root of its checkpoint.
    block_path: Vec<String>,
    /// The first header that names that checkpoint, its successors and a certificate, in hex.
    headers: String,
}

impl From<v1::GetOutcomesResponse> for OutcomesBody {
    fn from(response: v1::GetOutcomesResponse) -> Self {
        let in_hex = |path: Vec<Vec<u8>>| path.into_iter().map(hex::encode).collect();
        let outcome = |v1::ProvenOutcome { transaction_id, outcome, path }| OutcomeBody {
            transaction_id: hex::encode(transaction_id),
            outcome,
            path: in_hex(path),
        };
        let mut body = Self {
            transactions: response.transactions,
            transactions_root: hex::encode(response.transactions_root),
            outcomes: response.outcomes.into_iter().map(outcome).collect(),
            attestations: None,
            headers: None,
        };

        let signature =
            |v1::Attestation { signer, signature }| AttestationBody { signer, signature: hex::encode(signature) };
        match response.proof {
            Some(Proof::Attestations(v1::Attestations { epoch, signatures })) => {
                let signatures = signatures.into_iter().map(signature).collect();
                body.attestations = Some(AttestationsBody { epoch, signatures });
            }
            Some(Proof::Headers(v1::CoveringHeaders { block_path, headers })) => {
                body.headers =
                    Some(CoveringHeadersBody { block_path: in_hex(block_path), headers: hex::encode(headers) });
            }
            None => {}
        }
        body
    }
}

/// Prove receipts of one block. If there is no proof after a short wait, the status is 404 with `retry`.
#[utoipa::path(
    get,
    path = "/v1/blocks/{height}/outcomes",
    params(("height" = u64, Path, description = "Height of the block"), OutcomesQuery),
    responses((status = 200, description = "The receipts and their proof", body = OutcomesBody), Problem),
)]
pub(super) async fn outcomes(
    State(api): State<Api>,
    height: Result<Path<u64>, PathRejection>,
    query: Result<Query<OutcomesQuery>, QueryRejection>,
) -> Result<Json<OutcomesBody>, Problem> {
    let Path(height) = height.map_err(|rejection| Problem::bad_request(rejection.body_text()))?;
    let Query(OutcomesQuery { indices }) = query.map_err(|rejection| Problem::bad_request(rejection.body_text()))?;

    let indices = indices.split(',').take(TRANSACTIONS_MAX + 1).map(str::parse).collect::<Result<_, _>>();
    let indices = indices.map_err(|_| Problem::bad_request("indices must be numbers, separated by commas"))?;
    Ok(Json(api.outcomes(v1::GetOutcomesRequest { indices, height }).await?.into()))
}
