"""The loop that delivers a wallet's open payments by the retry rule of docs/clients.md.

Each round submits a window of the lowest nonces, acts on the rejections, and collects the receipts.
"""

import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import cache, partial

from ._payment import Issuer, Payment, Version
from ._queue import Queue
from ._retry import Backoff
from .client import Client
from .errors import NotApplied, OutcomeUnknown, RequestError
from .responses import Chain, Receipt

_WINDOW_PAYMENTS = 128
_CONCURRENT_REQUESTS = 8
_RECEIPT_WAIT_SECONDS = 2
_NONCE_USED = ("NonceTooLow", "Pruned")

_Rejections = dict[Version, RequestError]


class Delivery:
    """`prepare` runs before each round. An error that repeating cannot resolve releases all waiting calls."""

    def __init__(
        self, client: Client, issuer: Issuer, queue: Queue, prepare: Callable[[], None], trust_node: bool
    ) -> None:
        self.closed = threading.Event()
        self._client, self._issuer, self._queue = client, issuer, queue
        self._prepare, self._trust_node = prepare, trust_node

    def run(self) -> None:
        """Delivers payments for as long as a call waits."""
        backoff = Backoff()
        with ThreadPoolExecutor(_CONCURRENT_REQUESTS, "bizra-request") as pool:
            while self._queue.window(1):
                errors: list[RequestError] = []
                progressed = False
                try:
                    if self.closed.is_set():
                        self._queue.release_waiters("Closed", "the wallet was closed")
                        continue
                    self._prepare()
                    # `prepare` may have queued lower nonces, so the window is chosen after it.
                    if not (window := self._queue.window(_WINDOW_PAYMENTS)):
                        return
                    progressed = self._round(pool, window, errors)
                except RequestError as error:
                    errors.append(error)
                    if not error.transient:
                        self._queue.release_waiters(error.reason, error.detail)
                except Exception as error:  # noqa: BLE001 (a signer or a journal can raise anything)
                    self._queue.release_waiters(type(error).__name__, str(error))
                if progressed:
                    backoff = Backoff()
                self.closed.wait(max([0 if progressed else backoff.next_pause(), *(e.retry_after for e in errors)]))

    def _round(self, pool: ThreadPoolExecutor, window: list[Payment], errors: list[RequestError]) -> bool:
        """Returns whether a payment was finished, and adds the failed requests to `errors`."""
        chain = cache(partial(self._client.chain, min_height=self._queue.height))
        results = list(pool.map(partial(self._submit, threading.Event(), errors), window))
        progressed = False
        for payment, rejections in zip(window, results, strict=True):
            if rejections:
                progressed |= self._handle_rejections(payment, rejections, payment is window[0], chain)
        admitted = [(payment, payment.admitted) for payment in window if payment.admitted]
        stalled = threading.Event()
        receipts = pool.map(partial(self._await_receipt, stalled, errors), [payment for payment, _ in admitted])
        for (payment, version), receipt in zip(admitted, receipts, strict=True):
            if receipt:
                self._finish(payment, version, receipt)
                progressed = True
        if stalled.is_set():
            # A node that lost one transaction has probably lost the later ones too.
            for payment in window:
                payment.admitted = None
        if fatal := next((error for error in errors if _is_fatal(error)), None):
            raise fatal
        return progressed

    def _submit(self, blocked: threading.Event, errors: list[RequestError], payment: Payment) -> _Rejections:
        """Submits versions until one is admitted. Otherwise, returns their rejections."""
        rejections: _Rejections = {}
        if payment.admitted or blocked.is_set() or self.closed.is_set():
            return rejections
        current = payment.current_versions()
        for version in dict.fromkeys(current + payment.versions):
            nonce_used = any(error.reason in _NONCE_USED for error in rejections.values())
            if version not in current and not nonce_used:
                break
            try:
                self._client.submit(version.transaction)
            except RequestError as error:
                errors.append(error)
                rejections[version] = error
                if error.transient or _is_fatal(error):
                    break
            else:
                payment.admitted = version
                return {}
        if any(error.reason not in (*_NONCE_USED, "Expired") for error in rejections.values()):
            # The node would hold each later nonce for a second, and then reject it.
            blocked.set()
        return rejections

    def _await_receipt(self, stalled: threading.Event, errors: list[RequestError], payment: Payment) -> Receipt | None:
        if stalled.is_set() or self.closed.is_set() or payment.admitted is None:
            return None
        try:
            receipt = self._client.poll_receipt(payment.admitted.transaction.id, wait=_RECEIPT_WAIT_SECONDS)
        except RequestError as error:
            errors.append(error)
            receipt = None
        if receipt is None:
            stalled.set()
        return receipt

    def _handle_rejections(
        self, payment: Payment, rejections: _Rejections, is_lowest: bool, chain: Callable[[], Chain]
    ) -> bool:
        """Returns whether the payment was finished."""
        if any(error.transient or _is_fatal(error) for error in rejections.values()):
            return False
        reasons = {error.reason for error in rejections.values()}
        if reasons.intersection(_NONCE_USED):
            return self._handle_used_nonce(payment, rejections, chain)
        if "Unauthorized" in reasons:
            return self._handle_unauthorized(payment, rejections, is_lowest, chain)
        if reasons & {"NonceTaken", "NonceTooHigh"}:
            return False
        version = payment.current_versions()[-1]
        error, cancels = rejections[version], version.cancels
        has_default_fee = payment.fee is None or cancels is not None
        if error.reason not in ("Expired", "ExpiryTooFar") and not (error.reason == "FeeTooLow" and has_default_fee):
            if not is_lowest:
                return False
            if cancels is not None:
                raise RequestError(error.reason, f"payment {payment.id!r} cannot be sent or cancelled: {error.detail}")
            cancels = error.reason
        current_chain = chain()
        with self._issuer.lock:
            self._issuer.sign_again(payment, current_chain, cancels)
        return False

    def _handle_unauthorized(
        self, payment: Payment, rejections: _Rejections, is_lowest: bool, chain: Callable[[], Chain]
    ) -> bool:
        """The payment may have been applied before the keys changed, or may be applied after they change again."""
        if self._finish_if_executed(payment):
            return True
        version, error = next(item for item in rejections.items() if item[1].reason == "Unauthorized")
        if set(version.transaction.signers) != self._issuer.keys:
            current_chain = chain()
            with self._issuer.lock:
                self._issuer.sign_again(payment, current_chain, version.cancels)
        elif is_lowest:
            raise RequestError(error.reason, f"{error.detail}; open the journal with the account's current keys")
        return False

    def _finish_if_executed(self, payment: Payment) -> bool:
        for version in payment.versions:
            if receipt := self._client.poll_receipt(version.transaction.id):
                self._finish(payment, version, receipt)
                return True
        return False

    def _handle_used_nonce(self, payment: Payment, rejections: _Rejections, chain: Callable[[], Chain]) -> bool:
        if self._finish_if_executed(payment):
            return True
        if doubt := next((error for error in rejections.values() if error.reason in ("Pruned", "Unauthorized")), None):
            self._queue.finish(payment, OutcomeUnknown(doubt.reason, doubt.detail, payment.id))
            return True
        if [error.reason for error in rejections.values()] != ["NonceTooLow"] * len(payment.versions):
            return False
        current_chain = chain()
        account = self._client.account(payment.versions[0].transaction.sender, min_height=self._queue.height)
        with self._issuer.lock:
            self._issuer.next_nonce = max(self._issuer.next_nonce, account.next_nonce)
            if self._trust_node:
                self._issuer.sign_with_next_nonce(payment, current_chain)
                return False
        self._queue.finish(payment, NotApplied("NonceTooLow", f"another transaction used nonce {payment.nonce}"))
        return True

    def _finish(self, payment: Payment, version: Version, receipt: Receipt) -> None:
        self._queue.height = max(self._queue.height, receipt.height)
        outcome: Receipt | NotApplied = receipt
        if version.cancels is not None:
            outcome = NotApplied(version.cancels, f"the payment was rejected, and cancelled at height {receipt.height}")
        elif receipt.failure is not None:
            outcome = NotApplied(receipt.failure, f"the payment failed at height {receipt.height}")
        self._queue.finish(payment, outcome)


def _is_fatal(error: RequestError) -> bool:
    """Returns whether the error is permanent and is not about the transaction, such as a rejected token."""
    about_transaction = error.status in (400, 409, 410, 413) and error.reason not in ("HttpError", "BadRequest")
    return not error.transient and not about_transaction
