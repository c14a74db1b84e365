"""Builds, signs and decodes transactions, as docs/wire-format.md specifies them."""

import re
import struct
from dataclasses import dataclass
from enum import IntEnum

from . import _ed25519
from ._encoding import Reader, check_u64, sha256
from .address import Address
from .errors import DecodeError
from .signer import Signer

_TRANSACTION_MAX_BYTES = 708
_MEMO_MAX_BYTES = 512
_CHAIN_ID = re.compile("[a-z0-9-]{1,32}")
_SIGNING_PREFIX = b"bizra/v1/transaction\0"


class Kind(IntEnum):
    """The kind of a transaction, named as in events."""

    Transfer = 1
    ReserveStake = 2
    ReleaseStake = 3
    RegisterValidator = 4
    DeregisterValidator = 5
    ActivateValidator = 6
    DeactivateValidator = 7
    RotateConsensusKey = 8
    ReportEquivocation = 9
    UpdateParameters = 10
    ApproveValidator = 11
    UpdatePolicy = 12


# The kinds whose bodies have a fixed size.
_BODY_BYTES = {2: 8, 3: 8, 5: 0, 6: 136, 7: 0, 8: 136, 9: 242, 10: 26, 11: 40, 12: 9}


@dataclass(frozen=True, init=False)
class Transfer:
    """The body of a payment. The amount is in base units, and a text memo is stored as UTF-8."""

    recipient: Address
    amount: int
    memo: bytes

    def __init__(self, recipient: Address | str, amount: int, memo: bytes | str = b"") -> None:
        check_u64("amount", amount)
        memo = memo.encode() if isinstance(memo, str) else memo
        if not isinstance(memo, bytes):
            raise TypeError(f"memo must be a str or bytes, not {type(memo).__name__}")
        if len(memo) > _MEMO_MAX_BYTES:
            raise ValueError(f"a memo may have at most {_MEMO_MAX_BYTES} bytes, not {len(memo)}")
        object.__setattr__(self, "recipient", Address.parse(recipient))
        object.__setattr__(self, "amount", amount)
        object.__setattr__(self, "memo", memo)

    def sign(self, signer: Signer, *, chain_id: str, nonce: int, fee: int, expiry_height: int) -> "Transaction":
        """Signs this transfer without contacting a node."""
        for name, value in (("nonce", nonce), ("fee", fee), ("expiry_height", expiry_height)):
            check_u64(name, value)
        if expiry_height == 0:
            raise ValueError("expiry_height must not be 0")
        if not _CHAIN_ID.fullmatch(chain_id):
            raise ValueError("chain_id must be 1 to 32 characters from a-z, 0-9 and -")
        sender = signer.address.public_key
        unsigned = struct.pack(">BB32s32sQQQ", 1, Kind.Transfer, chain_id.encode(), sender, nonce, fee, expiry_height)
        unsigned += struct.pack(">32sQH", self.recipient.public_key, self.amount, len(self.memo)) + self.memo
        return Transaction.decode(unsigned + signer.sign(_SIGNING_PREFIX + unsigned))


@dataclass(frozen=True)
class Transaction:
    """A signed transaction. `body` is a `Transfer`, or the unchecked bytes of another kind."""

    id: str
    kind: Kind
    chain_id: str
    sender: Address
    nonce: int
    fee: int
    expiry_height: int
    body: Transfer | bytes
    encoded: bytes

    @classmethod
    def decode(cls, encoded: bytes) -> "Transaction":
        """Decodes a transaction without verifying its signature, or raises `DecodeError`."""
        if len(encoded) > _TRANSACTION_MAX_BYTES:
            raise DecodeError("TooLarge", f"a transaction may have at most {_TRANSACTION_MAX_BYTES} bytes")
        encoded = bytes(encoded)
        reader = Reader(encoded)
        if (version := reader.integer(1)) != 1:
            raise DecodeError("UnknownVersion", f"encoding version {version} is not supported")
        kind, padded_chain_id, sender, nonce, fee, expiry_height = struct.unpack(">B32s32sQQQ", reader.take(89))
        body = _read_body(reader, kind)
        reader.take(64)
        reader.finish()
        chain_id = padded_chain_id.rstrip(b"\0").decode("latin-1")
        if not _CHAIN_ID.fullmatch(chain_id):
            raise DecodeError("MalformedChainId", "a chain ID must be 1 to 32 characters from a-z, 0-9 and -")
        if expiry_height == 0:
            raise DecodeError("ZeroExpiryHeight", "the expiry height must not be 0")
        id = sha256(b"bizra/v1/transaction-id\0", encoded).hex()
        return cls(id, Kind(kind), chain_id, Address(sender), nonce, fee, expiry_height, body, encoded)

    @property
    def message(self) -> bytes:
        """The bytes that the sender signed."""
        return _SIGNING_PREFIX + self.encoded[:-64]

    def has_valid_signature(self) -> bool:
        return _ed25519.verify(self.sender.public_key, self.message, self.encoded[-64:])


def _read_body(reader: Reader, kind: int) -> Transfer | bytes:
    if kind == Kind.Transfer:
        recipient, amount, memo_bytes = struct.unpack(">32sQH", reader.take(42))
        if memo_bytes > _MEMO_MAX_BYTES:
            raise DecodeError("MemoTooLong", f"a memo may have at most {_MEMO_MAX_BYTES} bytes, not {memo_bytes}")
        return Transfer(Address(recipient), amount, reader.take(memo_bytes))
    if kind == Kind.RegisterValidator:
        length = reader.take(1)
        return length + reader.take(length[0])
    if kind not in _BODY_BYTES:
        raise DecodeError("UnknownKind", f"transaction kind {kind} is not supported")
    return reader.take(_BODY_BYTES[kind])
