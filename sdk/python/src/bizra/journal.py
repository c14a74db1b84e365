"""The durable record of signed payments, with which a single wallet without a store survives a crash."""

import json
import os
import sys
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Protocol

from ._encoding import as_bytes, as_text, parse_json
from .errors import JournalError


@dataclass(frozen=True)
class JournalEntry:
    """One signed version of the payment `id`. On a cancellation, `cancels` is the reason for it.

    If `transaction` is empty or ends in 64 zero bytes, the entry records that the payment was not applied.
    """

    id: str
    transaction: bytes
    cancels: str | None = None


class Journal(Protocol):
    """Storage for the entries of one wallet. The wallet never makes concurrent calls."""

    def load(self) -> Iterable[JournalEntry]:
        """Returns all entries, in the order in which they were appended. The wallet calls this around its appends."""

    def append(self, entry: JournalEntry) -> None:
        """Returns only when the entry is durable."""


class FileJournal:
    """A journal in a file of JSON lines. Except on Windows, the file is locked until `close`."""

    def __init__(self, path: str | os.PathLike[str]) -> None:
        self._path = os.path.abspath(path)
        self._loaded_bytes = 0
        try:
            self._file = open(self._path, "a+b", buffering=0, opener=_open_private)  # noqa: SIM115
        except OSError as error:
            raise JournalError(f"cannot open the journal: {error}") from error
        try:
            self._lock_and_sync_directory()
        except OSError as error:
            self._file.close()
            problem = "another wallet is using it" if isinstance(error, BlockingIOError) else error
            raise JournalError(f"cannot open the journal {self._path}: {problem}") from error

    def load(self) -> list[JournalEntry]:
        """Returns all entries, and removes a last line that a crash left incomplete. Call this before `append`."""
        self._file.seek(0)
        content = self._file.readall()
        *lines, tail = content.split(b"\n")
        entries = [self._parse(line, number) for number, line in enumerate(lines, start=1)]

        self._loaded_bytes = len(content)
        if _is_torn(tail):
            self._loaded_bytes = self._file.truncate(len(content) - len(tail))
        elif tail:
            # Only the newline is missing. An editor may have removed it after the payment was sent.
            entries.append(self._parse(tail, len(lines) + 1))
            self._loaded_bytes += self._file.write(b"\n")

        # The previous process may have stopped between its last write and the fsync.
        os.fsync(self._file.fileno())
        return entries

    def append(self, entry: JournalEntry) -> None:
        self._extend([entry])

    def close(self) -> None:
        self._file.close()

    def _size_bytes(self) -> int:
        return os.fstat(self._file.fileno()).st_size

    def _extend(self, entries: Iterable[JournalEntry]) -> int:
        """Appends all entries with one fsync, or none. Returns their size in bytes."""
        lines = b"".join(map(_format, entries))
        size = self._size_bytes()

        written = 0
        try:
            while written < len(lines):
                written += self._file.write(lines[written:])
            os.fsync(self._file.fileno())
        except OSError:
            try:
                self._file.truncate(size)
            except OSError:
                # A further entry would turn the partial line into damage in the middle of the file.
                self._file.close()
            raise
        return written

    def _lock_and_sync_directory(self) -> None:
        if sys.platform != "win32":
            import fcntl

            fcntl.flock(self._file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            directory = os.open(os.path.dirname(self._path), os.O_RDONLY)
            try:
                os.fsync(directory)
            finally:
                os.close(directory)

    def _parse(self, line: bytes, number: int) -> JournalEntry:
        try:
            fields = parse_json(line)
            cancels = as_text(fields["cancels"]) if "cancels" in fields else None
            return JournalEntry(as_text(fields["id"]), as_bytes(fields["transaction"]), cancels)
        except (ValueError, KeyError, TypeError) as error:
            raise JournalError(f"line {number} of the journal {self._path} is damaged") from error


def _format(entry: JournalEntry) -> bytes:
    fields = {"id": entry.id, "transaction": entry.transaction.hex()}
    if entry.cancels is not None:
        fields["cancels"] = entry.cancels
    return json.dumps(fields).encode() + b"\n"


def _open_private(path: str, flags: int) -> int:
    return os.open(path, flags, 0o600)


def _is_torn(tail: bytes) -> bool:
    """Returns whether the bytes after the last newline are the start of an entry, or blocks that were never written."""
    try:
        parse_json(tail)
    except ValueError:
        return tail.startswith((b"{", b"\0"))
    return False
