"""The results of `Client` queries, and their conversion from JSON."""

from dataclasses import dataclass
from typing import Any

from ._encoding import as_bytes, as_decimal, as_integer, as_text
from .address import Address


@dataclass(frozen=True)
class Chain:
    """The chain's identity and its state at one node."""

    chain_id: str
    genesis_hash: str
    finalized_height: int
    oldest_height: int
    minimum_fee: int

    @classmethod
    def from_json(cls, body: Any) -> "Chain":
        return cls(
            as_text(body["chainId"]),
            as_bytes(body["genesisHash"], 32).hex(),
            as_integer(body["finalizedHeight"]),
            as_integer(body["oldestHeight"]),
            # Nodes without protocol version 4 have no policy.
            as_decimal(body["policy"]["minimumFee"]) if "policy" in body else 0,
        )


@dataclass(frozen=True)
class Account:
    """An account at `height`. `nonce` counts executed transactions, and `next_nonce` also the pending ones."""

    address: Address
    balance: int
    nonce: int
    next_nonce: int
    height: int

    @classmethod
    def from_json(cls, body: Any) -> "Account":
        return cls(
            Address.parse(body["address"]),
            as_decimal(body["balance"]),
            as_integer(body["nonce"]),
            as_integer(body["nextNonce"]),
            as_integer(body["height"]),
        )


@dataclass(frozen=True)
class Receipt:
    """A node's statement that a transaction was finalized. It was applied only if `failure` is None."""

    transaction_id: str
    height: int
    index: int
    failure: str | None

    @classmethod
    def from_json(cls, body: Any) -> "Receipt":
        if body["status"] not in ("Applied", "Failed"):
            raise ValueError("a receipt's status must be Applied or Failed")
        failure = as_text(body["failure"]) if body["status"] == "Failed" else None
        return cls(as_text(body["id"]), as_integer(body["height"]), as_integer(body["index"]), failure)
