//! Queries about issued assets, holdings and account keys. A `height` of `None` means the last finalized block.

use bizra_ledger::{Asset, Holding};
use bizra_proto::v1;
use bizra_proto::v1::assets_client::AssetsClient;
use bizra_transaction::{Address, AssetCode, AssetDefinition, AssetId, KeyList, Powers, Roles};

use crate::client::Client;
use crate::error::ClientError;
use crate::height::{confirmed, request_at};

/// A part of the ledger's state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AtHeight<T> {
    /// The state.
    pub value: T,
    /// The height at which it was read.
    pub height: u64,
}

impl Client {
    /// Returns an asset. Fails with the code `NotFound` if no asset has this number.
    pub async fn asset(&self, asset: AssetId, height: Option<u64>) -> Result<AtHeight<Asset>, ClientError> {
        let request = request_at(height, |height| v1::GetAssetRequest { asset: asset.0, height });
        let found = self.call(AssetsClient::new(self.channel()).get_asset(request)).await?;
        checked(found.asset.and_then(read_asset), confirmed(height, found.height)?, "asset")
    }

    /// Returns up to 100 assets whose numbers follow `after`. Start with [`AssetId::COIN`].
    pub async fn assets(&self, after: AssetId) -> Result<AtHeight<Vec<(AssetId, Asset)>>, ClientError> {
        let request = v1::ListAssetsRequest { after: after.0, limit: 0 };
        let found = self.call(AssetsClient::new(self.channel()).list_assets(request)).await?;
        let read = |asset: v1::Asset| Some(AssetId(asset.asset)).filter(|id| *id > after).zip(read_asset(asset));
        checked(found.assets.into_iter().map(read).collect(), found.height, "asset")
    }

    /// Returns an account's balance of an asset, and whether it is allowed and frozen.
    pub async fn holding(
        &self,
        asset: AssetId,
        holder: Address,
        height: Option<u64>,
    ) -> Result<AtHeight<Holding>, ClientError> {
        let request =
            request_at(height, |height| v1::GetHoldingRequest { asset: asset.0, address: holder.0.to_vec(), height });
        let v1::GetHoldingResponse { balance, allowed, frozen, height: answered } =
            self.call(AssetsClient::new(self.channel()).get_holding(request)).await?;
        Ok(AtHeight { value: Holding { asset, balance, allowed, frozen }, height: confirmed(height, answered)? })
    }

    /// Returns the keys that may sign for an account.
    pub async fn keys(&self, account: Address, height: Option<u64>) -> Result<AtHeight<KeyList>, ClientError> {
        let request = request_at(height, |height| v1::GetAccountKeysRequest { address: account.0.to_vec(), height });
        let found = self.call(AssetsClient::new(self.channel()).get_account_keys(request)).await?;
        checked(found.keys.and_then(|keys| read_keys(account, keys)), confirmed(height, found.height)?, "key list")
    }
}

fn checked<T>(value: Option<T>, height: u64, what: &str) -> Result<AtHeight<T>, ClientError> {
    value
        .map(|value| AtHeight { value, height })
        .ok_or_else(|| ClientError::InvalidResponse(format!("a malformed {what}")))
}

pub(crate) fn address(bytes: Vec<u8>) -> Option<Address> {
    bytes.try_into().ok().map(Address)
}

fn read_asset(v1::Asset { issuer, definition, supply, paused, .. }: v1::Asset) -> Option<Asset> {
    let v1::AssetDefinition { code, decimals, cap, powers, roles } = definition?;
    let v1::AssetPowers { allowlist, freeze, clawback, pause } = powers?;
    let v1::AssetRoles { administrator, minter, controller } = roles?;
    let definition = AssetDefinition {
        code: AssetCode::new(&code)?,
        decimals: decimals.try_into().ok()?,
        cap,
        powers: Powers { allowlist, freeze, clawback, pause },
        roles: Roles {
            administrator: address(administrator)?,
            minter: address(minter)?,
            controller: address(controller)?,
        },
    };
    Some(Asset { issuer: address(issuer)?, definition, supply, paused })
}

pub(crate) fn read_keys(account: Address, v1::AccountKeys { threshold, keys }: v1::AccountKeys) -> Option<KeyList> {
    let keys: Vec<_> = keys.into_iter().map(address).collect::<Option<_>>()?;
    // An address need not be a key that a list accepts.
    if keys == [account] {
        Some(KeyList::initial(account))
    } else {
        KeyList::new(threshold.try_into().ok()?, keys).ok()
    }
}
