//! The keys that may sign for an account.

use bizra_simplex::planted::{Bug, planted};

use super::codec::take;
use super::identifier::Address;
use super::invalid::{InvalidTransaction, require};

/// The most keys that an account can have.
pub const KEYS_MAX: usize = 8;

/// The only signature scheme so far.
const ED25519: u8 = 1;

/// Size of a key with its scheme.
pub(crate) const KEY_BYTES: usize = 33;

/// An account's public keys, and how many of them must sign.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyList {
    threshold: u8,
    keys: Vec<Address>,
}

impl KeyList {
    /// Requires `threshold` of 1 to 8 distinct keys, given in any order.
    pub fn new(threshold: u8, mut keys: Vec<Address>) -> Result<Self, InvalidTransaction> {
        require((1..=KEYS_MAX).contains(&keys.len()), "an account must have 1 to 8 keys")?;
        require((1..=keys.len()).contains(&threshold.into()), "the threshold must be from 1 to the number of keys")?;
        keys.sort_unstable();
        check_keys(&keys)?;
        Ok(Self { threshold, keys })
    }

    /// The keys of an account that has never set any: its address is its only key.
    pub fn initial(account: Address) -> Self {
        Self { threshold: 1, keys: vec![account] }
    }

    /// How many of the keys must sign.
    pub fn threshold(&self) -> u8 {
        self.threshold
    }

    /// The keys, in ascending order.
    pub fn keys(&self) -> &[Address] {
        &self.keys
    }

    /// True if enough of the keys are among `signers`. A repeated signer counts once.
    pub fn accepts(&self, signers: &[Address]) -> bool {
        let signed = self.keys.iter().filter(|key| signers.contains(key)).count();
        let counted = if planted(Bug::SignerCountedTwice) { 2 * signed } else { signed };
        counted >= usize::from(self.threshold)
    }

    /// The encoding, in transactions and in the ledger's state.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = vec![self.threshold, self.keys.len() as u8];
        write_keys(&self.keys, &mut bytes);
        bytes
    }

    /// Reads an encoding that fills `bytes` exactly.
    pub fn decode(mut bytes: &[u8]) -> Option<Self> {
        Self::read(&mut bytes).ok().filter(|_| bytes.is_empty())
    }

    pub(crate) fn read(rest: &mut &[u8]) -> Result<Self, InvalidTransaction> {
        let [threshold, count] = take(rest)?;
        Self::new(threshold, read_keys(count, rest)?)
    }
}

fn check_keys(keys: &[Address]) -> Result<(), InvalidTransaction> {
    require(keys.is_sorted_by(|one, next| one < next), "keys must be distinct and in ascending order")?;
    require(
        !keys.iter().any(Address::is_small_order),
        "a key must not be of small order, because anybody can sign for it",
    )
}

pub(crate) fn write_keys(keys: &[Address], buffer: &mut Vec<u8>) {
    for key in keys {
        buffer.push(ED25519);
        buffer.extend_from_slice(&key.0);
    }
}

pub(crate) fn read_keys(count: u8, rest: &mut &[u8]) -> Result<Vec<Address>, InvalidTransaction> {
    let mut keys = Vec::with_capacity(count.into());
    for _ in 0..count {
        let [scheme, key @ ..] = take::<KEY_BYTES>(rest)?;
        require(scheme == ED25519, "the signature scheme of every key must be 1 (Ed25519)")?;
        keys.push(Address(key));
    }
    check_keys(&keys)?;
    Ok(keys)
}
