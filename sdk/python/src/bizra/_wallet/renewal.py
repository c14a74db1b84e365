"""Signs further versions of stored payments."""

import time
from functools import cache

from ..transaction import Transaction
from .context import Context, log
from .decision import OUTDATED, Response, Situation
from .keyring import Signers
from .node import authorizes
from .record import Record, Version, cost_of, request_of

_EXPIRY_MAX_BLOCKS = 100_000


class Renewal:
    """Serves one round. It reads the chain and the sender's keys at most once, when it first needs them."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._chain = cache(lambda: context.node.chain(time.monotonic()))
        self._sender_keys = cache(lambda: context.node.keys(context.sender))
        self._next_nonce: int | None = None

    def situation(self, record: Record, version: Version, response: Response, is_first: bool) -> Situation:
        can_sign = response in OUTDATED and bool(self._signers(record, version, response))
        return Situation(is_first, version.cancels is not None, record.fixed_fee is not False, can_sign)

    def renew(self, record: Record, version: Version, response: Response) -> Record | None:
        """Adds a version with the same nonce, if the chain confirms the rejection."""
        signers = self._signers(record, version, response)
        if not signers or not self._confirms(version.decode(), response):
            return None
        log.info("signing payment %r again with nonce %s after %s", record.id, record.nonce, response.name)
        return self._sign(record, version, signers)

    def cancel(self, record: Record, reason: str) -> Record:
        log.info("canceling payment %r with nonce %s after %s", record.id, record.nonce, reason)
        return record.with_version(self._context.keyring.cancellation(self._chain(), record.signed_nonce, reason), 0)

    def renumber(self, record: Record) -> Record | None:
        """Moves a superseded payment to the next nonce, if that is allowed and possible."""
        context, version = self._context, record.versions[-1]
        if not context.trust_node or version.cancels is not None:
            return None
        if not (signers := self._signers(record, version, Response.NonceUsed)):
            return None
        if (nonce := self._next_nonce) is None:
            nonce = context.store.position(context.sender, context.node.account(context.sender).next_nonce).next_nonce
        log.warning("another transaction used nonce %s; payment %r moves to nonce %d", record.nonce, record.id, nonce)
        moved = self._sign(record._replace(nonce=nonce, versions=()), version, signers)
        self._next_nonce = nonce + 1
        return moved

    def _sign(self, record: Record, version: Version, signers: Signers) -> Record:
        keyring, old, is_payment = self._context.keyring, version.decode(), version.cancels is None
        fee = old.fee if is_payment and record.fixed_fee is not False else self._chain().minimum_fee
        request = request_of(old)
        new = Version(keyring.sign(request, signers, self._chain(), record.signed_nonce, fee), version.cancels)
        return record.with_version(new, cost_of(request, keyring.sender, fee) if is_payment else 0)

    def _confirms(self, transaction: Transaction, response: Response) -> bool:
        if response is Response.Unauthorized:
            return not authorizes(self._sender_keys(), transaction.signers)
        if response is Response.FeeTooLow:
            return transaction.fee < self._chain().minimum_fee
        return not 0 < transaction.expiry_height - self._chain().finalized_height <= _EXPIRY_MAX_BLOCKS

    def _signers(self, record: Record, version: Version, response: Response) -> Signers:
        """Returns the keys for another version, or none."""
        context, keyring, old = self._context, self._context.keyring, version.decode()
        held = keyring.signers_with(context.calls.co_signers(record.id) if record.account == context.account else ())
        same = tuple(signer for signer in held if signer.address in old.signers)
        if response is not Response.Unauthorized and len(same) == len(old.signers):
            return same
        if any(action.party not in (keyring.account, keyring.sender) for action in request_of(old).actions):
            return ()
        signers = held if version.cancels is None else keyring.sender_signers
        keys = tuple(signer.address for signer in signers)
        if response is Response.Unauthorized and (keys == old.signers or not authorizes(self._sender_keys(), keys)):
            return ()
        return signers
