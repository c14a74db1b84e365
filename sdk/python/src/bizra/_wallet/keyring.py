"""The keys of a wallet's account and sponsor, and the transactions that they sign."""

import math
import threading
import time
from collections.abc import Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from itertools import groupby, islice
from typing import NamedTuple

from .._signing_rules import has_format_2
from ..actions import COIN, Pay
from ..address import Address
from ..errors import SignerError
from ..responses import Chain
from ..signer import Signer
from ..transaction import Atomic, Transaction, _Header, encode_atomic, encode_transfer, signing_message
from .record import Version, single_payment

# Distinct keys, in the order of their signatures.
type Signers = tuple[Signer, ...]


def ordered(signers: Iterable[Signer]) -> Signers:
    by_key = {signer.address.public_key: signer for signer in signers}
    return tuple(by_key[key] for key in sorted(by_key))


class Draft(NamedTuple):
    """An encoded transaction without its signatures."""

    unsigned: bytes
    signers: Signers

    def with_zero_signatures(self) -> bytes:
        return self.unsigned + bytes(64 * len(self.signers))

    def sign(self) -> bytes | SignerError:
        message = signing_message(self.unsigned)
        try:
            return self.unsigned + b"".join([signer.sign(message) for signer in self.signers])
        except SignerError as error:
            return error


class Keyring:
    """`sender` is the sponsor, or else the account."""

    def __init__(self, account: Address, signers: Signers, sender: Address, sender_signers: Signers) -> None:
        self.account = account
        self.sender = sender
        self.signers = ordered(signers + sender_signers)
        self.sender_signers = ordered(sender_signers)
        self._lock = threading.Lock()
        self._is_closed = False

    def close(self) -> None:
        """Waits for the signers, so that the application can close their sessions afterward."""
        self._is_closed = True
        with self._lock:
            pass

    def signers_with(self, co_signers: Signers) -> Signers:
        return ordered(co_signers + self.signers) if co_signers else self.signers

    def normalize(self, request: Atomic, co_signers: Signers) -> Atomic:
        """Returns the request as a store would, or raises the error that makes its transaction invalid."""
        keys = [signer.address for signer in self.signers_with(co_signers)]
        unsigned = request.prepare(
            self.sender, keys, chain_id="any", genesis_hash="0" * 64, nonce=0, fee=0, expiry_height=1
        )
        body = unsigned.body
        assert isinstance(body, Atomic)
        return body

    def draft(self, request: Atomic, signers: Signers, chain: Chain, nonce: int, fee: int, expiry_height: int) -> Draft:
        """Uses format 1 only for a plain payment on a chain that lacks format 2."""
        header = _Header(chain.chain_id, self.sender, nonce, fee, expiry_height)
        pay = single_payment(request, self.sender)
        signs_alone = len(signers) == 1 and signers[0].address == self.sender
        if not has_format_2(chain) and pay and pay.asset == COIN and signs_alone:
            return Draft(encode_transfer(pay.recipient, pay.amount, request.memo, header), signers)

        keys = {signer.address for signer in signers}
        return Draft(encode_atomic(request, keys, chain.genesis_hash, header), signers)

    def sign_each(self, drafts: Iterable[Draft], deadline: float = math.inf) -> Iterator[bytes | SignerError]:
        """Signs in order, as many drafts at once as their signers allow. It stops early after the deadline."""
        for signers, alike in groupby(drafts, lambda draft: draft.signers):
            # Any object with `address` and `sign` can serve as a signer.
            concurrency = min(getattr(signer, "concurrency", 1) for signer in signers)
            remaining = iter(alike)
            while chunk := list(islice(remaining, concurrency)):
                yield from self._sign_at_once(chunk)
                if time.monotonic() > deadline:
                    return

    def _sign_at_once(self, drafts: Sequence[Draft]) -> list[bytes | SignerError]:
        with self._lock:
            if self._is_closed:
                return [SignerError("the wallet was closed") for _ in drafts]
            if len(drafts) == 1:
                return [drafts[0].sign()]
            with ThreadPoolExecutor(len(drafts), "bizra-signer") as pool:
                return list(pool.map(Draft.sign, drafts))

    def sign(self, request: Atomic, signers: Signers, chain: Chain, nonce: int, fee: int) -> bytes:
        draft = self.draft(request, signers, chain, nonce, fee, chain.choose_expiry_height())
        [signed] = self.sign_each([draft])
        if isinstance(signed, SignerError):
            raise signed

        # With more keys than before, a transaction can exceed the size limit.
        return Transaction.decode(signed).encoded

    def cancellation_request(self) -> Atomic:
        return Atomic([Pay(self.sender, COIN, self.sender, 0)])

    def cancellation(self, chain: Chain, nonce: int, reason: str) -> Version:
        request = self.cancellation_request()
        return Version(self.sign(request, self.sender_signers, chain, nonce, chain.minimum_fee), reason)
