"""One round of delivery: submits open records, and takes the step that `decide` gives for each."""

from collections.abc import Sequence
from dataclasses import dataclass, field

from .._batch import Result
from ..errors import RequestError, SignerError
from ..responses import Receipt
from ..status import Blocker
from .context import Context, describe, log
from .decision import PAST, Finalized, Response, Step, decide
from .node import response_of
from .record import Outcome, Record
from .renewal import Renewal


@dataclass
class Report:
    """The result of a round. `changes` are not stored yet."""

    changes: list[Record] = field(default_factory=list)
    blocker: Blocker | None = None
    # Only the user can remove the blocker.
    is_blocked: bool = False
    needs_replay: bool = False

    def note(self, record: Record, error: Exception, is_blocked: bool) -> None:
        """Keeps the cause with the lowest nonce."""
        if self.blocker is None:
            self.blocker, self.is_blocked = Blocker(record.signed_nonce, record.id, *describe(error)), is_blocked


class Round:
    def __init__(self, context: Context) -> None:
        self._context, self._report = context, Report()
        self._renewal = Renewal(context)

    def run(self, records: Sequence[Record]) -> Report:
        node, is_first, in_doubt = self._context.node, True, []
        newest = node.submit_some([record.versions[-1].encoded for record in records])
        for record, result in zip(records, newest, strict=False):
            response = response_of(result)
            responses = [Response.Unsent] * (len(record.versions) - 1) + [response]
            if self._advance(record, responses, [result], is_first) is Step.AskAll:
                in_doubt.append((record, is_first))
            is_first = is_first and response in PAST
        results = iter(node.submit_all([version.encoded for record, _ in in_doubt for version in record.versions]))
        for record, is_first in in_doubt:
            own = [next(results) for _ in record.versions]
            self._advance(record, list(map(response_of, own)), own, is_first)
        return self._report

    def _advance(
        self, record: Record, responses: Sequence[Response], results: Sequence[Result], is_first: bool
    ) -> Step | Finalized:
        """`results` are those of the newest versions."""
        step = decide(responses, self._renewal.situation(record, record.versions[-1], responses[-1], is_first))
        changed: Record | None
        try:
            if isinstance(step, Finalized):
                changed = _finalize(record, step.version, results[step.version - len(responses)])
            else:
                changed = self._take(step, record, results[-1])
        except SignerError as error:
            self._report.note(record, error, is_blocked=True)
            return step
        if changed:
            self._report.changes.append(changed)
        elif is_first and step is not Step.AskAll and isinstance(rejection := results[-1], RequestError):
            self._report.note(record, rejection, is_blocked=step is Step.Blocked)
        return step

    def _take(self, step: Step, record: Record, result: Result) -> Record | None:
        match step:
            case Step.Superseded:
                outcome = Outcome("NonceTooLow", f"another transaction used nonce {record.nonce}")
                return self._renewal.renumber(record) or record.with_outcome(outcome)
            case Step.Unknown:
                log.warning("the node cannot tell whether payment %r used nonce %s", record.id, record.nonce)
                return record._replace(is_open=False)
            case Step.Renew:
                return self._renewal.renew(record, record.versions[-1], response_of(result))
            case Step.Cancel:
                assert isinstance(result, RequestError)
                # A repeated call can still allow a higher fee for a payment from a journal.
                if record.fixed_fee is None and result.reason == "FeeTooLow" and not self._context.calls.waiting_ids():
                    return None
                return self._renewal.cancel(record, result.reason)
            case Step.FillGap:
                self._report.needs_replay = True
        return None


def _finalize(record: Record, version: int, receipt: Result) -> Record:
    assert isinstance(receipt, Receipt)
    if (reason := record.versions[version].cancels) is not None:
        return record.with_outcome(Outcome(reason, f"the payment was canceled at height {receipt.height}"))
    detail = "" if receipt.failure is None else f"the payment failed at height {receipt.height}"
    outcome = Outcome(receipt.failure, detail, version, receipt.height, receipt.index, receipt.failed_action)
    if receipt.failure is None and record.versions[-1].cancels is not None:
        # A journal does not record this outcome, so a restored chain receives the newest version.
        record = record.with_version(record.versions[version], record.cost)
    return record.with_outcome(outcome)
