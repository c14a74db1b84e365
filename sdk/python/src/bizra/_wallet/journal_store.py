"""Stores in memory that write to a journal. A journal has no unique constraints, so they stop if it is shared."""

from collections.abc import Iterable, Sequence
from contextlib import suppress

from ..errors import JournalError
from ..journal import FileJournal, Journal, JournalEntry
from .history import entry_for
from .record import Record
from .store import Conflict, MemoryStore, StoreUnavailable

_SHARED = "another wallet has written to the journal, so this one has stopped; use a store to run several wallets"


def load(journal: Journal) -> list[JournalEntry]:
    try:
        # Database drivers return other types of buffers.
        return [JournalEntry(entry.id, bytes(entry.transaction), entry.cancels) for entry in journal.load()]
    except JournalError:
        raise
    except Exception as error:
        raise JournalError(f"cannot load the journal: {error!r}") from error


class _JournalStore(MemoryStore):
    _is_closed = False

    def close(self) -> None:
        with self._lock:
            self._is_closed = True

    def _entries(self, records: Sequence[Record]) -> dict[JournalEntry, Record]:
        if self._is_closed:
            raise StoreUnavailable("the wallet was closed")
        return {entry: record for record in records if (entry := entry_for(self._records.get(record.id), record))}


class FileJournalStore(_JournalStore):
    """Appends each group at once. The file's size reveals a wallet that shares the lock, as after a fork."""

    def __init__(self, journal: FileJournal, records: Iterable[Record]) -> None:
        super().__init__(records)
        self._journal = journal
        self._size_bytes = journal._loaded_bytes

    def _write(self, records: Sequence[Record]) -> None:
        if entries := self._entries(records):
            try:
                self._check_size()
                self._size_bytes += self._journal._extend(entries)
                self._check_size()
            except (OSError, ValueError) as error:
                raise JournalError(f"cannot append to the journal: {error!r}; repeat the same ID") from error
        super()._write(records)

    def _check_size(self) -> None:
        if self._journal._size_bytes() != self._size_bytes:
            raise JournalError(_SHARED)


class CustomJournalStore(_JournalStore):
    """Loads the journal before and after each group, to find the entries of other wallets and of failed appends."""

    def __init__(self, journal: Journal, records: Iterable[Record], entries: Iterable[JournalEntry]) -> None:
        super().__init__(records)
        self._journal = journal
        self._known = set(entries)
        # The changes of a write that failed. The journal may have any of them.
        self._uncertain: dict[JournalEntry, Record] = {}

    def _write(self, records: Sequence[Record]) -> None:
        entries = self._entries(records)
        if (entries or self._uncertain) and self._reload():
            raise Conflict

        if entries:
            self._uncertain = entries
            for entry in entries:
                self._append(entry)
            self._reload()
            self._known.update(entries)
        super()._write(records)

    def _append(self, entry: JournalEntry) -> None:
        try:
            self._journal.append(entry)
        except Exception as error:
            with suppress(JournalError):
                self._reload()
            detail = f"cannot append payment {entry.id!r} to the journal: {error!r}; repeat the same ID"
            raise JournalError(detail) from error

    def _reload(self) -> bool:
        """Applies the uncertain changes that the journal has, and returns whether it has any."""
        gained = set(load(self._journal)) - self._known
        if not gained <= self._uncertain.keys():
            raise JournalError(_SHARED)

        super()._write([record for entry, record in self._uncertain.items() if entry in gained])
        self._known |= gained
        self._uncertain = {}
        return bool(gained)
