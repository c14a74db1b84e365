"""Builds, signs and decodes transactions, as docs/wire-format.md specifies them."""

import re
import struct
from collections.abc import Iterable
from dataclasses import dataclass, replace
from enum import IntEnum
from typing import NamedTuple

from . import _ed25519
from ._action_codec import kind_of, read_action, read_keys, require, write_body, write_keys
from ._encoding import Reader, check_unsigned, sha256
from .actions import COIN, Action, Pay
from .address import Address
from .errors import DecodeError, SignerError
from .signer import Signer
from .tag import HEAD_BYTES, TAG_BYTES, TagLink

_FORMAT_1_MAX_BYTES = 708
_FORMAT_2_MAX_BYTES = 2000
_SIGNATURE_BYTES = 64
_MEMO_MAX_BYTES = 512
_SIGNERS_MAX = 16
# The sender is one of the parties.
_PARTIES_MAX = 4
_ACTIONS_MAX = 16
# Added to the number of other parties if a tag follows their addresses.
_HAS_TAG = 128
_CHAIN_ID = re.compile("[a-z0-9-]{1,32}")
_HEADER = struct.Struct(">B32s32sQQQ")
_SIGNING_PREFIXES = {1: b"bizra/v1/transaction\0", 2: b"bizra/v2/transaction\0"}


class _Header(NamedTuple):
    """The fields with which a transaction begins in both formats."""

    chain_id: str
    sender: Address
    nonce: int
    fee: int
    expiry_height: int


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
    # This number is never encoded, because each action has its own kind.
    Atomic = 256


# The kinds whose bodies have a fixed size.
_BODY_BYTES = {2: 8, 3: 8, 5: 0, 6: 136, 7: 0, 8: 136, 9: 242, 10: 26, 11: 40}
# Set in the first byte of a policy vote that includes a capacity.
_HAS_CAPACITY = 0x80
_POLICY_BYTES = 9
_CAPACITY_BYTES = 17


@dataclass(frozen=True, init=False)
class Transfer:
    """The body of a payment. The amount is in base units, and a text memo is stored as UTF-8."""

    recipient: Address
    amount: int
    memo: bytes

    def __init__(self, recipient: Address | str, amount: int, memo: bytes | str = b"") -> None:
        check_unsigned("amount", amount)
        object.__setattr__(self, "recipient", Address.parse(recipient))
        object.__setattr__(self, "amount", amount)
        object.__setattr__(self, "memo", _memo_bytes(memo))

    def sign(
        self,
        signer: Signer,
        *,
        chain_id: str,
        genesis_hash: str | None = None,
        nonce: int,
        fee: int,
        expiry_height: int,
    ) -> Transaction:
        """Signs this transfer without contacting a node.

        Pass `genesis_hash` from protocol version 5. Without it, every chain with this chain ID accepts the transfer.
        """
        header = _Header(chain_id, signer.address, nonce, fee, expiry_height)
        if genesis_hash is None:
            unsigned = encode_transfer(self.recipient, self.amount, self.memo, header)
        else:
            body = Atomic([Pay(signer.address, COIN, self.recipient, self.amount)], self.memo)
            unsigned = encode_atomic(body, {signer.address}, genesis_hash, header)
        return Transaction.decode(unsigned + signer.sign(signing_message(unsigned)))


@dataclass(frozen=True, init=False)
class Atomic:
    """The body of a transaction that performs all of its 1 to 16 actions in order, or none."""

    actions: tuple[Action, ...]
    memo: bytes

    def __init__(self, actions: Iterable[Action], memo: bytes | str = b"") -> None:
        object.__setattr__(self, "actions", tuple(actions))
        object.__setattr__(self, "memo", _memo_bytes(memo))

    def prepare(
        self,
        sender: Address | str,
        signers: Iterable[Address | str],
        *,
        chain_id: str,
        genesis_hash: str,
        nonce: int,
        fee: int,
        expiry_height: int,
        tag: TagLink | None = None,
    ) -> UnsignedTransaction:
        """Encodes the actions in format 2 without contacting a node. All keys in `signers` must then sign."""
        header = _Header(chain_id, Address.parse(sender), nonce, fee, expiry_height)
        unsigned = encode_atomic(self, set(map(Address.parse, signers)), genesis_hash, header, tag)
        return UnsignedTransaction.decode(signing_message(unsigned))


