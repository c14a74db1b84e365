//! The votes that members' owners cast from protocol version 4, and the encoding of their bodies. Integers are
//! big-endian.
//!
//! | kind | body |
//! | --- | --- |
//! | 11 approve validator | owner (32), power limit (8) |
//! | 12 update policy | [`Policy`] (9); from version 6, a [`Capacity`] (17) follows if byte 0 has bit 0x80 |

use bizra_proto::capacity::Capacity;
use bizra_proto::policy::Policy;
use bizra_simplex::Protocol;

use super::codec::{DecodeError, take};
use super::identifier::Address;
use super::invalid::{InvalidTransaction, require};

const APPROVE_VALIDATOR: u8 = 11;
const UPDATE_POLICY: u8 = 12;

/// Set in the first byte of a policy vote that includes a capacity.
const HAS_CAPACITY: u8 = 0x80;

/// A vote by the owner of a member. It takes effect at the first [cut-off](bizra_simplex::schedule) at which more than
/// two thirds of the power vote for the same value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ballot {
    /// Sets the most voting power that an owner's validator can have under admission by approval (E7).
    ApproveValidator {
        /// The account that owns the validator, or will register it.
        owner: Address,
        /// The limit. 0 removes the validator from the set.
        power_max: u64,
    },
    /// Changes the chain's policy. [`Transaction::capacity`](crate::Transaction::capacity) may add a capacity.
    UpdatePolicy(Policy),
}

impl Ballot {
    /// The kind number in the encoding.
    pub fn kind(&self) -> u8 {
        match self {
            Self::ApproveValidator { .. } => APPROVE_VALIDATOR,
            Self::UpdatePolicy(_) => UPDATE_POLICY,
        }
    }

    /// Stable name for clients.
    pub fn name(&self) -> &'static str {
        match self {
            Self::ApproveValidator { .. } => "ApproveValidator",
            Self::UpdatePolicy(_) => "UpdatePolicy",
        }
    }

    pub(crate) fn write(&self, buffer: &mut Vec<u8>) {
        match self {
            Self::ApproveValidator { owner, power_max } => {
                buffer.extend_from_slice(&owner.0);
                buffer.extend_from_slice(&power_max.to_be_bytes());
            }
            Self::UpdatePolicy(policy) => buffer.extend_from_slice(&policy.encode()),
        }
    }

    /// Reads a body. Returns `None`, and reads nothing, if the kind is not a ballot.
    pub(crate) fn read(kind: u8, rest: &mut &[u8]) -> Result<Option<Self>, DecodeError> {
        Ok(Some(match kind {
            APPROVE_VALIDATOR => {
                Self::ApproveValidator { owner: Address(take(rest)?), power_max: u64::from_be_bytes(take(rest)?) }
            }
            UPDATE_POLICY => Self::UpdatePolicy(Policy::decode(&take(rest)?).ok_or(DecodeError::MalformedBody)?),
            _ => return Ok(None),
        }))
    }
}

/// Adds a capacity, if there is one, to the policy vote with which `buffer` ends.
pub(crate) fn write_capacity(capacity: Option<Capacity>, buffer: &mut Vec<u8>) {
    let Some(capacity) = capacity else { return };
    let Some(policy) = buffer.last_chunk_mut::<{ Policy::ENCODED_BYTES }>() else { return };

    policy[0] |= HAS_CAPACITY;
    buffer.extend_from_slice(&capacity.encode());
}

