"""A store in a SQL database. The statements in `sql` are a copy of sdk/sql, which all SDKs share."""

import json
import re
import threading
from abc import ABC, abstractmethod
from collections.abc import Sequence
from importlib.resources import files
from typing import Any

from ..errors import StoreError
from .log import log
from .record import CANCELED, Outcome, Record, SenderRecord, Version
from .store import Position, StoreUnavailable

type Rows = Sequence[Sequence[Any]]

_FORMAT = "1"
_ID_MAX_BYTES = 1024
# No caller can use this ID.
_SENDER_RECORD_ID = ""
_REPAIR = "repair it, because an older copy would repeat payments"
_to_json = json.JSONEncoder(separators=(",", ":"), check_circular=False).encode


def check_id(id: str) -> None:
    if not 1 <= len(id.encode()) <= _ID_MAX_BYTES or "\0" in id:
        raise ValueError(f"an ID in a store must have 1 to {_ID_MAX_BYTES} bytes of UTF-8, without NUL")


class SqlStore(ABC):
    """Uses one connection, which it replaces after an error. A subclass adapts a driver."""

    def __init__(self, dialect: str, name: str) -> None:
        self.name = name
        script = (files("bizra._wallet") / "sql" / f"{dialect}.sql").read_text(encoding="utf-8")
        parts = re.split(r"^-- name: (\w+)\n", script, flags=re.MULTILINE)
        self._statements: dict[str, str] = dict(zip(parts[1::2], parts[2::2], strict=True))
        self._lock = threading.Lock()
        self._is_connected = False
        self._is_closed = False
        self._had_tables = False

    def check(self) -> None:
        """Connects, creates the tables if needed, and checks their format."""
        for format, _ in self._query("binding"):
            if format != _FORMAT:
                raise StoreError(f"the store has format {format}, and this SDK reads format {_FORMAT}; upgrade the SDK")

    def bind(self, chain: str) -> None:
        """Assigns a new store to a chain, and refuses the store of another chain."""
        if not self._query("binding"):
            self._query("bind", chain)

        [(_, bound)] = self._query("binding")
        if bound != chain:
            raise StoreError(f"the store belongs to chain {bound}, but the node is on {chain}; use one store per chain")

    def get(self, account: str, ids: Sequence[str]) -> list[Record]:
        return self._select("get", account, _to_json(ids))

    def open(self, sender: str, limit: int) -> list[Record]:
        return self._select("open", sender, str(limit))

    def from_nonce(self, sender: str, nonce: int, limit: int) -> list[Record]:
        return self._select("from_nonce", sender, str(nonce), str(limit))

    def position(self, sender: str, nonce: int) -> Position:
        [(next_nonce, cost, has_open)] = self._query("position", sender, str(nonce))
        return Position(int(next_nonce), int(cost), has_open == "1")

    def insert(self, records: Sequence[Record]) -> None:
        self._query("insert", _to_json(list(map(_encode, records))))

    def update(self, records: Sequence[Record]) -> None:
        self._query("update", _to_json(list(map(_encode, records))))

    def next_nonce(self, sender: str) -> int:
        """Returns the nonce after the highest stored one."""
        [(nonce,)] = self._query("next_nonce", sender)
        return int(nonce)

    def first_unknown(self, sender: str, nonce: int) -> int:
        """Returns the lowest nonce from `nonce` on that has no record."""
        [(first,)] = self._query("first_unknown", sender, str(nonce))
        return int(first)

    def sender_record(self, sender: str) -> SenderRecord | None:
        rows = self._query("get", sender, _to_json([_SENDER_RECORD_ID]))
        return _decode_sender_record(rows[0]) if rows else None

    def insert_sender_record(self, sender: str, record: SenderRecord) -> None:
        self._query("insert", _to_json([_encode_sender_record(sender, record)]))

    def update_sender_record(self, sender: str, record: SenderRecord) -> None:
        self._query("update", _to_json([_encode_sender_record(sender, record)]))

    def close(self) -> None:
        self._is_closed = True
        with self._lock:
            self._reset()

    @abstractmethod
    def _connect(self) -> None: ...

    @abstractmethod
    def _disconnect(self) -> None: ...

    @abstractmethod
    def _execute(self, name: str, *parameters: str) -> Rows:
        """Runs a statement within a bounded time, or raises `Conflict` or `StoreUnavailable`."""

    def _select(self, name: str, *parameters: str) -> list[Record]:
        return list(map(_decode, self._query(name, *parameters)))

    def _query(self, name: str, *parameters: str) -> Rows:
        with self._lock:
            if self._is_closed:
                raise StoreUnavailable("the wallet was closed")
            try:
                if not self._is_connected:
                    self._connect()
                    self._is_connected = True
                    self._inspect()
                return self._execute(name, *parameters)
            except StoreError:
                self._reset()
                raise

    def _inspect(self) -> None:
        [(has_tables, is_durable, other_schemas)] = self._execute("inspect")
        if is_durable != "1":
            raise StoreError("the database can lose commits in a crash; set synchronous_commit to on")

        if has_tables == "0" and not other_schemas:
            if self._had_tables:
                raise StoreError("the store's tables have disappeared, so IDs could be paid again; check the database")
            # This creates nothing if a wallet with another search path was faster.
            self._execute("create")
            [(has_tables, _, other_schemas)] = self._execute("inspect")

        if has_tables == "0":
            raise StoreError(
                f'the database has its store in the schema "{other_schemas}", which this connection does not see; '
                f"grant the role access, and run ALTER ROLE ... SET search_path = {other_schemas}"
            )
        if other_schemas and not self._had_tables:
            log.warning('the schema "%s" has another store; an account that uses both can pay twice', other_schemas)
        self._had_tables = True

    def _reset(self) -> None:
        if self._is_connected:
            self._is_connected = False
            self._disconnect()


