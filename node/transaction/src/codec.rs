//! The encoding of a signed transaction, which `docs/wire-format.md` specifies. It is canonical: a decoded transaction
//! encodes to the same bytes.

use bizra_proto::capacity::Capacity;
use bizra_simplex::Protocol;
use bizra_simplex::planted::{Bug, planted};
use bizra_simplex::types::Signature;
use bytes::Bytes;
use ed25519_zebra::{SigningKey, VerificationKeyBytes};

use super::action::{Action, AnyAction, Debit, TRANSFER};
use super::ballot::Ballot;
use super::format2::{self, Envelope, FORMAT_2_MAX_BYTES};
use super::identifier::{Address, ChainId};
use super::invalid::InvalidTransaction;
use super::operation::{Operation, verify};
use super::tag::TagLink;

/// Encoding version.
pub(crate) const VERSION: u8 = 1;
/// Longest memo, in bytes.
pub const MEMO_MAX_BYTES: usize = 512;
/// Size of an encoded transaction without a body.
pub const TRANSACTION_MIN_BYTES: usize = 154;
/// Maximum size of a transaction in format 1, in bytes: a transfer with the longest memo.
pub const TRANSACTION_MAX_BYTES: usize = 196 + MEMO_MAX_BYTES;

pub(crate) const SIGNATURE_BYTES: usize = 64;
pub(crate) const SIGNATURE_DOMAIN: &[u8] = b"bizra/v1/transaction\0";

/// The room that is reserved for a new transaction, which is enough for a transfer with a short memo.
const TYPICAL_BYTES: usize = 256;

/// Why bytes are not a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// Fewer bytes than the layout needs.
    #[error("the transaction is truncated; the minimum size is {TRANSACTION_MIN_BYTES} bytes")]
    Truncated,
    /// More bytes than any transaction may have.
    #[error(
        "the transaction has {0} bytes; at most {TRANSACTION_MAX_BYTES} are allowed, or {FORMAT_2_MAX_BYTES} in format 2, \
         which needs protocol version 5"
    )]
    TooLarge(usize),
    /// Bytes follow the signature.
    #[error("the transaction has trailing bytes after the signature")]
    TrailingBytes,
    /// A version this build does not know.
    #[error("transaction version {0} is unknown; format 1 always exists, and format 2 needs protocol version 5")]
    UnknownVersion(u8),
    /// A kind that the protocol version does not have.
    #[error(
        "transaction kind {0} is unknown; format 1 has kinds 1 to 10, and 11 and 12 from protocol version 4; format 2 \
         has kinds 2 to 20"
    )]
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
    let sender = Address(VerificationKeyBytes::from(key).into());
    let mut buffer = header(SIGNATURE_DOMAIN, [VERSION, kind], sender, terms)?;
    body(&mut buffer)?;

    let signature = key.sign(&buffer);
    buffer.extend_from_slice(&signature.to_bytes());
    Ok(Bytes::from(buffer).slice(SIGNATURE_DOMAIN.len()..))
}

/// Returns the start of the message to sign: the domain, and the transaction up to its expiry height.
pub(crate) fn header(domain: &[u8], first: [u8; 2], sender: Address, terms: &Terms) -> Result<Vec<u8>, DecodeError> {
    if terms.expiry_height == 0 {
        return Err(DecodeError::ZeroExpiryHeight);
    }

    let mut buffer = Vec::with_capacity(domain.len() + TYPICAL_BYTES);
    buffer.extend_from_slice(domain);
    buffer.extend_from_slice(&first);
    buffer.extend_from_slice(terms.chain.as_bytes());
    buffer.extend_from_slice(&sender.0);
    buffer.extend_from_slice(&terms.nonce.to_be_bytes());
    buffer.extend_from_slice(&terms.fee.to_be_bytes());
    buffer.extend_from_slice(&terms.expiry_height.to_be_bytes());
    Ok(buffer)
}

/// The fields between the expiry height and the signatures.
pub(crate) struct Body<'a> {
    pub(crate) action: AnyAction<'a>,
    pub(crate) capacity: Option<Capacity>,
    pub(crate) envelope: Option<Envelope>,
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
    /// The capacity that a [`Ballot::UpdatePolicy`] also votes for, from protocol version 6. Show it with the action.
    pub capacity: Option<Capacity>,
    /// The genesis hash and the signers, in format 2.
    pub envelope: Option<Envelope>,
    /// The first signature, unchecked. Format 1 has no other.
    pub signature: [u8; SIGNATURE_BYTES],
    signed: &'a [u8],
    signatures: &'a [u8],
}

impl<'a> Transaction<'a> {
    /// Decodes one transaction of the kinds that [`Action`] has. Use [`AnyTransaction::decode_any`] for all kinds.
    pub fn decode(bytes: &'a [u8]) -> Result<Self, DecodeError> {
        let Transaction { sender, terms, action, capacity, envelope, signature, signed, signatures } =
            AnyTransaction::decode_for(bytes, Protocol::V3)?;
        let action = match action {
            AnyAction::Transfer { recipient, amount, memo } => Action::Transfer { recipient, amount, memo },
            AnyAction::Operation(operation) => Action::Operation(operation),
            later => return Err(DecodeError::UnknownKind(later.kind()?)),
        };
        Ok(Self { sender, terms, action, capacity, envelope, signature, signed, signatures })
    }
}

