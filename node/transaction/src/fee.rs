//! The exemption from the chain's minimum fee. The ledger applies this rule, and nodes and signers predict its result.

use super::action::AnyAction;

/// The allowance from which nodes admit an owner's exempt transaction (D8).
pub const EXEMPTION_ALLOWANCE_MIN: i64 = 16_640;

/// True if an owner has enough of its allowance left to be exempt. Older nodes report none, and need none.
pub fn allowance_covers_exemption(allowance: Option<i64>) -> bool {
    allowance.is_none_or(|allowance| allowance >= EXEMPTION_ALLOWANCE_MIN)
}

/// The relation of an account to the validator set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OwnerStatus {
    /// The account owns a member of the most recently computed validator set.
    pub is_member: bool,
    /// The members' owners have approved a validator of the account.
    pub is_approved: bool,
}

impl OwnerStatus {
    /// True for the owner of a member and for an approved owner.
    pub fn is_privileged(self) -> bool {
        self.is_member || self.is_approved
    }
}

/// The kinds of action that the minimum fee treats differently.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FeeClass {
    /// A transfer or an atomic transaction.
    Payment,
    /// A validator operation or a vote.
    Governance,
}

impl FeeClass {
    /// The class of an action.
    pub fn of(action: &AnyAction<'_>) -> Self {
        match action {
            AnyAction::Transfer { .. } | AnyAction::Atomic { .. } => Self::Payment,
            AnyAction::Operation(_) | AnyAction::Ballot(_) => Self::Governance,
        }
    }

    /// True if the minimum fee does not apply to this sender. Owners may have no balance, and must always be able to
    /// repair the validator set and to lower the minimum.
    pub fn is_exempt(self, sender: OwnerStatus) -> bool {
        self == Self::Governance && sender.is_privileged()
    }

    /// True if [`Self::is_exempt`] holds for some sender. Otherwise there is no need to look up the sender's status.
    pub fn may_be_exempt(self) -> bool {
        self.is_exempt(OwnerStatus { is_member: true, is_approved: true })
    }
}
