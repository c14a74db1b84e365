"""Submits many transactions in one request, or one by one to a node or gateway without the batch route."""

import json
import math
import time
from bisect import bisect_right
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from itertools import accumulate
from typing import Any

from ._encoding import as_list, as_text
from ._http import Transport, convert_response
from .errors import RequestError
from .responses import Receipt
from .transaction import transaction_id

# A receipt, a rejection, or None for a pending transaction.
type Result = Receipt | RequestError | None

_BATCH_MAX_TRANSACTIONS = 1024
_BATCH_MAX_BYTES = 2**20
_SINGLES_MAX = 128
_CONCURRENT_REQUESTS = 8
# A node can be upgraded while the client runs.
_PROBE_INTERVAL_SECONDS = 60
# With these, a node or a gateway states that it lacks the batch route, or does not accept a body of this size.
_NO_BATCH_ROUTE_STATUSES = (404, 405, 413)
_REJECTION_STATUSES = (400, 409, 410, 413)


def submit_one(transport: Transport, transaction: bytes) -> None:
    transport.request("/v1/transactions", json.dumps({"transaction": transaction.hex()}).encode())


class Batches:
    def __init__(self, transport: Transport, poll_receipt: Callable[..., Receipt | None]) -> None:
        self._transport = transport
        self._poll_receipt = poll_receipt
        self._probe_at = -math.inf

    def submit_some(self, transactions: Sequence[bytes], wait: float) -> list[Result]:
        """Submits the first transactions, at least one, and returns their results."""
        if time.monotonic() >= self._probe_at:
            try:
                return self._submit_together(transactions[:_BATCH_MAX_TRANSACTIONS], wait)
            except RequestError as error:
                if error.status not in _NO_BATCH_ROUTE_STATUSES:
                    raise
            self._probe_at = time.monotonic() + _PROBE_INTERVAL_SECONDS
        return self._submit_singly(transactions[:_SINGLES_MAX], wait)

    def _submit_together(self, transactions: Sequence[bytes], wait: float) -> list[Result]:
        envelope = '{"transactions":[%s]}'
        items = [f'"{transaction.hex()}"' for transaction in transactions]
        sizes = list(accumulate(len(item) + 1 for item in items))
        count = max(1, bisect_right(sizes, _BATCH_MAX_BYTES - len(envelope)))

        path = f"/v1/transactions/batch?waitMilliseconds={round(wait * 1000)}"
        request = (envelope % ",".join(items[:count])).encode()
        response = self._transport.request(path, request, wait)
        return convert_response(response, partial(_results, transactions[:count]))

    def _submit_singly(self, transactions: Sequence[bytes], wait: float) -> list[Result]:
        rejections: list[RequestError | None] = []
        with ThreadPoolExecutor(_CONCURRENT_REQUESTS, "bizra-request") as pool:
            for start in range(0, len(transactions), _CONCURRENT_REQUESTS):
                rejections += pool.map(self._admit, transactions[start : start + _CONCURRENT_REQUESTS])
                # The node would hold each later nonce for a second, and then reject it.
                if any(map(_leaves_gap, rejections[start:])):
                    break

            deadline = time.monotonic() + wait
            return list(pool.map(partial(self._await_result, deadline), transactions, rejections))

    def _await_result(self, deadline: float, transaction: bytes, rejection: RequestError | None) -> Result:
        # The transaction may have been executed before the keys changed.
        if rejection and rejection.reason != "Unauthorized":
            return rejection

        seconds = 0 if rejection else max(0, deadline - time.monotonic())
        return self._poll_receipt(transaction_id(transaction), wait=seconds) or rejection

    def _admit(self, transaction: bytes) -> RequestError | None:
        """Returns a rejection or a transient failure. Raises errors such as a rejected token."""
        try:
            submit_one(self._transport, transaction)
        except RequestError as error:
            is_rejection = error.status in _REJECTION_STATUSES and error.reason not in ("HttpError", "BadRequest")
            if not is_rejection and not error.transient:
                raise
            return error
        return None


def _leaves_gap(rejection: RequestError | None) -> bool:
    return rejection is not None and (rejection.transient or rejection.reason == "NonceTooHigh")


def _results(transactions: Sequence[bytes], body: Any) -> list[Result]:
    pairs = zip(transactions, as_list(body["results"]), strict=True)
    return [_result(transaction, result) for transaction, result in pairs]


def _result(transaction: bytes, body: Any) -> Result:
    if body.get("id") not in (None, transaction_id(transaction)):
        raise ValueError("a result is for another transaction")
    if body["status"] == "Rejected":
        return RequestError(as_text(body["reason"]), as_text(body["detail"]), transient=body.get("retry") is True)
    return None if body["status"] == "Pending" else Receipt.from_json(body)
