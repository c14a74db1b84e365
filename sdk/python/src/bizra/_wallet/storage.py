"""Opens the store that a wallet's options select, ties it to the chain, and imports a journal into it."""

import os
import re
import threading
from collections.abc import Sequence
from contextlib import ExitStack, closing, suppress
from itertools import batched

from .._retry import with_retries
from ..errors import JournalError, StoreError
from ..journal import FileJournal, Journal, JournalEntry
from .history import History
from .journal_store import CustomJournalStore, FileJournalStore, load
from .keyring import Keyring
from .node import Node
from .nonce_guard import NonceGuard
from .record import Record
from .sql_store import SqlStore, check_id
from .store import GROUP_MAX, Conflict, MemoryStore, Store

type JournalOption = Journal | str | os.PathLike[str]

_POSTGRES_SCHEMES = ("postgres://", "postgresql://")
# A mistyped URL or a libpq connection string must not give each replica a file of its own.
_NOT_A_PATH = re.compile(r"://|^\s*(postgres(ql)?:|\w+\s*=)", re.IGNORECASE)
_IMPORT_ATTEMPTS = 3
_REMEDY = "check on the chain which payment was applied, and remove the other from the journal"


def resolve_location(store: str | os.PathLike[str]) -> str:
    """Returns a URL or an absolute path, so that changing the directory cannot select another store."""
    if (location := os.fspath(store)).startswith(_POSTGRES_SCHEMES):
        return location
    if not location or _NOT_A_PATH.search(location):
        raise ValueError("store must be the path of a SQLite file, or a postgres:// or postgresql:// URL")
    return os.path.abspath(location)


def sql_store(location: str) -> SqlStore:
    """Imports only the driver that is needed, and does not connect yet."""
    if not location.startswith(_POSTGRES_SCHEMES):
        from .sqlite import SqliteStore

        return SqliteStore(location)
    try:
        from .postgres import PostgresStore
    except ImportError as error:
        raise StoreError("a PostgreSQL store needs psycopg; install the SDK with its extra `postgres`") from error
    return PostgresStore(location)


class Storage:
    """Opening needs no node. `prepare` does, and must succeed before a wallet uses `store` to pay."""

    def __init__(
        self, location: str | None, journal: JournalOption | None, keyring: Keyring, trust_node: bool, exclusive: bool
    ) -> None:
        self.store: Store
        # Only a SQL store has one.
        self.nonce_guard: NonceGuard | None = None
        self.is_shared = location is not None
        # The journal's payments, until `prepare` has checked them.
        self.history: History | None = None
        # The journal's unfinished payments that no call has asked for, as an ordered set.
        self.unclaimed: dict[str, None] = {}
        self._trust_node = trust_node
        self._lock = threading.Lock()
        self._is_prepared = False

        with ExitStack() as resources:
            if location is not None:
                self.history = None if journal is None else History(_load_for_import(journal), keyring)
                self.store = store = resources.enter_context(closing(sql_store(location)))
                store.check()
                self.nonce_guard = NonceGuard(store, keyring.sender, exclusive)
                # This stores the declaration, which binds the sender's other wallets too.
                self.nonce_guard.sender_record()
            elif journal is not None:
                if isinstance(journal, str | os.PathLike):
                    journal = resources.enter_context(closing(FileJournal(journal)))
                self.store = resources.enter_context(closing(self._journal_store(journal, keyring)))
            else:
                self.store = MemoryStore()
            self._resources = resources.pop_all()

    def close(self) -> None:
        self._resources.close()

    def prepare(self, node: Node) -> None:
        with self._lock:
            if self._is_prepared:
                return

            chain = node.recent_chain()
            unfinished = []
            if self.history:
                self.history.check_chain(chain)
                unfinished = self.history.unfinished(node)

            if isinstance(self.store, SqlStore):
                self.store.bind(f"{chain.chain_id}/{chain.genesis_hash}")
                self._import_history(unfinished)
            else:
                self.store.update(unfinished)

            self.unclaimed = dict.fromkeys(record.id for record in unfinished)
            self.history = None
            self._is_prepared = True

    def _import_history(self, unfinished: Sequence[Record]) -> None:
        """Imports the journal's payments. The `unfinished` records replace the parked ones with their IDs."""
        by_id = dict(self.history.records) if self.history else {}
        by_id.update({record.id: record for record in unfinished})

        for group in batched(by_id.values(), GROUP_MAX, strict=False):
            self._import(group)

    def _journal_store(self, journal: Journal, keyring: Keyring) -> Store:
        entries = load(journal)
        self.history = History(entries, keyring)

        # A subclass can override `append`.
        if type(journal) is FileJournal:
            return FileJournalStore(journal, self.history.records.values())
        return CustomJournalStore(journal, self.history.records.values(), entries)

    def _import(self, records: Sequence[Record]) -> None:
        for _ in range(_IMPORT_ATTEMPTS):
            missing = {record.id: record for record in records}
            for stored in self.store.get(records[0].account, list(missing)):
                if not self._is_imported(missing.pop(stored.id), stored):
                    raise JournalError(f"the store has another payment with the journal's ID {stored.id!r}; {_REMEDY}")

            # Another process may be importing the same journal.
            with suppress(Conflict):
                self.store.insert(list(missing.values()))
                return
        raise JournalError(f"the nonce of payment {next(iter(missing))!r} or of a later one is taken; {_REMEDY}")

    def _is_imported(self, record: Record, stored: Record) -> bool:
        if record.nonce is None or stored.nonce is None:
            return record.nonce == stored.nonce
        if self._trust_node and stored.nonce > record.nonce:
            return stored.request() == record.request()
        return set(record.versions) <= set(stored.versions)


def _load_for_import(journal: JournalOption) -> list[JournalEntry]:
    if isinstance(journal, str | os.PathLike):
        # Workers that start together read the file in turn.
        file = with_retries(lambda: FileJournal(journal), lambda error: isinstance(error.__cause__, BlockingIOError))
        with closing(file):
            return _load_for_import(file)
    entries = load(journal)
    for entry in entries:
        try:
            check_id(entry.id)
        except ValueError as error:
            raise JournalError(f"cannot import payment {entry.id!r:.80}: {error}") from error
    return entries
