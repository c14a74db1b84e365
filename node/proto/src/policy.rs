//! The chain's policy: who may become a validator, and what a transaction must pay. The genesis sets it, and more than
//! two thirds of the power can change it on chain. It exists from protocol version 4.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::v1;

/// The first protocol version that has a policy.
pub const POLICY_PROTOCOL_VERSION: u32 = 4;

/// The minimum fee of a new chain, in base units, unless its founders choose another. Without a fee, any account could
/// fill the nodes' volumes for free. A genesis file without a policy still means a fee of 0.
pub const DEFAULT_MINIMUM_FEE: u64 = 1;

/// How an account's validator gets voting power.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Admission {
    /// Stake alone gives power. New members are on probation.
    #[default]
    Stake,
    /// Stake gives power only up to a limit that more than two thirds of the power have approved.
    Approval,
}

impl Admission {
    /// Stable name for clients.
    pub fn name(self) -> &'static str {
        match self {
            Self::Stake => "Stake",
            Self::Approval => "Approval",
        }
    }
}

impl fmt::Display for Admission {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.name())
    }
}

/// The text names no admission mode.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the admission mode must be `approval` or `stake`")]
pub struct UnknownAdmission;

impl FromStr for Admission {
    type Err = UnknownAdmission;

    /// Reads a name in upper or lower case.
    fn from_str(text: &str) -> Result<Self, UnknownAdmission> {
        let named = |mode: &Self| mode.name().eq_ignore_ascii_case(text);
        [Self::Stake, Self::Approval].into_iter().find(named).ok_or(UnknownAdmission)
    }
}

/// The chain's policy. The default describes every chain before protocol version 4.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Policy {
    /// How a validator gets voting power.
    pub admission: Admission,
    /// The lowest fee with which a transaction is included, in base units. Validator operations and votes of members'
    /// and approved owners are exempt.
    pub minimum_fee: u64,
}

impl Policy {
    /// Size of the encoded form.
    pub const ENCODED_BYTES: usize = 9;

    /// True for the policy of a genesis that has none.
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }

    /// The admission mode (0 for stake, 1 for approval), then the minimum fee, big-endian.
    pub fn encode(&self) -> [u8; Self::ENCODED_BYTES] {
        let mut bytes = [u8::from(self.admission == Admission::Approval); Self::ENCODED_BYTES];
        bytes[1..].copy_from_slice(&self.minimum_fee.to_be_bytes());
        bytes
    }

    /// Decodes the output of [`Self::encode`]; `None` for an unknown admission mode.
    pub fn decode(bytes: &[u8; Self::ENCODED_BYTES]) -> Option<Self> {
        let [admission, minimum_fee @ ..] = *bytes;
        let admission = match admission {
            0 => Admission::Stake,
            1 => Admission::Approval,
            _ => return None,
        };
        Some(Self { admission, minimum_fee: u64::from_be_bytes(minimum_fee) })
    }
}

impl From<Policy> for v1::Policy {
    fn from(policy: Policy) -> Self {
        Self { admission: policy.admission.name().to_owned(), minimum_fee: policy.minimum_fee }
    }
}

impl TryFrom<&v1::Policy> for Policy {
    type Error = UnknownAdmission;

    fn try_from(message: &v1::Policy) -> Result<Self, UnknownAdmission> {
        Ok(Self { admission: message.admission.parse()?, minimum_fee: message.minimum_fee })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_policy_survives_its_encoding_and_its_message() {
        let policy = Policy { admission: Admission::Approval, minimum_fee: 258 };
        assert_eq!(policy.encode(), [1, 0, 0, 0, 0, 0, 0, 1, 2]);
        assert_eq!(Policy::decode(&policy.encode()), Some(policy));
        assert_eq!(Policy::decode(&[0; 9]), Some(Policy::default()));
        assert_eq!(Policy::decode(&[2; 9]), None);
        assert_eq!(Policy::try_from(&v1::Policy::from(policy)), Ok(policy));
        assert_eq!(("approval".parse(), "vote".parse::<Admission>()), (Ok(Admission::Approval), Err(UnknownAdmission)));
    }
}
