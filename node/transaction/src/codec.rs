//! The encoding of a signed transaction, which `docs/wire-format.md` specifies. It is canonical: a decoded transaction
//! encodes to the same bytes.

use bizra_simplex::Protocol;
use bytes::Bytes;
use ed25519_zebra::{SigningKey, VerificationKeyBytes};

use super::ballot::Ballot;
use super::identifier::{Address, ChainId};
use super::operation::Operation;

/// Encoding version.
pub(crate) const VERSION: u8 = 1;
/// Longest memo, in bytes.
pub const MEMO_MAX_BYTES: usize = 512;
/// Size of an encoded transaction without a body.
pub const TRANSACTION_MIN_BYTES: usize = 154;
/// Maximum size of an encoded transaction, in bytes: a transfer with the longest memo. Bounds how much is read before
/// the sender is known.
pub const TRANSACTION_MAX_BYTES: usize = 196 + MEMO_MAX_BYTES;

pub(crate) const SIGNATURE_BYTES: usize = 64;
pub(crate) const SIGNATURE_DOMAIN: &[u8] = b"bizra/v1/transaction\0";

/// The kind number of a transfer.
const TRANSFER: u8 = 1;

/// Why bytes are not a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// Fewer bytes than the layout needs.
    #[error("the transaction is truncated; the minimum size is {TRANSACTION_MIN_BYTES} bytes")]
    Truncated,
    /// More bytes than any transaction may have.
    #[error("the transaction has {0} bytes; at most {TRANSACTION_MAX_BYTES} are allowed")]
    TooLarge(usize),
    /// Bytes follow the signature.
    #[error("the transaction has trailing bytes after the signature")]
    TrailingBytes,
    /// A version this build does not know.
    #[error("transaction version {0} is unknown; this node reads version {VERSION}")]
    UnknownVersion(u8),
    /// A kind that the protocol version does not have.
    #[error("transaction kind {0} is unknown; kinds 1 to 10 always exist, and kinds 11 and 12 need protocol version 4")]
    UnknownKind(u8),
    /// The chain id is not a zero-padded chain name.
    #[error("the chain ID must be 1 to 32 characters of a-z, 0-9 and '-', padded with zeros")]
    MalformedChainId,
    /// Height 0 is the genesis: nothing can be ordered there.
    #[error("the expiry height must be above 0")]
    ZeroExpiryHeight,
    /// The memo is longer than allowed.
    #[error("the memo has {0} bytes; at most {MEMO_MAX_BYTES} are allowed")]
    MemoTooLong(usize),
    /// The body has the correct size for its kind, but contains an invalid value.
    #[error("the transaction body contains an invalid value")]
    MalformedBody,
}

impl DecodeError {
    /// Stable name for clients and metrics.
    pub fn reason(self) -> &'static str {
        match self {
            Self::Truncated => "Truncated",
            Self::TooLarge(_) => "TooLarge",
            Self::TrailingBytes => "TrailingBytes",
            Self::UnknownVersion(_) => "UnknownVersion",
            Self::UnknownKind(_) => "UnknownKind",
            Self::MalformedChainId => "MalformedChainId",
            Self::ZeroExpiryHeight => "ZeroExpiryHeight",
            Self::MemoTooLong(_) => "MemoTooLong",
            Self::MalformedBody => "MalformedBody",
        }
    }
}

/// A transfer before it is signed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Transfer<'a> {
    /// The target chain. Other chains reject the transaction.
    pub chain: ChainId,
    /// The sender's nonce: the number of nonces that its earlier transactions have consumed.
    pub nonce: u64,
    /// Paid to the fee pool, base units.
    pub fee: u64,
    /// Highest block that may include the transaction; above 0.
    pub expiry_height: u64,
    /// Receives the amount.
    pub recipient: Address,
    /// Base units.
    pub amount: u64,
    /// Any bytes, at most [`MEMO_MAX_BYTES`].
    pub memo: &'a [u8],
}

