"""Exactly-once payments from one account. docs/sdks.md describes the behavior that all SDKs share."""

import concurrent.futures
import os
import sys
import threading
import uuid
import weakref
from collections.abc import Iterable, Sequence
from concurrent.futures import Future
from contextlib import suppress
from dataclasses import dataclass
from typing import NamedTuple, Self

from . import _ed25519
from ._encoding import check_unsigned
from ._retry import with_retries
from ._wallet.calls import Call
from ._wallet.context import Context, is_transient
from ._wallet.delivery import Delivery
from ._wallet.intake import Intake
from ._wallet.keyring import Keyring, Signers
from ._wallet.log import log
from ._wallet.record import Record, request_of
from ._wallet.sql_store import check_id
from ._wallet.storage import Storage, resolve_location
from .actions import COIN, KEYS_MAX, Action, Clawback, Mint, Pay
from .address import Address
from .client import Client
from .errors import AddressError, JournalError, NotApplied, OutcomeUnknown
from .journal import Journal
from .responses import Receipt
from .signer import Signer
from .status import OpenPayment, PaymentStatus
from .transaction import Atomic


@dataclass(frozen=True)
class Sponsor:
    """A sponsor's account that has set its keys, and as many signers as its threshold requires."""

    account: Address | str
    signers: Sequence[Signer]


class _Party(NamedTuple):
    account: Address
    signers: Signers


class _Running(NamedTuple):
    """The wallet's threads, and the process that has them."""

    pid: int
    context: Context