/// Reads a policy vote that includes a capacity. Returns `None`, and reads nothing, for any other body.
pub(crate) fn read_with_capacity(
    kind: u8,
    protocol: Protocol,
    rest: &mut &[u8],
) -> Result<Option<(Ballot, Capacity)>, InvalidTransaction> {
    let includes_capacity = kind == UPDATE_POLICY && rest.first().is_some_and(|first| first & HAS_CAPACITY != 0);
    if !includes_capacity {
        return Ok(None);
    }
    require(protocol.rules().has_capacity(), "a vote on the capacity must wait for an epoch of protocol version 6")?;

    let mut policy: [u8; Policy::ENCODED_BYTES] = take(rest)?;
    policy[0] &= !HAS_CAPACITY;
    let capacity = take(rest)?;

    let policy = Policy::decode(&policy).ok_or(DecodeError::MalformedBody)?;
    let capacity = Capacity::decode(&capacity).ok_or(DecodeError::MalformedBody)?;
    Ok(Some((Ballot::UpdatePolicy(policy), capacity)))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use bizra_proto::capacity::AssetCreators;
    use bizra_proto::policy::Admission;
    use bizra_simplex::types::Digest;
    use ed25519_zebra::SigningKey;

    use super::*;
    use crate::{AnyAction, AnyTransaction, ChainId, Envelope, Terms, Transaction, UnsignedTransaction};

    #[test]
    fn ballots_exist_from_version_4_and_their_encoding_never_changes() {
        let terms = Terms { chain: ChainId::new("c").unwrap(), nonce: 1, fee: 2, expiry_height: 3 };
        let approval = Ballot::ApproveValidator { owner: Address([7; 32]), power_max: 5 };
        let policy = Ballot::UpdatePolicy(Policy { admission: Admission::Approval, minimum_fee: 9 });
        for (ballot, kind, body) in
            [(approval, 11, format!("{}0000000000000005", "07".repeat(32))), (policy, 12, "010000000000000009".into())]
        {
            let bytes = terms.sign_ballot(&ballot, &SigningKey::from([1; 32])).unwrap();
            assert_eq!((bytes[1], hex::encode(&bytes[90..bytes.len() - 64])), (kind, body));
            let decoded = AnyTransaction::decode_for(&bytes, Protocol::V4).unwrap();
            assert_eq!((decoded.cost(), decoded.terms, decoded.action), (Some(2), terms, AnyAction::Ballot(ballot)));
            assert_eq!(AnyTransaction::decode_for(&bytes, Protocol::V3), Err(DecodeError::UnknownKind(kind)));
            assert_eq!(Transaction::decode(&bytes), Err(DecodeError::UnknownKind(kind)));
        }
        assert_eq!(Ballot::read(12, &mut &[2; 9][..]), Err(DecodeError::MalformedBody));
    }

    #[test]
    fn a_policy_vote_includes_a_capacity_from_version_6_in_both_formats() {
        let terms = Terms { chain: ChainId::new("c").unwrap(), nonce: 1, fee: 2, expiry_height: 3 };
        let vote = AnyAction::Ballot(Ballot::UpdatePolicy(Policy { admission: Admission::Approval, minimum_fee: 9 }));
        let (owner, capacity) = (Address([7; 32]), Some(Capacity::new(2, 3, AssetCreators::Owners).unwrap()));
        let envelope = Envelope::new(Digest::default(), [owner]);
        for (plain, body) in [
            (UnsignedTransaction::new(owner, &terms, &vote).unwrap(), 90),
            (UnsignedTransaction::format_2(owner, &terms, &envelope, &vote).unwrap(), 126),
        ] {
            assert_eq!(plain.decode().unwrap().capacity, None);
            let bytes = plain.with_capacity(capacity).unwrap().assemble(|_| Some([0; 64])).unwrap();
            assert_eq!(hex::encode(&bytes[body..body + 26]), "8100000000000000090000000000000002000000000000000301");
            let decoded = AnyTransaction::decode_for(&bytes, Protocol::V6).unwrap();
            assert_eq!((&decoded.action, decoded.capacity), (&vote, capacity));
            assert_eq!(AnyTransaction::decode_for(&bytes, Protocol::V5), Err(DecodeError::MalformedBody));
            for (offset, invalid) in [(0, 0x82), (16, 0), (24, 0), (25, 2)] {
                let mut bytes = bytes.to_vec();
                bytes[body + offset] = invalid;
                assert_eq!(AnyTransaction::decode_any(&bytes), Err(DecodeError::MalformedBody), "{offset}");
            }
        }
        let transfer = AnyAction::Transfer { recipient: owner, amount: 1, memo: &[] };
        assert!(UnsignedTransaction::new(owner, &terms, &transfer).unwrap().with_capacity(capacity).is_err());
    }
}
