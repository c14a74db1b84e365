"""The loop that turns calls into records. It sends no transaction."""

import math
import random
import time
from collections.abc import Sequence
from typing import NamedTuple

from .._retry import READ_RETRY_SECONDS, Backoff
from .._signing_rules import default_fee, reserved_fee, rules_hold_at
from ..address import Address
from ..errors import DecodeError, PaymentConflict, RequestError, SignerError, StoreError
from ..responses import Account, Chain
from .budget import CANNOT_SEND, Budget
from .calls import Call
from .context import Context, describe, is_transient
from .keyring import Draft
from .log import log
from .nonce_guard import UnknownNonces
from .record import CANCELED, Outcome, Record, SenderRecord, Version, cost_of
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


class _State(NamedTuple):
    """What the node has last reported about the chain and the sender."""

    chain: Chain
    account: Account


class Intake:
    def __init__(self, context: Context) -> None:
        self._context = context
        self._signing_limit = GROUP_MAX
        self._state: _State | None = None
        self._read_at = -math.inf
        # Set while the sender is exclusive.
        self._sender_record: SenderRecord | None = None

    def run(self) -> None:
        calls = self._context.calls
        backoff = Backoff()
        failing_since = math.inf
        while group := calls.next_group():
            try:
                self._context.prepare()
                if new := self._look_up(group):
                    self._admit(new)
                backoff = Backoff()
                failing_since = math.inf
            except Conflict:
                log.debug("another wallet took an ID or a nonce; signing again")
                calls.closed.wait(random.uniform(0, _CONFLICT_PAUSE_MAX_SECONDS))
            except Exception as error:  # noqa: BLE001 (the callers receive it through their futures)
                is_first_failure = failing_since == math.inf
                if is_first_failure and not calls.closed.is_set():
                    log.warning("cannot accept payments of %s: %s", self._context.keyring.account, error)
                failing_since = min(failing_since, time.monotonic())

                _fail(group, error, failing_since)
                if is_transient(error):
                    calls.closed.wait(backoff.next_pause())

    def _look_up(self, group: Sequence[Call]) -> list[Call]:
        """Handles the known IDs, and returns one call for each new payment. The next pass sees the other calls."""
        context = self._context
        ids = [call.id for call in group]
        stored = {record.id: record for record in context.store.get(context.account, ids)}

        new: dict[str, Call] = {}
        changed: dict[str, Record] = {}
        waiting = []
        for call in group:
            context.storage.unclaimed.pop(call.id, None)
            if call.id in new or call.id in changed:
                continue

            record = stored.get(call.id)
            if record is None:
                if call.request or call.cancels:
                    new[call.id] = call
                else:
                    call.end_unknown("UnknownId", "the store has no payment with this ID")
            elif wanted := self._answer_known_call(call, record):
                if wanted != record:
                    changed[call.id] = wanted
                # An update can lose to another one, so the next pass checks that a cancellation is stored.
                if wanted.versions == record.versions:
                    waiting.append((call, wanted))

        if changed:
            context.store.update(list(changed.values()))
        context.calls.watch(waiting)
        return list(new.values())

    def _admit(self, new: Sequence[Call]) -> None:
        """Stores the new IDs. If the store may have lost them, not even a refusal or a cancellation would be true."""
        context = self._context
        guard = context.nonce_guard
        self._sender_record = guard.sender_record() if guard else None
        try:
            if self._sender_record:
                self._read(context.node.recent_chain())

            if cancellations := [call for call in new if call.cancels]:
                self._cancel_unused(cancellations)
            if requests := [call for call in new if not call.cancels]:
                self._insert(requests[: self._signing_limit])
        except UnknownNonces as error:
            for call in new:
                call.end_unknown("UnknownNonces", str(error))

    def _cancel_unused(self, calls: Sequence[Call]) -> None:
        """Stores an outcome for these IDs, so that they can never be paid."""
        context = self._context
        if unknown := self._budget(max(call.since for call in calls)).unknown_sender():
            for call in calls:
                call.end_unknown(CANNOT_SEND, unknown.detail)
            return

        outcome = Outcome(CANCELED, "nothing was signed: the ID was canceled before its use")
        context.store.insert([Record(call.id, context.account, context.sender, outcome=outcome) for call in calls])

    def _answer_known_call(self, call: Call, record: Record) -> Record | None:
        """Ends a call for a known ID, or returns the record that it needs in the store."""
        try:
            if call.request and record.request() not in (None, call.request):
                call.end(PaymentConflict(f"payment {call.id!r} has another recipient, asset, amount, action or memo"))
            elif record.outcome:
                call.answer(record)
            elif record.sender != self._context.sender:
                detail = f"the payment's sender is {Address.parse(record.sender)}; use a wallet with that sender"
                call.end_unknown("OtherSender", detail)
            else:
                return self._reopen_or_cancel(call, record)
        except (SignerError, StoreError, DecodeError) as error:
            call.end_unknown(*describe(error))
        return None

    def _reopen_or_cancel(self, call: Call, record: Record) -> Record:
        """Returns the record with the cancellation that the call asks for, or else as an open record."""
        context = self._context
        must_cancel = call.cancels and record.is_open and not record.is_canceled
        if must_cancel:
            chain = self._state.chain if self._state else context.node.recent_chain()
            cancellation = context.keyring.cancellation(chain, record.signed_nonce, CANCELED)
            return record.with_version(cancellation, cost=0)

        if call.request and record.fixed_fee is None:
            return record._replace(is_open=True, fixed_fee=call.fee is not None)
        return record._replace(is_open=True)

    def _insert(self, calls: Sequence[Call]) -> None:
        context = self._context
        plans = []
        for plan in self._plan_with_current_data(calls):
            if plan.refusal and plan.refusal.reason == CANNOT_SEND:
                plan.call.end_unknown(CANNOT_SEND, plan.refusal.detail)
            else:
                plans.append(plan)

        if context.nonce_guard and self._state and not self._sender_record:
            context.nonce_guard.warn_once(self._state.account)
        pairs = self._sign(plans)

        # The lower limit remains after a conflict, so that a large group cannot starve.
        limit_before = self._signing_limit
        if pairs:
            self._signing_limit = max(1, len(pairs) // 2)
            context.store.insert([record for _, record in pairs])
            reached = limit_before if len(pairs) == len(plans) else len(pairs)
            self._signing_limit = min(GROUP_MAX, 2 * reached)

        context.calls.watch([(call, record) for call, record in pairs if record.is_open])
        for call, record in pairs:
            if record.outcome:
                log.info("payment %r is refused: %s", call.id, record.outcome.reason)
                call.answer(record)

    def _plan_with_current_data(self, calls: Sequence[Call]) -> list[_Plan]:
        asked_at = max(call.since for call in calls)
        budget = self._budget(asked_at)
        plans = self._plan(calls, budget)
        if not any(plan.refusal for plan in plans):
            return plans

        # A refusal is final, so it must not rest on data from before the call.
        chain = self._context.node.chain(asked_at)
        is_outdated = self._read_at <= asked_at or chain.minimum_fee != budget.chain.minimum_fee
        return self._plan(calls, self._budget_of(self._read(chain))) if is_outdated else plans

    def _budget(self, asked_at: float) -> Budget:
        """While payments are open, the last read serves if it is recent or the node is unavailable."""
        if self._state and time.monotonic() - self._read_at < _ACCOUNT_MAX_AGE_SECONDS:
            budget = self._budget_of(self._state)
            if self._read_at > asked_at or not budget.is_idle:
                return budget

        try:
            return self._budget_of(self._read(self._context.node.recent_chain()))
        except RequestError as error:
            if error.transient and self._state:
                budget = self._budget_of(self._state)
                if not budget.is_idle:
                    return budget
            raise

    def _read(self, chain: Chain) -> _State:
        context = self._context
        started = time.monotonic()
        account = context.node.account(context.sender)
        if not rules_hold_at(chain, account.height):
            chain = context.node.chain(started)

        # New nonces follow this read, so it must not hide a lost payment.
        if context.nonce_guard and self._sender_record:
            context.nonce_guard.check(self._sender_record, account)

        self._read_at = started
        self._state = _State(chain, account)
        return self._state

    def _budget_of(self, state: _State) -> Budget:
        position = self._context.store.position(self._context.sender, state.account.nonce)
        return Budget(self._context, state.chain, state.account, position)

    def _plan(self, calls: Sequence[Call], budget: Budget) -> list[_Plan]:
        keyring = self._context.keyring
        chain = budget.chain
        expiry_height = chain.choose_expiry_height()

        plans = []
        for call in calls:
            assert call.request is not None
            fee = default_fee(chain, call.request.actions) if call.fee is None else call.fee
            signers = keyring.signers_with(call.co_signers)
            cost = cost_of(call.request, keyring.sender, reserved_fee(chain, fee))

            if refusal := budget.refusal(call.request, signers, fee, cost):
                # An unsigned version states the request, so that another request with this ID can be told apart.
                draft = keyring.draft(call.request, signers, chain, nonce=0, fee=fee, expiry_height=1)
                plans.append(_Plan(call, draft, nonce=None, cost=0, refusal=refusal))
            else:
                nonce = budget.reserve(cost)
                draft = keyring.draft(call.request, signers, chain, nonce, fee, expiry_height)
                plans.append(_Plan(call, draft, nonce, cost, refusal=None))
        return plans

    def _sign(self, plans: Sequence[_Plan]) -> list[tuple[Call, Record]]:
        """Returns the first records. It stops at a failed signer, because later plans depend on that nonce."""
        deadline = time.monotonic() + _SIGNING_MAX_SECONDS
        signed = self._context.keyring.sign_each([plan.draft for plan in plans if not plan.refusal], deadline)

        pairs = []
        for plan in plans:
            encoded = plan.draft.with_zero_signatures() if plan.refusal else next(signed, None)
            if isinstance(encoded, SignerError):
                log.warning("cannot sign payment %r: %s", plan.call.id, encoded)
                plan.call.end_unknown(*describe(encoded))
            if not isinstance(encoded, bytes):
                break
            pairs.append((plan.call, self._record(plan, encoded)))
        return pairs

    def _record(self, plan: _Plan, encoded: bytes) -> Record:
        return Record(
            id=plan.call.id,
            account=self._context.account,
            sender=self._context.sender,
            nonce=plan.nonce,
            is_open=plan.refusal is None,
            cost=plan.cost,
            versions=(Version(encoded),),
            fixed_fee=plan.call.fee is not None,
            outcome=plan.refusal,
        )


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
