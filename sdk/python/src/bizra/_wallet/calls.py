"""The calls that are queued for intake or wait for an outcome. No method performs I/O."""

import threading
import time
from collections import deque
from collections.abc import Iterable, Sequence
from concurrent.futures import Future, InvalidStateError
from dataclasses import dataclass, field

from ..errors import NotApplied, OutcomeUnknown
from ..responses import Receipt
from ..status import Blocker
from ..transaction import Atomic
from .keyring import Signers
from .record import Record
from .store import GROUP_MAX


@dataclass(eq=False, slots=True)
class Call:
    """Without a `request`, the call only waits for its ID, or cancels it. `fee` is None for the default."""

    id: str
    request: Atomic | None = None
    fee: int | None = None
    co_signers: Signers = ()
    cancels: bool = False
    future: Future[Receipt] = field(default_factory=Future)
    # When the call was queued, and later when it began to wait.
    since: float = field(default_factory=time.monotonic)
    # The payment's nonce when the call began to wait.
    nonce: int | None = None

    def inherit(self, earlier: Call) -> None:
        """Takes the co-signers and the request of an earlier call for the same ID, unless this call has its own."""
        self.co_signers = self.co_signers or earlier.co_signers
        if self.request is None:
            self.request = earlier.request
            self.fee = earlier.fee

    def end(self, result: Receipt | Exception) -> None:
        """Runs the caller's callbacks, so no lock may be held."""
        try:
            if isinstance(result, Exception):
                self.future.set_exception(result)
            else:
                self.future.set_result(result)
        except InvalidStateError:
            pass  # The caller has left.

    def end_unknown(self, reason: str, detail: str, blocker: Blocker | None = None) -> None:
        self.end(OutcomeUnknown(reason, detail, self.id, blocker))

    def answer(self, record: Record) -> None:
        """Ends the call with a stored record that is not open."""
        outcome = record.outcome
        receipt = record.receipt()
        if outcome is None:
            detail = f"the node cannot tell which transaction used nonce {record.nonce}; use one with longer retention"
            self.end_unknown("Pruned", detail)
        elif outcome.reason is not None:
            self.end(NotApplied(outcome.reason, outcome.detail, receipt))
        else:
            assert receipt is not None
            self.end(receipt)


class Calls:
    """It is thread-safe. A time `before` protects the calls that began to wait after the caller's information."""

    def __init__(self, is_held: bool) -> None:
        # Until a call waits for an open payment without canceling it, a held wallet sends only cancellations.
        self.is_held = is_held
        self.closed = threading.Event()
        self.wake_delivery = threading.Event()
        self._changed = threading.Condition()
        self._queued: deque[Call] = deque()
        self._group: list[Call] = []
        self._waiting: dict[str, list[Call]] = {}

    def add(self, call: Call) -> Future[Receipt]:
        self.add_all([call])
        return call.future

    def add_all(self, calls: Iterable[Call]) -> None:
        with self._changed:
            if self.closed.is_set():
                raise RuntimeError("the wallet is closed")
            if not self._queued:
                self._changed.notify()
            self._queued.extend(calls)

    def next_group(self) -> list[Call]:
        """Waits for calls. Each stays in the group until it waits or ends. After `close`, the group is empty."""
        with self._changed:
            self._group = [call for call in self._group if call.nonce is None and not call.future.done()]
            while not self.closed.is_set():
                self._fill_group()
                if self._group:
                    return self._group
                self._changed.wait()
        return []

    def _fill_group(self) -> None:
        while self._queued and len(self._group) < GROUP_MAX:
            call = self._queued.popleft()
            if not call.future.done():
                self._group.append(call)

    def watch(self, pairs: Sequence[tuple[Call, Record]]) -> None:
        """Lets calls wait for their open records."""
        with self._changed:
            now = time.monotonic()
            for call, record in pairs:
                call.nonce = record.nonce
                call.since = now
                if not call.cancels:
                    self.is_held = False

                earlier = self._waiting.get(call.id, [])
                if earlier:
                    call.inherit(earlier[-1])
                unanswered = [other for other in earlier if not other.future.done()]
                self._waiting[call.id] = [*unanswered, call]

        if pairs:
            self.wake_delivery.set()

    def waiting_ids(self, low: int = 0, high: int = 2**64) -> list[str]:
        """Returns the awaited IDs in a range of nonces."""
        with self._changed:
            return [id for id, calls in self._waiting.items() if low <= (calls[-1].nonce or 0) <= high]

    def newest(self, id: str) -> Call | None:
        """Returns the ID's last waiting call, which inherits the request and the co-signers of earlier ones."""
        with self._changed:
            return self._waiting[id][-1] if id in self._waiting else None

    def take(self, ids: Iterable[str], before: float) -> list[Call]:
        """Removes waiting calls, which the caller must end."""
        taken = []
        with self._changed:
            for id in ids:
                for call in self._waiting.pop(id, ()):
                    if call.since <= before:
                        taken.append(call)
                    else:
                        self._waiting.setdefault(id, []).append(call)
        return taken

    def unanswered(self) -> list[Call]:
        with self._changed:
            calls = [*self._queued, *self._group, *(call for calls in self._waiting.values() for call in calls)]
        return [call for call in calls if not call.future.done()]

    def close(self) -> None:
        with self._changed:
            self.closed.set()
            self._changed.notify()
        self.wake_delivery.set()

        for call in self.unanswered():
            call.end_unknown("Closed", "the wallet was closed")
