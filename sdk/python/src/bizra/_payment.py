"""A payment, its signed versions, and the component that signs and journals each version."""

import threading
from collections.abc import Sequence
from concurrent.futures import Future
from dataclasses import dataclass, field

from .actions import COIN, Pay
from .address import Address
from .errors import JournalError, NotApplied
from .journal import Journal, JournalEntry
from .responses import Chain, Receipt
from .signer import Signer
from .transaction import Atomic, Transaction, Transfer


@dataclass(frozen=True)
class Version:
    """A signed transaction. On a cancellation, `cancels` is the rejection that caused it."""

    transaction: Transaction
    cancels: str | None = None


@dataclass(eq=False)
class Payment:
    """All `versions` have one nonce, so at most one of them is executed. `fee` is None for the chain's minimum."""

    id: str
    asset: int
    transfer: Transfer
    fee: int | None
    versions: list[Version] = field(default_factory=list)
    # The version that a node has admitted, until the wait for its receipt is in vain.
    admitted: Version | None = None
    outcome: Receipt | NotApplied | None = None
    waiters: list[Future[Receipt]] = field(default_factory=list)

    @property
    def nonce(self) -> int:
        return self.versions[0].transaction.nonce

    def add(self, version: Version) -> None:
        """Adds a version. A new nonce is only signed after all earlier versions were ruled out, so it replaces them."""
        same_nonce = [old for old in self.versions if old.transaction.nonce == version.transaction.nonce]
        self.versions = [*same_nonce, version]

    def current_versions(self) -> list[Version]:
        """Returns the newest transfer, followed by the newest cancellation if there is one."""
        return list({version.cancels is None: version for version in self.versions}.values())


class Issuer:
    """Assigns nonces, and returns no version to its caller before the journal has it. Callers hold `lock`."""

    def __init__(self, account: Address, signers: Sequence[Signer], journal: Journal | None) -> None:
        self.lock = threading.Lock()
        self.next_nonce = 0
        self.keys = {signer.address for signer in signers}
        self._account, self._signers = account, signers
        self._journal = journal

    def restore(self) -> dict[str, Payment]:
        """Returns the journal's payments by ID."""
        payments: dict[str, Payment] = {}
        try:
            for entry in self._journal.load() if self._journal is not None else ():
                self._restore(entry, payments)
        except (OSError, ValueError) as error:
            raise JournalError(f"cannot load the journal: {error}") from error
        return payments

    def sign_with_next_nonce(self, payment: Payment, chain: Chain) -> None:
        self._sign(payment, chain, self.next_nonce, None)
        self.next_nonce += 1

    def sign_again(self, payment: Payment, chain: Chain, cancels: str | None) -> None:
        self._sign(payment, chain, payment.nonce, cancels)

    def needs_format_2(self, asset: int) -> bool:
        return asset != COIN or self.keys != {self._account}

    def _sign(self, payment: Payment, chain: Chain, nonce: int, cancels: str | None) -> None:
        asset, transfer, fee = payment.asset, payment.transfer, payment.fee
        if cancels is not None:
            asset, transfer, fee = COIN, Transfer(self._account, 0), None
        fee = chain.minimum_fee if fee is None else fee
        terms = {"nonce": nonce, "fee": fee, "expiry_height": chain.choose_expiry_height()}
        if self.needs_format_2(asset):
            body = Atomic([Pay(self._account, asset, transfer.recipient, transfer.amount)], transfer.memo)
            unsigned = body.prepare(
                self._account, self.keys, chain_id=chain.chain_id, genesis_hash=chain.genesis_hash, **terms
            )
            signed = unsigned.sign(*self._signers)
        else:
            signed = transfer.sign(self._signers[0], chain_id=chain.chain_id, **terms)
        if self._journal is not None:
            try:
                self._journal.append(JournalEntry(payment.id, signed.encoded, cancels))
            except Exception as error:
                # This is not `NotApplied`: if the entry was stored after all, the next start delivers it.
                raise JournalError(f"cannot append payment {payment.id!r} to the journal: {error!r}") from error
        payment.add(Version(signed, cancels))

    def _restore(self, entry: JournalEntry, payments: dict[str, Payment]) -> None:
        transaction = Transaction.decode(entry.transaction)
        asset, transfer, payment = COIN, transaction.body, payments.get(entry.id)
        match transfer:
            case Atomic([Pay() as pay], memo) if pay.party == transaction.sender:
                asset, transfer = pay.asset, Transfer(pay.recipient, pay.amount, memo)
        if not isinstance(transfer, Transfer) or not transaction.has_valid_signature():
            raise ValueError(f"payment {entry.id!r} is not a correctly signed transfer")
        if transaction.sender != self._account:
            raise ValueError(f"payment {entry.id!r} is from another sender, {transaction.sender}")
        if entry.cancels is None:
            # The journal does not say whether the caller chose the fee, so it is not raised until `pay` allows it.
            payment = payments.setdefault(entry.id, Payment(entry.id, asset, transfer, transaction.fee))
            if (payment.asset, payment.transfer) != (asset, transfer):
                raise ValueError(f"the versions of payment {entry.id!r} differ in recipient, asset, amount or memo")
            payment.fee = transaction.fee
        elif payment is None or payment.nonce != transaction.nonce:
            raise ValueError(f"the cancellation of {entry.id!r} follows no payment with its nonce")
        payment.add(Version(transaction, entry.cancels))
        self.next_nonce = max(self.next_nonce, transaction.nonce + 1)
