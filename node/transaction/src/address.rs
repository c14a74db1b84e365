//! The text forms of an [`Address`]: Bech32m (BIP 350), whose checksum detects typos, and hex.

use std::str::FromStr;

use bech32::primitives::decode::CheckedHrpstring;
use bech32::{Bech32m, ByteIterExt as _, Fe32IterExt as _, Hrp};
use bizra_proto::ceremony::decode_hex;
use curve25519_dalek::edwards::CompressedEdwardsY;

use super::identifier::Address;

const PREFIX: Hrp = Hrp::parse_unchecked("bizra");

/// Why a text is not an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AddressError {
    /// The text begins like a Bech32m address, but is not one.
    #[error("the address has a typo or is incomplete; copy it again")]
    Checksum,
    /// The text has neither form.
    #[error("an address must be 64 hex digits, or 64 characters that begin with bizra1")]
    Format,
}

impl Address {
    /// The Bech32m form, `bizra1…`. `Display` gives the hex form.
    pub fn to_bech32m(&self) -> String {
        self.0.iter().copied().bytes_to_fes().with_checksum::<Bech32m>(&PREFIX).chars().collect()
    }

    /// True if the address can belong to a secret key. Funds at any other address are lost, or free for anyone to take.
    pub fn is_public_key(&self) -> bool {
        CompressedEdwardsY(self.0).decompress().is_some() && !self.is_small_order()
    }

    /// True if `text` is meant as a Bech32m address, whether or not it is valid.
    pub fn looks_like_bech32m(text: &str) -> bool {
        text.trim().to_ascii_lowercase().starts_with("bizra1")
    }

    fn from_bech32m(text: &str) -> Option<Self> {
        let bytes: Vec<u8> = CheckedHrpstring::new::<Bech32m>(text).ok()?.byte_iter().collect();
        let address = Self(bytes.try_into().ok()?);
        // The comparison also rejects another prefix and nonzero padding bits.
        address.to_bech32m().eq_ignore_ascii_case(text).then_some(address)
    }
}

/// Parses either form, ignoring surrounding whitespace. Hex may be in any case and may begin with `0x`.
impl FromStr for Address {
    type Err = AddressError;

    fn from_str(text: &str) -> Result<Self, AddressError> {
        if Self::looks_like_bech32m(text) {
            return Self::from_bech32m(text.trim()).ok_or(AddressError::Checksum);
        }
        let digits = text.trim().to_ascii_lowercase();
        decode_hex(digits.strip_prefix("0x").unwrap_or(&digits)).map(Self).ok_or(AddressError::Format)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "bizra132yw8ht5p8cetl2jmvknewjawt9xwzdlrk2pyxlnwjyqrdq0dawq5dznpm";
    const HEX: &str = "8a88e3dd7409f195fd52db2d3cba5d72ca6709bf1d94121bf3748801b40f6f5c";

    #[test]
    fn both_forms_give_the_same_address() {
        for text in [TEXT, HEX, &TEXT.to_uppercase(), &format!(" 0X{}\r\n", HEX.to_uppercase())] {
            let forms = text.parse().map(|address: Address| (address.to_bech32m(), address.to_string()));
            assert_eq!(forms, Ok((TEXT.to_owned(), HEX.to_owned())), "{text}");
        }
    }

    #[test]
    fn every_changed_added_or_removed_character_is_rejected() {
        for at in 0..TEXT.len() {
            let (before, this, after) = (&TEXT[..at], &TEXT[at..=at], &TEXT[at + 1..]);
            let edits = ('!'..='~').chain(['é']).flat_map(|other| [other.to_string(), format!("{other}{this}")]);
            for edit in edits.chain([String::new()]).filter(|edit| edit != this) {
                let text = format!("{before}{edit}{after}");
                assert!(text.parse::<Address>().is_err(), "{text}");
            }
        }
    }

    #[test]
    fn only_points_of_large_order_are_public_keys() {
        assert_eq!(HEX.parse().map(|address: Address| address.is_public_key()), Ok(true));
        assert!(!Address([0; 32]).is_public_key() && !Address([2; 32]).is_public_key());
    }
}
