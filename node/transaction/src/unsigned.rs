//! A transaction before it is signed, for signers that keep their key elsewhere, such as an HSM.

use bizra_proto::capacity::Capacity;
use bizra_simplex::Protocol;
use bizra_simplex::types::Signature;
use bytes::Bytes;
use ed25519_zebra::{SigningKey, VerificationKeyBytes};

use super::action::AnyAction;
use super::ballot::{Ballot, write_capacity};
use super::codec::{AnyTransaction, DecodeError, SIGNATURE_BYTES, SIGNATURE_DOMAIN, Terms, VERSION, header};
use super::format2::{self, Envelope};
use super::identifier::Address;
use super::invalid::{InvalidTransaction, require};
use super::operation::verify;
use super::tag::TagLink;

const _: () = assert!(SIGNATURE_DOMAIN.len() == format2::SIGNATURE_DOMAIN.len());

/// A valid transaction without its signatures.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnsignedTransaction {
    signers: Vec<Address>,
    /// The message to sign, followed by signatures of zeros, so that the decoder can read it.
    padded: Vec<u8>,
}

/// The signature of this signer is missing, or is not over the transaction's message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the signature is not that of {} over this transaction; sign the exact message with that key, using plain \
     Ed25519 without a prehash", .0.to_bech32m()
)]
pub struct WrongSignature(pub Address);

impl UnsignedTransaction {
    /// Encodes an action of `sender` under these terms, in format 1.
    pub fn new(sender: Address, terms: &Terms, action: &AnyAction<'_>) -> Result<Self, DecodeError> {
        let mut padded = header(SIGNATURE_DOMAIN, [VERSION, action.kind()?], sender, terms)?;
        action.write(&mut padded)?;
        padded.extend_from_slice(&[0; SIGNATURE_BYTES]);
        Ok(Self { signers: vec![sender], padded })
    }

    /// Encodes an action in format 2. A transfer is encoded as one payment of the coin.
    pub fn format_2(
        sender: Address,
        terms: &Terms,
        envelope: &Envelope,
        action: &AnyAction<'_>,
    ) -> Result<Self, InvalidTransaction> {
        Self::encode_format_2(sender, terms, envelope, action, None)
    }

    /// Makes a [`Ballot::UpdatePolicy`] also vote for a capacity, which needs protocol version 6. Fails for any other
    /// action. `None` leaves every transaction unchanged.
    pub fn with_capacity(self, capacity: Option<Capacity>) -> Result<Self, InvalidTransaction> {
        if capacity.is_none() {
            return Ok(self);
        }
        let AnyTransaction { sender, terms, action, envelope, .. } = self.decode()?;
        let is_policy_vote = matches!(action, AnyAction::Ballot(Ballot::UpdatePolicy(_)));
        require(is_policy_vote, "only a policy vote can include a capacity")?;

        if let Some(envelope) = envelope {
            return Self::encode_format_2(sender, &terms, &envelope, &action, capacity);
        }

        let mut message = Self::new(sender, &terms, &action)?.message().to_vec();
        write_capacity(capacity, &mut message);
        Self::checked(message, 1)
    }

    /// Makes a transaction in format 2 append a tag, which needs protocol version 8.
    pub fn with_tag(self, link: TagLink) -> Result<Self, InvalidTransaction> {
        let AnyTransaction { sender, terms, action, capacity, envelope, .. } = self.decode()?;
        let envelope = envelope.ok_or(InvalidTransaction::breaks("a tag needs format 2"))?;
        Self::encode_format_2(sender, &terms, &Envelope { tag: Some(link), ..envelope }, &action, capacity)
    }

    fn encode_format_2(
        sender: Address,
        terms: &Terms,
        envelope: &Envelope,
        action: &AnyAction<'_>,
        capacity: Option<Capacity>,
    ) -> Result<Self, InvalidTransaction> {
        let signers = envelope.signers.len() as u8;
        let mut message = header(format2::SIGNATURE_DOMAIN, [format2::VERSION, signers], sender, terms)?;
        format2::write(sender, envelope, action, capacity, &mut message)?;
        Self::checked(message, signers)
    }

