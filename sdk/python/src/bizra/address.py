"""Account addresses and their two text forms, Bech32m (BIP 350) and hex."""

import re
from dataclasses import dataclass
from functools import lru_cache, reduce
from operator import xor

from .errors import AddressError

_PREFIX = "bizra"
_ALPHABET = "qpzry9x8gf2tvdw0s3jn54khce6mua7l"
_GENERATOR = (0x3B6A57B2, 0x26508E6D, 0x1EA119FA, 0x3D4233DD, 0x2A1462B3)
# The sum of the generator's terms for each value of the five bits that overflow.
_REDUCTIONS = [reduce(xor, (term for i, term in enumerate(_GENERATOR) if bits >> i & 1), 0) for bits in range(32)]
_BECH32M = 0x2BC830A3
# The 256 bits of a key and 4 bits of padding fill 52 characters.
_DATA_CHARACTERS = 52
_CHECKSUM_CHARACTERS = 6
_LENGTH = len(_PREFIX) + 1 + _DATA_CHARACTERS + _CHECKSUM_CHARACTERS


@dataclass(frozen=True, repr=False)
class Address:
    """An Ed25519 public key that identifies an account. `str` returns its Bech32m form."""

    public_key: bytes

    def __post_init__(self) -> None:
        if not isinstance(self.public_key, bytes) or len(self.public_key) != 32:
            raise AddressError("a public key must be 32 bytes; use Address.parse for text")

    @classmethod
    def parse(cls, address: str | Address) -> Address:
        """Reads either text form. An `Address` is returned unchanged."""
        if isinstance(address, Address):
            return address
        if not isinstance(address, str):
            raise TypeError(f"an address must be a str or an Address, not {type(address).__name__}")

        # Messages never quote the text, because it could be a mistyped secret key.
        text = address.strip()
        if not text.isascii():
            raise AddressError("the address has a character that is not ASCII")
        if text.lower().startswith(_PREFIX + "1"):
            return cls(_decode_bech32m(text))

        digits = text.lower().removeprefix("0x")
        if not re.fullmatch("[0-9a-f]+", digits):
            raise AddressError(f"an address must start with {_PREFIX}1 or be 64 hex digits")
        if len(digits) != 64:
            raise AddressError(f"a hex address must have 64 digits, not {len(digits)}")
        return cls(bytes.fromhex(digits))

    def hex(self) -> str:
        """Returns the form that responses and events use."""
        return self.public_key.hex()

    def __str__(self) -> str:
        data = _groups(int.from_bytes(self.public_key, "big") << 4, _DATA_CHARACTERS)
        checksum = _groups(_residue(data + [0] * _CHECKSUM_CHARACTERS) ^ _BECH32M, _CHECKSUM_CHARACTERS)
        return _PREFIX + "1" + "".join(_ALPHABET[group] for group in data + checksum)

    def __repr__(self) -> str:
        return f"Address.parse('{self}')"


@lru_cache(maxsize=4096)
def _decode_bech32m(text: str) -> bytes:
    if text not in (text.lower(), text.upper()):
        raise AddressError("the address mixes uppercase and lowercase letters")
    if len(text) != _LENGTH:
        raise AddressError(f"a {_PREFIX}1 address must have {_LENGTH} characters, not {len(text)}")

    groups = [_ALPHABET.find(character) for character in text.lower()[len(_PREFIX) + 1 :]]
    if -1 in groups:
        raise AddressError(f"character {len(_PREFIX) + 2 + groups.index(-1)} of the address is not valid in Bech32m")
    if _residue(groups) != _BECH32M:
        raise AddressError("the address has a wrong checksum; check it for a typo")

    number = 0
    for group in groups[:_DATA_CHARACTERS]:
        number = number << 5 | group
    if number % 16:
        raise AddressError("the padding bits of the address are not zero")
    return (number >> 4).to_bytes(32, "big")


def _groups(number: int, count: int) -> list[int]:
    """Splits a number into groups of 5 bits, the most significant first."""
    return [number >> 5 * position & 31 for position in reversed(range(count))]


def _residue(groups: list[int]) -> int:
    """Returns the remainder of the BCH code over the prefix and the groups."""
    prefix = _PREFIX.encode()
    residue = 1
    for group in [*(byte >> 5 for byte in prefix), 0, *(byte & 31 for byte in prefix), *groups]:
        residue = ((residue & 0x1FFFFFF) << 5 | group) ^ _REDUCTIONS[residue >> 25]
    return residue