@dataclass(frozen=True)
class _Fields:
    id: str
    kind: Kind
    chain_id: str
    sender: Address
    nonce: int
    fee: int
    expiry_height: int
    # A validator owner's operation or vote is left as unchecked bytes.
    body: Transfer | Atomic | bytes
    # None in format 1.
    genesis_hash: str | None
    # The keys that sign, in the order of their signatures.
    signers: tuple[Address, ...]
    tag: TagLink | None


@dataclass(frozen=True)
class Transaction(_Fields):
    """A signed transaction in format 1 or 2."""

    encoded: bytes

    @classmethod
    def decode(cls, encoded: bytes) -> Transaction:
        """Decodes a transaction without verifying its signatures, or raises `DecodeError`."""
        encoded = bytes(memoryview(encoded))
        return cls(**vars(_with_plain_payment(_decode(encoded))), encoded=encoded)

    @property
    def message(self) -> bytes:
        """The bytes that each signer signed."""
        return signing_message(self.encoded[: -_SIGNATURE_BYTES * len(self.signers)])

    def has_valid_signature(self) -> bool:
        """Checks every signature. In either format, only the ledger knows whether the keys may act for an account."""
        signatures = Reader(self.encoded[-_SIGNATURE_BYTES * len(self.signers) :])
        return all(
            _ed25519.verify(key.public_key, self.message, signatures.take(_SIGNATURE_BYTES)) for key in self.signers
        )


@dataclass(frozen=True)
class UnsignedTransaction(_Fields):
    """A transaction in format 2 whose `message` each of its `signers` must sign. Signing does not change its `id`."""

    message: bytes

    @classmethod
    def decode(cls, message: bytes) -> UnsignedTransaction:
        """Decodes a message, so that a co-signer can inspect it, or raises `DecodeError`."""
        message = bytes(memoryview(message))
        if not message.startswith(_SIGNING_PREFIXES[2] + b"\2"):
            raise DecodeError("UnknownVersion", "the bytes are not the message of a transaction in format 2")

        unsigned = message.removeprefix(_SIGNING_PREFIXES[2])
        signers = Reader(unsigned[1:]).integer(1)
        return cls(**vars(_decode(unsigned + bytes(_SIGNATURE_BYTES * signers))), message=message)

    def sign(self, *signers: Signer, signatures: Iterable[bytes] = ()) -> Transaction:
        """Signs with `signers`, and adds the co-signers' `signatures` over `message`. Both may be in any order."""
        local = {signer.address: signer for signer in signers}
        others = list(signatures)

        def signature_of(key: Address) -> bytes:
            if key in local:
                return local[key].sign(self.message)
            for signature in others:
                if _ed25519.verify(key.public_key, self.message, signature):
                    return signature
            raise SignerError(f"{key} has not signed; pass its signer, or its signature over this exact message")

        unsigned = self.message.removeprefix(_SIGNING_PREFIXES[2])
        return Transaction.decode(unsigned + b"".join(map(signature_of, self.signers)))


def encode_transfer(recipient: Address, amount: int, memo: bytes, header: _Header) -> bytes:
    """Returns a transaction in format 1 without its signature."""
    body = struct.pack(">32sQH", recipient.public_key, amount, len(memo)) + memo
    return b"\1" + _write_header(Kind.Transfer, header) + body