    /// Reads the result of [`Self::message`]. Returns `Ok(None)` if the bytes do not begin like such a message.
    pub fn from_message(message: &[u8]) -> Result<Option<Self>, InvalidTransaction> {
        let signers = match message.split_at_checked(SIGNATURE_DOMAIN.len()) {
            Some((SIGNATURE_DOMAIN, [VERSION, ..])) => 1,
            Some((format2::SIGNATURE_DOMAIN, [format2::VERSION, signers, ..])) => *signers,
            _ => return Ok(None),
        };
        Self::checked(message.to_vec(), signers).map(Some)
    }

    fn checked(mut padded: Vec<u8>, signers: u8) -> Result<Self, InvalidTransaction> {
        padded.resize(padded.len() + usize::from(signers) * SIGNATURE_BYTES, 0);
        let decoded = AnyTransaction::decode_detailed(&padded[SIGNATURE_DOMAIN.len()..], Protocol::LATEST)?;
        Ok(Self { signers: decoded.signers().to_vec(), padded })
    }

    /// The keys that must sign, in the order of their signatures.
    pub fn signers(&self) -> &[Address] {
        &self.signers
    }

    /// The bytes that each signer must sign with Ed25519.
    pub fn message(&self) -> &[u8] {
        &self.padded[..self.padded.len() - self.signers.len() * SIGNATURE_BYTES]
    }

    /// Decodes the fields. The signatures are all zeros.
    pub fn decode(&self) -> Result<AnyTransaction<'_>, DecodeError> {
        AnyTransaction::decode_any(&self.padded[SIGNATURE_DOMAIN.len()..])
    }

    /// Checks the only signer's signature, and returns the signed transaction.
    pub fn attach(&self, signature: [u8; SIGNATURE_BYTES]) -> Result<Bytes, WrongSignature> {
        self.attach_all(&[signature])
    }

    /// Finds a valid signature for each signer, in any order, and returns the signed transaction.
    pub fn attach_all(&self, signatures: &[[u8; SIGNATURE_BYTES]]) -> Result<Bytes, WrongSignature> {
        self.assemble(|signer| signatures.iter().copied().find(|one| verify(signer.0, Signature(*one), self.message())))
    }

    /// Signs with the only signer's key.
    pub fn sign(&self, key: &SigningKey) -> Result<Bytes, WrongSignature> {
        self.sign_all(&[key])
    }

    /// Signs with the key of each signer. The keys may be in any order.
    pub fn sign_all(&self, keys: &[&SigningKey]) -> Result<Bytes, WrongSignature> {
        self.assemble(|signer| {
            let key = keys.iter().find(|key| VerificationKeyBytes::from(**key).as_ref() == signer.0)?;
            Some(key.sign(self.message()).to_bytes())
        })
    }

    /// Returns the transaction with the signature that `signature_of` gives for each signer, without checking it.
    pub fn assemble(
        &self,
        mut signature_of: impl FnMut(Address) -> Option<[u8; SIGNATURE_BYTES]>,
    ) -> Result<Bytes, WrongSignature> {
        let mut bytes = Vec::with_capacity(self.padded.len() - SIGNATURE_DOMAIN.len());
        bytes.extend_from_slice(&self.message()[SIGNATURE_DOMAIN.len()..]);
        for signer in &self.signers {
            bytes.extend(signature_of(*signer).ok_or(WrongSignature(*signer))?);
        }
        Ok(bytes.into())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn every_kind_is_signed_externally_to_the_same_bytes() {
        for line in include_str!("golden/transactions.txt").lines() {
            let bytes = hex::decode(line).unwrap();
            let AnyTransaction { sender, terms, action, .. } = AnyTransaction::decode_any(&bytes).unwrap();
            let prepared = UnsignedTransaction::new(sender, &terms, &action).unwrap();
            let read = UnsignedTransaction::from_message(prepared.message()).unwrap().unwrap();
            assert_eq!(read.decode().unwrap().action, action);
            assert_eq!(read.sign(&SigningKey::from([1; 32])).unwrap(), bytes);
            assert_eq!(read.sign(&SigningKey::from([2; 32])), Err(WrongSignature(sender)));
            assert_eq!(UnsignedTransaction::from_message(&bytes), Ok(None));
        }
    }
}
