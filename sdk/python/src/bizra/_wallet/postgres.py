"""The store in PostgreSQL, which replicas can share. Only this module needs the optional package `psycopg`."""

import socket
import threading
from contextlib import suppress

import psycopg
from psycopg.conninfo import conninfo_to_dict, make_conninfo

from ..errors import StoreError
from .sql_store import Rows, SqlStore
from .store import Conflict, StoreUnavailable

CALL_MAX_SECONDS = 10
_TLS_URL = "postgres://USER:PASSWORD@HOST/DATABASE?sslmode=verify-full&sslrootcert=/path/to/ca.crt"


class PostgresStore(SqlStore):
    def __init__(self, url: str) -> None:
        super().__init__("postgres", "in PostgreSQL")
        try:
            settings = conninfo_to_dict(url)
        except psycopg.Error, ValueError:
            settings = None
        # The driver's errors quote a malformed URL, and any part of a password that it mistakes for another field.
        if settings is None or any("@" in str(settings.get(name)) for name in ("host", "port", "dbname")):
            raise StoreError("the PostgreSQL URL is invalid; check its parameters, and percent-encode its password")

        timeout = settings.get("connect_timeout", CALL_MAX_SECONDS)
        self._settings = make_conninfo(url, connect_timeout=timeout, client_encoding="UTF8")

    def _connect(self) -> None:
        try:
            # PgBouncer may not support prepared statements.
            self._connection = psycopg.connect(
                self._settings, autocommit=True, prepare_threshold=None, cursor_factory=psycopg.RawCursor
            )
        except psycopg.Error as error:
            cause = f"cannot connect to the PostgreSQL store: {str(error).strip()}"
            raise StoreUnavailable(f"{cause}; a URL with TLS has the form {_TLS_URL}") from None

    def _disconnect(self) -> None:
        self._connection.close()

    def _execute(self, name: str, *parameters: str) -> Rows:
        try:
            # The driver has no deadline, and a server's timeout cannot end a call on a dead connection.
            with socket.fromfd(self._connection.fileno(), socket.AF_INET, socket.SOCK_STREAM) as duplicate:
                deadline = threading.Timer(CALL_MAX_SECONDS, _interrupt, [duplicate])
                deadline.start()
                try:
                    cursor = self._connection.execute(self._statements[name], parameters or None)
                    return cursor.fetchall() if cursor.description else []
                finally:
                    deadline.cancel()
                    deadline.join()
        except (psycopg.errors.UniqueViolation, psycopg.errors.DeadlockDetected) as error:
            raise Conflict from error
        except (psycopg.Error, OSError) as error:
            raise StoreUnavailable(f"the PostgreSQL store failed or timed out: {error}") from None


def _interrupt(connection: socket.socket) -> None:
    with suppress(OSError):
        connection.shutdown(socket.SHUT_RDWR)
