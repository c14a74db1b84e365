"""Follows a node's proof of receipts in one block to a signed statement, as docs/wire-format.md specifies."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any

from ._consensus import decode_headers
from ._encoding import as_bytes, as_integer, as_list, u64
from ._proof import as_path, block_leaf, checkpoint_of, climb, climb_checkpoint, failure_of, receipt_leaf
from .errors import InvalidReceipt
from .responses import Receipt
from .validators import ValidatorList


@dataclass(frozen=True)
class SignedStatement:
    epoch: int
    # Returns the signed bytes for a domain.
    message: Callable[[bytes], bytes]
    # Pairs of a validator's index and its signature.
    signatures: list[tuple[int, bytes]]

    def is_signed_by(self, validators: ValidatorList) -> bool:
        return validators.has_signed(self.message(validators.domain), self.signatures)


def read_claim(body: Any, height: int, indices: Sequence[int]) -> tuple[list[Receipt], SignedStatement]:
    """Returns the receipts, and the statement that proves them if the validators of its epoch have signed it."""
    try:
        receipts, leaf = _read_receipts(body, height, indices)
        if "attestations" in body:
            return receipts, _attested(body["attestations"], leaf)
        return receipts, _finalized(body["headers"], height, leaf)
    except (ValueError, LookupError, TypeError) as error:
        raise InvalidReceipt("InvalidProof", f"the node's proof is invalid, so try another node: {error}") from error


def _read_receipts(body: Any, height: int, indices: Sequence[int]) -> tuple[list[Receipt], bytes]:
    transactions = as_integer(body["transactions"], bits=32)
    receipts = []
    roots = set()
    for index, proven in zip(indices, as_list(body["outcomes"]), strict=True):
        transaction_id = as_bytes(proven["transactionId"], 32)
        outcome = as_integer(proven["outcome"])
        leaf = receipt_leaf(transaction_id, height, index, outcome)
        roots.add(climb(leaf, index, transactions, as_path(proven["path"])))
        receipts.append(Receipt(transaction_id.hex(), height, index, failure_of(outcome)))

    if len(roots) != 1:
        raise ValueError("the paths do not lead to one root")
    return receipts, block_leaf(height, as_bytes(body["transactionsRoot"], 32), roots.pop())


def _attested(proof: Any, leaf: bytes) -> SignedStatement:
    epoch = as_integer(proof["epoch"])
    signatures = [(as_integer(one["signer"]), as_bytes(one["signature"], 64)) for one in as_list(proof["signatures"])]
    return SignedStatement(epoch, lambda domain: b"bizra/v1/result\0" + domain + u64(epoch) + leaf, signatures)


def _finalized(proof: Any, height: int, leaf: bytes) -> SignedStatement:
    blocks, certificate = decode_headers(as_bytes(proof["headers"]))
    root = climb_checkpoint(leaf, height, as_path(proof["blockPath"]))
    if (blocks[0].checkpoint, blocks[0].receipts_root) != (checkpoint_of(height), root):
        raise ValueError("the first header does not commit to this block")
    if not certificate.finalizes(blocks):
        raise InvalidReceipt("InvalidHeaders", "the headers do not form a chain that the certificate finalizes")
    return SignedStatement(certificate.vote.epoch, certificate.vote.message, certificate.signatures)