class Wallet:
    """Pays from one account, and delivers its open payments until `close`. It is thread-safe.

    `account` defaults to the signer's address. For an account that has set its keys, give its address and as many
    signers as its threshold requires. All of them sign every payment. A `sponsor` sends them and pays their fees.

    `store` is the path of a SQLite file or a PostgreSQL URL, which any number of wallets can share. `journal` is a
    `Journal` or the path of a journal file, for one wallet. With both, the journal is imported into the store. With
    neither, a payment's ID is forgotten when the process ends.

    `exclusive` declares that the sender uses only this `store`, which remembers it. While the sender has used a nonce
    that the store does not know, new IDs raise `OutcomeUnknown` with the reason `UnknownNonces`; see `accept_nonces`.

    With `start_with_first_call`, the wallet sends no payment until a call waits for one, so that open payments can be
    listed and canceled first.

    With `trust_node`, a payment is signed with a new nonce if the node says that another transaction used its nonce; a
    node that lies can then collect the payment twice.
    """

    def __init__(
        self,
        client: Client,
        signer: Signer | Iterable[Signer],
        *,
        account: Address | str | None = None,
        store: str | os.PathLike[str] | None = None,
        journal: Journal | str | os.PathLike[str] | None = None,
        sponsor: Signer | Sponsor | None = None,
        trust_node: bool = False,
        exclusive: bool = False,
        start_with_first_call: bool = False,
    ) -> None:
        if exclusive and store is None:
            raise ValueError("exclusive needs a store")

        self._owner = _party("a wallet", signer, account)
        self._sender = self._owner
        if isinstance(sponsor, Sponsor):
            self._sender = _party("a sponsor", sponsor.signers, sponsor.account)
        elif sponsor is not None:
            self._sender = _party("a sponsor", sponsor, None)

        self.address = self._owner.account
        self._client = client
        self._journal = journal
        self._trust_node = trust_node
        self._exclusive = exclusive
        self._start_with_first_call = start_with_first_call
        self._must_warn_of_ids = store is None and journal is None
        self._location = None if store is None else resolve_location(store)
        self._is_closed = False
        # By process ID, because a forked child inherits no threads, and may inherit locks that are held.
        self._start_locks: dict[int, threading.Lock] = {}
        self._running = _Running(os.getpid(), self._start())

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def pay(
        self,
        to: Address | str,
        amount: int,
        *,
        asset: int = COIN,
        memo: bytes | str = b"",
        fee: int | None = None,
        id: str | None = None,
        timeout: float | None = None,
    ) -> Receipt:
        """Pays `amount` base units of `asset` and returns the receipt, or raises `NotApplied` or `OutcomeUnknown`.

        A call with a known `id` never pays again; it returns the outcome of that payment. The default fee is the
        chain's minimum, plus what new entries could cost above a price of 1. Without `timeout`, in seconds, the call
        waits indefinitely once the payment is stored.
        """
        return self._run(self._payment(to, amount, asset, memo, fee, id), timeout)

    def pay_async(
        self,
        to: Address | str,
        amount: int,
        *,
        asset: int = COIN,
        memo: bytes | str = b"",
        fee: int | None = None,
        id: str | None = None,
    ) -> Future[Receipt]:
        """Like `pay`, but returns at once. Canceling the future ends the wait, and does not cancel the payment."""
        return self._context().calls.add(self._payment(to, amount, asset, memo, fee, id))

    def execute(
        self,
        actions: Iterable[Action],
        *,
        memo: bytes | str = b"",
        fee: int | None = None,
        id: str | None = None,
        co_signers: Iterable[Signer] = (),
        timeout: float | None = None,
    ) -> Receipt:
        """Performs all of 1 to 16 actions or none, with the guarantee of `pay`.

        `co_signers` sign for the other parties, and for the keys that an action adds.
        """
        return self._run(self._execution(actions, memo, fee, id, tuple(co_signers)), timeout)

    def execute_async(
        self,
        actions: Iterable[Action],
        *,
        memo: bytes | str = b"",
        fee: int | None = None,
        id: str | None = None,
        co_signers: Iterable[Signer] = (),
    ) -> Future[Receipt]:
        """Like `execute`, but returns at once."""
        return self._context().calls.add(self._execution(actions, memo, fee, id, tuple(co_signers)))

    def status(self, id: str) -> PaymentStatus | None:
        """Returns what the store holds for an ID, or None. None does not prove that no call is about to store it."""
        context = self._context()
        ids = [self._check_id(id)]
        if context.storage.history:
            with_retries(context.prepare, is_transient)

        records = with_retries(lambda: context.store.get(context.account, ids), is_transient)
        if not records:
            return None
        [record] = records
        return _status(id, record, context)

    def wait(self, id: str, timeout: float | None = None) -> Receipt:
        """Returns the result of `pay` or `execute` for a stored ID. Another ID raises `OutcomeUnknown`."""
        return self._run(Call(self._check_id(id)), timeout)

    def cancel(self, id: str, timeout: float | None = None) -> PaymentStatus:
        """Tries to cancel a payment, and returns its final status, which can be `Applied`.

        An unused ID can never be paid afterward. After `OutcomeUnknown`, call `cancel` again.
        """
        [status] = self.cancel_all([id], timeout)
        return status

    def cancel_all(self, ids: Iterable[str], timeout: float | None = None) -> list[PaymentStatus]:
        """Like `cancel` for each ID. With `start_with_first_call`, it sends nothing but the cancellations.

        If an earlier open payment would have to be sent first, it raises `OutcomeUnknown`, which names that payment.
        """
        if isinstance(ids, str):
            raise TypeError("ids must be a list of IDs; use cancel for one")

        calls = [Call(self._check_id(id), cancels=True) for id in ids]
        self._await(calls, timeout)

        statuses = []
        for call in calls:
            with suppress(NotApplied):
                self._result(call, timeout)
            if (status := self.status(call.id)) is None:
                raise OutcomeUnknown("UnknownId", "the store no longer has a payment with this ID", call.id)
            statuses.append(status)
        return statuses

    def open_payments(self) -> list[OpenPayment]:
        """Returns the account's open payments in the order of their nonces. It does not start the delivery."""
        return [_open_payment(record) for record in _open_records(self._context())]

    def resume(self) -> dict[str, Future[Receipt]]:
        """Returns futures by ID for the open payments, and for those that a journal had left unfinished."""
        context = self._context()
        records = _open_records(context)
        ids = context.storage.unclaimed | {record.id: None for record in records}
        return {id: context.calls.add(Call(id)) for id in ids}

    def accept_nonces(self, last: int) -> None:
        """Accepts that the store does not know the sender's nonces up to `last`, and makes the sender exclusive.

        An ID that was paid with one of them can then be paid again, so check the account's statement first.
        """
        check_unsigned("last", last)
        context = self._context()
        if (guard := context.nonce_guard) is None:
            raise ValueError("accept_nonces needs a store")

        with_retries(context.prepare, is_transient)
        with_retries(lambda: guard.accept(last, context.node.account(context.sender)), is_transient)

    def close(self) -> None:
        """Stops the delivery and closes the store or journal file. Calls that wait fail with `OutcomeUnknown`."""
        self._is_closed = True
        if self._running.pid == os.getpid():
            self._running.context.close()

    def _start(self) -> Context:
        keyring = Keyring(self._owner.account, self._owner.signers, self._sender.account, self._sender.signers)
        storage = Storage(self._location, self._journal, keyring, self._trust_node, self._exclusive)
        context = Context(self._client, keyring, storage, self._trust_node, self._start_with_first_call)

        threading.Thread(target=Intake(context).run, name="bizra-intake", daemon=True).start()
        threading.Thread(target=Delivery(context).run, name="bizra-delivery", daemon=True).start()
        weakref.finalize(self, context.abandon).atexit = False
        return context

    def _context(self) -> Context:
        if self._is_closed:
            raise RuntimeError("the wallet is closed")

        pid = os.getpid()
        if self._running.pid != pid:
            if self._location is None:
                raise JournalError("the wallet was created before a fork, so it could pay an ID twice; give it a store")
            with self._start_locks.setdefault(pid, threading.Lock()):
                if self._running.pid != pid:
                    self._running = _Running(pid, self._start())
        return self._running.context

    def _check_id(self, id: str) -> str:
        if not (isinstance(id, str) and id):
            raise ValueError("id must be a string that is not empty")
        if self._location is not None:
            check_id(id)
        return id

    def _payment(
        self, to: Address | str, amount: int, asset: int, memo: bytes | str, fee: int | None, id: str | None
    ) -> Call:
        pay = Pay(self.address, check_unsigned("asset", asset, 32), Address.parse(to), check_unsigned("amount", amount))
        keyring = self._context().keyring
        request = Atomic([pay], memo)

        # With fewer keys, every payment is within the size limit.
        if len(keyring.signers) > KEYS_MAX:
            keyring.normalize(request, ())
        return self._call(id, request, fee, ())

    def _execution(
        self, actions: Iterable[Action], memo: bytes | str, fee: int | None, id: str | None, co_signers: Signers
    ) -> Call:
        keyring = self._context().keyring
        request = keyring.normalize(Atomic(actions, memo), co_signers)
        if self.address not in (keyring.sender, *(action.party for action in request.actions)):
            raise ValueError("the wallet's account performs none of the actions; use a wallet of the sponsor instead")
        return self._call(id, request, fee, co_signers)

    def _call(self, id: str | None, request: Atomic, fee: int | None, co_signers: Signers) -> Call:
        if fee is not None:
            check_unsigned("fee", fee)
        for action in request.actions:
            if isinstance(action, (Pay, Mint, Clawback)) and not _ed25519.is_safe_key(action.recipient.public_key):
                raise AddressError("the recipient is not a usable public key, so the payment would be lost")

        if id is not None and self._must_warn_of_ids:
            self._must_warn_of_ids = False
            log.warning("the wallet has no store, so payment %r can be paid again after a restart; set `store`", id)
        return Call(uuid.uuid4().hex if id is None else self._check_id(id), request, fee, co_signers)

    def _run(self, call: Call, timeout: float | None) -> Receipt:
        self._await([call], timeout)
        return self._result(call, timeout)

    def _await(self, calls: Sequence[Call], timeout: float | None) -> None:
        """Queues the calls together, and cancels the futures of those that do not end in time."""
        self._context().calls.add_all(calls)
        try:
            concurrent.futures.wait([call.future for call in calls], timeout)
        finally:
            for call in calls:
                call.future.cancel()

    def _result(self, call: Call, timeout: float | None) -> Receipt:
        if call.future.cancelled():
            blocker = self._running.context.blocker
            raise OutcomeUnknown("Timeout", f"the payment has no outcome after {timeout} s", call.id, blocker)
        return call.future.result()