def encode_atomic(
    body: Atomic, keys: set[Address], genesis_hash: str, header: _Header, tag: TagLink | None = None
) -> bytes:
    """Returns a transaction in format 2 without its signatures. Only decoding checks all of its rules."""
    if not re.fullmatch("[0-9a-fA-F]{64}", genesis_hash):
        raise ValueError("genesis_hash must be 64 hex digits")

    kinds = [kind_of(action) for action in body.actions]
    parties = _parties(header.sender, body.actions, tag)
    _check_counts(len(keys), len(parties), len(kinds))

    parts = [b"\2", _write_header(len(keys), header), bytes.fromhex(genesis_hash)]
    parts += [_write_parties(parties, tag), bytes([len(kinds)])]
    for kind, action in zip(kinds, body.actions, strict=True):
        parts += [bytes([kind, parties.index(Address.parse(action.party))]), write_body(action)]
    parts += [len(body.memo).to_bytes(2, "big"), body.memo, write_keys(keys)]
    return b"".join(parts)


def signing_message(unsigned: bytes) -> bytes:
    return _SIGNING_PREFIXES[unsigned[0]] + unsigned


def transaction_id(encoded: bytes) -> str:
    """Returns the ID of a well-formed transaction. In format 2, it does not cover the signatures."""
    covered = encoded[: -_SIGNATURE_BYTES * encoded[1]] if encoded[0] == 2 else encoded
    return sha256(b"bizra/v1/transaction-id\0", covered).hex()


def _memo_bytes(memo: bytes | str) -> bytes:
    memo = memo.encode() if isinstance(memo, str) else memo
    if not isinstance(memo, bytes):
        raise TypeError(f"memo must be a str or bytes, not {type(memo).__name__}")
    if len(memo) > _MEMO_MAX_BYTES:
        raise ValueError(f"a memo may have at most {_MEMO_MAX_BYTES} bytes, not {len(memo)}")
    return memo


def _write_header(kind_or_signers: int, header: _Header) -> bytes:
    chain_id, sender, nonce, fee, expiry_height = header
    for name, value in (("nonce", nonce), ("fee", fee), ("expiry_height", expiry_height)):
        check_unsigned(name, value)
    if expiry_height == 0:
        raise ValueError("expiry_height must not be 0")
    if not _CHAIN_ID.fullmatch(chain_id):
        raise ValueError("chain_id must be 1 to 32 characters from a-z, 0-9 and -")
    return _HEADER.pack(kind_or_signers, chain_id.encode(), sender.public_key, nonce, fee, expiry_height)


def _parties(sender: Address, actions: Iterable[Action], tag: TagLink | None) -> list[Address]:
    """Returns the sender, the other parties in the order of their first action, and the tag's account."""
    acting = [Address.parse(action.party) for action in actions]
    return list(dict.fromkeys([sender, *acting, tag.account if tag else sender]))


def _write_parties(parties: list[Address], tag: TagLink | None) -> bytes:
    others = [party.public_key for party in parties[1:]]
    if tag is None:
        return b"".join([bytes([len(others)]), *others])
    link = [bytes([parties.index(tag.account)]), tag.previous, tag.tag]
    return b"".join([bytes([len(others) + _HAS_TAG]), *others, *link])


def _check_counts(signers: int, parties: int, actions: int) -> None:
    require(1 <= signers <= _SIGNERS_MAX, f"a transaction must have 1 to {_SIGNERS_MAX} signers")
    require(parties <= _PARTIES_MAX, f"a transaction can have at most {_PARTIES_MAX - 1} parties besides its sender")
    require(1 <= actions <= _ACTIONS_MAX, f"a transaction must have 1 to {_ACTIONS_MAX} actions")


