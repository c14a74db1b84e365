"""Strict readers for untrusted binary data and JSON values. Invalid input raises `ValueError`."""

import hashlib
import json
import re
from typing import Any

from .errors import DecodeError

_HEX = re.compile("[0-9a-f]*")
_DECIMAL = re.compile("[0-9]{1,20}")


class Reader:
    """Reads consecutive big-endian fields."""

    def __init__(self, data: bytes) -> None:
        self._data = data
        self.offset = 0

    def take(self, size: int) -> bytes:
        if self.offset + size > len(self._data):
            raise DecodeError("Truncated", f"the data ends after {len(self._data)} bytes, inside a field")
        self.offset += size
        return self.since(self.offset - size)

    def integer(self, size: int) -> int:
        return int.from_bytes(self.take(size), "big")

    def since(self, start: int) -> bytes:
        """Returns the bytes that were read from the offset `start` on."""
        return self._data[start : self.offset]

    def finish(self) -> None:
        if self.offset != len(self._data):
            raise DecodeError("TrailingBytes", f"{len(self._data) - self.offset} bytes follow the last field")


def sha256(*parts: bytes) -> bytes:
    return hashlib.sha256(b"".join(parts)).digest()


def u64(value: int) -> bytes:
    return value.to_bytes(8, "big")


def check_unsigned(name: str, value: object, bits: int = 64) -> int:
    """Checks an argument of the public API."""
    if not isinstance(value, int) or isinstance(value, bool):
        raise TypeError(f"{name} must be an int, not {type(value).__name__}")
    if not 0 <= value < 2**bits:
        raise ValueError(f"{name} must be between 0 and 2**{bits} - 1")
    return value


def parse_json(document: str | bytes) -> Any:
    """Parses JSON. Repeated fields are rejected, because other readers could pick the other value."""

    def unique(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
        fields = dict(pairs)
        if len(fields) != len(pairs):
            raise ValueError("a field is repeated")
        return fields

    if isinstance(document, str):
        document = document.removeprefix("\ufeff")
    try:
        return json.loads(document, object_pairs_hook=unique)
    except RecursionError:
        raise ValueError("the JSON is nested too deeply") from None


def as_object(value: object, *names: str) -> dict[str, Any]:
    if not isinstance(value, dict) or value.keys() != set(names):
        raise ValueError(f"expected an object with exactly the fields {', '.join(names)}")
    return value


def as_list(value: object) -> list[Any]:
    if not isinstance(value, list):
        raise ValueError(f"expected an array, not {value!r:.80}")  # noqa: TRY004 (invalid data)
    return value


def as_text(value: object) -> str:
    if not isinstance(value, str):
        raise ValueError(f"expected a string, not {value!r:.80}")  # noqa: TRY004 (invalid data)
    return value


def as_bool(value: object) -> bool:
    if not isinstance(value, bool):
        raise ValueError(f"expected true or false, not {value!r:.80}")  # noqa: TRY004 (invalid data)
    return value


def as_integer(value: object, bits: int = 64) -> int:
    if type(value) is not int or not 0 <= value < 2**bits:
        raise ValueError(f"expected an unsigned {bits}-bit integer, not {value!r:.80}")
    return value


def as_decimal(value: object) -> int:
    if not _DECIMAL.fullmatch(text := as_text(value)):
        raise ValueError(f"expected a decimal string, not {value!r:.80}")
    return as_integer(int(text))


def as_bytes(value: object, size: int | None = None) -> bytes:
    if not _HEX.fullmatch(text := as_text(value)) or len(text) % 2:
        raise ValueError(f"expected lowercase hex, not {value!r:.80}")
    if size is not None and len(text) != 2 * size:
        raise ValueError(f"expected {2 * size} hex digits, not {len(text)}")
    return bytes.fromhex(text)