def _encode(record: Record) -> dict[str, str | None]:
    body: dict[str, Any] = {}
    if record.versions:
        body["versions"] = [_encode_version(version) for version in record.versions]
    if record.fixed_fee:
        body["fixedFee"] = True
    if record.outcome:
        body["outcome"] = _encode_outcome(record.outcome)

    return {
        "id": record.id,
        "account": record.account,
        "sender": record.sender,
        "nonce": None if record.nonce is None else str(record.nonce),
        "revision": str(record.revision),
        "open": "1" if record.is_open else "0",
        "cost": str(record.cost),
        "body": _to_json(body),
    }


def _encode_version(version: Version) -> dict[str, str]:
    fields = {"transaction": version.encoded.hex()}
    if version.cancels is not None:
        fields["cancels"] = version.cancels
    return fields


def _encode_outcome(outcome: Outcome) -> dict[str, Any]:
    fields: dict[str, Any] = {}
    if outcome.reason is not None:
        fields.update(reason=outcome.reason, detail=outcome.detail)
    if outcome.version is not None:
        fields.update(version=outcome.version, height=str(outcome.height), index=outcome.index)
    if outcome.failed_action is not None:
        fields["failedAction"] = outcome.failed_action
    return fields


def _decode(row: Sequence[Any]) -> Record:
    id, account, sender, nonce, revision, is_open, cost, text = row
    try:
        body = json.loads(text)
        versions = tuple(_decode_version(fields) for fields in body.get("versions", ()))
        outcome = _decode_outcome(body["outcome"], len(versions)) if "outcome" in body else None
        if outcome is None and (nonce is None or not versions):
            raise ValueError("it has neither an outcome nor a transaction")

        return Record(
            id=id,
            account=account,
            sender=sender,
            nonce=None if nonce is None else int(nonce),
            revision=int(revision),
            is_open=is_open == "1",
            cost=int(cost),
            versions=versions,
            fixed_fee=body.get("fixedFee") is True,
            outcome=outcome,
        )
    except (ValueError, LookupError, TypeError, AttributeError) as error:
        raise StoreError(f"the record of payment {id!r} is damaged ({error!r}); {_REPAIR}") from error


def _decode_version(fields: Any) -> Version:
    return Version(bytes.fromhex(fields["transaction"]), fields.get("cancels"))


def _decode_outcome(fields: Any, versions: int) -> Outcome:
    if "version" not in fields:
        return Outcome(str(fields["reason"]), fields.get("detail", ""))
    if fields["version"] not in range(versions):
        raise ValueError("its outcome refers to a missing version")

    return Outcome(
        version=fields["version"],
        height=int(fields["height"]),
        index=int(fields["index"]),
        failed_action=fields.get("failedAction"),
        reason=fields.get("reason"),
        detail=fields.get("detail", ""),
    )


def _encode_sender_record(sender: str, record: SenderRecord) -> dict[str, str | None]:
    nonces = {"checked": str(record.checked), "accepted": str(record.accepted)}
    if record.conflict is not None:
        nonces["conflict"] = str(record.conflict)

    body = {"versions": [], "outcome": {"reason": CANCELED}, "exclusive": nonces}
    row = _encode(Record(_SENDER_RECORD_ID, sender, sender, revision=record.revision))
    return row | {"body": _to_json(body)}


def _decode_sender_record(row: Sequence[Any]) -> SenderRecord:
    _id, _account, sender, _nonce, revision, _is_open, _cost, text = row
    try:
        nonces = json.loads(text)["exclusive"]
        conflict = int(nonces["conflict"]) if "conflict" in nonces else None
        return SenderRecord(int(revision), int(nonces["checked"]), int(nonces["accepted"]), conflict)
    except (ValueError, LookupError, TypeError) as error:
        raise StoreError(f"the record of sender {sender} is damaged ({error!r}); {_REPAIR}") from error
