//! The actions of an atomic transaction (kinds 13 to 20), and the encoding of their bodies.

use super::asset::{AssetDefinition, AssetId, Roles};
use super::codec::{DecodeError, take};
use super::identifier::Address;
use super::invalid::InvalidTransaction;
use super::keys::KeyList;

const PAY: u8 = 13;
const CREATE_ASSET: u8 = 14;
const MINT: u8 = 15;
const BURN: u8 = 16;
const SET_HOLDER: u8 = 17;
const CLAWBACK: u8 = 18;
const SET_ASSET: u8 = 19;
const SET_KEYS: u8 = 20;

/// One action of an atomic transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartyAction {
    /// The account that acts. Its keys must sign the transaction.
    pub party: Address,
    /// What it does.
    pub instruction: Instruction,
}

/// What a party does. Amounts are in base units, and `None` leaves a setting unchanged.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs)] // The variants describe their fields.
pub enum Instruction {
    /// The party pays the coin or an asset to `recipient`.
    Pay { asset: AssetId, recipient: Address, amount: u64 },
    /// Creates an asset whose issuer is the party.
    CreateAsset(AssetDefinition),
    /// The minter issues new units to `recipient`.
    Mint { asset: AssetId, recipient: Address, amount: u64 },
    /// The minter destroys units that it holds.
    Burn { asset: AssetId, amount: u64 },
    /// The controller changes whether `holder` is on the allowlist, and whether it is frozen.
    SetHolder { asset: AssetId, holder: Address, allowed: Option<bool>, frozen: Option<bool> },
    /// The controller moves funds from `holder` to `recipient`.
    Clawback { asset: AssetId, holder: Address, recipient: Address, amount: u64 },
    /// The administrator reassigns roles, or pauses or resumes the asset.
    SetAsset { asset: AssetId, roles: Roles<Option<Address>>, paused: Option<bool> },
    /// The party replaces its keys. Every added key must sign too.
    SetKeys(KeyList),
}

impl Instruction {
    /// Returns this instruction as an action of `party`.
    pub fn by(self, party: Address) -> PartyAction {
        PartyAction { party, instruction: self }
    }

    /// The kind number in the encoding.
    pub fn kind(&self) -> u8 {
        self.kind_and_name().0
    }

    /// Stable name for clients.
    pub fn name(&self) -> &'static str {
        self.kind_and_name().1
    }

    fn kind_and_name(&self) -> (u8, &'static str) {
        match self {
            Self::Pay { .. } => (PAY, "Pay"),
            Self::CreateAsset(_) => (CREATE_ASSET, "CreateAsset"),
            Self::Mint { .. } => (MINT, "Mint"),
            Self::Burn { .. } => (BURN, "Burn"),
            Self::SetHolder { .. } => (SET_HOLDER, "SetHolder"),
            Self::Clawback { .. } => (CLAWBACK, "Clawback"),
            Self::SetAsset { .. } => (SET_ASSET, "SetAsset"),
            Self::SetKeys(_) => (SET_KEYS, "SetKeys"),
        }
    }

    pub(crate) fn write(&self, buffer: &mut Vec<u8>) {
        let mut put = |fields: &[&[u8]]| buffer.extend(fields.iter().copied().flatten());
        match self {
            Self::Pay { asset, recipient, amount } | Self::Mint { asset, recipient, amount } => {
                put(&[&asset.0.to_be_bytes(), &recipient.0, &amount.to_be_bytes()]);
            }
            Self::CreateAsset(definition) => put(&[&definition.encode()]),
            Self::Burn { asset, amount } => put(&[&asset.0.to_be_bytes(), &amount.to_be_bytes()]),
            Self::SetHolder { asset, holder, allowed, frozen } => {
                put(&[&asset.0.to_be_bytes(), &holder.0, &encode_setting(*allowed), &encode_setting(*frozen)]);
            }
            Self::Clawback { asset, holder, recipient, amount } => {
                put(&[&asset.0.to_be_bytes(), &holder.0, &recipient.0, &amount.to_be_bytes()]);
            }
            Self::SetAsset { asset, roles, paused } => {
                put(&[&asset.0.to_be_bytes()]);
                for role in [roles.administrator, roles.minter, roles.controller] {
                    match role {
                        Some(address) => put(&[&[1], &address.0]),
                        None => put(&[&[0]]),
                    }
                }
                put(&[&encode_setting(*paused)]);
            }
            Self::SetKeys(keys) => put(&[&keys.encode()]),
        }
    }

    pub(crate) fn read(kind: u8, rest: &mut &[u8]) -> Result<Self, InvalidTransaction> {
        let asset = |rest: &mut &[u8]| take(rest).map(u32::from_be_bytes).map(AssetId);
        let address = |rest: &mut &[u8]| take(rest).map(Address);
        let amount = |rest: &mut &[u8]| take(rest).map(u64::from_be_bytes);
        Ok(match kind {
            PAY => Self::Pay { asset: asset(rest)?, recipient: address(rest)?, amount: amount(rest)? },
            CREATE_ASSET => {
                Self::CreateAsset(AssetDefinition::decode(&take(rest)?).map_err(InvalidTransaction::breaks)?)
            }
            MINT => Self::Mint { asset: asset(rest)?, recipient: address(rest)?, amount: amount(rest)? },
            BURN => Self::Burn { asset: asset(rest)?, amount: amount(rest)? },
            SET_HOLDER => Self::SetHolder {
                asset: asset(rest)?,
                holder: address(rest)?,
                allowed: read_setting(rest)?,
                frozen: read_setting(rest)?,
            },
            CLAWBACK => Self::Clawback {
                asset: asset(rest)?,
                holder: address(rest)?,
                recipient: address(rest)?,
                amount: amount(rest)?,
            },
            SET_ASSET => Self::SetAsset {
                asset: asset(rest)?,
                roles: Roles {
                    administrator: read_role(rest)?,
                    minter: read_role(rest)?,
                    controller: read_role(rest)?,
                },
                paused: read_setting(rest)?,
            },
            SET_KEYS => Self::SetKeys(KeyList::read(rest)?),
            kind => return Err(DecodeError::UnknownKind(kind).into()),
        })
    }
}

fn encode_setting(setting: Option<bool>) -> [u8; 1] {
    match setting {
        None => [0],
        Some(false) => [1],
        Some(true) => [2],
    }
}

fn read_setting(rest: &mut &[u8]) -> Result<Option<bool>, InvalidTransaction> {
    match take(rest)? {
        [0] => Ok(None),
        [1] => Ok(Some(false)),
        [2] => Ok(Some(true)),
        _ => Err(InvalidTransaction::breaks("a setting must be 0 (unchanged), 1 (off) or 2 (on)")),
    }
}

fn read_role(rest: &mut &[u8]) -> Result<Option<Address>, InvalidTransaction> {
    match take(rest)? {
        [0] => Ok(None),
        [1] => Ok(Some(Address(take(rest)?))),
        _ => Err(InvalidTransaction::breaks("a role must be 0 (unchanged), or 1 and an address")),
    }
}
