"""What a store holds for one ID."""

from dataclasses import dataclass
from typing import NamedTuple

from ..actions import COIN, Pay
from ..address import Address
from ..errors import StoreError
from ..responses import Receipt
from ..transaction import Atomic, Transaction, Transfer, transaction_id

CANCELED = "Canceled"


class Version(NamedTuple):
    """A signed transaction. On a cancellation, `cancels` is the reason for it."""

    encoded: bytes
    cancels: str | None = None

    def decode(self) -> Transaction:
        return Transaction.decode(self.encoded)


@dataclass(slots=True)
class Outcome:
    """The payment was applied if `reason` is None. If a version has a receipt, `version` is its position."""

    reason: str | None
    detail: str = ""
    version: int | None = None
    height: int = 0
    index: int = 0
    failed_action: int | None = None


class Record(NamedTuple):
    """All `versions` have one nonce, so at most one of them is executed. Addresses are in hex."""

    id: str
    account: str
    sender: str
    nonce: int | None = None
    revision: int = 0
    is_open: bool = False
    cost: int = 0
    versions: tuple[Version, ...] = ()
    # None for a payment from a journal, which does not say whether the caller chose the fee.
    fixed_fee: bool | None = False
    outcome: Outcome | None = None

    @property
    def signed_nonce(self) -> int:
        assert self.nonce is not None
        return self.nonce

    @property
    def is_canceled(self) -> bool:
        return self.versions[-1].cancels is not None

    def request(self) -> Atomic | None:
        return request_of(self.versions[0].decode()) if self.versions else None

    def receipt(self) -> Receipt | None:
        if (outcome := self.outcome) is None or outcome.version is None:
            return None
        id = transaction_id(self.versions[outcome.version].encoded)
        return Receipt(id, outcome.height, outcome.index, outcome.reason, outcome.failed_action)

    def with_version(self, version: Version, cost: int) -> Record:
        return self._replace(versions=(*self.versions, version), cost=cost)

    def with_outcome(self, outcome: Outcome) -> Record:
        assert self.outcome is None
        return self._replace(is_open=False, outcome=outcome, cost=self.cost if outcome.reason is None else 0)


class SenderRecord(NamedTuple):
    """Declares that a sender uses only this store."""

    revision: int = 0
    # Every lower nonce is stored or accepted.
    checked: int = 0
    # A person has accepted every lower nonce.
    accepted: int = 0
    # The lowest nonce of a stored payment that an unknown transaction has used.
    conflict: int | None = None


def request_of(transaction: Transaction) -> Atomic:
    """Returns the actions and the memo, which are the same in both formats."""
    body = transaction.body
    if isinstance(body, bytes):
        raise StoreError(f"transaction {transaction.id} is a validator operation, which this SDK cannot sign")
    if isinstance(body, Transfer):
        return Atomic([Pay(transaction.sender, COIN, body.recipient, body.amount)], body.memo)
    return body


def single_payment(request: Atomic, payer: Address) -> Pay | None:
    """Returns the request's action if it is the only one, and is a payment by `payer`."""
    action = request.actions[0]
    return action if len(request.actions) == 1 and isinstance(action, Pay) and action.party == payer else None


def cost_of(request: Atomic, sender: Address, fee: int) -> int:
    """Returns the part of the sender's balance that the request reserves."""
    pay = single_payment(request, sender)
    return fee + (pay.amount if pay and pay.asset == COIN and pay.recipient != sender else 0)