impl<'a> AnyTransaction<'a> {
    /// Decodes one transaction of any kind that this build knows.
    pub fn decode_any(bytes: &'a [u8]) -> Result<Self, DecodeError> {
        Self::decode_for(bytes, Protocol::LATEST)
    }

    /// Decodes one transaction that fills `bytes` exactly and that this protocol version allows. Never panics.
    pub fn decode_for(bytes: &'a [u8], protocol: Protocol) -> Result<Self, DecodeError> {
        Self::decode_detailed(bytes, protocol).map_err(|invalid| invalid.error)
    }

    /// Like [`Self::decode_for`], with an error that names the broken rule and the action.
    pub fn decode_detailed(bytes: &'a [u8], protocol: Protocol) -> Result<Self, InvalidTransaction> {
        let is_format_2 = bytes.first() == Some(&format2::VERSION)
            && (protocol.rules().has_format_2() || planted(Bug::Format2BeforeEpoch));
        let bytes_max = if is_format_2 { FORMAT_2_MAX_BYTES } else { TRANSACTION_MAX_BYTES };
        if bytes.len() > bytes_max {
            return Err(DecodeError::TooLarge(bytes.len()).into());
        }

        let mut rest = bytes;
        let [version] = take(&mut rest)?;
        if version != VERSION && !is_format_2 {
            return Err(DecodeError::UnknownVersion(version).into());
        }
        let [kind_or_signers] = take(&mut rest)?;
        let chain = take(&mut rest)?;
        let sender = Address(take(&mut rest)?);
        let nonce = u64::from_be_bytes(take(&mut rest)?);
        let fee = u64::from_be_bytes(take(&mut rest)?);
        let expiry_height = u64::from_be_bytes(take(&mut rest)?);

        let Body { action, capacity, envelope } = if is_format_2 {
            format2::read(sender, kind_or_signers, protocol, &mut rest)?
        } else {
            let (action, capacity) = AnyAction::read(kind_or_signers, protocol, &mut rest)?;
            Body { action, capacity, envelope: None }
        };

        let (signed, signatures) = bytes.split_at(bytes.len() - rest.len());
        let signature = take(&mut rest)?;
        let signers = if is_format_2 { kind_or_signers } else { 1 };
        for _ in 1..signers {
            take::<SIGNATURE_BYTES>(&mut rest)?;
        }
        if !rest.is_empty() {
            return Err(DecodeError::TrailingBytes.into());
        }

        let chain = ChainId::from_padded(chain).ok_or(DecodeError::MalformedChainId)?;
        if expiry_height == 0 {
            return Err(DecodeError::ZeroExpiryHeight.into());
        }
        let terms = Terms { chain, nonce, fee, expiry_height };
        Ok(Self { sender, terms, action, capacity, envelope, signature, signed, signatures })
    }
}

impl<'a, A: Debit> Transaction<'a, A> {
    /// Returns the amount debited immediately from the sender's balance, in base units; `None` on overflow.
    pub fn cost(&self) -> Option<u64> {
        self.cost_with(self.terms.fee)
    }

    /// Like [`Self::cost`], if the transaction pays this fee instead of the one that it has signed.
    pub fn cost_with(&self, fee: u64) -> Option<u64> {
        fee.checked_add(self.action.debit())
    }

    /// The message the signature is over, in two parts.
    pub fn signed_message(&self) -> [&'a [u8]; 2] {
        let domain = if self.envelope.is_some() { format2::SIGNATURE_DOMAIN } else { SIGNATURE_DOMAIN };
        [domain, self.signed]
    }

    /// The keys that sign. In format 1, that is the sender's address.
    pub fn signers(&self) -> &[Address] {
        self.envelope.as_ref().map_or(std::slice::from_ref(&self.sender), |envelope| &envelope.signers)
    }

    /// The tag that the transaction appends.
    pub fn tag(&self) -> Option<TagLink> {
        self.envelope.as_ref()?.tag
    }

    /// Each signer with its signature, unchecked.
    pub fn signatures(&self) -> impl Iterator<Item = (Address, [u8; SIGNATURE_BYTES])> {
        self.signers().iter().copied().zip(self.signatures.as_chunks().0.iter().copied())
    }

    /// True if every signature is valid. Only the ledger knows whether the signers may act for the parties.
    pub fn has_valid_signatures(&self) -> bool {
        let message = self.signed_message().concat();
        self.signatures().all(|(key, signature)| verify(key.0, Signature(signature), &message))
    }
}

pub(crate) fn write_memo(memo: &[u8], buffer: &mut Vec<u8>) -> Result<(), DecodeError> {
    if memo.len() > MEMO_MAX_BYTES {
        return Err(DecodeError::MemoTooLong(memo.len()));
    }
    buffer.extend_from_slice(&(memo.len() as u16).to_be_bytes());
    buffer.extend_from_slice(memo);
    Ok(())
}

pub(crate) fn read_memo<'a>(rest: &mut &'a [u8]) -> Result<&'a [u8], DecodeError> {
    let length = usize::from(u16::from_be_bytes(take(rest)?));
    if length > MEMO_MAX_BYTES {
        return Err(DecodeError::MemoTooLong(length));
    }
    rest.split_off(..length).ok_or(DecodeError::Truncated)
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
