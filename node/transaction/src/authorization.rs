//! A node authorization: an owner's statement that the node with a consensus key may connect to a chain's validators.
//! It is never sent to the ledger. Integers are big-endian.
//!
//! ```text
//! signed:  "bizra/v1/node-authorization\0" | genesis hash 32 | consensus key 32 | expiry 8
//! encoded: owner 32 | expiry 8 | signature 64
//! ```

use std::fmt;

use bizra_proto::ceremony::decode_hex;
use bizra_simplex::types::{Digest, Signature};
use ed25519_zebra::{SigningKey, VerificationKeyBytes};

use super::identifier::Address;
use super::operation::verify;

const DOMAIN: &[u8] = b"bizra/v1/node-authorization\0";

/// An owner's signature over a chain, a consensus key and an expiry time. Its text form is hex.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeAuthorization {
    /// The account that signed it.
    pub owner: Address,
    /// The end of its validity, in seconds since 1970.
    pub expiry_seconds: u64,
    /// The owner's signature over [`Self::message`].
    pub signature: Signature,
}

impl NodeAuthorization {
    /// Size of the encoding.
    pub const BYTES: usize = 32 + 8 + 64;
    /// The default validity: 30 days.
    pub const LIFETIME_SECONDS: u64 = 30 * 86_400;

    /// The bytes that the owner signs.
    pub fn message(genesis_hash: Digest, key: &[u8; 32], expiry_seconds: u64) -> Vec<u8> {
        [DOMAIN, &genesis_hash.0, key, &expiry_seconds.to_be_bytes()].concat()
    }

    /// Authorizes the node with the consensus key `key`.
    pub fn sign(owner: &SigningKey, genesis_hash: Digest, key: &[u8; 32], expiry_seconds: u64) -> Self {
        let signature = Signature(owner.sign(&Self::message(genesis_hash, key, expiry_seconds)).to_bytes());
        Self { owner: Address(VerificationKeyBytes::from(owner).into()), expiry_seconds, signature }
    }

    /// True if the owner signed it for this chain and key. Does not check the expiry.
    pub fn covers(&self, genesis_hash: Digest, key: &[u8; 32]) -> bool {
        verify(self.owner.0, self.signature, &Self::message(genesis_hash, key, self.expiry_seconds))
    }

    /// The encoding.
    pub fn encode(&self) -> Vec<u8> {
        [&self.owner.0[..], &self.expiry_seconds.to_be_bytes(), &self.signature.0].concat()
    }

    /// Reads the encoding.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let (owner, rest) = bytes.split_first_chunk()?;
        let (expiry, signature) = rest.split_first_chunk()?;
        let signature = Signature(signature.try_into().ok()?);
        Some(Self { owner: Address(*owner), expiry_seconds: u64::from_be_bytes(*expiry), signature })
    }

    /// Reads the text form, ignoring surrounding whitespace.
    pub fn parse(text: &str) -> Option<Self> {
        Self::decode(&decode_hex::<{ Self::BYTES }>(text.trim())?)
    }
}

impl fmt::Display for NodeAuthorization {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.encode().iter().try_for_each(|byte| write!(formatter, "{byte:02x}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_authorization_covers_one_chain_key_and_expiry() {
        let (chain, key) = (Digest([1; 32]), [2; 32]);
        let signed = NodeAuthorization::sign(&SigningKey::from([3; 32]), chain, &key, 77);
        assert_eq!(NodeAuthorization::parse(&format!("{signed}\r\n")), Some(signed));
        assert!(signed.covers(chain, &key));
        assert!(!signed.covers(Digest([9; 32]), &key) && !signed.covers(chain, &[9; 32]));
        assert!(!NodeAuthorization { expiry_seconds: 78, ..signed }.covers(chain, &key));
    }
}
