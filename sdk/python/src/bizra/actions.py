"""The actions of an atomic transaction.

`party` is the account that acts, and its keys must sign. Amounts are in base units, and None leaves a setting
unchanged. The values are checked when a transaction is built.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple

from ._encoding import as_bool, as_decimal, as_integer, as_text
from .address import Address

# The asset number of the chain's own coin, in which fees are paid.
COIN = 0
KEYS_MAX = 8
SUPPLY_MAX = 2**63 - 1


class Powers(NamedTuple):
    """What an asset's roles can do to its holders. Powers never change."""

    allowlist: bool = False
    freeze: bool = False
    clawback: bool = False
    pause: bool = False


class Roles(NamedTuple):
    """The accounts that manage an asset."""

    administrator: Address
    minter: Address
    controller: Address


@dataclass(frozen=True)
class AssetDefinition:
    """An asset's properties. Codes are not unique, so identify an asset by its number. `cap` limits the supply."""

    code: str
    decimals: int
    roles: Roles
    cap: int = SUPPLY_MAX
    powers: Powers = Powers()  # noqa: RUF009 (immutable)

    @classmethod
    def from_json(cls, body: Any) -> AssetDefinition:
        roles = Roles(*(Address.parse(body["roles"][name]) for name in Roles._fields))
        powers = Powers(*(as_bool(body["powers"][name]) for name in Powers._fields))
        return cls(as_text(body["code"]), as_integer(body["decimals"]), roles, as_decimal(body["cap"]), powers)


@dataclass(frozen=True)
class Pay:
    """The party pays the coin or an asset."""

    party: Address
    asset: int
    recipient: Address
    amount: int


@dataclass(frozen=True)
class CreateAsset:
    """Creates an asset whose issuer is the party. `Client.created_assets` returns its number."""

    party: Address
    definition: AssetDefinition


@dataclass(frozen=True)
class Mint:
    """The minter issues new units."""

    party: Address
    asset: int
    recipient: Address
    amount: int


@dataclass(frozen=True)
class Burn:
    """The minter destroys units that it holds."""

    party: Address
    asset: int
    amount: int


@dataclass(frozen=True)
class SetHolder:
    """The controller changes whether a holder is on the allowlist, and whether it is frozen."""

    party: Address
    asset: int
    holder: Address
    allowed: bool | None = None
    frozen: bool | None = None


@dataclass(frozen=True)
class Clawback:
    """The controller moves funds from `holder` to `recipient`."""

    party: Address
    asset: int
    holder: Address
    recipient: Address
    amount: int


@dataclass(frozen=True)
class SetAsset:
    """The administrator reassigns roles, or pauses or resumes the asset."""

    party: Address
    asset: int
    administrator: Address | None = None
    minter: Address | None = None
    controller: Address | None = None
    paused: bool | None = None


@dataclass(frozen=True)
class SetKeys:
    """The party replaces its keys with 1 to 8 others, in any order. Every added key must sign too."""

    party: Address
    threshold: int
    keys: Sequence[Address]


# A `type` statement would not work with `isinstance`.
Action = Pay | CreateAsset | Mint | Burn | SetHolder | Clawback | SetAsset | SetKeys
