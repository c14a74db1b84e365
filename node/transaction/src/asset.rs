//! The properties of an issued asset that its creator chooses.

use std::fmt;

use super::identifier::Address;

/// The highest cap of an asset, in base units. Every balance therefore fits into a signed 64-bit integer.
pub const SUPPLY_MAX: u64 = i64::MAX.cast_unsigned();

/// The most decimal places that an asset can have.
pub const DECIMALS_MAX: u8 = 18;

/// The number of an asset. The ledger assigns numbers from 1, in order of creation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AssetId(pub u32);

impl AssetId {
    /// The chain's own coin, in which fees and stakes are paid.
    pub const COIN: Self = Self(0);
}

impl fmt::Display for AssetId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(formatter)
    }
}

/// An asset's short name, such as `EUR`. Codes are not unique, so show the asset's number and issuer too.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct AssetCode([u8; Self::BYTES]);

impl AssetCode {
    /// Size of the padded form.
    pub const BYTES: usize = 12;

    /// Returns `None` unless `text` is 1 to 12 of `A-Z` and `0-9`.
    pub fn new(text: &str) -> Option<Self> {
        let mut padded = [0; Self::BYTES];
        padded.get_mut(..text.len())?.copy_from_slice(text.as_bytes());
        let is_valid = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_uppercase() || byte.is_ascii_digit());
        is_valid.then_some(Self(padded))
    }

    /// Reads a code that is padded with zeros.
    pub fn from_padded(padded: [u8; Self::BYTES]) -> Option<Self> {
        Self::new(Self(padded).as_str())
    }

    /// The code without its padding.
    pub fn as_str(&self) -> &str {
        std::str::from_utf8(&self.0).unwrap_or_default().trim_end_matches('\0')
    }
}

impl fmt::Display for AssetCode {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.as_str().fmt(formatter)
    }
}

impl fmt::Debug for AssetCode {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, formatter)
    }
}

/// What an asset's roles can do to its holders. Powers never change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
// Each power is independent of the others.
#[allow(clippy::struct_excessive_bools)]
pub struct Powers {
    /// Only holders that the controller has allowed can send and receive the asset.
    pub allowlist: bool,
    /// The controller can stop a holder from sending and receiving.
    pub freeze: bool,
    /// The controller can take funds from a holder.
    pub clawback: bool,
    /// The administrator can stop all payments, mints and burns.
    pub pause: bool,
}

impl Powers {
    fn to_bits(self) -> u8 {
        let Self { allowlist, freeze, clawback, pause } = self;
        u8::from(allowlist) | u8::from(freeze) << 1 | u8::from(clawback) << 2 | u8::from(pause) << 3
    }

    /// Returns `None` if an unknown bit is set.
    fn from_bits(bits: u8) -> Option<Self> {
        let is_set = |position: u8| bits & (1 << position) != 0;
        let powers = Self { allowlist: is_set(0), freeze: is_set(1), clawback: is_set(2), pause: is_set(3) };
        (powers.to_bits() == bits).then_some(powers)
    }
}

/// The accounts that manage an asset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Roles<T = Address> {
    /// Reassigns the roles and pauses the asset.
    pub administrator: T,
    /// Mints and burns.
    pub minter: T,
    /// Allows and freezes holders, and claws funds back.
    pub controller: T,
}

impl<T: Copy> Roles<T> {
    /// The same value for every role.
    pub fn all(value: T) -> Self {
        Self { administrator: value, minter: value, controller: value }
    }
}

/// An asset as it is created. Only the roles can change afterward.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AssetDefinition {
    /// Its short name.
    pub code: AssetCode,
    /// Decimal places for display, at most [`DECIMALS_MAX`]. The ledger counts only base units.
    pub decimals: u8,
    /// The highest supply in base units, from 1 to [`SUPPLY_MAX`].
    pub cap: u64,
    /// What the roles can do to holders.
    pub powers: Powers,
    /// The accounts that manage it.
    pub roles: Roles,
}

impl AssetDefinition {
    /// Size of the encoding.
    pub const BYTES: usize = AssetCode::BYTES + 1 + 8 + 1 + 3 * 32;

    /// The encoding, in transactions and in the ledger's state.
    pub fn encode(&self) -> Vec<u8> {
        let powers = self.powers.to_bits();
        let Roles { administrator, minter, controller } = self.roles;
        let cap = self.cap.to_be_bytes();
        [&self.code.0[..], &[self.decimals], &cap, &[powers], &administrator.0, &minter.0, &controller.0].concat()
    }

    /// Reads the encoding. The error is the rule that it breaks.
    pub fn decode(bytes: &[u8; Self::BYTES]) -> Result<Self, &'static str> {
        let mut rest = &bytes[..];
        let code =
            AssetCode::from_padded(next_field(&mut rest)).ok_or("the asset code must be 1 to 12 of A-Z and 0-9")?;

        let [decimals] = next_field(&mut rest);
        if decimals > DECIMALS_MAX {
            return Err("an asset can have at most 18 decimals");
        }

        let cap = u64::from_be_bytes(next_field(&mut rest));
        if !(1..=SUPPLY_MAX).contains(&cap) {
            return Err("the cap must be from 1 to 2^63 - 1 base units");
        }

        let [power_bits] = next_field(&mut rest);
        let powers = Powers::from_bits(power_bits).ok_or("only the lowest four bits of the powers may be set")?;

        let administrator = Address(next_field(&mut rest));
        let minter = Address(next_field(&mut rest));
        let controller = Address(next_field(&mut rest));
        Ok(Self { code, decimals, cap, powers, roles: Roles { administrator, minter, controller } })
    }
}

/// Reads the next field of an encoding whose fixed size guarantees that the field is there.
fn next_field<const N: usize>(rest: &mut &[u8]) -> [u8; N] {
    let (field, tail) = rest.split_at(N);
    *rest = tail;
    std::array::from_fn(|index| field[index])
}
