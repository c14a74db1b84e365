"""Repeats finished payments on a chain that lost them in a restore. Their outcomes never change."""

from collections.abc import Sequence

from ..errors import RequestError
from ..responses import Receipt
from ..status import Blocker
from .context import Context, log
from .decision import PAST, Step, decide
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
        elif isinstance(result, Receipt) and result.failure is not None and version.cancels is None:
            log.error("payment %r was applied, but failed on the restored chain with %s", record.id, result.failure)
        elif is_first and isinstance(result, RequestError) and response not in PAST:
            # Canceling would contradict the stored outcome.
            report.note(record, result, is_blocked=step in (Step.Cancel, Step.Blocked))
        is_first = is_first and response in PAST
    report.needs_replay = not is_first or len(results) < len(lost) or len(lost) == GROUP_MAX
    return report
