"""Statements, holdings, holders and changes, and their conversion from JSON. Amounts are in base units."""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Any

from ._encoding import as_bool, as_bytes, as_decimal, as_integer, as_list, as_text, check_unsigned
from ._pages import Rows
from .address import Address
from .amounts import format_amount
from .errors import RequestError

_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)


@dataclass(frozen=True)
class Unit:
    """What an amount counts. Codes are not unique. The coin has no code and no issuer."""

    asset: int
    code: str | None
    decimals: int
    issuer: Address | None

    @classmethod
    def from_json(cls, body: Any) -> Unit:
        code = _optional(body, "code", as_text)
        issuer = _optional(body, "issuer", Address.parse)
        return cls(as_integer(body["asset"]), code, as_integer(body["decimals"]), issuer)

    def format(self, amount: int) -> str:
        """Returns base units as text such as "-25.50 EUR"."""
        number = ("-" if amount < 0 else "") + format_amount(abs(amount), self.decimals)
        return number if self.code is None else f"{number} {self.code}"


@dataclass(frozen=True)
class Gap:
    """History that a report lacks. `reason` is `Pruned`, `NotMigrated` or `Behind`."""

    reason: str
    message: str


@dataclass(frozen=True)
class Movement:
    """A change of a balance. `amount` is negative for a debit, and `balance` is the balance after it."""

    height: int
    index: int
    time_milliseconds: int
    transaction_id: str | None
    kind: str
    amount: int
    balance: int
    counterparty: Address | None
    memo: bytes

    @classmethod
    def from_json(cls, body: Any) -> Movement:
        amount = as_text(body["amount"])
        return cls(
            as_integer(body["height"]),
            as_integer(body["index"]),
            as_integer(body["timeMilliseconds"]),
            _optional(body, "transactionId", as_text),
            as_text(body["kind"]),
            -as_decimal(amount[1:]) if amount.startswith("-") else as_decimal(amount),
            as_decimal(body["balance"]),
            _optional(body, "counterparty", Address.parse),
            as_bytes(body.get("memo", "")),
        )


@dataclass(frozen=True)
class Statement:
    """A statement. Unless it is `complete`, its heights and balances describe only the part that it covers.

    Each loop over `movements` yields the same ones, oldest first, and requests pages as needed. It raises
    `RequestError` unless they lead from the opening balance to the closing balance.
    """

    unit: Unit
    from_height: int | None
    to_height: int | None
    opening_balance: int | None
    closing_balance: int | None
    complete: bool
    gaps: tuple[Gap, ...]
    movements: Iterable[Movement]

    @classmethod
    def from_json(cls, body: Any, movements: Iterable[Movement]) -> Statement:
        opening = _optional(body, "openingBalance", as_decimal)
        closing = _optional(body, "closingBalance", as_decimal)
        return cls(
            Unit.from_json(body),
            _optional(body, "fromHeight", as_integer),
            _optional(body, "toHeight", as_integer),
            opening,
            closing,
            as_bool(body["complete"]),
            _gaps(body),
            Rows(lambda: _reconciled(movements, opening, closing)),
        )


@dataclass(frozen=True)
class ListedHolding:
    """One account's holding of one issued asset, at `height`."""

    address: Address
    unit: Unit
    balance: int
    allowed: bool
    frozen: bool
    height: int

    @classmethod
    def from_json(cls, body: Any) -> ListedHolding:
        return cls(
            Address.parse(body["address"]),
            Unit.from_json(body),
            as_decimal(body["balance"]),
            as_bool(body["allowed"]),
            as_bool(body["frozen"]),
            as_integer(body["height"]),
        )


@dataclass(frozen=True)
class Change:
    """A change that `party` made to `account` or `asset`. Only the kind `KeysSet` has `threshold` and `keys`."""

    height: int
    index: int
    time_milliseconds: int
    transaction_id: str
    kind: str
    asset: int | None
    party: Address
    account: Address | None
    threshold: int | None
    keys: tuple[Address, ...]
    memo: bytes

    @classmethod
    def from_json(cls, body: Any) -> Change:
        keys = body.get("keys", {})
        return cls(
            as_integer(body["height"]),
            as_integer(body["index"]),
            as_integer(body["timeMilliseconds"]),
            as_text(body["transactionId"]),
            as_text(body["kind"]),
            _optional(body, "asset", as_integer),
            Address.parse(body["party"]),
            _optional(body, "account", Address.parse),
            _optional(keys, "threshold", as_integer),
            tuple(map(Address.parse, keys.get("keys", []))),
            as_bytes(body.get("memo", "")),
        )


@dataclass(frozen=True)
class Changes:
    """The changes up to `height`, newest first. A loop over `changes` requests pages as needed."""

    height: int
    complete: bool
    gaps: tuple[Gap, ...]
    changes: Iterable[Change]

    @classmethod
    def from_json(cls, body: Any, changes: Iterable[Change]) -> Changes:
        return cls(as_integer(body["height"]), as_bool(body["complete"]), _gaps(body), changes)


def boundary_query(side: str, value: int | datetime | None) -> str:
    """Returns the query parameter for the `from` or `to` side of a period."""
    if value is None:
        return ""
    if not isinstance(value, datetime):
        return f"&{side}Height={check_unsigned('a start or end that is not a datetime', value)}"
    if value.utcoffset() is None:
        raise ValueError("a time needs a time zone, such as tzinfo=timezone.utc")
    # This rounds up, because blocks have whole milliseconds.
    return f"&{side}TimeMilliseconds={max(0, -((_EPOCH - value) // timedelta(milliseconds=1)))}"


def _reconciled(movements: Iterable[Movement], balance: int | None, closing: int | None) -> Iterator[Movement]:
    detail = "the movements do not add up; request the statement again, or rebuild the read model"
    for movement in movements:
        if movement.balance - movement.amount != balance:
            raise RequestError("BadResponse", detail)
        balance = movement.balance
        yield movement
    if balance != closing:
        raise RequestError("BadResponse", detail)


def _gaps(body: Any) -> tuple[Gap, ...]:
    return tuple(Gap(as_text(gap["reason"]), as_text(gap["message"])) for gap in as_list(body["gaps"]))


def _optional[T](body: Any, name: str, convert: Callable[[Any], T]) -> T | None:
    return None if body.get(name) is None else convert(body[name])
