"""A wallet's requests. Each is one attempt, paced to stay within a gateway's rate limit."""

import threading
import time
from collections.abc import Callable, Iterable, Sequence
from http import HTTPStatus
from typing import Any, NamedTuple

from .._batch import Result
from .._encoding import as_bool, as_decimal
from .._http import convert_response
from ..address import Address
from ..client import Client
from ..errors import RequestError
from ..responses import Account, AccountKeys, Chain, Holding, Receipt
from .decision import REJECTIONS, Response
from .store import GROUP_MAX

_CHAIN_MAX_AGE_SECONDS = 10
_OUTCOME_WAIT_SECONDS = 2
_LAGGING_READS_MAX = 2


def response_of(result: Result) -> Response:
    if isinstance(result, Receipt):
        return Response.Applied if result.failure is None else Response.Failed
    return Response.Pending if result is None else REJECTIONS.get(result.reason, Response.Pending)


def authorizes(keys: AccountKeys, signers: Iterable[Address]) -> bool:
    return len(set(keys.keys).intersection(signers)) >= keys.threshold


class _ChainRead(NamedTuple):
    chain: Chain
    # The monotonic time at which the request began.
    started: float


class Node:
    def __init__(self, client: Client, closed: threading.Event) -> None:
        self._client = client
        self._closed = closed
        self._chain: _ChainRead | None = None
        self._batch_size = GROUP_MAX
        # The height of the newest receipt. Reads should not return older data.
        self._height = 0
        self._lagging_reads = 0

    def chain(self, since: float) -> Chain:
        """Returns the chain's state from a read that began after the monotonic time `since`."""
        known = self._chain
        if known and known.started > since:
            return known.chain

        started = time.monotonic()
        chain = self._read("/v1/chain", Chain.from_json)
        if known and not _is_same_chain(known.chain, chain):
            raise RequestError("WrongChain", "the node is on another chain than when the wallet opened; check the URL")

        self._chain = _ChainRead(chain, started)
        return chain

    def recent_chain(self) -> Chain:
        return self.chain(time.monotonic() - _CHAIN_MAX_AGE_SECONDS)

    def account(self, address: str) -> Account:
        return self._read(f"/v1/accounts/{address}", Account.from_json)

    def keys(self, address: str) -> AccountKeys:
        return self._read(f"/v1/accounts/{address}/keys", AccountKeys.from_json)

    def holding(self, asset: int, address: str) -> Holding | None:
        """Returns None if the asset does not exist."""
        try:
            return self._read(f"/v1/assets/{asset}/holdings/{address}", Holding.from_json)
        except RequestError as error:
            if error.reason != "NotFound":
                raise
            return None

    def has_validator_or_stake(self, address: str) -> bool:
        return self._read(f"/v1/validators/{address}", _has_validator_or_stake)

    def submit_some(self, transactions: Sequence[bytes]) -> list[Result]:
        """Submits the first transactions, at least one, and returns their results."""
        self._pace()
        batch = transactions[: self._batch_size]
        try:
            results = self._client._batches.submit_some(batch, _OUTCOME_WAIT_SECONDS)
        except RequestError:
            self._batch_size = max(1, len(batch) // 2)
            raise

        self._batch_size = min(GROUP_MAX, 2 * self._batch_size)
        self._height = max([self._height] + [result.height for result in results if isinstance(result, Receipt)])
        return results

    def submit_all(self, transactions: Sequence[bytes]) -> list[Result]:
        results: list[Result] = []
        while len(results) < len(transactions):
            results += self.submit_some(transactions[len(results) :])
        return results

    def _read[T](self, path: str, convert: Callable[[Any], T]) -> T:
        self._pace()
        try:
            body = self._client._transport.request(f"{path}?minHeight={self._height}")
        except RequestError as error:
            if error.status == HTTPStatus.PRECONDITION_FAILED:
                self._lagging_reads += 1
            # A chain that was restored from a backup can stay below the height for days.
            if self._lagging_reads >= _LAGGING_READS_MAX:
                self._height = 0
            raise
        self._lagging_reads = 0
        return convert_response(body, convert)

    def _pace(self) -> None:
        if self._closed.wait(max(0, self._client._transport.pause_until - time.monotonic())):
            raise RequestError("Closed", "the wallet was closed")


def _is_same_chain(one: Chain, other: Chain) -> bool:
    return one.chain_id == other.chain_id and one.genesis_hash == other.genesis_hash


def _has_validator_or_stake(body: Any) -> bool:
    return as_bool(body["registered"]) or bool(as_decimal(body["reservedStake"]) or body["unbonding"])
