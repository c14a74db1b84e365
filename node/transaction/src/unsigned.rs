//! A transaction before it is signed, for signers that keep their key elsewhere, such as an HSM.

use bizra_simplex::types::Signature;
use bytes::Bytes;
use ed25519_zebra::SigningKey;

use super::codec::{AnyAction, AnyTransaction, DecodeError, SIGNATURE_BYTES, SIGNATURE_DOMAIN, Terms, message};
use super::identifier::Address;
use super::operation::verify;

/// A valid transaction without its signature.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnsignedTransaction {
    sender: Address,
    /// The message to sign, followed by a signature of zeros, so that the decoder can read it.
    padded: Vec<u8>,
}

/// A signature that the transaction's sender did not make over its message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the signature is not that of {} over this transaction; sign the exact message with that key, using plain \
     Ed25519 without a prehash", .0.to_bech32m()
)]
pub struct WrongSignature(pub Address);

impl UnsignedTransaction {
    /// Encodes an action of `sender` under these terms.
    pub fn new(sender: Address, terms: &Terms, action: &AnyAction<'_>) -> Result<Self, DecodeError> {
        let mut padded = message(sender, terms, action.kind(), |buffer| action.write(buffer))?;
        padded.extend_from_slice(&[0; SIGNATURE_BYTES]);
        Ok(Self { sender, padded })
    }

    /// Reads the result of [`Self::message`]. Returns `Ok(None)` if the bytes do not begin like such a message.
    pub fn from_message(message: &[u8]) -> Result<Option<Self>, DecodeError> {
        if !message.starts_with(SIGNATURE_DOMAIN) {
            return Ok(None);
        }
        let padded = [message, &[0; SIGNATURE_BYTES]].concat();
        let sender = AnyTransaction::decode_any(&padded[SIGNATURE_DOMAIN.len()..])?.sender;
        Ok(Some(Self { sender, padded }))
    }

    /// The bytes that the sender must sign with Ed25519.
    pub fn message(&self) -> &[u8] {
        &self.padded[..self.padded.len() - SIGNATURE_BYTES]
    }

    /// Decodes the fields. The signature is all zeros.
    pub fn decode(&self) -> Result<AnyTransaction<'_>, DecodeError> {
        AnyTransaction::decode_any(&self.padded[SIGNATURE_DOMAIN.len()..])
    }

    /// Checks the signature, and returns the signed transaction.
    pub fn attach(&self, signature: [u8; SIGNATURE_BYTES]) -> Result<Bytes, WrongSignature> {
        if !verify(self.sender.0, Signature(signature), self.message()) {
            return Err(WrongSignature(self.sender));
        }
        Ok([&self.message()[SIGNATURE_DOMAIN.len()..], &signature].concat().into())
    }

    /// Signs with the sender's key.
    pub fn sign(&self, key: &SigningKey) -> Result<Bytes, WrongSignature> {
        self.attach(key.sign(self.message()).to_bytes())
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
