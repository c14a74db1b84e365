"""The interface of a wallet's store, and the store in memory."""

import heapq
import threading
from bisect import bisect_left, insort
from collections.abc import Iterable, Sequence
from typing import NamedTuple, Protocol

from ..errors import StoreError
from .record import Record

# The most records that a wallet signs, writes or submits at a time.
GROUP_MAX = 1000


class Conflict(Exception):
    """An ID or a nonce is taken. Nothing was written."""


class StoreUnavailable(StoreError):
    """The same call may succeed later. A write may have taken effect."""


class Position(NamedTuple):
    """A summary of a sender's records from some nonce on."""

    next_nonce: int
    cost: int
    has_open: bool


class Store(Protocol):
    """Records with unique IDs and nonces. A store is thread-safe, and a write is durable when it returns."""

    def get(self, account: str, ids: Sequence[str]) -> list[Record]:
        """Returns the records that exist, in any order."""

    def open(self, sender: str, limit: int) -> list[Record]:
        """Returns the first open records, by nonce."""

    def from_nonce(self, sender: str, nonce: int, limit: int) -> list[Record]:
        """Returns the first records from a nonce on, by nonce."""

    def position(self, sender: str, nonce: int) -> Position:
        """Summarizes the records from a nonce on."""

    def insert(self, records: Sequence[Record]) -> None:
        """Adds all records, or raises `Conflict`."""

    def update(self, records: Sequence[Record]) -> None:
        """Replaces the records whose revision is still the stored one, or raises `Conflict`."""

    def close(self) -> None:
        """Waits for the current call, and releases files and connections."""


class MemoryStore:
    """The records of one account. The initial `records` may share nonces, as they can in a journal."""

    def __init__(self, records: Iterable[Record] = ()) -> None:
        self._lock = threading.Lock()
        self._records: dict[str, Record] = {}
        self._open: dict[str, Record] = {}
        # For each sender, its nonces and their IDs in ascending order.
        self._nonces: dict[str, list[tuple[int, str]]] = {}
        for record in records:
            self._put(record)

    def get(self, account: str, ids: Sequence[str]) -> list[Record]:
        with self._lock:
            return [self._records[id] for id in ids if id in self._records]

    def open(self, sender: str, limit: int) -> list[Record]:
        with self._lock:
            records = [record for record in self._open.values() if record.sender == sender]
        return heapq.nsmallest(limit, records, key=lambda record: record.signed_nonce)

    def from_nonce(self, sender: str, nonce: int, limit: int) -> list[Record]:
        with self._lock:
            return self._range(sender, nonce, limit)

    def position(self, sender: str, nonce: int) -> Position:
        with self._lock:
            records = self._range(sender, nonce, len(self._records))
        next_nonce = records[-1].signed_nonce + 1 if records else nonce
        cost = sum(record.cost for record in records)
        has_open = any(record.is_open for record in records)
        return Position(next_nonce, cost, has_open)

    def insert(self, records: Sequence[Record]) -> None:
        with self._lock:
            if any(record.id in self._records or self._is_taken(record) for record in records):
                raise Conflict
            self._write(records)

    def update(self, records: Sequence[Record]) -> None:
        with self._lock:
            current = [record for record in records if record.revision == self._records[record.id].revision]
            if any(self._moves_to_taken_nonce(record) for record in current):
                raise Conflict
            self._write([record._replace(revision=record.revision + 1) for record in current])

    def close(self) -> None:
        pass

    def _range(self, sender: str, nonce: int, limit: int) -> list[Record]:
        nonces = self._nonces.get(sender, [])
        start = bisect_left(nonces, (nonce, ""))
        return [self._records[id] for _, id in nonces[start : start + limit]]

    def _is_taken(self, record: Record) -> bool:
        following = [] if record.nonce is None else self._range(record.sender, record.nonce, 1)
        return bool(following) and following[0].nonce == record.nonce

    def _moves_to_taken_nonce(self, record: Record) -> bool:
        return record.nonce != self._records[record.id].nonce and self._is_taken(record)

    def _write(self, records: Sequence[Record]) -> None:
        for record in records:
            self._put(record)

    def _put(self, record: Record) -> None:
        old = self._records.get(record.id)
        if record.nonce is not None and (old is None or old.nonce != record.nonce):
            nonces = self._nonces.setdefault(record.sender, [])
            if old is not None:
                del nonces[bisect_left(nonces, (old.signed_nonce, old.id))]
            insort(nonces, (record.nonce, record.id))

        self._records[record.id] = record
        if record.is_open:
            self._open[record.id] = record
        else:
            self._open.pop(record.id, None)
