"""The loop that delivers the sender's open records until the wallet closes, and answers calls from the store."""

import time
from collections.abc import Sequence
from itertools import batched

from .._retry import Backoff
from ..errors import StoreError
from ..status import Blocker
from .context import Context, describe, is_transient
from .held import select_harmless
from .log import log
from .record import Record
from .replay import replay
from .round import Report, Round
from .store import GROUP_MAX, Conflict

_IDLE_SECONDS = 1
_PAUSE_MIN_SECONDS = 0.05
_PAUSE_MAX_SECONDS = 2
_REMEDIES = {
    "Unauthorized": "repeat the blocking request with the current keys, or cancel it",
    "NotStarted": "cancel the blocking payment too, or wait for it",
}


class Delivery:
    def __init__(self, context: Context) -> None:
        self._context = context
        self._needs_replay = True
        self._window: list[Record] = []
        self._logged: object = None

    def run(self) -> None:
        context = self._context
        calls = context.calls
        backoff = Backoff(pause_max=_PAUSE_MAX_SECONDS)
        while True:
            calls.wake_delivery.clear()
            if context.is_abandoned and not calls.unanswered():
                context.close()
            if calls.closed.is_set():
                return

            started = time.monotonic()
            try:
                has_progress = self._deliver(started)
            except Conflict:
                has_progress = False
            except Exception as error:  # noqa: BLE001 (a token function can raise anything)
                self._fail(error, started)
                calls.closed.wait(backoff.next_pause())
                continue

            has_work = bool(calls.unanswered()) if calls.is_held else bool(self._window) or self._needs_replay
            if has_work and not has_progress:
                # A new call shortens the pause, but a stream of calls must not remove it.
                calls.closed.wait(_PAUSE_MIN_SECONDS)
                calls.wake_delivery.wait(max(0, backoff.next_pause() - _PAUSE_MIN_SECONDS))
            else:
                backoff = Backoff(pause_max=_PAUSE_MAX_SECONDS)
                calls.wake_delivery.wait(0 if has_progress else _IDLE_SECONDS)

    def _deliver(self, started: float) -> bool:
        """Returns whether a record has changed."""
        context = self._context
        store = context.store
        if context.storage.history and context.storage.history.records:
            context.prepare()

        if context.calls.is_held:
            return self._deliver_cancellations(started)

        self._window = store.open(context.sender, GROUP_MAX)
        self._answer_finished_calls(started)

        reports = []
        if self._needs_replay and store.from_nonce(context.sender, 0, 1):
            context.prepare()
            reports.append(self._commit(replay(context)))
        if self._window:
            context.prepare()
            reports.append(self._commit(Round(context).run(self._window)))

        self._needs_replay = any(report.needs_replay for report in reports)
        self._publish(reports, started)
        return any(report.changes for report in reports)

    def _deliver_cancellations(self, started: float) -> bool:
        """The round of a held wallet. It begins when all calls have stored their cancellations."""
        context = self._context
        calls = context.calls.unanswered()
        if not calls or any(call.nonce is None for call in calls):
            return False

        self._window = context.store.open(context.sender, GROUP_MAX)
        self._answer_finished_calls(started)
        if not context.calls.unanswered():
            return False

        selection = select_harmless(self._window, context.node.account(context.sender))
        report = Report(blocker=selection.blocker, is_blocked=True)
        if selection.records:
            report = self._commit(Round(context).run(selection.records))

        self._publish([report], started)
        return bool(report.changes)

    def _commit(self, report: Report) -> Report:
        if report.changes:
            self._context.store.update(report.changes)
            log.debug("updated %d payments from nonce %s", len(report.changes), report.changes[0].nonce)
        return report

    def _answer_finished_calls(self, started: float) -> None:
        """Reads the awaited records that have left the window, whichever wallet finished them."""
        context = self._context
        still_open = {record.id for record in self._window if record.account == context.account}

        # Unless the window is full, it covers all nonces.
        if len(self._window) == GROUP_MAX:
            awaited = context.calls.waiting_ids(high=self._window[-1].signed_nonce)
        else:
            awaited = context.calls.waiting_ids()

        ids = [id for id in awaited if id not in still_open]
        for group in batched(ids, GROUP_MAX, strict=False):
            self._answer_group(group, started)

    def _answer_group(self, ids: Sequence[str], started: float) -> None:
        context = self._context
        stored = {record.id: record for record in context.store.get(context.account, ids)}
        finished = [id for id in ids if id not in stored or not stored[id].is_open]

        guard = context.nonce_guard
        parked = [record for record in stored.values() if not record.is_open and not record.outcome]
        conflicts = {record.id: guard.conflict_at(record.signed_nonce) for record in parked} if guard else {}

        for call in context.calls.take(finished, started):
            if (record := stored.get(call.id)) is None:
                call.end(StoreError(f"the store has lost payment {call.id!r}; check the chain before repeating it"))
            elif conflict := conflicts.get(call.id):
                call.end_unknown("UnknownNonces", str(conflict))
            else:
                call.answer(record)

    def _publish(self, reports: Sequence[Report], started: float) -> None:
        calls = self._context.calls
        report = next((report for report in reports if report.blocker), Report())
        blocker = report.blocker
        self._context.blocker = blocker
        if blocker is None:
            self._logged = None
            return

        if not report.changes:
            self._warn((blocker.nonce, blocker.reason), blocker)

        if report.is_blocked:
            remedy = _REMEDIES.get(blocker.reason, "remove the cause")
            for call in calls.take(calls.waiting_ids(low=blocker.nonce), started):
                call.end_unknown(blocker.reason, f"delivery continues when you {remedy}", blocker)

    def _fail(self, error: Exception, started: float) -> None:
        calls = self._context.calls
        reason, detail = describe(error)
        if self._window:
            self._context.blocker = Blocker(self._window[0].signed_nonce, self._window[0].id, reason, detail)
        self._warn(reason, error)

        if not is_transient(error):
            for call in calls.take(calls.waiting_ids(), started):
                call.end_unknown(reason, detail)

    def _warn(self, key: object, cause: object) -> None:
        """Logs a lasting cause only once."""
        if key != self._logged and not self._context.calls.closed.is_set():
            log.warning("cannot deliver the payments of %s: %s", self._context.keyring.sender, cause)
        self._logged = key
