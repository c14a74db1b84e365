//! An account's holdings and an asset's holders.

use bizra_proto::v1;
use bizra_proto::v1::statements_client::StatementsClient;
use bizra_transaction::{Address, AssetId};

use super::{PAGE_ROWS, Page, Rows, Unit, paged};
use crate::assets::address;
use crate::client::Client;
use crate::error::ClientError;

/// One account's holding of one issued asset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ListedHolding {
    /// The holder.
    pub address: Address,
    /// The asset.
    pub unit: Unit,
    /// Base units.
    pub balance: u64,
    /// Always false for an asset without an allowlist.
    pub allowed: bool,
    /// Whether the holding is frozen.
    pub frozen: bool,
    /// The height at which this row was read.
    pub height: u64,
}

impl Client {
    /// Lists an account's holdings by asset number, including emptied ones. This needs no read model.
    pub async fn holdings(&self, account: Address) -> Result<Rows<ListedHolding>, ClientError> {
        let client = self.clone();
        let fetch = move |after| {
            let request = v1::ListHoldingsRequest { account: account.0.to_vec(), after, limit: PAGE_ROWS };
            let client = client.clone();
            async move {
                let page = client.call(StatementsClient::new(client.channel()).list_holdings(request)).await?;
                Ok((account, page))
            }
        };
        Ok(paged(fetch).await?.1)
    }

    /// Lists the accounts that have a balance of an asset, are allowed or are frozen. This needs a read model.
    pub async fn holders(&self, asset: AssetId) -> Result<Rows<ListedHolding>, ClientError> {
        let client = self.clone();
        let fetch = move |after| {
            let request = v1::ListHoldersRequest { asset: asset.0, after, limit: PAGE_ROWS };
            let client = client.clone();
            async move { client.call(StatementsClient::new(client.channel()).list_holders(request)).await }
        };
        Ok(paged(fetch).await?.1)
    }
}

impl Page for (Address, v1::ListHoldingsResponse) {
    type Row = ListedHolding;

    fn read(self) -> Option<(Vec<ListedHolding>, String)> {
        let (address, v1::ListHoldingsResponse { holdings, next, height }) = self;
        let read = |v1::AccountHolding { unit, balance, allowed, frozen }| {
            Some(ListedHolding { address, unit: Unit::read(unit)?, balance, allowed, frozen, height })
        };
        Some((holdings.into_iter().map(read).collect::<Option<_>>()?, next))
    }
}

impl Page for v1::ListHoldersResponse {
    type Row = ListedHolding;

    fn read(self) -> Option<(Vec<ListedHolding>, String)> {
        let unit = Unit::read(self.unit)?;
        let height = self.height;
        let read = |v1::AssetHolder { address: holder, balance, allowed, frozen }| {
            Some(ListedHolding { address: address(holder)?, unit, balance, allowed, frozen, height })
        };
        Some((self.holders.into_iter().map(read).collect::<Option<_>>()?, self.next))
    }
}
