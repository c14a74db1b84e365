"""Submits many transactions in one request, or one by one to a node or gateway without the batch route."""

import json
import math
import time
from bisect import bisect_right
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from itertools import accumulate
from typing import Any

from ._encoding import as_list, as_text
from ._http import Transport, convert_response
from .errors import RequestError
from .responses import Receipt
from .transaction import transaction_id

# A receipt, a rejection, or None for a pending transaction.
Result = Receipt | RequestError | None

_BATCH_MAX_TRANSACTIONS = 1024
_BATCH_MAX_BYTES = 2**20
_SINGLES_MAX = 128
_CONCURRENT_REQUESTS = 8
# A node can be upgraded while the client runs.
_PROBE_INTERVAL_SECONDS = 60


def submit_one(transport: Transport, transaction: bytes) -> None:
    transport.request("/v1/transactions", json.dumps({"transaction": transaction.hex()}).encode())


class Batches:
    def __init__(self, transport: Transport, poll_receipt: Callable[..., Receipt | None]) -> None:
        self._transport, self._poll_receipt = transport, poll_receipt
        self._probe_at = -math.inf

    def submit_some(self, transactions: Sequence[bytes], wait: float) -> list[Result]:
        """Submits the first transactions, at least one, and returns their results."""
        if time.monotonic() >= self._probe_at:
            try:
                return self._submit_together(transactions[:_BATCH_MAX_TRANSACTIONS], wait)
            except RequestError as error:
                if error.status not in (404, 405, 413):
                    raise
            self._probe_at = time.monotonic() + _PROBE_INTERVAL_SECONDS
        return self._submit_singly(transactions[:_SINGLES_MAX], wait)

    def _submit_together(self, transactions: Sequence[bytes], wait: float) -> list[Result]:
        envelope, items = '{"transactions":[%s]}', [f'"{transaction.hex()}"' for transaction in transactions]
        sizes = list(accumulate(len(item) + 1 for item in items))
        count = max(1, bisect_right(sizes, _BATCH_MAX_BYTES - len(envelope)))
        path = f"/v1/transactions/batch?waitMilliseconds={round(wait * 1000)}"
        return convert_response(
            self._transport.request(path, (envelope % ",".join(items[:count])).encode(), wait),
            lambda body: [_result(*pair) for pair in zip(transactions[:count], as_list(body["results"]), strict=True)],
        )

    def _submit_singly(self, transactions: Sequence[bytes], wait: float) -> list[Result]:
        rejections: list[RequestError | None] = []

        def conclude(transaction: bytes, rejection: RequestError | None) -> Result:
            # The transaction may have been executed before the keys changed.
            if rejection and rejection.reason != "Unauthorized":
                return rejection
            seconds = 0 if rejection else max(0, deadline - time.monotonic())
            return self._poll_receipt(transaction_id(transaction), wait=seconds) or rejection

        with ThreadPoolExecutor(_CONCURRENT_REQUESTS, "bizra-request") as pool:
            for start in range(0, len(transactions), _CONCURRENT_REQUESTS):
                rejections += pool.map(self._admit, transactions[start : start + _CONCURRENT_REQUESTS])
                # The node would hold each later nonce for a second, and then reject it.
                if any(error and (error.transient or error.reason == "NonceTooHigh") for error in rejections[start:]):
                    break
            deadline = time.monotonic() + wait
            return list(pool.map(conclude, transactions, rejections))

    def _admit(self, transaction: bytes) -> RequestError | None:
        """Returns a rejection or a transient failure. Raises errors such as a rejected token."""
        try:
            submit_one(self._transport, transaction)
        except RequestError as error:
            is_rejection = error.status in (400, 409, 410, 413) and error.reason not in ("HttpError", "BadRequest")
            if not is_rejection and not error.transient:
                raise
            return error
        return None


def _result(transaction: bytes, body: Any) -> Result:
    if body.get("id") not in (None, transaction_id(transaction)):
        raise ValueError("a result is for another transaction")
    if body["status"] == "Rejected":
        return RequestError(as_text(body["reason"]), as_text(body["detail"]), transient=body.get("retry") is True)
    return None if body["status"] == "Pending" else Receipt.from_json(body)
