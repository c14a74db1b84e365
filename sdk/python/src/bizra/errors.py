"""The SDK's exceptions. An argument of the wrong type or range raises `TypeError` or `ValueError` instead."""

from typing import TYPE_CHECKING

# These modules import this one. Their names stay quoted, because `inspect.signature` evaluates annotations.
if TYPE_CHECKING:
    from .responses import Receipt
    from .status import Blocker


class BizraError(Exception):
    """The base class of the SDK's exceptions."""


class AddressError(BizraError, ValueError):
    """The text is not an address, or the address cannot receive a payment."""


class SignerError(BizraError):
    """A key cannot be read, or a signer failed or returned an invalid signature."""


class StoreError(BizraError):
    """The store cannot be used, or belongs to another chain. This is not an outcome, so repeat the same ID."""


class JournalError(StoreError):
    """The journal cannot be read or written, is damaged or shared, or belongs to another account or chain."""


class PaymentConflict(BizraError, ValueError):
    """The ID belongs to a payment with another recipient, asset, amount, action or memo."""


class _ReasonedError(BizraError):
    """An error with a stable CamelCase `reason` for programs, and a `detail` for people."""

    def __init__(self, reason: str, detail: str) -> None:
        super().__init__(reason, detail)
        self.reason = reason
        self.detail = detail

    def __str__(self) -> str:
        return f"{self.reason}: {self.detail}"


class DecodeError(_ReasonedError, ValueError):
    """The bytes are not a valid encoding."""


class InvalidReceipt(_ReasonedError):
    """An offline receipt or a node's proof does not prove its transaction. `reason` names the check that failed."""


class RequestError(_ReasonedError):
    """A request failed. `status` is None without an HTTP error status, and `retry_after` is in seconds.

    If `transient` is set, the same request may succeed later.
    """

    def __init__(
        self, reason: str, detail: str, status: int | None = None, transient: bool = False, retry_after: float = 0
    ) -> None:
        super().__init__(reason, detail)
        self.status = status
        self.transient = transient
        self.retry_after = retry_after


class HistoryChanged(RequestError):
    """The block of an event cursor is not part of the chain, for example after a restore.

    Undo the events above `common_height`, and subscribe from the next height.
    """

    def __init__(self, detail: str, common_height: int) -> None:
        super().__init__("HistoryChanged", detail, 409)
        self.args = (detail, common_height)
        self.common_height = common_height


class NotApplied(_ReasonedError):
    """The payment was not applied and never will be.

    Unless nothing was signed, this rests on the word of the node that responded. `receipt` is set if the transaction
    was executed and failed.
    """

    def __init__(self, reason: str, detail: str, receipt: "Receipt | None" = None) -> None:  # noqa: UP037
        super().__init__(reason, detail)
        self.receipt = receipt


class OutcomeUnknown(_ReasonedError):
    """The payment may have been applied, or may be applied later. Call `pay` again with this `id`."""

    def __init__(self, reason: str, detail: str, id: str, blocker: "Blocker | None" = None) -> None:  # noqa: UP037
        super().__init__(reason, detail)
        self.args = (reason, detail, id)
        self.id = id
        self.blocker = blocker

    def __str__(self) -> str:
        cause = "" if self.blocker is None else f"; {self.blocker}"
        return f"{super().__str__()}{cause}; the payment may be applied, so repeat it only with id={self.id!r}"
