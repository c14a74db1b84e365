"""Repeats finished payments on a chain that lost them in a restore. Their outcomes never change."""

from collections.abc import Sequence

from .._batch import Result
from ..errors import RequestError
from ..responses import Receipt
from ..status import Blocker
from .context import Context, log
from .decision import PAST, Response, Step, decide
from .node import response_of
from .record import Record, Version
from .renewal import Renewal
from .round import Report
from .store import GROUP_MAX


def replay(context: Context) -> Report:
    """Replays one group, from the account's nonce to the first record that is open or missing."""
    report, renewal = Report(), Renewal(context)
    account = context.node.account(context.sender)
    expected, lost = account.next_nonce, []
    for record in context.store.from_nonce(context.sender, account.nonce, GROUP_MAX):
        if record.signed_nonce > expected:
            remedy = f"send any transfer from {context.keyring.sender} with `bizra-node tx send --nonce {expected}`"
            report.blocker = Blocker(expected, None, "NonceTooHigh", f"no stored payment has this nonce; {remedy}")
            break
        if record.is_open:
            break
        expected = max(expected, record.signed_nonce + 1)
        if record.outcome is None:
            report.changes.append(record._replace(is_open=True))
            continue
        reason = record.outcome.reason
        if versions := [version for version in record.versions if (version.cancels is None) == (reason is None)]:
            lost.append((record, versions[-1]))
        elif reason is not None:
            report.changes.append(renewal.cancel(record, reason))
    if report.changes:
        report.needs_replay = True
    elif lost:
        log.info("resending %d finished payments from nonce %d, which the node lacks", len(lost), account.nonce)
        gap, report = report.blocker, _resend(context, lost)
        report.blocker = report.blocker or gap
    return report


def _resend(context: Context, lost: Sequence[tuple[Record, Version]]) -> Report:
    report, renewal, is_first = Report(), Renewal(context), True
    results = context.node.submit_some([version.encoded for _, version in lost])
    for (record, version), result in zip(lost, results, strict=False):
        response = response_of(result)
        step = decide([response], renewal.situation(record, version, response, is_first))
        if step is Step.Renew and (renewed := renewal.renew(record, version, response)):
            report.changes.append(renewed)
        elif response in PAST and version.cancels is None:
            _log_divergence(context, record, result)
        elif is_first and isinstance(result, RequestError) and response not in PAST:
            # Canceling would contradict the stored outcome.
            report.note(record, result, is_blocked=step in (Step.Cancel, Step.Blocked))
        is_first = is_first and response in PAST
    report.needs_replay = not is_first or len(results) < len(lost) or len(lost) == GROUP_MAX
    return report


def _log_divergence(context: Context, record: Record, newest: Result) -> None:
    """Reports an applied payment whose nonce the restored chain has used without applying it."""
    results, payments = [newest], {version.encoded for version in record.versions if version.cancels is None}
    if response_of(newest) is not Response.Applied and len(payments) > 1:
        results = context.node.submit_all(list(payments))
    responses = set(map(response_of, results))
    if responses == {Response.NonceUsed}:
        cause = f"another transaction used nonce {record.nonce}"
    elif Response.Failed in responses and Response.Applied not in responses:
        cause = next(f"it failed with {result.failure}" for result in results if isinstance(result, Receipt))
    else:
        return
    log.error("payment %r was applied, but on the restored chain %s; reconcile it manually", record.id, cause)
