"""A blocking, thread-safe client for a node's REST API."""

import json
import math
import os
import re
import time
from collections.abc import Callable, Generator, Iterable
from typing import Any, TypeVar
from urllib.parse import urlencode

from ._consensus import decode_headers
from ._encoding import as_bytes, as_integer, as_text
from ._http import Transport, bad_response
from ._retry import READ_RETRY_SECONDS, Backoff
from .address import Address
from .errors import RequestError
from .events import Event, Position, subscribe
from .responses import Account, Chain, Receipt
from .transaction import Transaction

_T = TypeVar("_T")
_WAIT_MAX_SECONDS = 5.0


class Client:
    """Queries a node or a gateway, and submits transactions to it.

    `token` is a gateway token, or a function that returns one for each request. `ca_file` is a PEM file that replaces
    the system's CAs. `timeout` is the deadline of each request, in seconds. A failure raises `RequestError`; queries
    first retry transient failures for about 10 seconds.
    """

    def __init__(
        self,
        url: str,
        *,
        token: str | Callable[[], str] | None = None,
        ca_file: str | os.PathLike[str] | None = None,
        timeout: float = 10,
    ) -> None:
        self._transport = Transport(url, token, ca_file, timeout)

    def __enter__(self) -> "Client":  # noqa: PYI034 (`Self` needs Python 3.11)
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Closes the idle connections."""
        self._transport.close()

    def chain(self, *, min_height: int = 0) -> Chain:
        """Returns the state of the chain, from a node that has reached `min_height`."""
        return self._read(f"/v1/chain?minHeight={min_height:d}", Chain.from_json)

    def account(self, address: Address | str, *, min_height: int = 0) -> Account:
        """Returns an account, from a node that has reached `min_height`. An unknown account has a balance of 0."""
        return self._read(f"/v1/accounts/{Address.parse(address).hex()}?minHeight={min_height:d}", Account.from_json)

    def submit(self, transaction: Transaction) -> None:
        """Submits a transaction and returns when it is admitted. This does not retry; `Wallet.pay` does."""
        body = json.dumps({"transaction": transaction.encoded.hex()}).encode()
        self._transport.request("/v1/transactions", body)

    def poll_receipt(self, transaction_id: str, *, wait: float = 0) -> Receipt | None:
        """Requests a receipt without retries. The node waits for up to `wait` seconds. None proves nothing."""
        path = f"{_transaction_path(transaction_id)}?waitMilliseconds={round(wait * 1000)}"
        try:
            receipt = _convert(self._transport.request(path, wait=wait), Receipt.from_json)
        except RequestError as error:
            if error.reason == "NotFound":
                return None
            raise
        if receipt.transaction_id != transaction_id.lower():
            raise bad_response("it is the receipt of another transaction")
        return receipt

    def wait_for_receipt(self, transaction_id: str, *, timeout: float | None = None) -> Receipt:
        """Waits for an applied or failed transaction, or raises `TimeoutError` after `timeout` seconds."""
        deadline = time.monotonic() + (math.inf if timeout is None else timeout)
        pauses = Backoff()
        while True:
            wait = max(0, min(deadline - time.monotonic(), _WAIT_MAX_SECONDS))
            try:
                if receipt := self.poll_receipt(transaction_id, wait=wait):
                    return receipt
                failure = None
            except RequestError as error:
                if not error.transient:
                    raise
                failure = error
            pause = max(pauses.next_pause(), failure.retry_after if failure else 0)
            if time.monotonic() + pause > deadline:
                raise TimeoutError(f"transaction {transaction_id} has no receipt yet") from failure
            time.sleep(pause)

    def events(
        self,
        *,
        start: Position | str | None = None,
        after: Position | str | None = None,
        types: Iterable[str] = (),
        follow: bool = True,
    ) -> Generator[Event, None, None]:
        """Yields each event once and in order, across reconnects.

        The events begin at `start`, or after `after`, or else with the first block after this call. Without `follow`,
        they end at the latest block. Closing the generator closes its connection.
        """
        if start is not None and after is not None:
            raise ValueError("give either start or after, not both")
        query = {"follow": "true" if follow else "false"}
        if names := types if isinstance(types, str) else ",".join(types):
            query["types"] = names
        if start is not None:
            query["from"] = str(Position.parse(start))
        elif after is None:
            query["from"] = str(Position(self.chain().finalized_height + 1, 0))
        last = None if after is None else Position.parse(after)
        return subscribe(self._transport, f"/v1/events?{urlencode(query)}", last, follow)

    def export_receipt(self, transaction_id: str, *, timeout: float = 120) -> str:
        """Returns the content of an offline receipt file for a finalized transaction.

        This waits until the transaction is provable, which takes up to 17 blocks. After `timeout` seconds, it raises
        the node's last error.
        """
        path, backoff = _transaction_path(transaction_id), Backoff(timeout)

        def await_read(path: str, convert: Callable[[Any], _T]) -> _T:
            return self._read(path, convert, backoff, awaited=("NotFound", "FutureHeight"))

        transaction = self._read(path, lambda body: body.get("transaction"), awaited=("NotFound",))
        if transaction is None:
            raise RequestError("Pruned", "the node no longer stores the transaction; use one with longer retention")
        proof, checkpoint = await_read(f"{path}/proof", lambda body: (body, as_integer(body["checkpoint"])))
        headers, (_, certificate) = await_read(
            f"/v1/checkpoints/{checkpoint}/headers",
            lambda body: (body["headers"], decode_headers(as_bytes(body["headers"]))),
        )
        signers = await_read(
            f"/v1/validator-sets/{certificate.vote.epoch}",
            lambda body: [as_text(body["members"][index]["consensusKey"]) for index, _ in certificate.signatures],
        )
        receipt = {
            "version": 1,
            "genesisHash": self.chain().genesis_hash,
            "transaction": transaction,
            "proof": proof,
            "headers": headers,
            "signers": signers,
        }
        return json.dumps(receipt, indent=2) + "\n"

    def _read(
        self, path: str, convert: Callable[[Any], _T], backoff: Backoff | None = None, awaited: tuple[str, ...] = ()
    ) -> _T:
        """Repeats a query after transient failures and after the `awaited` reasons."""
        backoff = backoff or Backoff(READ_RETRY_SECONDS)
        while True:
            try:
                return _convert(self._transport.request(path), convert)
            except RequestError as error:
                if not error.transient and error.reason not in awaited:
                    raise
                backoff.sleep_or_raise(error)


def _transaction_path(transaction_id: str) -> str:
    if not re.fullmatch("[0-9a-fA-F]{64}", transaction_id):
        raise ValueError("a transaction ID must be 64 hex digits")
    return f"/v1/transactions/{transaction_id.lower()}"


def _convert(body: Any, convert: Callable[[Any], _T]) -> _T:
    try:
        return convert(body)
    except (ValueError, LookupError, TypeError, AttributeError) as error:
        raise bad_response(repr(error)) from error
