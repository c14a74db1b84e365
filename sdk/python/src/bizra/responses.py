"""The results of `Client` queries, and their conversion from JSON."""

import secrets
from dataclasses import dataclass
from typing import Any

from ._encoding import as_bool, as_bytes, as_decimal, as_integer, as_text
from .actions import AssetDefinition
from .address import Address

_EXPIRY_BLOCKS = 10_000


@dataclass(frozen=True)
class Chain:
    """The chain's identity and its state at one node."""

    chain_id: str
    genesis_hash: str
    finalized_height: int
    oldest_height: int
    minimum_fee: int
    # The version of the current epoch.
    protocol_version: int = 1
    entry_price: int = 1

    @classmethod
    def from_json(cls, body: Any) -> Chain:
        # Older nodes report only the newest adopted version, or none.
        adopted_version = body["parameters"]["protocolVersion"] if "parameters" in body else 1
        return cls(
            as_text(body["chainId"]),
            as_bytes(body["genesisHash"], 32).hex(),
            as_integer(body["finalizedHeight"]),
            as_integer(body["oldestHeight"]),
            # Nodes without protocol version 4 have no policy.
            as_decimal(body["policy"]["minimumFee"]) if "policy" in body else 0,
            as_integer(body.get("protocolVersion", adopted_version)),
            as_decimal(body["capacity"]["entryPrice"]) if "capacity" in body else 1,
        )

    def choose_expiry_height(self) -> int:
        """Returns an expiry height for a new transaction, 7,500 to 10,000 blocks ahead."""
        # Without the random part, equal payments from two processes would be one transaction with one receipt.
        return self.finalized_height + _EXPIRY_BLOCKS - secrets.randbelow(_EXPIRY_BLOCKS // 4 + 1)


@dataclass(frozen=True)
class Account:
    """An account at `height`. `nonce` counts executed transactions, and `next_nonce` also the pending ones."""

    address: Address
    balance: int
    nonce: int
    next_nonce: int
    height: int

    @classmethod
    def from_json(cls, body: Any) -> Account:
        return cls(
            Address.parse(body["address"]),
            as_decimal(body["balance"]),
            as_integer(body["nonce"]),
            # A query for a given height has no pending transactions.
            as_integer(body.get("nextNonce", body["nonce"])),
            as_integer(body["height"]),
        )


@dataclass(frozen=True)
class AccountKeys:
    """The keys of an account at `height`, and how many of them must sign."""

    address: Address
    threshold: int
    keys: tuple[Address, ...]
    height: int

    @classmethod
    def from_json(cls, body: Any) -> AccountKeys:
        keys = tuple(map(Address.parse, body["keys"]))
        return cls(Address.parse(body["address"]), as_integer(body["threshold"]), keys, as_integer(body["height"]))


@dataclass(frozen=True)
class Asset:
    """The asset with the number `asset`, at `height`. `definition` has the roles at that height."""

    asset: int
    issuer: Address
    definition: AssetDefinition
    supply: int
    paused: bool
    height: int

    @classmethod
    def from_json(cls, body: Any) -> Asset:
        return cls(
            as_integer(body["asset"]),
            Address.parse(body["issuer"]),
            AssetDefinition.from_json(body),
            as_decimal(body["supply"]),
            as_bool(body["paused"]),
            as_integer(body["height"]),
        )


@dataclass(frozen=True)
class Holding:
    """An account's balance of an asset at `height`. `allowed` is always false for an asset without an allowlist."""

    asset: int
    address: Address
    balance: int
    allowed: bool
    frozen: bool
    height: int

    @classmethod
    def from_json(cls, body: Any) -> Holding:
        return cls(
            as_integer(body["asset"]),
            Address.parse(body["address"]),
            as_decimal(body["balance"]),
            as_bool(body["allowed"]),
            as_bool(body["frozen"]),
            as_integer(body["height"]),
        )


@dataclass(frozen=True)
class Receipt:
    """A node's statement that a transaction was finalized. It was applied only if `failure` is None."""

    transaction_id: str
    height: int
    index: int
    failure: str | None
    # The index, from 0, of the action at which an atomic transaction failed.
    failed_action: int | None = None

    @classmethod
    def from_json(cls, body: Any) -> Receipt:
        if body["status"] not in ("Applied", "Failed"):
            raise ValueError("a receipt's status must be Applied or Failed")
        failure = as_text(body["failure"]) if body["status"] == "Failed" else None
        action = None if body.get("failedAction") is None else as_integer(body["failedAction"])
        return cls(as_text(body["id"]), as_integer(body["height"]), as_integer(body["index"]), failure, action)
