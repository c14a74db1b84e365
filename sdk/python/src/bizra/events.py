"""The events of finalized blocks."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from ._encoding import as_bytes, as_decimal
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
from .transaction import Transfer


class Position(NamedTuple):
    """The place of an event in the log, which is the same on every node. `str` returns `HEIGHT:INDEX`."""

    height: int
    event_index: int

    @classmethod
    def parse(cls, position: str | Position) -> Position:
        height, _, index = str(position).partition(":")
        try:
            return cls(as_decimal(height), as_decimal(index))
        except ValueError:
            raise ValueError(f"a position must have the form HEIGHT:INDEX, not {position!r}") from None

    def __str__(self) -> str:
        return f"{self.height}:{self.event_index}"


@dataclass(frozen=True)
class Event:
    """An event. `fields` is its JSON object, as docs/events.md describes it.

    Save `cursor` together with the event's effect, and pass it as `after` to resume.
    """

    position: Position
    type: str
    fields: Mapping[str, Any]
    cursor: str = field(default="", compare=False, repr=False)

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
        asset = fields.get("asset", COIN)
        amount = as_decimal(fields.get("amount", "0"))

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