def _decode(encoded: bytes) -> _Fields:
    reader = Reader(encoded)
    version = reader.integer(1)
    limit = _FORMAT_2_MAX_BYTES if version == 2 else _FORMAT_1_MAX_BYTES
    if len(encoded) > limit:
        raise DecodeError("TooLarge", f"the signed transaction has {len(encoded)} bytes; at most {limit} are allowed")
    if version not in _SIGNING_PREFIXES:
        raise DecodeError("UnknownVersion", f"encoding version {version} is not supported")

    kind_or_signers, padded_chain_id, key, nonce, fee, expiry_height = _HEADER.unpack(reader.take(_HEADER.size))
    sender = Address(key)

    if version == 2:
        genesis_hash = reader.take(32).hex()
        parties, tag = _read_parties(reader, sender)
        kind, body = _read_actions(reader, parties, tag, kind_or_signers)
        signers = read_keys(reader, kind_or_signers)
    else:
        genesis_hash = None
        tag = None
        kind = kind_or_signers
        body = _read_body(reader, kind_or_signers)
        signers = (sender,)

    id = transaction_id(encoded)
    reader.take(_SIGNATURE_BYTES * len(signers))
    reader.finish()

    chain_id = padded_chain_id.rstrip(b"\0").decode("latin-1")
    if not _CHAIN_ID.fullmatch(chain_id):
        raise DecodeError("MalformedChainId", "a chain ID must be 1 to 32 characters from a-z, 0-9 and -")
    if expiry_height == 0:
        raise DecodeError("ZeroExpiryHeight", "the expiry height must not be 0")
    return _Fields(id, Kind(kind), chain_id, sender, nonce, fee, expiry_height, body, genesis_hash, signers, tag)


def _with_plain_payment(fields: _Fields) -> _Fields:
    """Returns a transfer if format 1 could express the transaction, so that a payment has one kind in both formats."""
    match fields.body:
        case Atomic(actions=[Pay() as pay], memo=memo):
            is_plain = pay.asset == COIN and pay.party == fields.sender and fields.signers == (fields.sender,)
            if is_plain:
                return replace(fields, kind=Kind.Transfer, body=Transfer(pay.recipient, pay.amount, memo))
    return fields


def _read_parties(reader: Reader, sender: Address) -> tuple[list[Address], TagLink | None]:
    has_tag, others = divmod(reader.integer(1), _HAS_TAG)
    parties = [sender, *(Address(reader.take(32)) for _ in range(others))]
    if not has_tag:
        return parties, None

    party = reader.integer(1)
    require(party < len(parties), "the tag's party is not listed")
    return parties, TagLink(parties[party], reader.take(HEAD_BYTES), reader.take(TAG_BYTES))


def _read_actions(
    reader: Reader, parties: list[Address], tag: TagLink | None, signers: int
) -> tuple[int, Transfer | Atomic | bytes]:
    """Reads the actions and the memo of format 2. Returns the transaction's kind and body."""
    count = reader.integer(1)
    _check_counts(signers, len(parties), count)

    actions = []
    for index in range(count):
        try:
            kind, party = reader.take(2)
            require(party < len(parties), "its party is not listed")
            if Kind.ReserveStake <= kind <= Kind.UpdatePolicy:
                require(count == len(parties) == 1, "an owner's operation must be the only action, and the sender's")
                body = _read_body(reader, kind)
                require(not _read_memo(reader), "an owner's operation cannot have a memo")
                return kind, body
            actions.append(read_action(reader, kind, parties[party]))
        except DecodeError as error:
            raise DecodeError(error.reason, f"action {index}: {error.detail}") from None

    is_canonical = parties == _parties(parties[0], actions, tag)
    require(is_canonical, "the parties must be listed once, in the order of their first action")
    return Kind.Atomic, Atomic(actions, _read_memo(reader))


def _read_memo(reader: Reader) -> bytes:
    if (size := reader.integer(2)) > _MEMO_MAX_BYTES:
        raise DecodeError("MemoTooLong", f"a memo may have at most {_MEMO_MAX_BYTES} bytes, not {size}")
    return reader.take(size)


def _read_body(reader: Reader, kind: int) -> Transfer | bytes:
    if kind == Kind.Transfer:
        return Transfer(Address(reader.take(32)), reader.integer(8), _read_memo(reader))
    if kind == Kind.RegisterValidator:
        length = reader.take(1)
        return length + reader.take(length[0])
    if kind == Kind.UpdatePolicy:
        policy = reader.take(_POLICY_BYTES)
        return policy + reader.take(_CAPACITY_BYTES if policy[0] & _HAS_CAPACITY else 0)
    if kind not in _BODY_BYTES:
        raise DecodeError("UnknownKind", f"transaction kind {kind} is not supported")
    return reader.take(_BODY_BYTES[kind])
