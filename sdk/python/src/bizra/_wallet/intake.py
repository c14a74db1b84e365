"""The loop that turns calls into records. It sends no transaction."""

import math
import random
import time
from collections.abc import Sequence
from typing import NamedTuple

from .._retry import READ_RETRY_SECONDS, Backoff
from ..address import Address
from ..errors import DecodeError, PaymentConflict, RequestError, SignerError, StoreError
from ..responses import Account, Chain
from .budget import Budget
from .calls import Call
from .context import Context, describe, is_transient, log
from .keyring import Draft
from .record import CANCELED, Outcome, Record, Version, cost_of
from .store import GROUP_MAX, Conflict

_ACCOUNT_MAX_AGE_SECONDS = 1
_CONFLICT_PAUSE_MAX_SECONDS = 0.05
# With a slow signer, the first payments of a group should not wait for the last.
_SIGNING_MAX_SECONDS = 0.5


class _Plan(NamedTuple):
    """A new record that lacks its signatures. It has a nonce, or else a `refusal`."""

    call: Call
    draft: Draft
    nonce: int | None
    cost: int
    refusal: Outcome | None


class Intake:
    def __init__(self, context: Context) -> None:
        self._context = context
        self._signing_limit = GROUP_MAX
        self._state: tuple[Chain, Account] | None = None
        self._read_at = -math.inf

    def run(self) -> None:
        calls, backoff, failing_since = self._context.calls, Backoff(), math.inf
        while group := calls.next_group():
            try:
                self._context.prepare()
                if new := self._look_up(group):
                    self._insert(new[: self._signing_limit])
                backoff, failing_since = Backoff(), math.inf
            except Conflict:
                log.debug("another wallet took an ID or a nonce; signing again")
                calls.closed.wait(random.uniform(0, _CONFLICT_PAUSE_MAX_SECONDS))
            except Exception as error:  # noqa: BLE001 (the callers receive it through their futures)
                if failing_since == math.inf and not calls.closed.is_set():
                    log.warning("cannot accept payments of %s: %s", self._context.keyring.account, error)
                failing_since = min(failing_since, time.monotonic())
                _fail(group, error, failing_since)
                if is_transient(error):
                    calls.closed.wait(backoff.next_pause())

    def _look_up(self, group: Sequence[Call]) -> list[Call]:
        """Handles the known IDs, and returns one call for each new payment. The next pass sees the other calls."""
        context = self._context
        stored = {record.id: record for record in context.store.get(context.account, [call.id for call in group])}
        new: dict[str, Call] = {}
        changed: dict[str, Record] = {}
        waiting = []
        for call in group:
            context.storage.unclaimed.pop(call.id, None)
            if call.id in new or call.id in changed:
                continue
            if (record := stored.get(call.id)) is None:
                if call.request or call.cancels:
                    new[call.id] = call
                else:
                    call.end_unknown("UnknownId", "the store has no payment with this ID")
            elif wanted := self._attach(call, record):
                if wanted != record:
                    changed[call.id] = wanted
                # An update can lose to another one, so the next pass checks that a cancellation is stored.
                if wanted.versions == record.versions:
                    waiting.append((call, wanted))
        if changed:
            context.store.update(list(changed.values()))
        context.calls.watch(waiting)
        if canceled := [call for call in new.values() if call.cancels]:
            outcome = Outcome(CANCELED, "nothing was signed: the ID was canceled before its use")
            context.store.insert([Record(c.id, context.account, context.sender, outcome=outcome) for c in canceled])
        return [call for call in new.values() if not call.cancels]

    def _attach(self, call: Call, record: Record) -> Record | None:
        """Ends a call for a known ID, or returns the record that it needs in the store."""
        context = self._context
        try:
            if call.request and record.request() not in (None, call.request):
                call.end(PaymentConflict(f"payment {call.id!r} has another recipient, asset, amount, action or memo"))
            elif record.outcome:
                call.answer(record)
            elif record.sender != context.sender:
                detail = f"the payment's sender is {Address.parse(record.sender)}; use a wallet with that sender"
                call.end_unknown("OtherSender", detail)
            elif call.cancels and record.is_open and record.versions[-1].cancels is None:
                chain = self._state[0] if self._state else context.node.recent_chain()
                return record.with_version(context.keyring.cancellation(chain, record.signed_nonce, CANCELED), 0)
            elif call.request and record.fixed_fee is None:
                return record._replace(is_open=True, fixed_fee=call.fee is not None)
            else:
                return record._replace(is_open=True)
        except (SignerError, StoreError, DecodeError) as error:
            call.end_unknown(*describe(error))
        return None

    def _insert(self, calls: Sequence[Call]) -> None:
        context, asked_at = self._context, max(call.since for call in calls)
        budget = self._budget(asked_at)
        plans = self._plan(calls, budget)
        if any(plan.refusal for plan in plans):
            # A refusal is final, so it must not rest on data from before the call.
            chain = context.node.chain(asked_at)
            if self._read_at <= asked_at or chain.minimum_fee != budget.chain.minimum_fee:
                plans = self._plan(calls, self._budget_of(*self._read(chain)))
        pairs = self._sign(plans)
        # The lower limit remains after a conflict, so that a large group cannot starve.
        limit, self._signing_limit = self._signing_limit, max(1, len(pairs) // 2)
        if pairs:
            context.store.insert([record for _, record in pairs])
            self._signing_limit = min(GROUP_MAX, 2 * (limit if len(pairs) == len(plans) else len(pairs)))
        context.calls.watch([(call, record) for call, record in pairs if record.is_open])
        for call, record in pairs:
            if record.outcome:
                log.info("payment %r is refused: %s", call.id, record.outcome.reason)
                call.answer(record)

    def _budget(self, asked_at: float) -> Budget:
        """While payments are open, the last read serves if it is recent or the node is unavailable."""
        if self._state and time.monotonic() - self._read_at < _ACCOUNT_MAX_AGE_SECONDS:
            budget = self._budget_of(*self._state)
            if self._read_at > asked_at or not budget.is_idle:
                return budget
        try:
            return self._budget_of(*self._read(self._context.node.recent_chain()))
        except RequestError as error:
            if error.transient and self._state and not (budget := self._budget_of(*self._state)).is_idle:
                return budget
            raise

    def _read(self, chain: Chain) -> tuple[Chain, Account]:
        self._read_at, self._state = time.monotonic(), (chain, self._context.node.account(self._context.sender))
        return self._state

    def _budget_of(self, chain: Chain, account: Account) -> Budget:
        return Budget(self._context, chain, account, self._context.store.position(self._context.sender, account.nonce))

    def _plan(self, calls: Sequence[Call], budget: Budget) -> list[_Plan]:
        keyring, chain, plans = self._context.keyring, budget.chain, []
        expiry_height = chain.choose_expiry_height()
        for call in calls:
            assert call.request is not None
            fee = chain.minimum_fee if call.fee is None else call.fee
            signers, cost = keyring.signers_with(call.co_signers), cost_of(call.request, keyring.sender, fee)
            if refusal := budget.refusal(call.request, signers, fee, cost):
                plans.append(_Plan(call, keyring.draft(call.request, signers, chain, 0, fee, 1), None, 0, refusal))
            else:
                nonce = budget.reserve(cost)
                draft = keyring.draft(call.request, signers, chain, nonce, fee, expiry_height)
                plans.append(_Plan(call, draft, nonce, cost, None))
        return plans

    def _sign(self, plans: Sequence[_Plan]) -> list[tuple[Call, Record]]:
        """Returns the first records. It stops at a failed signer, because later plans depend on that nonce."""
        context, pairs = self._context, []
        deadline = time.monotonic() + _SIGNING_MAX_SECONDS
        signed = context.keyring.sign_each([plan.draft for plan in plans if not plan.refusal], deadline)
        for call, draft, nonce, cost, refusal in plans:
            encoded = draft.with_zero_signatures() if refusal else next(signed, None)
            if isinstance(encoded, SignerError):
                log.warning("cannot sign payment %r: %s", call.id, encoded)
                call.end_unknown(*describe(encoded))
            if not isinstance(encoded, bytes):
                break
            state = (nonce, 0, refusal is None, cost, (Version(encoded),), call.fee is not None, refusal)
            pairs.append((call, Record(call.id, context.account, context.sender, *state)))
        return pairs


def _fail(group: Sequence[Call], error: Exception, failing_since: float) -> None:
    """Ends the calls that do not wait yet. After a transient error, each first gets its time for retries."""
    for call in group:
        if call.nonce is not None:
            continue
        if is_transient(error):
            if time.monotonic() - max(call.since, failing_since) >= READ_RETRY_SECONDS:
                call.end_unknown(*describe(error))
        elif isinstance(error, RequestError):
            call.end_unknown(*describe(error))
        else:
            call.end(error)