impl Transfer<'_> {
    /// Encodes and signs the transfer as the owner of `key`.
    pub fn sign(&self, key: &SigningKey) -> Result<Bytes, DecodeError> {
        let Self { chain, nonce, fee, expiry_height, recipient, amount, memo } = *self;
        let action = AnyAction::Transfer { recipient, amount, memo };
        sign(&Terms { chain, nonce, fee, expiry_height }, TRANSFER, key, |buffer| action.write(buffer))
    }
}

/// The fields that all kinds of transactions have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Terms {
    /// The target chain. Other chains reject the transaction.
    pub chain: ChainId,
    /// The sender's nonce: the number of nonces that its earlier transactions have consumed.
    pub nonce: u64,
    /// Paid to the fee pool, base units.
    pub fee: u64,
    /// Highest block that may include the transaction; above 0.
    pub expiry_height: u64,
}

impl Terms {
    /// Encodes and signs an operation under these terms as the owner of `key`.
    pub fn sign(&self, operation: &Operation, key: &SigningKey) -> Result<Bytes, DecodeError> {
        sign(self, operation.kind(), key, |buffer| operation.write(buffer))
    }

    /// Encodes and signs a ballot under these terms as the owner of `key`.
    pub fn sign_ballot(&self, ballot: &Ballot, key: &SigningKey) -> Result<Bytes, DecodeError> {
        sign(self, ballot.kind(), key, |buffer| {
            ballot.write(buffer);
            Ok(())
        })
    }
}

fn sign(
    terms: &Terms,
    kind: u8,
    key: &SigningKey,
    body: impl FnOnce(&mut Vec<u8>) -> Result<(), DecodeError>,
) -> Result<Bytes, DecodeError> {
    let mut buffer = message(Address(VerificationKeyBytes::from(key).into()), terms, kind, body)?;
    let signature = key.sign(&buffer);
    buffer.extend_from_slice(&signature.to_bytes());
    Ok(Bytes::from(buffer).slice(SIGNATURE_DOMAIN.len()..))
}

/// Returns the bytes that the sender signs: the domain, and the transaction up to its signature.
pub(crate) fn message(
    sender: Address,
    terms: &Terms,
    kind: u8,
    body: impl FnOnce(&mut Vec<u8>) -> Result<(), DecodeError>,
) -> Result<Vec<u8>, DecodeError> {
    if terms.expiry_height == 0 {
        return Err(DecodeError::ZeroExpiryHeight);
    }
    let mut buffer = Vec::with_capacity(SIGNATURE_DOMAIN.len() + 256);
    buffer.extend_from_slice(SIGNATURE_DOMAIN);
    buffer.extend_from_slice(&[VERSION, kind]);
    buffer.extend_from_slice(terms.chain.as_bytes());
    buffer.extend_from_slice(&sender.0);
    buffer.extend_from_slice(&terms.nonce.to_be_bytes());
    buffer.extend_from_slice(&terms.fee.to_be_bytes());
    buffer.extend_from_slice(&terms.expiry_height.to_be_bytes());
    body(&mut buffer)?;
    Ok(buffer)
}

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
}

impl AnyAction<'_> {
    /// Stable name of the kind, for clients.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Transfer { .. } => "Transfer",
            Self::Operation(operation) => operation.name(),
            Self::Ballot(ballot) => ballot.name(),
        }
    }

    pub(crate) fn kind(&self) -> u8 {
        match self {
            Self::Transfer { .. } => TRANSFER,
            Self::Operation(operation) => operation.kind(),
            Self::Ballot(ballot) => ballot.kind(),
        }
    }

    pub(crate) fn write(&self, buffer: &mut Vec<u8>) -> Result<(), DecodeError> {
        match self {
            Self::Transfer { memo, .. } if memo.len() > MEMO_MAX_BYTES => {
                return Err(DecodeError::MemoTooLong(memo.len()));
            }
            Self::Transfer { recipient, amount, memo } => {
                buffer.extend_from_slice(&recipient.0);
                buffer.extend_from_slice(&amount.to_be_bytes());
                buffer.extend_from_slice(&(memo.len() as u16).to_be_bytes());
                buffer.extend_from_slice(memo);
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
            Self::Ballot(_) => 0,
        }
    }
}

/// A decoded transaction of any protocol version.
pub type AnyTransaction<'a> = Transaction<'a, AnyAction<'a>>;

