//! Lists an account's holdings. Their keys in the ledger are hashed, so the node tries each asset. It asks the read model
//! only if there are too many assets for one request.

use bizra_proto::paging::{INVALID_CURSOR, page_size};
use bizra_proto::v1;
use bizra_proto::v1::statements_client::StatementsClient;
use bizra_transaction::AssetId;

use super::{address, unit};
use crate::api::Api;
use crate::api::queries::{MinHeight, QueryError};
use crate::api::read_model::Recency;

/// Maximum assets that one request tries.
pub(super) const PROBES_MAX: u32 = 256;

impl Api {
    pub(in crate::api) async fn holdings(
        &self,
        request: v1::ListHoldingsRequest,
        minimum: Option<MinHeight>,
    ) -> Result<v1::ListHoldingsResponse, QueryError> {
        let invalid = |cause: &str| QueryError::Invalid(cause.to_owned());
        let holder = address(&request.account)?;
        let limit = page_size(request.limit).map_err(invalid)? as usize;
        let after: u32 =
            if request.after.is_empty() { 0 } else { request.after.parse().map_err(|_| invalid(INVALID_CURSOR))? };

        let last = after.saturating_add(PROBES_MAX);
        let (unprobed, node_height) = self.assets(last, 1).await?;
        let has_unprobed = !unprobed.is_empty();
        if has_unprobed {
            let request = &request;
            let call = |channel| async move { StatementsClient::new(channel).list_holdings(request.clone()).await };
            let page = self
                .forward(minimum, call, |page| Recency { written: page.height, preferred: Some(node_height) })
                .await;
            // Both sources use the same cursor, so the ledger can take over from a missing or lagging read model.
            if let Some(page) = page.ok().filter(|page| page.height >= node_height) {
                return Ok(page);
            }
        }

        let ids = (after..=last).skip(1).map(AssetId);
        let (found, height) =
            self.read_state(Some(node_height), move |ledger| ledger.holdings(holder, ids, node_height)).await?;

        let next = found.get(limit).map(|(id, ..)| id.0 - 1).or(has_unprobed.then_some(last));
        let holdings = found.iter().take(limit).map(|(id, asset, holding)| v1::AccountHolding {
            unit: Some(unit(*id, asset)),
            balance: holding.balance,
            allowed: holding.allowed,
            frozen: holding.frozen,
        });
        let next = next.map_or_default(|asset| asset.to_string());
        Ok(v1::ListHoldingsResponse { holdings: holdings.collect(), next, height })
    }
}
