"""Follows the event log over server-sent events, and resumes after the last event when a connection ends."""

from collections.abc import Generator, Iterable, Iterator, Mapping
from contextlib import closing
from dataclasses import dataclass
from typing import Any, NamedTuple

from ._encoding import as_bytes, as_decimal, as_integer, as_text, parse_json
from ._http import RESPONSE_MAX_BYTES, Transport, bad_response, problem_error
from ._retry import READ_RETRY_SECONDS, Backoff
from .actions import (
    COIN,
    Action,
    AssetDefinition,
    Burn,
    Clawback,
    CreateAsset,
    Mint,
    Pay,
    Roles,
    SetAsset,
    SetHolder,
    SetKeys,
)
from .address import Address
from .errors import RequestError
from .transaction import Transfer


class Position(NamedTuple):
    """The place of an event in the log, which is the same on every node. `str` returns `HEIGHT:INDEX`."""

    height: int
    event_index: int

    @classmethod
    def parse(cls, position: "str | Position") -> "Position":
        height, _, index = str(position).partition(":")
        try:
            return cls(as_decimal(height), as_decimal(index))
        except ValueError:
            raise ValueError(f"a position must have the form HEIGHT:INDEX, not {position!r}") from None

    def __str__(self) -> str:
        return f"{self.height}:{self.event_index}"


@dataclass(frozen=True)
class Event:
    """An event. `fields` is its JSON object, as docs/events.md describes it."""

    position: Position
    type: str
    fields: Mapping[str, Any]

    @property
    def transfer(self) -> Transfer | None:
        """The payment that a `Transferred` event reports. It is None for all others, including failed payments."""
        if self.type != "Transferred":
            return None
        recipient = Address.parse(self.fields["recipient"])
        return Transfer(recipient, as_decimal(self.fields["amount"]), self.memo)

    @property
    def memo(self) -> bytes:
        return as_bytes(self.fields.get("memo", ""))

    @property
    def effect(self) -> Action | None:
        """The applied action that the event reports, if any. Every `Transferred` event is a `Pay` of the coin."""
        fields = self.fields
        asset, amount = fields.get("asset", COIN), as_decimal(fields.get("amount", "0"))

        def address(name: str) -> Address:
            return Address.parse(fields[name])

        match self.type:
            case "Transferred" | "AssetTransferred":
                return Pay(address("account"), asset, address("recipient"), amount)
            case "AssetCreated":
                return CreateAsset(address("account"), AssetDefinition.from_json(fields["definition"]))
            case "AssetMinted":
                return Mint(address("account"), asset, address("recipient"), amount)
            case "AssetBurned":
                return Burn(address("account"), asset, amount)
            case "HolderUpdated":
                return SetHolder(
                    address("account"), asset, address("holder"), fields.get("allowed"), fields.get("frozen")
                )
            case "AssetClawedBack":
                return Clawback(address("account"), asset, address("holder"), address("recipient"), amount)
            case "AssetUpdated":
                roles = {name: Address.parse(role) for name in Roles._fields if (role := fields["roles"].get(name))}
                return SetAsset(address("account"), asset, **roles, paused=fields.get("paused"))
            case "KeysUpdated":
                keys = fields["keys"]
                return SetKeys(address("account"), keys["threshold"], tuple(map(Address.parse, keys["keys"])))
        return None


def subscribe(transport: Transport, path: str, last: Position | None, follow: bool) -> Generator[Event, None, None]:
    """Yields the events of the subscription `path` that come after `last`."""
    backoff = Backoff(READ_RETRY_SECONDS)
    while True:
        try:
            with closing(transport.stream(path, {"Last-Event-ID": str(last)} if last else {})) as pieces:
                for message in _messages(pieces):
                    event = _event(message)
                    if event and (last is None or event.position > last):
                        last = event.position
                        yield event
                    elif not follow:
                        continue
                    # A subscription that has worked once outlasts an outage of any length.
                    backoff = Backoff() if follow else Backoff(READ_RETRY_SECONDS)
            if not follow:
                return
            raise RequestError("NoResponse", "the event stream ended", transient=True)
        except RequestError as error:
            # A new connection can reach a node that has not executed the last event's block yet.
            if not error.transient and error.reason != "FutureHeight":
                raise
            backoff.sleep_or_raise(error)


def _messages(pieces: Iterable[bytes]) -> Iterator[dict[bytes, bytes]]:
    """Yields the fields of each complete message. Nodes send each field on one line."""
    rest = b""
    message: dict[bytes, bytes] = {}
    for piece in pieces:
        *lines, rest = (rest + piece).split(b"\n")
        if len(rest) > RESPONSE_MAX_BYTES:
            raise bad_response("an event is too large")
        for line in lines:
            name, _, value = line.rstrip(b"\r").partition(b":")
            if name in (b"event", b"data"):
                message[name] = value.strip()
            elif not line.strip():
                yield message
                message = {}
    if rest or message:
        raise RequestError("NoResponse", "the event stream ended inside an event", transient=True)


def _event(message: dict[bytes, bytes]) -> Event | None:
    """Returns None for a message without an event, such as a heartbeat."""
    if b"data" not in message:
        return None
    try:
        fields = parse_json(message[b"data"])
        if message.get(b"event") == b"error":
            raise problem_error(as_integer(fields["status"]), message[b"data"])
        position = Position(as_integer(fields["height"]), as_integer(fields["index"]))
        return Event(position, as_text(fields["type"]), fields)
    except (ValueError, KeyError, TypeError) as error:
        raise bad_response(repr(error)) from error
