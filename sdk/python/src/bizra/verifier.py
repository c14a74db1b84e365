"""Proves outcomes through a node that is not trusted."""

import threading
import time
from collections.abc import Sequence

from ._outcomes import read_claim
from .client import Client
from .errors import InvalidReceipt
from .receipt import VerifiedReceipt
from .responses import Receipt
from .validators import ValidatorList


class Verifier:
    """Checks a node's outcomes against the signatures of the chain's validators, and follows their changes.

    It proves no outcome from before the epoch of `trusted`. A false proof raises `InvalidReceipt`, and a missing one
    `RequestError` or `TimeoutError`. The transaction may then have any outcome.
    """

    def __init__(self, client: Client, trusted: ValidatorList) -> None:
        self._client = client
        # The trusted list, and each later one that links have led to.
        self._lists = [trusted]
        self._advancing = threading.Lock()

    @classmethod
    def from_genesis_hash(cls, client: Client, genesis_hash: str) -> Verifier:
        """Trusts the validators of the genesis with this hash, which it downloads from the node."""
        trusted = ValidatorList.from_genesis(client.genesis_file())
        if trusted.genesis_hash.hex() != genesis_hash.lower():
            raise InvalidReceipt("WrongChain", f"the node's genesis has the hash {trusted.genesis_hash.hex()}")
        return cls(client, trusted)

    def confirm(self, transaction_id: str, *, timeout: float = 60) -> VerifiedReceipt:
        """Waits for a transaction, and returns it with its proven outcome. That outcome can be a failure."""
        deadline = time.monotonic() + timeout
        claimed = self._client.wait_for_receipt(transaction_id, timeout=timeout)
        transaction = self._client.transaction(transaction_id)
        [proven] = self.prove(claimed.height, [claimed.index], timeout=deadline - time.monotonic())
        if not proven.transaction_id == transaction.id == transaction_id.lower():
            raise InvalidReceipt("InvalidProof", "the node has proven another transaction, so try another node")

        # In format 2, the ID does not cover the signatures.
        if not transaction.has_valid_signature():
            raise InvalidReceipt("InvalidSignature", "a signature of the transaction is invalid")
        return VerifiedReceipt(transaction, proven.height, proven.index, proven.failure)

    def prove(self, height: int, indices: Sequence[int], *, timeout: float = 60) -> list[Receipt]:
        """Returns the proven receipts at up to 1,024 positions of one block."""
        receipts, statement = read_claim(self._client.outcomes(height, indices, timeout=timeout), height, indices)

        # The validators seldom change, so links are read only if the known ones have not signed.
        if statement.is_signed_by(self._list_of(statement.epoch)):
            return receipts

        with self._advancing:
            for link in self._client.validator_changes(self._lists[-1].epoch):
                self._lists.append(self._lists[-1].advance([link]))

        if not statement.is_signed_by(self._list_of(statement.epoch)):
            remedy = "try another node, or a new validator list if the chain was restarted"
            raise InvalidReceipt("NoQuorum", f"no quorum of epoch {statement.epoch} has signed the proof; {remedy}")
        return receipts

    def _list_of(self, epoch: int) -> ValidatorList:
        """Returns the latest known list that had begun in an epoch."""
        for validators in reversed(self._lists):
            if validators.epoch <= epoch:
                return validators
        raise InvalidReceipt("NoQuorum", f"the proof is from epoch {epoch}, before the trusted list; use an older list")
