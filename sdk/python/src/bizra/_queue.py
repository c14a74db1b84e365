"""A wallet's open payments and the calls that wait for them. No method performs I/O."""

import copy
import heapq
import threading
from concurrent.futures import Future, InvalidStateError
from contextlib import suppress

from ._payment import Payment
from .errors import NotApplied, OutcomeUnknown
from .responses import Receipt


class Queue:
    """A payment is open from its signing until its outcome is known. The queue is thread-safe."""

    def __init__(self) -> None:
        # The height of the newest receipt. Reads must not return older data.
        self.height = 0
        self._lock = threading.Lock()
        self._open: dict[str, Payment] = {}
        self._delivering = False

    def open_ids(self) -> list[str]:
        with self._lock:
            return list(self._open)

    def is_idle(self) -> bool:
        with self._lock:
            return not self._open

    def add(self, payment: Payment) -> None:
        with self._lock:
            if payment.outcome is None:
                self._open[payment.id] = payment

    def watch(self, payment: Payment, waiter: Future[Receipt]) -> bool:
        """Queues a payment for a waiting call. Returns true if the caller must start the delivery loop."""
        with self._lock:
            if (outcome := payment.outcome) is None:
                self._open[payment.id] = payment
                payment.waiters = [*(other for other in payment.waiters if not other.done()), waiter]
                must_start, self._delivering = not self._delivering, True
                return must_start
        resolve(waiter, copy.copy(outcome))
        return False

    def window(self, size: int) -> list[Payment]:
        """Returns the payments with the lowest nonces. If no call waits, it returns none, and the loop must end."""
        with self._lock:
            payments = self._open.values()
            self._delivering = any(not waiter.done() for payment in payments for waiter in payment.waiters)
            return heapq.nsmallest(size, payments, key=lambda payment: payment.nonce) if self._delivering else []

    def finish(self, payment: Payment, outcome: Receipt | NotApplied | OutcomeUnknown) -> None:
        """Removes a payment whose nonce is used. After an unknown outcome, `watch` queues it again."""
        with self._lock:
            del self._open[payment.id]
            payment.outcome = None if isinstance(outcome, OutcomeUnknown) else outcome
            waiters, payment.waiters = payment.waiters, []
        for waiter in waiters:
            resolve(waiter, copy.copy(outcome))

    def release_waiters(self, reason: str, detail: str) -> None:
        """Fails all waiting calls with `OutcomeUnknown`. The payments stay queued."""
        with self._lock:
            waiters = [(payment.id, waiter) for payment in self._open.values() for waiter in payment.waiters]
        for id, waiter in waiters:
            resolve(waiter, OutcomeUnknown(reason, detail, id))


def resolve(waiter: Future[Receipt], outcome: Receipt | Exception) -> None:
    """Completes a call, unless it has been cancelled. This runs the caller's callbacks, so no lock may be held."""
    with suppress(InvalidStateError):
        if isinstance(outcome, Exception):
            waiter.set_exception(outcome)
        else:
            waiter.set_result(outcome)
