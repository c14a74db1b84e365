//! A node authorization: an owner's statement that the node with a consensus key may connect to a chain's validators.
//! It is never sent to the ledger. Integers are big-endian.
//!
//! ```text
//! signed by the key that is the owner's address:
//!        "bizra/v1/node-authorization\0" | genesis hash 32 | consensus key 32 | expiry 8
//! signed by any other key, which may belong to several accounts:
//!        "bizra/v2/node-authorization\0" | genesis hash 32 | consensus key 32 | expiry 8 | owner 32
//! short: owner 32 | expiry 8 | signature 64                        if the address is the only signer
//! long:  owner 32 | expiry 8 | 1 to 8 of (key 32 | signature 64)   otherwise, in ascending order
//! ```

use std::collections::BTreeMap;
use std::fmt;

use bizra_proto::ceremony::decode_hex;
use bizra_simplex::types::{Digest, Signature};
use ed25519_zebra::{SigningKey, VerificationKeyBytes};

use super::identifier::Address;
use super::keys::KEYS_MAX;
use super::operation::verify;

const DOMAIN: &[u8] = b"bizra/v1/node-authorization\0";
const DOMAIN_WITH_OWNER: &[u8] = b"bizra/v2/node-authorization\0";

/// Size of a key and its signature in the long encoding.
const SIGNED_KEY_BYTES: usize = 32 + 64;

/// Signatures for an owner over a chain, a consensus key and an expiry time. Its text form is hex.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeAuthorization {
    /// The account for which it claims to be signed. Check [`Self::signers`] against that account's keys.
    pub owner: Address,
    /// The end of its validity, in seconds since 1970.
    pub expiry_seconds: u64,
    /// Each key's signature over [`Self::message`].
    pub signatures: BTreeMap<Address, Signature>,
}

impl NodeAuthorization {
    /// The default validity: 30 days.
    pub const LIFETIME_SECONDS: u64 = 30 * 86_400;

    /// Creates an authorization without signatures.
    pub fn unsigned(owner: Address, expiry_seconds: u64) -> Self {
        Self { owner, expiry_seconds, signatures: BTreeMap::new() }
    }

    /// The bytes that `signer` signs for the node with the consensus key `key`.
    pub fn message(&self, signer: Address, genesis_hash: Digest, key: &[u8; 32]) -> Vec<u8> {
        let expiry = self.expiry_seconds.to_be_bytes();
        if signer == self.owner {
            [DOMAIN, &genesis_hash.0, key, &expiry].concat()
        } else {
            [DOMAIN_WITH_OWNER, &genesis_hash.0, key, &expiry, &self.owner.0].concat()
        }
    }

    /// Authorizes a node for an owner whose address is its key.
    pub fn sign(owner: &SigningKey, genesis_hash: Digest, key: &[u8; 32], expiry_seconds: u64) -> Self {
        let address = Address(VerificationKeyBytes::from(owner).into());
        Self::unsigned(address, expiry_seconds).signed_by(owner, genesis_hash, key)
    }

    /// Adds the signature of one of the owner's keys.
    #[must_use]
    pub fn signed_by(mut self, secret: &SigningKey, genesis_hash: Digest, key: &[u8; 32]) -> Self {
        let signer = Address(VerificationKeyBytes::from(secret).into());
        let signature = secret.sign(&self.message(signer, genesis_hash, key));
        self.signatures.insert(signer, Signature(signature.to_bytes()));
        self
    }

    /// The keys that have signed, in ascending order.
    pub fn signers(&self) -> Vec<Address> {
        self.signatures.keys().copied().collect()
    }

    /// True if it has the short encoding, the only one that releases without protocol version 5 can read.
    pub fn is_short(&self) -> bool {
        self.signatures.keys().eq([&self.owner])
    }

    /// True if all signatures are valid for this chain and key. Checks neither the expiry nor whose keys have signed.
    pub fn covers(&self, genesis_hash: Digest, key: &[u8; 32]) -> bool {
        self.signatures
            .iter()
            .all(|(signer, signature)| verify(signer.0, *signature, &self.message(*signer, genesis_hash, key)))
    }

    /// The encoding.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = [&self.owner.0[..], &self.expiry_seconds.to_be_bytes()].concat();
        for (signer, signature) in &self.signatures {
            if !self.is_short() {
                bytes.extend(signer.0);
            }
            bytes.extend(signature.0);
        }
        bytes
    }

    /// Reads the encoding.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let (owner, rest) = bytes.split_first_chunk()?;
        let (expiry, rest) = rest.split_first_chunk()?;
        let mut read = Self::unsigned(Address(*owner), u64::from_be_bytes(*expiry));

        // The short encoding has only a signature here, which is shorter than one pair of the long encoding.
        if let Ok(signature) = rest.try_into() {
            read.signatures.insert(read.owner, Signature(signature));
        }
        let (pairs, _) = rest.as_chunks::<SIGNED_KEY_BYTES>();
        for pair in pairs.iter().take(KEYS_MAX) {
            read.signatures.insert(Address(*pair.first_chunk()?), Signature(*pair.last_chunk()?));
        }

        // The comparison rejects surplus bytes, and keys that are repeated or out of order.
        (!read.signatures.is_empty() && read.encode() == bytes).then_some(read)
    }

    /// Reads the text form, ignoring surrounding whitespace.
    pub fn parse(text: &str) -> Option<Self> {
        let bytes: Vec<u8> = text.trim().as_bytes().chunks(2).map(hex_byte).collect::<Option<_>>()?;
        Self::decode(&bytes)
    }
}

fn hex_byte(digits: &[u8]) -> Option<u8> {
    let [byte] = decode_hex(std::str::from_utf8(digits).ok()?)?;
    Some(byte)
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
        assert_eq!(NodeAuthorization::parse(&format!("{signed}\r\n")), Some(signed.clone()));
        assert!(signed.covers(chain, &key));
        assert!(!signed.covers(Digest([9; 32]), &key) && !signed.covers(chain, &[9; 32]));
        assert!(!NodeAuthorization { expiry_seconds: 78, ..signed }.covers(chain, &key));
    }

    #[test]
    fn the_short_form_never_changes() {
        let (owner, expiry) = (SigningKey::from([3; 32]), 77_u64.to_be_bytes());
        let signature = owner.sign(&[&b"bizra/v1/node-authorization\0"[..], &[1; 32], &[2; 32], &expiry].concat());
        let bytes = [VerificationKeyBytes::from(&owner).as_ref(), &expiry, &signature.to_bytes()].concat();
        assert_eq!(NodeAuthorization::sign(&owner, Digest([1; 32]), &[2; 32], 77).encode(), bytes);
    }

    #[test]
    fn one_to_eight_distinct_keys_sign_for_one_owner() {
        let (chain, key) = (Digest([1; 32]), [2; 32]);
        let mut signed = NodeAuthorization::unsigned(Address([4; 32]), 77);
        assert_eq!(NodeAuthorization::decode(&signed.encode()), None);
        for count in 1..=9 {
            signed = signed.signed_by(&SigningKey::from([count; 32]), chain, &key);
            assert_eq!(NodeAuthorization::parse(&signed.to_string()).as_ref(), (count <= 8).then_some(&signed));
            let bytes = signed.encode();
            assert_eq!(NodeAuthorization::decode(&[&bytes, &bytes[bytes.len() - 96..]].concat()), None);
        }
        assert!(signed.covers(chain, &key));
        assert!(!NodeAuthorization { owner: Address([5; 32]), ..signed }.covers(chain, &key));
    }
}