def _open_records(context: Context) -> list[Record]:
    with_retries(context.prepare, is_transient)
    records = with_retries(lambda: context.store.open(context.sender, sys.maxsize), is_transient)
    return [record for record in records if record.account == context.account]


def _open_payment(record: Record) -> OpenPayment:
    transaction = record.versions[0].decode()
    request = Atomic([]) if isinstance(transaction.body, bytes) else request_of(transaction)
    return OpenPayment(record.id, record.signed_nonce, request.actions, request.memo, record.is_canceled)


def _status(id: str, record: Record, context: Context) -> PaymentStatus:
    outcome = record.outcome
    if outcome and outcome.reason is None:
        return PaymentStatus(id, "Applied", record.nonce, record.receipt())
    if outcome:
        return PaymentStatus(id, "NotApplied", record.nonce, record.receipt(), outcome.reason, outcome.detail)
    if not record.is_open:
        return PaymentStatus(id, "Unknown", record.nonce)

    blocker = context.blocker
    is_held_up = blocker and record.sender == context.sender and blocker.nonce <= record.signed_nonce
    return PaymentStatus(id, "Open", record.nonce, blocker=blocker if is_held_up else None)


def _party(role: str, signer: Signer | Iterable[Signer], account: Address | str | None) -> _Party:
    signers = tuple(signer) if isinstance(signer, Iterable) else (signer,)
    signers_max = 1 if account is None else KEYS_MAX
    if not 1 <= len(signers) <= signers_max:
        raise ValueError(f"{role} needs one signer, or an account and 1 to {KEYS_MAX} signers")
    return _Party(signers[0].address if account is None else Address.parse(account), signers)
