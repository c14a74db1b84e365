"""Detects nonces that the sender has used and the store does not know, which is how a lost payment shows."""

from collections.abc import Callable
from contextlib import suppress

from ..address import Address
from ..errors import BizraError
from ..responses import Account
from .log import log
from .record import SenderRecord
from .sql_store import SqlStore
from .store import Conflict

# The sender record is updated once this many nonces have been checked again.
_CHECKPOINT_NONCES = 1000


class UnknownNonces(BizraError):
    """An exclusive sender's store may have lost payments, so a new ID may already be paid."""

    def __init__(self, first: int, last: int, store: str) -> None:
        remedy = f"then run `bizra tx accept-nonces --through {last}` or call `accept_nonces({last})`"
        remedy += f" for the store {store}"
        super().__init__(f"{_describe(first, last)} Compare the account's statement with your IDs, {remedy}")


class NonceGuard:
    """The sender is exclusive if the store has its sender record, whichever wallet has inserted it."""

    def __init__(self, store: SqlStore, sender: Address, declares_exclusive: bool) -> None:
        self._store = store
        self._sender = sender.hex()
        self._declares_exclusive = declares_exclusive
        self._has_warned = False

    def sender_record(self) -> SenderRecord | None:
        """Returns None unless the sender is exclusive. A restore can remove the record, so it is read each time."""
        record = self._store.sender_record(self._sender)
        if record is None and self._declares_exclusive:
            return self._change(lambda stored: stored)
        return record

    def check(self, record: SenderRecord, account: Account) -> None:
        """Raises `UnknownNonces`. `account` must be read first, because other wallets store before they send."""
        used = _used_nonces(account)
        first = self._store.first_unknown(self._sender, record.checked)
        if record.conflict is not None:
            first = min(first, record.conflict)

        if first < used or record.conflict is not None:
            raise UnknownNonces(first, max(used - 1, first), self._store.name)
        if first >= record.checked + _CHECKPOINT_NONCES:
            self._store.update_sender_record(self._sender, record._replace(checked=first))

    def warn_once(self, account: Account) -> None:
        """Stands in for `check` if the sender is not exclusive."""
        if self._has_warned:
            return

        used = _used_nonces(account)
        first = self._store.next_nonce(self._sender)
        if first < used:
            self._has_warned = True
            log.warning("UnknownNonces: %s Set `exclusive` to refuse new IDs in this case", _describe(first, used - 1))

    def note_conflict(self, nonce: int) -> None:
        """Refuses new IDs until a person accepts that an unknown transaction has used a stored payment's nonce."""

        def note(record: SenderRecord) -> SenderRecord:
            is_covered = nonce < record.accepted or (record.conflict is not None and record.conflict <= nonce)
            return record if is_covered else record._replace(conflict=nonce)

        self._change(note)

    def conflict_at(self, nonce: int) -> UnknownNonces | None:
        """Explains a parked payment, if a conflict can be the cause."""
        record = self._store.sender_record(self._sender)
        if record is None or record.conflict is None or record.conflict > nonce:
            return None
        return UnknownNonces(record.conflict, nonce, self._store.name)

    def accept(self, last: int, account: Account) -> None:
        if last >= _used_nonces(account):
            raise ValueError(f"the sender has not used nonce {last}; give the last nonce that the error names")

        def accept(record: SenderRecord) -> SenderRecord:
            has_later_conflict = record.conflict is not None and record.conflict > last
            return record._replace(
                checked=max(record.checked, last + 1),
                accepted=max(record.accepted, last + 1),
                conflict=record.conflict if has_later_conflict else None,
            )

        self._change(accept)

    def _change(self, change: Callable[[SenderRecord], SenderRecord]) -> SenderRecord:
        """Creates the record if needed, and repeats a change until the store holds it."""
        while True:
            record = self._store.sender_record(self._sender)
            if record is None:
                with suppress(Conflict):
                    self._store.insert_sender_record(self._sender, change(SenderRecord()))
            elif (changed := change(record)) != record:
                self._store.update_sender_record(self._sender, changed)
            else:
                return record


def _used_nonces(account: Account) -> int:
    return max(account.nonce, account.next_nonce)


def _describe(first: int, last: int) -> str:
    nonces = f"nonces {first} to {last}, and the store does not know all of them"
    if first == last:
        nonces = f"nonce {first}, which the store does not know"
    return f"the sender has used {nonces}. It may have lost payments, or another program uses the key."
