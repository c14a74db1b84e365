"""Exactly-once payments from one account. docs/sdks.md specifies the behavior that all SDKs share."""

import concurrent.futures
import os
import threading
import time
import uuid
from collections.abc import Iterable
from concurrent.futures import Future, ThreadPoolExecutor

from . import _ed25519
from ._delivery import Delivery
from ._encoding import check_unsigned
from ._payment import Issuer, Payment
from ._queue import Queue, resolve
from .actions import COIN, KEYS_MAX
from .address import Address
from .client import Client
from .errors import AddressError, JournalError, NotApplied, OutcomeUnknown, PaymentConflict, RequestError, SignerError
from .journal import FileJournal, Journal
from .responses import Account, Chain, Receipt
from .signer import Signer
from .transaction import Transfer

_REFRESH_SECONDS = 10


class Wallet:
    """Pays from one account. It is thread-safe.

    `account` defaults to the signer's address. For an account that has set its keys, give its address and as many
    signers as its threshold requires. All of them sign every payment.

    `journal` is a `Journal` or the path of a journal file. Without one, a payment's ID is forgotten when the process
    ends. With `trust_node`, a payment is signed with a new nonce if the node says that another transaction used its
    nonce; a node that lies can then collect the payment twice.
    """

    def __init__(
        self,
        client: Client,
        signer: Signer | Iterable[Signer],
        *,
        account: Address | str | None = None,
        journal: Journal | str | os.PathLike[str] | None = None,
        trust_node: bool = False,
    ) -> None:
        signers = list(signer) if isinstance(signer, Iterable) else [signer]
        if not 1 <= len(signers) <= (1 if account is None else KEYS_MAX):
            raise ValueError(f"a wallet needs one signer, or an account and 1 to {KEYS_MAX} signers")
        self.address = signers[0].address if account is None else Address.parse(account)
        self._client = client
        self._file: FileJournal | None = None
        if isinstance(journal, str | os.PathLike):
            journal = self._file = FileJournal(journal)
        self._issuer = Issuer(self.address, signers, journal)
        try:
            self._payments = self._issuer.restore()
        except BaseException:
            self._close_file()
            raise
        self._queue = Queue()
        self._delivery = Delivery(client, self._issuer, self._queue, self._start, trust_node)
        # One thread signs new payments in the order of the calls, so that `pay_async` never blocks.
        self._intake = ThreadPoolExecutor(1, "bizra-wallet")
        self._state: tuple[Chain, Account] | None = None
        self._refreshed_at = 0.0
        self._refresh_failure: tuple[float, RequestError] | None = None

    def __enter__(self) -> "Wallet":  # noqa: PYI034 (`Self` needs Python 3.11)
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
        chain's minimum. Without `timeout`, in seconds, the call waits indefinitely once the payment is signed.
        """
        id = uuid.uuid4().hex if id is None else id
        waiter = self.pay_async(to, amount, asset=asset, memo=memo, fee=fee, id=id)
        try:
            concurrent.futures.wait([waiter], timeout)
        finally:
            timed_out = waiter.cancel()
        if timed_out:
            raise OutcomeUnknown("Timeout", f"the payment has no outcome after {timeout} s", id)
        return waiter.result()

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
        """Like `pay`, but returns at once. Cancelling the future ends the wait, and does not cancel the payment."""
        transfer = Transfer(to, amount, memo)
        check_unsigned("asset", asset, bits=32)
        if fee is not None:
            check_unsigned("fee", fee)
        if id is not None and not (isinstance(id, str) and id):
            raise ValueError("id must be a string that is not empty")
        if not _ed25519.is_safe_key(transfer.recipient.public_key):
            raise AddressError("the recipient is not a usable public key, so the payment would be lost")
        waiter: Future[Receipt] = Future()
        request = Payment(id or uuid.uuid4().hex, asset, transfer, fee)
        self._intake.submit(self._accept, request, waiter, time.monotonic())
        return waiter

    def resume(self) -> dict[str, Future[Receipt]]:
        """Delivers the open payments, including those in the journal, and returns their futures by ID."""
        self._start()
        waiters: dict[str, Future[Receipt]] = {id: Future() for id in self._queue.open_ids()}
        for id, waiter in waiters.items():
            self._watch(self._payments[id], waiter)
        return waiters

    def close(self) -> None:
        """Stops the delivery and closes the journal file. Calls that wait fail with `OutcomeUnknown`."""
        self._delivery.closed.set()
        self._intake.shutdown()
        self._queue.release_waiters("Closed", "the wallet was closed")
        with self._issuer.lock:
            self._close_file()

    def _close_file(self) -> None:
        if self._file is not None:
            self._file.close()

    def _accept(self, request: Payment, waiter: Future[Receipt], requested_at: float) -> None:
        if waiter.cancelled():
            return
        try:
            with self._issuer.lock:
                payment = self._payments.get(request.id) or self._sign(request, requested_at)
                if (payment.asset, payment.transfer) != (request.asset, request.transfer):
                    raise PaymentConflict(f"payment {payment.id!r} has another recipient, asset, amount or memo")
                if request.fee is None:
                    payment.fee = None
            self._watch(payment, waiter)
        except Exception as error:  # noqa: BLE001 (the caller receives it through the future)
            resolve(waiter, error)

    def _watch(self, payment: Payment, waiter: Future[Receipt]) -> None:
        if self._queue.watch(payment, waiter):
            threading.Thread(target=self._delivery.run, name="bizra-delivery", daemon=True).start()

    def _sign(self, payment: Payment, requested_at: float) -> Payment:
        if self._delivery.closed.is_set():
            raise NotApplied("Closed", "nothing was signed: the wallet was closed")
        try:
            was_idle, state = self._queue.is_idle(), self._state
            if state is None or was_idle or time.monotonic() - self._refreshed_at >= _REFRESH_SECONDS:
                # Calls that waited behind a failed read share its error, instead of waiting 10 seconds each.
                if self._refresh_failure and self._refresh_failure[0] > requested_at:
                    raise self._refresh_failure[1]
                state = self._refresh()
            chain, account = state
            if was_idle and self._queue.is_idle():
                self._check(payment, chain, account)
            self._issuer.sign_with_next_nonce(payment, chain)
        except RequestError as error:
            raise NotApplied(error.reason, f"nothing was signed: {error.detail}") from error
        except SignerError as error:
            raise NotApplied("SignerFailed", f"nothing was signed: {error}") from error
        self._payments[payment.id] = payment
        self._queue.add(payment)
        return payment

    def _check(self, payment: Payment, chain: Chain, account: Account) -> None:
        """Refuses a payment for which an idle wallet lacks the keys or the funds."""

        def require(reason: str, what: str, available: int, needed: int) -> None:
            if available < needed:
                raise NotApplied(
                    reason,
                    f"nothing was signed: the wallet of {self.address} has {available} {what}, and needs {needed}",
                )

        asset, amount = payment.asset, payment.transfer.amount
        fee = chain.minimum_fee if payment.fee is None else payment.fee
        require(
            "InsufficientBalance", "base units of the coin", account.balance, fee + (amount if asset == COIN else 0)
        )
        if self._issuer.needs_format_2(asset):
            keys = self._client.keys(self.address, min_height=account.height)
            require("Unauthorized", "of the account's keys", len(self._issuer.keys & set(keys.keys)), keys.threshold)
        if asset != COIN:
            try:
                holding = self._client.holding(asset, self.address, min_height=account.height)
            except RequestError as error:
                if error.reason == "NotFound":
                    raise NotApplied("UnknownAsset", f"nothing was signed: {error.detail}") from error
                raise
            require("InsufficientBalance", f"base units of asset {asset}", holding.balance, amount)

    def _start(self) -> None:
        if self._state is None:
            with self._issuer.lock:
                if self._state is None:
                    self._refresh()

    def _refresh(self) -> tuple[Chain, Account]:
        """Reads the chain and the account. The first read also queues the journal's unfinished payments."""
        try:
            chain = self._client.chain(min_height=self._queue.height)
            account = self._client.account(self.address, min_height=self._queue.height)
        except RequestError as error:
            self._refresh_failure = (time.monotonic(), error)
            raise
        if self._state is None:
            for payment in self._payments.values():
                if any(version.transaction.chain_id != chain.chain_id for version in payment.versions):
                    raise JournalError(f"payment {payment.id!r} in the journal is not for chain {chain.chain_id}")
                if {version.transaction.genesis_hash for version in payment.versions} - {None, chain.genesis_hash}:
                    raise JournalError(f"payment {payment.id!r} in the journal is for a chain with another genesis")
            for payment in self._payments.values():
                if payment.nonce >= account.nonce:
                    self._queue.add(payment)
        self._issuer.next_nonce = max(self._issuer.next_nonce, account.next_nonce)
        self._state, self._refreshed_at = (chain, account), time.monotonic()
        return self._state
