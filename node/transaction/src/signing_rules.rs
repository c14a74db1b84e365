//! How a signer chooses a transaction's format and its default fee, from what a chain reports about itself. The SDKs in
//! other languages follow the same rules, and `sdk/vectors.json` has cases for them.

use std::num::NonZeroU64;

use bizra_proto::capacity::Capacity;
use bizra_proto::v1;

use super::action::AnyAction;
use super::asset::AssetId;
use super::identifier::Address;
use super::instruction::{Instruction, PartyAction};

/// The first protocol version that accepts format 2 (A1).
const FORMAT_2_VERSION: u32 = 5;

/// The first protocol version in which a transaction's fee is a cap (A9).
const FEE_CAP_VERSION: u32 = 8;

/// The number of entries that an asset or a key list counts as, for the price and for the limit (A5).
pub const RECORD_UNITS: u64 = 8;

/// The settings of a chain that determine what a signer signs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SigningRules {
    /// The protocol version of the current epoch. It may be newer than this build.
    pub protocol_version: u32,
    /// In base units.
    pub minimum_fee: u64,
    /// The price of one state entry, in base units.
    pub entry_price: NonZeroU64,
}

impl SigningRules {
    /// Reads a node's response. An older node omits the fields that it does not know.
    pub fn of(chain: &v1::GetChainResponse) -> Self {
        let adopted_version = chain.parameters.map_or(1, |parameters| parameters.protocol_version);
        let entry_price = chain.capacity.as_ref().and_then(|capacity| NonZeroU64::new(capacity.entry_price));
        Self {
            protocol_version: chain.protocol_version.unwrap_or(adopted_version),
            minimum_fee: chain.policy.as_ref().map_or(0, |policy| policy.minimum_fee),
            entry_price: entry_price.unwrap_or(Capacity::DEFAULT.entry_price),
        }
    }

    /// True if the chain accepts format 2. Signers then use it for every transaction, because it names the genesis.
    pub fn has_format_2(self) -> bool {
        self.protocol_version >= FORMAT_2_VERSION
    }

    /// True if a transaction pays only as much of its signed fee as it needs.
    pub fn caps_fees(self) -> bool {
        self.protocol_version >= FEE_CAP_VERSION
    }

    /// The fee to sign if the user names none. As a cap, it suffices in every state of the ledger. It ignores the
    /// exemption of validators' owners.
    pub fn default_fee(self, sender: Address, action: &AnyAction<'_>) -> u64 {
        self.default_tagged_fee(sender, sender, action)
    }

    /// Like [`Self::default_fee`], with a tag of this account. Its first tag is a new entry if it has a sponsor (A10).
    pub fn default_tagged_fee(self, sender: Address, account: Address, action: &AnyAction<'_>) -> u64 {
        if !self.caps_fees() {
            return self.minimum_fee;
        }

        let price = self.entry_price.get();
        let worst = WorstCase::of(sender, action);
        let first_tag = if account == sender { 0 } else { price };
        let owed = first_tag.saturating_add(worst.emptied_accounts);
        let surcharge = (price - 1).saturating_mul(worst.new_accounts + worst.other_units);
        self.minimum_fee.max(owed).saturating_add(surcharge)
    }

    /// The part of a signed fee that the sender's balance must cover for the transaction to be included.
    pub fn reserved_fee(self, signed_fee: u64) -> u64 {
        if self.caps_fees() { signed_fee.min(self.minimum_fee) } else { signed_fee }
    }

    /// The most that a transaction with this fee can cost, whatever the owners vote for. `None` if fees are no caps.
    pub fn cost_max(self, sender: Address, action: &AnyAction<'_>, signed_fee: u64) -> Option<u64> {
        self.caps_fees().then(|| signed_fee.saturating_add(WorstCase::of(sender, action).other_units))
    }
}

/// The most that a transaction can do to the ledger's size.
#[derive(Clone, Copy, Default)]
struct WorstCase {
    emptied_accounts: u64,
    new_accounts: u64,
    /// The entries that its new holdings, assets and key lists count as.
    other_units: u64,
}

impl WorstCase {
    fn of(sender: Address, action: &AnyAction<'_>) -> Self {
        let mut worst = Self::default();
        match *action {
            AnyAction::Transfer { recipient, amount, .. } => {
                worst.add(&Instruction::Pay { asset: AssetId::COIN, recipient, amount }.by(sender));
            }
            AnyAction::Atomic { ref actions, .. } => actions.iter().for_each(|action| worst.add(action)),
            AnyAction::Operation(_) | AnyAction::Ballot(_) => {}
        }
        worst
    }

    fn add(&mut self, action: &PartyAction) {
        match action.instruction {
            Instruction::Pay { recipient, amount, .. } if amount == 0 || recipient == action.party => {}
            Instruction::Pay { asset: AssetId::COIN, .. } => {
                self.emptied_accounts += 1;
                self.new_accounts += 1;
            }
            Instruction::Pay { .. }
            | Instruction::Mint { .. }
            | Instruction::Clawback { .. }
            | Instruction::SetHolder { .. } => self.other_units += 1,
            Instruction::CreateAsset(_) => self.other_units += RECORD_UNITS,
            Instruction::SetKeys(_) => {
                self.new_accounts += 1;
                self.other_units += RECORD_UNITS;
            }
            Instruction::Burn { .. } | Instruction::SetAsset { .. } => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use bizra_simplex::Protocol;

    use super::*;

    #[test]
    fn signers_and_the_ledger_agree_on_the_rules_of_each_version() {
        for protocol in Protocol::ALL {
            let chain = v1::GetChainResponse { protocol_version: Some(protocol.version().0), ..Default::default() };
            let rules = SigningRules::of(&chain);
            assert_eq!(rules.has_format_2(), protocol.rules().has_format_2(), "{protocol:?}");
            assert_eq!(rules.caps_fees(), protocol.rules().caps_fees(), "{protocol:?}");
        }
    }

    #[test]
    fn the_version_of_the_epoch_counts_unless_the_node_reports_only_the_adopted_one() {
        let parameters = Some(v1::EventParameters { protocol_version: 5, ..Default::default() });
        let chain = |protocol_version| v1::GetChainResponse { parameters, protocol_version, ..Default::default() };
        assert!(!SigningRules::of(&chain(Some(4))).has_format_2());
        assert!(SigningRules::of(&chain(None)).has_format_2());
    }
}
