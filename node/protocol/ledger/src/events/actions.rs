//! The events of an applied atomic transaction: one for each action.

use bizra_proto::v1;
use bizra_transaction::{Address, AssetDefinition, AssetId, Instruction, KeyList, PartyAction, Powers, Roles};

use super::event::EventData;

/// Returns the event of an action. `created` gives the number of the next asset that the transaction created.
pub(super) fn event_of(
    action: PartyAction,
    memo: &[u8],
    created: impl FnOnce() -> Option<AssetId>,
) -> Option<EventData> {
    let party = action.party;
    let memo = memo.to_vec();
    Some(match action.instruction {
        // Consumers that know only the coin must see all of its movements, and must not mistake an asset for it.
        Instruction::Pay { asset: AssetId::COIN, recipient, amount } => {
            EventData::Transferred { sender: party, recipient, amount, memo }
        }
        Instruction::Pay { asset, recipient, amount } => {
            EventData::AssetTransferred { asset, sender: party, recipient, amount, memo }
        }
        Instruction::CreateAsset(definition) => {
            EventData::AssetCreated { asset: created()?, issuer: party, definition: Box::new(definition) }
        }
        Instruction::Mint { asset, recipient, amount } => {
            EventData::AssetMinted { asset, minter: party, recipient, amount, memo }
        }
        Instruction::Burn { asset, amount } => EventData::AssetBurned { asset, minter: party, amount, memo },
        Instruction::SetHolder { asset, holder, allowed, frozen } => {
            EventData::HolderUpdated { asset, controller: party, holder, allowed, frozen }
        }
        Instruction::Clawback { asset, holder, recipient, amount } => {
            EventData::AssetClawedBack { asset, controller: party, holder, recipient, amount, memo }
        }
        Instruction::SetAsset { asset, roles, paused } => {
            EventData::AssetUpdated { asset, administrator: party, roles, paused }
        }
        Instruction::SetKeys(keys) => EventData::KeysUpdated { account: party, keys },
    })
}

/// Converts an asset's definition to its protobuf message.
pub fn definition_message(definition: &AssetDefinition) -> v1::AssetDefinition {
    let AssetDefinition { code, decimals, cap, powers, roles } = *definition;
    let Powers { allowlist, freeze, clawback, pause } = powers;
    let powers = Some(v1::AssetPowers { allowlist, freeze, clawback, pause });
    v1::AssetDefinition {
        code: code.to_string(),
        decimals: decimals.into(),
        cap,
        powers,
        roles: Some(roles_message(roles)),
    }
}

pub(super) fn roles_message<T: Into<Option<Address>>>(roles: Roles<T>) -> v1::AssetRoles {
    let bytes = |role: T| role.into().map_or_default(|address| address.0.to_vec());
    v1::AssetRoles {
        administrator: bytes(roles.administrator),
        minter: bytes(roles.minter),
        controller: bytes(roles.controller),
    }
}

/// Converts an account's keys to their protobuf message.
pub fn keys_message(list: &KeyList) -> v1::AccountKeys {
    v1::AccountKeys { threshold: list.threshold().into(), keys: list.keys().iter().map(|key| key.0.to_vec()).collect() }
}
