//! Fixed-size identifiers of chains, accounts, transactions and traces.

use std::fmt;
use std::sync::LazyLock;

use bizra_proto::ceremony::{self, CHAIN_ID_MAX_BYTES};
use curve25519_dalek::constants::EIGHT_TORSION;
use ring::digest::{Context, SHA256};

const TRANSACTION_ID_DOMAIN: &[u8] = b"bizra/v1/transaction-id\0";

/// The only chain on which transaction signatures are not verified. It exists to measure the cost of signatures. Every
/// transaction contains its chain ID, so this chain's transactions are invalid on any other. A node of this chain
/// starts only if it is unreachable from other machines.
pub const OPAQUE_CHAIN: &str = "devnet-opaque";

macro_rules! lower_hex {
    ($name:ident) => {
        impl std::fmt::Display for $name {
            fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                self.0.iter().try_for_each(|byte| write!(formatter, "{byte:02x}"))
            }
        }

        impl std::fmt::Debug for $name {
            fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                std::fmt::Display::fmt(self, formatter)
            }
        }
    };
}
pub(crate) use lower_hex;

/// A chain's name, zero-padded to its width in a transaction.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct ChainId([u8; CHAIN_ID_MAX_BYTES]);

impl ChainId {
    /// The chain named `text`; `None` unless it is 1 to 32 of `a-z`, `0-9` and `-`.
    pub fn new(text: &str) -> Option<Self> {
        let mut padded = [0; CHAIN_ID_MAX_BYTES];
        padded.get_mut(..text.len())?.copy_from_slice(text.as_bytes());
        ceremony::is_chain_id(text).then_some(Self(padded))
    }

    /// Reads the padded form; `None` unless it is exactly what [`Self::as_bytes`] gives for some name.
    pub fn from_padded(padded: [u8; CHAIN_ID_MAX_BYTES]) -> Option<Self> {
        let length = padded.iter().position(|&byte| byte == 0).unwrap_or(padded.len());
        let (name, padding) = padded.split_at(length);
        let name = std::str::from_utf8(name).ok()?;
        let is_valid = ceremony::is_chain_id(name) && padding.iter().all(|&byte| byte == 0);
        is_valid.then_some(Self(padded))
    }

    /// True on every chain except [`OPAQUE_CHAIN`]: a transaction is valid only with its sender's signature.
    pub fn is_signed(&self) -> bool {
        Self::new(OPAQUE_CHAIN) != Some(*self)
    }

    /// The padded form.
    pub fn as_bytes(&self) -> &[u8; CHAIN_ID_MAX_BYTES] {
        &self.0
    }
}

impl fmt::Display for ChainId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().take_while(|&&byte| byte != 0).try_for_each(|&byte| write!(formatter, "{}", char::from(byte)))
    }
}

impl fmt::Debug for ChainId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, formatter)
    }
}

/// An Ed25519 public key, or the account whose first key it is.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Address(pub [u8; 32]);
lower_hex!(Address);

impl Address {
    /// True if the address encodes a curve point of small order, as 64 zeros do. Under ZIP-215, anybody can make a valid
    /// signature for such an address.
    pub fn is_small_order(&self) -> bool {
        /// The y coordinates of the eight points, and the non-canonical encodings of 0 and 1, which are p and p + 1.
        static COORDINATES: LazyLock<Vec<[u8; 32]>> = LazyLock::new(|| {
            let above_p = [0xed, 0xee].map(|low| std::array::from_fn(|index| if index == 0 { low } else { 0xff }));
            EIGHT_TORSION.iter().map(|point| point.compress().0).chain(above_p).map(without_sign).collect()
        });
        COORDINATES.contains(&without_sign(self.0))
    }
}

/// Clears the bit of an encoded point that holds the sign of x.
fn without_sign(mut point: [u8; 32]) -> [u8; 32] {
    point[31] &= 0x7f;
    point
}

/// Identifies a signed transaction: the domain-separated SHA-256 of its bytes. In format 2 it excludes the
/// signatures, because a co-signer could otherwise change it by signing again.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TransactionId(pub [u8; 32]);
lower_hex!(TransactionId);

impl TransactionId {
    /// The id of an encoded transaction.
    pub fn of(encoded: &[u8]) -> Self {
        let mut hash = Context::new(&SHA256);
        hash.update(TRANSACTION_ID_DOMAIN);
        hash.update(crate::format2::without_signatures(encoded).unwrap_or(encoded));
        let mut id = [0; 32];
        id.copy_from_slice(hash.finish().as_ref());
        Self(id)
    }
}

/// W3C trace id under which a transaction was submitted; all zeros when the client sent none. It travels inside the
/// batch, so that every node knows the same correlation id (H3).
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct TraceId(pub [u8; 16]);
lower_hex!(TraceId);

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn every_encoding_of_a_point_of_small_order_is_recognized() {
        use curve25519_dalek::edwards::CompressedEdwardsY;
        // All coordinates near 0 and near p, and those of the eight points, with both signs.
        let near = (0..=u8::MAX).flat_map(|low| [0, 0xff].map(|rest| std::array::from_fn(|at| [low, rest][at.min(1)])));
        let coordinates = near.chain(EIGHT_TORSION.map(|point| point.compress().0)).map(without_sign);
        let mut small = std::collections::BTreeSet::new();
        for (mut bytes, sign) in coordinates.flat_map(|bytes| [(bytes, 0), (bytes, 0x80)]) {
            bytes[31] |= sign;
            let expected = CompressedEdwardsY(bytes).decompress().is_some_and(|point| point.is_small_order());
            assert_eq!(Address(bytes).is_small_order(), expected, "{}", Address(bytes));
            small.extend(expected.then_some(bytes));
        }
        assert_eq!(small.len(), 14, "ZIP-215 lists 14 encodings");
    }

    #[test]
    fn a_chain_id_survives_padding_and_has_one_form_only() {
        let chain = ChainId::new("demo-1").unwrap();
        assert_eq!(ChainId::from_padded(*chain.as_bytes()), Some(chain));
        assert_eq!(chain.to_string(), "demo-1");
        let mut hidden = *chain.as_bytes();
        hidden[31] = b'x';
        assert_eq!(ChainId::from_padded(hidden), None);
        assert_eq!(ChainId::from_padded([0; 32]), None);
        assert_eq!(ChainId::new("Demo"), None);
        assert_eq!(ChainId::new(&"a".repeat(33)), None);
        assert!(ChainId::new(&"a".repeat(32)).is_some());
    }
}
