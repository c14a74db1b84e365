"""Signs further versions of stored payments."""

import time
from functools import cache
from typing import NamedTuple

from .._signing_rules import default_fee, reserved_fee
from ..errors import DecodeError, StoreError
from ..transaction import Atomic, Transaction
from .context import Context
from .decision import OUTDATED, Response, Situation
from .keyring import Signers
from .log import log
from .node import authorizes
from .record import Record, Version, cost_of, request_of

_EXPIRY_MAX_BLOCKS = 100_000


class _Permit(NamedTuple):
    """What the wallet may sign. `fee` is None for the default."""

    request: Atomic
    signers: Signers
    fee: int | None


class Renewal:
    """Serves one round. It reads the chain and the sender's keys at most once, when it first needs them."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._chain = cache(lambda: context.node.chain(time.monotonic()))
        self._sender_keys = cache(lambda: context.node.keys(context.sender))
        self._next_nonce: int | None = None

    def situation(self, record: Record, version: Version, response: Response, is_first: bool) -> Situation:
        can_sign = response in OUTDATED and self._permit(record, version, response) is not None
        return Situation(
            is_first=is_first,
            is_cancellation=version.cancels is not None,
            has_fixed_fee=record.fixed_fee is not False,
            can_sign=can_sign,
        )

    def renew(self, record: Record, version: Version, response: Response) -> Record | None:
        """Adds a version with the same nonce, if the chain confirms the rejection."""
        permit = self._permit(record, version, response)
        if not permit or not self._would_renewal_help(version.decode(), response):
            return None

        log.info("signing payment %r again with nonce %s after %s", record.id, record.nonce, response.name)
        return self._sign(record, permit, version.cancels)

    def cancel(self, record: Record, reason: str) -> Record:
        log.info("canceling payment %r with nonce %s after %s", record.id, record.nonce, reason)
        cancellation = self._context.keyring.cancellation(self._chain(), record.signed_nonce, reason)
        return record.with_version(cancellation, cost=0)

    def renumber(self, record: Record) -> Record | None:
        """Moves a superseded payment to the next nonce, if that is allowed and possible."""
        context = self._context
        version = record.versions[-1]
        if not context.trust_node or version.cancels is not None:
            return None
        if not (permit := self._permit(record, version, Response.NonceUsed)):
            return None

        nonce = self._next_nonce
        if nonce is None:
            account = context.node.account(context.sender)
            nonce = context.store.position(context.sender, account.next_nonce).next_nonce

        log.warning("another transaction used nonce %s; payment %r moves to nonce %d", record.nonce, record.id, nonce)
        moved = self._sign(record._replace(nonce=nonce, versions=()), permit, None)
        self._next_nonce = nonce + 1
        return moved

    def _sign(self, record: Record, permit: _Permit, cancels: str | None) -> Record:
        keyring = self._context.keyring
        chain = self._chain()
        fee = default_fee(chain, permit.request.actions) if permit.fee is None else permit.fee

        encoded = keyring.sign(permit.request, permit.signers, chain, record.signed_nonce, fee)
        cost = cost_of(permit.request, keyring.sender, reserved_fee(chain, fee)) if cancels is None else 0
        return record.with_version(Version(encoded, cancels), cost)

    def _would_renewal_help(self, transaction: Transaction, response: Response) -> bool:
        """Returns whether the chain confirms the rejection. A node that lags must not cause endless versions."""
        if response is Response.Unauthorized:
            return not authorizes(self._sender_keys(), transaction.signers)
        if response is Response.FeeTooLow:
            return transaction.fee < self._chain().minimum_fee

        blocks_left = transaction.expiry_height - self._chain().finalized_height
        return not 0 < blocks_left <= _EXPIRY_MAX_BLOCKS

    def _permit(self, record: Record, version: Version, response: Response) -> _Permit | None:
        keyring = self._context.keyring
        old = version.decode()
        if version.cancels is None:
            permit = self._payment_permit(record, old, response)
        else:
            # Any stored transaction can be labeled as a cancellation, so its content is never copied.
            permit = _Permit(keyring.cancellation_request(), keyring.sender_signers, None)

        if permit and response is Response.Unauthorized:
            keys = tuple(signer.address for signer in permit.signers)
            if keys == old.signers or not authorizes(self._sender_keys(), keys):
                return None
        return permit

    def _payment_permit(self, record: Record, old: Transaction, response: Response) -> _Permit | None:
        """Others can write to a shared store. There, a key signs only what it has signed or a call has stated."""
        context = self._context
        keyring = context.keyring
        is_shared = context.storage.is_shared
        try:
            request = request_of(old)
            first_request = record.request()
        except StoreError, DecodeError:
            return None  # A validator operation, or a damaged first version.

        call = context.calls.newest(record.id) if record.account == context.account else None
        held_signers = keyring.signers_with(call.co_signers if call else ())
        fee = None if record.fixed_fee is False else old.fee

        # The keys of the old version can repeat their own signatures.
        old_signers = tuple(signer for signer in held_signers if signer.address in old.signers)
        can_repeat = response is not Response.Unauthorized and len(old_signers) == len(old.signers)
        if can_repeat and not is_shared:
            return _Permit(request, old_signers, fee)
        if can_repeat and request == first_request and self._is_signed_for(record, old):
            return _Permit(request, old_signers, fee)

        if is_shared:
            if call and call.request and call.request == first_request:
                return _Permit(call.request, held_signers, call.fee)
            return None

        acts_alone = all(action.party in (keyring.account, keyring.sender) for action in request.actions)
        return _Permit(request, held_signers, fee) if acts_alone else None

    def _is_signed_for(self, record: Record, old: Transaction) -> bool:
        chain = self._chain()
        is_for_chain = old.chain_id == chain.chain_id and old.genesis_hash in (None, chain.genesis_hash)
        is_for_record = old.sender.hex() == record.sender and old.nonce == record.nonce
        return is_for_chain and is_for_record and old.has_valid_signature()
