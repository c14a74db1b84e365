"""The encoding of action bodies and key lists in format 2.

The writers check only that a value fits its field. The readers enforce the other rules, and every action list that a
caller provides passes through them.
"""

import re
import struct
from collections.abc import Callable, Iterable, Sequence
from dataclasses import fields
from itertools import pairwise
from typing import Any, NamedTuple

from . import _ed25519
from ._encoding import Reader, check_unsigned
from .actions import (
    KEYS_MAX,
    SUPPLY_MAX,
    Action,
    AssetDefinition,
    Burn,
    Clawback,
    CreateAsset,
    Mint,
    Pay,
    Powers,
    Roles,
    SetAsset,
    SetHolder,
    SetKeys,
)
from .address import Address
from .amounts import DECIMALS_MAX
from .errors import DecodeError

_KINDS: dict[int, type[Action]] = {
    13: Pay,
    14: CreateAsset,
    15: Mint,
    16: Burn,
    17: SetHolder,
    18: Clawback,
    19: SetAsset,
    20: SetKeys,
}
_ED25519 = b"\1"
_SETTINGS = (None, False, True)
_DEFINITION = struct.Struct(">12sBQB32s32s32s")


def require(holds: bool, rule: str) -> None:
    if not holds:
        raise DecodeError("MalformedBody", rule)


def kind_of(action: Action) -> int:
    for kind, action_type in _KINDS.items():
        if type(action) is action_type:
            return kind
    raise TypeError(f"expected an action such as Pay, not {type(action).__name__}")


def write_body(action: Action) -> bytes:
    return b"".join(_FIELDS[field.name].write(field.name, getattr(action, field.name)) for field in fields(action)[1:])


def read_action(reader: Reader, kind: int, party: Address) -> Action:
    if kind not in _KINDS:
        raise DecodeError("UnknownKind", f"kind {kind} is not supported")

    action_type = _KINDS[kind]
    values = [_FIELDS[field.name].read(reader) for field in fields(action_type)[1:]]
    action = action_type(party, *values)

    if isinstance(action, SetKeys):
        _check_key_count(action.keys)
        require(1 <= action.threshold <= len(action.keys), "the threshold must be from 1 to the number of keys")
    return action


def write_keys(keys: Iterable[Address]) -> bytes:
    return b"".join(sorted(_ED25519 + Address.parse(key).public_key for key in keys))


def read_keys(reader: Reader, count: int) -> tuple[Address, ...]:
    keys = []
    for _ in range(count):
        key = reader.take(33)
        require(key.startswith(_ED25519), "the signature scheme of every key must be 1 (Ed25519)")
        keys.append(key[1:])

    require(all(one < other for one, other in pairwise(keys)), "keys must be distinct and in ascending order")
    require(not any(map(_ed25519.is_small_order, keys)), "a key must not be of small order; anybody can sign for it")
    return tuple(map(Address, keys))


def _check_key_count(keys: Sequence[Address]) -> None:
    require(1 <= len(keys) <= KEYS_MAX, f"an account must have 1 to {KEYS_MAX} keys")


def _write_key_list(_: str, keys: Sequence[Address]) -> bytes:
    _check_key_count(keys)
    return bytes([len(keys)]) + write_keys(keys)


def _check_bool(name: str, value: object) -> bool:
    if not isinstance(value, bool):
        raise TypeError(f"{name} must be a bool, not {type(value).__name__}")
    return value


def _read_setting(reader: Reader) -> bool | None:
    value = reader.integer(1)
    require(value < len(_SETTINGS), "a setting must be 0 (unchanged), 1 (off) or 2 (on)")
    return _SETTINGS[value]


def _read_role(reader: Reader) -> Address | None:
    is_set = reader.integer(1)
    require(is_set <= 1, "a role must be 0 (unchanged), or 1 and an address")
    return Address(reader.take(32)) if is_set else None


def _check_code(code: str) -> str:
    require(bool(re.fullmatch("[A-Z0-9]{1,12}", code)), "the asset code must be 1 to 12 of A-Z and 0-9")
    return code


def _write_definition(_: str, definition: AssetDefinition) -> bytes:
    return _DEFINITION.pack(
        _check_code(definition.code).encode(),
        check_unsigned("decimals", definition.decimals, bits=8),
        check_unsigned("cap", definition.cap),
        sum(_check_bool("a power", power) << bit for bit, power in enumerate(definition.powers)),
        *(Address.parse(role).public_key for role in definition.roles),
    )


def _read_definition(reader: Reader) -> AssetDefinition:
    padded_code, decimals, cap, bits, *roles = _DEFINITION.unpack(reader.take(_DEFINITION.size))
    code = _check_code(padded_code.rstrip(b"\0").decode("latin-1"))
    require(decimals <= DECIMALS_MAX, f"an asset can have at most {DECIMALS_MAX} decimals")
    require(1 <= cap <= SUPPLY_MAX, "the cap must be from 1 to 2**63 - 1 base units")
    require(bits < 16, "only the lowest four bits of the powers may be set")

    powers = Powers(*(bool(bits >> bit & 1) for bit in range(4)))
    return AssetDefinition(code, decimals, Roles(*map(Address, roles)), cap, powers)


class _Field(NamedTuple):
    write: Callable[[str, Any], bytes]
    read: Callable[[Reader], Any]


def _integer(size: int) -> _Field:
    return _Field(
        lambda name, value: check_unsigned(name, value, 8 * size).to_bytes(size, "big"),
        lambda reader: reader.integer(size),
    )


_ADDRESS = _Field(lambda _, value: Address.parse(value).public_key, lambda reader: Address(reader.take(32)))
_SETTING = _Field(lambda name, value: bytes([0 if value is None else 1 + _check_bool(name, value)]), _read_setting)
_ROLE = _Field(lambda _, value: b"\0" if value is None else b"\1" + Address.parse(value).public_key, _read_role)

# A body is the fields of its dataclass after `party`, in their order. A name has the same encoding in every action.
_FIELDS = {
    "asset": _integer(4),
    "amount": _integer(8),
    "threshold": _integer(1),
    "keys": _Field(_write_key_list, lambda reader: read_keys(reader, reader.integer(1))),
    "definition": _Field(_write_definition, _read_definition),
    **dict.fromkeys(("recipient", "holder"), _ADDRESS),
    **dict.fromkeys(("allowed", "frozen", "paused"), _SETTING),
    **dict.fromkeys(Roles._fields, _ROLE),
}