/// A decoded transaction: its fields, and views into its bytes. Decoding does not check the signature.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transaction<'a, A = Action<'a>> {
    /// The account that pays and whose key must have signed.
    pub sender: Address,
    /// Chain, nonce, fee and expiry.
    pub terms: Terms,
    /// What it does.
    pub action: A,
    /// The signature, unchecked.
    pub signature: [u8; SIGNATURE_BYTES],
    signed: &'a [u8],
}

impl<'a> Transaction<'a> {
    /// Decodes one transaction of the kinds that [`Action`] has. Use [`AnyTransaction::decode_any`] for all kinds.
    pub fn decode(bytes: &'a [u8]) -> Result<Self, DecodeError> {
        let Transaction { sender, terms, action, signature, signed } = AnyTransaction::decode_for(bytes, Protocol::V3)?;
        let action = match action {
            AnyAction::Transfer { recipient, amount, memo } => Action::Transfer { recipient, amount, memo },
            AnyAction::Operation(operation) => Action::Operation(operation),
            AnyAction::Ballot(ballot) => return Err(DecodeError::UnknownKind(ballot.kind())),
        };
        Ok(Self { sender, terms, action, signature, signed })
    }
}

impl<'a> AnyTransaction<'a> {
    /// Decodes one transaction of any kind that this build knows.
    pub fn decode_any(bytes: &'a [u8]) -> Result<Self, DecodeError> {
        Self::decode_for(bytes, Protocol::LATEST)
    }

    /// Decodes one transaction that fills `bytes` exactly and whose kind exists in this protocol version. Never panics.
    pub fn decode_for(bytes: &'a [u8], protocol: Protocol) -> Result<Self, DecodeError> {
        if bytes.len() > TRANSACTION_MAX_BYTES {
            return Err(DecodeError::TooLarge(bytes.len()));
        }
        let mut rest = bytes;
        let [version] = take(&mut rest)?;
        if version != VERSION {
            return Err(DecodeError::UnknownVersion(version));
        }
        let [kind] = take(&mut rest)?;
        let chain = take(&mut rest)?;
        let sender = Address(take(&mut rest)?);
        let nonce = u64::from_be_bytes(take(&mut rest)?);
        let fee = u64::from_be_bytes(take(&mut rest)?);
        let expiry_height = u64::from_be_bytes(take(&mut rest)?);
        let action = if kind == TRANSFER {
            Self::decode_transfer(&mut rest)?
        } else if protocol.rules().has_ballots
            && let Some(ballot) = Ballot::read(kind, &mut rest)?
        {
            AnyAction::Ballot(ballot)
        } else {
            AnyAction::Operation(Box::new(Operation::read(kind, &mut rest)?))
        };
        let signature = take(&mut rest)?;
        if !rest.is_empty() {
            return Err(DecodeError::TrailingBytes);
        }
        let chain = ChainId::from_padded(chain).ok_or(DecodeError::MalformedChainId)?;
        if expiry_height == 0 {
            return Err(DecodeError::ZeroExpiryHeight);
        }
        let (signed, _) = bytes.split_at_checked(bytes.len() - SIGNATURE_BYTES).ok_or(DecodeError::Truncated)?;
        Ok(Self { sender, terms: Terms { chain, nonce, fee, expiry_height }, action, signature, signed })
    }

    fn decode_transfer(rest: &mut &'a [u8]) -> Result<AnyAction<'a>, DecodeError> {
        let recipient = Address(take(rest)?);
        let amount = u64::from_be_bytes(take(rest)?);
        let memo_length = usize::from(u16::from_be_bytes(take(rest)?));
        if memo_length > MEMO_MAX_BYTES {
            return Err(DecodeError::MemoTooLong(memo_length));
        }
        let (memo, tail) = rest.split_at_checked(memo_length).ok_or(DecodeError::Truncated)?;
        *rest = tail;
        Ok(AnyAction::Transfer { recipient, amount, memo })
    }
}

impl<'a, A: Debit> Transaction<'a, A> {
    /// Returns the amount debited immediately from the sender's balance, in base units; `None` on overflow.
    pub fn cost(&self) -> Option<u64> {
        self.terms.fee.checked_add(self.action.debit())
    }

