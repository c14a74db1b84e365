//! The part of the chain's current state that a transaction concerns.

use std::collections::{BTreeMap, BTreeSet};

use bizra_client::{Client, ClientError, Holding, retry, v1};
use bizra_ledger::Account;
use bizra_node::description::{KnownAssets, actions, asset_of, assets_of, named_roles};
use bizra_proto::capacity::Capacity;
use bizra_proto::policy::Policy;
use bizra_transaction::{Address, AnyAction, AssetId, KeyList, SigningRules};
use futures::future::try_join_all;

use super::mentions::mentions;
use crate::output::description::read_asset;
use crate::signing::keyring::current_keys;

/// What was read from a node. It is empty without one.
#[derive(Default)]
pub(super) struct State {
    pub(super) chain: Option<v1::GetChainResponse>,
    /// The sender's pending votes, if the transaction is a vote.
    pub(super) voter: Option<v1::GetValidatorResponse>,
    pub(super) accounts: BTreeMap<Address, Account>,
    pub(super) keys: BTreeMap<Address, KeyList>,
    pub(super) assets: KnownAssets,
    pub(super) holdings: BTreeMap<(AssetId, Address), Holding>,
}

impl State {
    pub(super) async fn read(client: &Client, sender: Address, action: &AnyAction<'_>) -> Result<Self, ClientError> {
        let mut state = Self { chain: Some(client.chain().await?), ..Self::default() };
        if let AnyAction::Ballot(_) = action {
            state.voter = Some(client.validator(sender, None).await?);
        }
        for id in assets_of(action) {
            state.assets.0.extend(read_asset(client, id).await?.map(|asset| (id, asset)));
        }

        let parties = actions(action).iter().map(|action| (action.party, asset_of(action)));
        let others = mentions(action).into_iter().map(|mention| (mention.address, mention.asset));
        let involved: BTreeSet<_> = parties.chain(others).chain([(sender, None)]).collect();
        let roles = state.assets.0.values().flat_map(|asset| named_roles(asset.definition.roles).map(|role| role.1));
        let addresses: BTreeSet<_> = involved.iter().map(|(address, _)| *address).chain(roles).collect();

        let accounts = addresses.into_iter().map(|address| async move {
            let account = retry(|| client.account(address)).await?;
            let keys = retry(|| current_keys(client, address)).await?;
            Ok::<_, ClientError>((address, account, keys))
        });
        for (address, v1::GetAccountResponse { balance, nonce, .. }, keys) in try_join_all(accounts).await? {
            state.accounts.insert(address, Account { balance, nonce, has_keys: keys != KeyList::initial(address) });
            state.keys.insert(address, keys);
        }

        for (holder, id) in involved {
            if let Some(id) = id.filter(|id| state.assets.0.contains_key(id)) {
                state.holdings.insert((id, holder), client.holding(id, holder, None).await?.value);
            }
        }
        Ok(state)
    }

    pub(super) fn signing_rules(&self) -> Option<SigningRules> {
        self.chain.as_ref().map(SigningRules::of)
    }

    pub(super) fn policy(&self) -> Option<Policy> {
        self.chain.as_ref()?.policy.as_ref()?.try_into().ok()
    }

    pub(super) fn capacity(&self) -> Option<Capacity> {
        self.chain.as_ref()?.capacity.as_ref()?.try_into().ok()
    }

    /// Says why a holder can neither send nor receive an asset.
    pub(super) fn restriction(&self, id: AssetId, holder: Address) -> Option<String> {
        let asset = self.assets.0.get(&id)?;
        let holding = self.holdings.get(&(id, holder))?;
        let is_excluded = asset.definition.powers.allowlist && !holding.allowed;
        let state = holding.frozen.then_some("frozen").or(is_excluded.then_some("not allowed"))?;
        Some(format!("{} is {state} for asset {id}", holder.to_bech32m()))
    }
}
