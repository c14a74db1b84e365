"""The store in a SQLite file, which the processes of one host can share."""

import json
import os
import sqlite3
import threading
import weakref
from contextlib import ExitStack, suppress

from ..errors import StoreError
from .sql_store import Rows, SqlStore
from .store import Conflict, StoreUnavailable

# The driver releases the GIL for each row, and a busy thread then keeps it for 5 ms. So records are read as one row.
_COLUMNS = "id, account, sender, nonce, revision, open, cost, body"
_NONCE_COLUMN = 3
_AS_ONE_ROW = f"WITH found({_COLUMNS}) AS ({{}}) SELECT json_group_array(json_array({_COLUMNS})) FROM found"

_stores: weakref.WeakSet[SqliteStore] = weakref.WeakSet()
_stores_lock = threading.Lock()
_held_during_fork = ExitStack()


class SqliteStore(SqlStore):
    def __init__(self, path: str) -> None:
        if sqlite3.sqlite_version_info < (3, 33):
            raise StoreError(f"a store needs SQLite 3.33 or later, and this Python has {sqlite3.sqlite_version}")

        super().__init__("sqlite", os.path.abspath(path))
        self._path = path
        self._pid = os.getpid()

        with _stores_lock:
            if any(store._is_connected and store._pid != self._pid for store in _stores):
                raise StoreError("this process inherited a SQLite connection; create wallets only after the fork")
            _stores.add(self)
            # Only the owner may read a new file. SQLite reports any error.
            with suppress(OSError):
                os.close(os.open(path, os.O_CREAT | os.O_EXCL, 0o600))

    def _connect(self) -> None:
        try:
            with ExitStack() as on_error:
                self._connection = sqlite3.connect(self._path, isolation_level=None, check_same_thread=False)
                on_error.callback(self._connection.close)
                self._connection.executescript(self._statements["connect"])
                on_error.pop_all()
        except sqlite3.Error as error:
            raise StoreUnavailable(f"cannot open the SQLite store {self._path}: {error}") from error

    def _disconnect(self) -> None:
        self._connection.close()

    def _execute(self, name: str, *parameters: str) -> Rows:
        statement = self._statements[name]
        named = {str(i): value for i, value in enumerate(parameters, start=1)}
        try:
            if name == "create":
                return self._connection.executescript(statement).fetchall()
            if name in ("get", "open", "from_nonce"):
                [(rows,)] = self._connection.execute(_AS_ONE_ROW.format(statement), named)
                return sorted(json.loads(rows), key=lambda row: int(row[_NONCE_COLUMN] or 0))
            return self._connection.execute(statement, named).fetchall()
        except sqlite3.IntegrityError as error:
            raise Conflict from error
        except sqlite3.Error as error:
            raise StoreUnavailable(f"the SQLite store {self._path} failed: {error}") from error


def _disconnect_before_fork() -> None:
    """In a child, SQLite would believe that it holds the parent's file locks, and could lose commits."""
    _held_during_fork.enter_context(_stores_lock)
    for store in _stores:
        _held_during_fork.enter_context(store._lock)
        store._reset()


def _release_after_fork() -> None:
    _held_during_fork.pop_all().close()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(
        before=_disconnect_before_fork, after_in_parent=_release_after_fork, after_in_child=_release_after_fork
    )