    /// The message the signature is over, in two parts.
    pub fn signed_message(&self) -> [&'a [u8]; 2] {
        [SIGNATURE_DOMAIN, self.signed]
    }
}

pub(crate) fn take<const N: usize>(rest: &mut &[u8]) -> Result<[u8; N], DecodeError> {
    let (head, tail) = rest.split_first_chunk().ok_or(DecodeError::Truncated)?;
    *rest = tail;
    Ok(*head)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::panic)]
    use proptest::prelude::*;

    use super::*;

    fn transfer(memo: &[u8]) -> Transfer<'_> {
        Transfer {
            chain: ChainId::new("demo-1").unwrap(),
            nonce: 7,
            fee: 1,
            expiry_height: 100,
            recipient: Address([9; 32]),
            amount: 5,
            memo,
        }
    }

    #[test]
    fn a_transfer_with_a_60_byte_memo_is_256_bytes() {
        assert_eq!(transfer(&[0; 60]).sign(&SigningKey::from([1; 32])).unwrap().len(), 256);
    }

    #[test]
    fn each_malformation_has_a_distinct_error() {
        let good = transfer(b"hi").sign(&SigningKey::from([1; 32])).unwrap();
        let with = |offset: usize, byte: u8| {
            let mut bytes = good.to_vec();
            bytes[offset] = byte;
            Transaction::decode(&bytes).map(|_| ()).unwrap_err()
        };
        assert_eq!(with(0, 2), DecodeError::UnknownVersion(2));
        assert_eq!(with(1, 11), DecodeError::UnknownKind(11));
        assert_eq!(with(1, 0), DecodeError::UnknownKind(0));
        assert_eq!(with(33, b'x'), DecodeError::MalformedChainId);
        assert_eq!(with(89, 0), DecodeError::ZeroExpiryHeight);
        assert_eq!(with(130, 9), DecodeError::MemoTooLong(0x902));
        assert_eq!(with(131, 1), DecodeError::TrailingBytes);
        assert_eq!(with(131, 3), DecodeError::Truncated);
        assert_eq!(Transaction::decode(&[]), Err(DecodeError::Truncated));
        assert_eq!(Transaction::decode(&[1; 709]), Err(DecodeError::TooLarge(709)));
        assert_eq!(transfer(&[0; 513]).sign(&SigningKey::from([1; 32])), Err(DecodeError::MemoTooLong(513)));
    }

    proptest! {
        #[test]
        fn decoding_arbitrary_bytes_never_panics(bytes in proptest::collection::vec(any::<u8>(), 0..800)) {
            let _ = Transaction::decode(&bytes);
        }

        #[test]
        fn decoding_corrupt_transactions_never_panics(at in 0..256_usize, byte: u8, cut in 0..256_usize) {
            let mut bytes = transfer(&[3; 60]).sign(&SigningKey::from([1; 32])).unwrap().to_vec();
            bytes[at] = byte;
            let _ = Transaction::decode(&bytes);
            prop_assert!(Transaction::decode(&bytes[..cut]).is_err());
        }

        #[test]
        fn a_signed_transfer_survives_a_round_trip(
            nonce: u64, fee: u64, expiry_height in 1..=u64::MAX, recipient: [u8; 32], amount: u64,
            memo in proptest::collection::vec(any::<u8>(), 0..=MEMO_MAX_BYTES),
        ) {
            let key = SigningKey::from([4; 32]);
            let transfer = Transfer {
                chain: ChainId::new("c").unwrap(), nonce, fee, expiry_height, recipient: Address(recipient), amount,
                memo: &memo,
            };
            let bytes = transfer.sign(&key).unwrap();
            let decoded = Transaction::decode(&bytes).unwrap();
            let Terms { chain, nonce, fee, expiry_height } = decoded.terms;
            let Action::Transfer { recipient, amount, memo } = decoded.action else { panic!("another kind") };
            prop_assert_eq!(Transfer { chain, nonce, fee, expiry_height, recipient, amount, memo }, transfer);
            prop_assert_eq!(decoded.sender.0, <[u8; 32]>::from(VerificationKeyBytes::from(&key)));
        }
    }
}
