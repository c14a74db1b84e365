//! What a decoded transaction does.

use bizra_proto::capacity::Capacity;
use bizra_simplex::Protocol;

use super::ballot::{Ballot, read_with_capacity};
use super::codec::{DecodeError, read_memo, take, write_memo};
use super::identifier::Address;
use super::instruction::PartyAction;
use super::invalid::InvalidTransaction;
use super::operation::Operation;

/// The kind number of a transfer.
pub(crate) const TRANSFER: u8 = 1;

/// What a transaction of protocol versions 1 to 3 does. [`AnyAction`] also has the later kinds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action<'a> {
    /// Moves funds from the sender to a recipient.
    Transfer {
        /// Receives the amount.
        recipient: Address,
        /// Base units.
        amount: u64,
        /// Any bytes.
        memo: &'a [u8],
    },
    /// Changes the validator registry. Boxed: rare, and larger than a transfer.
    Operation(Box<Operation>),
}

impl Action<'_> {
    /// Stable name of the kind, for clients.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Transfer { .. } => "Transfer",
            Self::Operation(operation) => operation.name(),
        }
    }
}

/// What a transaction of any protocol version does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AnyAction<'a> {
    /// Moves funds from the sender to a recipient.
    Transfer {
        /// Receives the amount.
        recipient: Address,
        /// Base units.
        amount: u64,
        /// Any bytes.
        memo: &'a [u8],
    },
    /// Changes the validator registry.
    Operation(Box<Operation>),
    /// Casts a vote.
    Ballot(Ballot),
    /// Performs all of its actions in order, or none. Needs format 2.
    Atomic {
        /// 1 to 16 actions.
        actions: Vec<PartyAction>,
        /// Any bytes.
        memo: &'a [u8],
    },
}

impl<'a> AnyAction<'a> {
    /// Stable name of the kind, for clients.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Transfer { .. } => "Transfer",
            Self::Operation(operation) => operation.name(),
            Self::Ballot(ballot) => ballot.name(),
            Self::Atomic { .. } => "Atomic",
        }
    }

    /// The memo. Operations and votes have none.
    pub fn memo(&self) -> &'a [u8] {
        match self {
            Self::Transfer { memo, .. } | Self::Atomic { memo, .. } => memo,
            Self::Operation(_) | Self::Ballot(_) => &[],
        }
    }

    /// Reads the body of a kind that format 1 has, and the capacity that a policy vote may include.
    pub(crate) fn read(
        kind: u8,
        protocol: Protocol,
        rest: &mut &'a [u8],
    ) -> Result<(Self, Option<Capacity>), InvalidTransaction> {
        if let Some((ballot, capacity)) = read_with_capacity(kind, protocol, rest)? {
            return Ok((Self::Ballot(ballot), Some(capacity)));
        }

        let action = if kind == TRANSFER {
            Self::Transfer {
                recipient: Address(take(rest)?),
                amount: u64::from_be_bytes(take(rest)?),
                memo: read_memo(rest)?,
            }
        } else if protocol.rules().has_ballots()
            && let Some(ballot) = Ballot::read(kind, rest)?
        {
            Self::Ballot(ballot)
        } else {
            Self::Operation(Box::new(Operation::read(kind, rest)?))
        };
        Ok((action, None))
    }

    /// The kind number in format 1, which cannot encode atomic actions.
    pub(crate) fn kind(&self) -> Result<u8, DecodeError> {
        match self {
            Self::Transfer { .. } => Ok(TRANSFER),
            Self::Operation(operation) => Ok(operation.kind()),
            Self::Ballot(ballot) => Ok(ballot.kind()),
            Self::Atomic { .. } => Err(DecodeError::MalformedBody),
        }
    }

    pub(crate) fn write(&self, buffer: &mut Vec<u8>) -> Result<(), DecodeError> {
        match self {
            Self::Atomic { .. } => return Err(DecodeError::MalformedBody),
            Self::Transfer { recipient, amount, memo } => {
                buffer.extend_from_slice(&recipient.0);
                buffer.extend_from_slice(&amount.to_be_bytes());
                write_memo(memo, buffer)?;
            }
            Self::Operation(operation) => operation.write(buffer)?,
            Self::Ballot(ballot) => ballot.write(buffer),
        }
        Ok(())
    }
}

/// An action that may take funds from the sender's balance.
pub trait Debit {
    /// The amount taken, without the fee, in base units.
    fn debit(&self) -> u64;
}

impl Debit for Operation {
    fn debit(&self) -> u64 {
        if let Self::ReserveStake { amount } = self { *amount } else { 0 }
    }
}

impl Debit for Action<'_> {
    fn debit(&self) -> u64 {
        match self {
            Self::Transfer { amount, .. } => *amount,
            Self::Operation(operation) => operation.debit(),
        }
    }
}

impl Debit for AnyAction<'_> {
    fn debit(&self) -> u64 {
        match self {
            Self::Transfer { amount, .. } => *amount,
            Self::Operation(operation) => operation.debit(),
            // An earlier action may provide the funds for a later one.
            Self::Ballot(_) | Self::Atomic { .. } => 0,
        }
    }
}
