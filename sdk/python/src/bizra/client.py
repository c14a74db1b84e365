"""A blocking, thread-safe client for a node's REST API."""

import json
import math
import os
import re
import time
from collections.abc import Callable, Generator, Iterable, Iterator, Sequence
from contextlib import closing
from datetime import datetime
from typing import Any, Self

from ._batch import Batches, submit_one
from ._consensus import decode_headers
from ._encoding import as_bytes, as_integer, as_text, check_unsigned
from ._http import Transport, bad_response, convert_response
from ._pages import paged
from ._retry import READ_RETRY_SECONDS, Backoff
from ._signing_rules import default_fee
from ._subscription import Cursor, subscribe
from .actions import Action
from .address import Address
from .errors import RequestError
from .events import Event, Position
from .reports import Change, Changes, ListedHolding, Movement, Statement, boundary_query
from .responses import Account, AccountKeys, Asset, Chain, Holding, Receipt
from .transaction import Atomic, Transaction, UnsignedTransaction

_WAIT_MAX_SECONDS = 5.0
_GENESIS_MAX_BYTES = 4 << 30
# The reasons with which a node says that it has no proof yet.
_NOT_YET = ("NotFound", "FutureHeight")


class Client:
    """Queries a node or a gateway, and submits transactions to it.

    `token` is a gateway token, or a function that returns one for each request. `ca_file` is a PEM file that replaces
    the system's CAs. `timeout` is the deadline of each request, in seconds. A failure raises `RequestError`; queries
    first retry transient failures for about 10 seconds.

    The client uses the proxy that `HTTP_PROXY` or `HTTPS_PROXY` names, unless `NO_PROXY` exempts the host.

    A query with `height` reads the state after that block. With `min_height`, the node must have reached that block.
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
        self._batches = Batches(self._transport, self.poll_receipt)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Closes the idle connections."""
        self._transport.close()

    def chain(self, *, min_height: int = 0) -> Chain:
        """Returns the state of the chain, from a node that has reached `min_height`."""
        return self._read(f"/v1/chain?minHeight={min_height:d}", Chain.from_json)

    def account(self, address: Address | str, *, height: int | None = None, min_height: int = 0) -> Account:
        """Returns an account. An unknown account has a balance of 0."""
        return self._read(f"{_account_path(address)}?{_at(height, min_height)}", Account.from_json)

    def keys(self, address: Address | str, *, height: int | None = None, min_height: int = 0) -> AccountKeys:
        """Returns an account's keys. An account that never set any has its address as its only key."""
        path = f"{_account_path(address)}/keys"
        return self._read(f"{path}?{_at(height, min_height)}", AccountKeys.from_json)

    def asset(self, asset: int, *, height: int | None = None, min_height: int = 0) -> Asset:
        """Returns an issued asset. If none has this number, the error's reason is `NotFound`."""
        return self._read(f"{_asset_path(asset)}?{_at(height, min_height)}", Asset.from_json)

    def assets(self, *, after: int = 0, min_height: int = 0) -> Iterator[Asset]:
        """Yields all issued assets whose number is above `after`, in order."""

        def convert(body: Any) -> list[Asset]:
            return [Asset.from_json(asset | {"height": body["height"]}) for asset in body["assets"]]

        while page := self._read(f"/v1/assets?after={after:d}&minHeight={min_height:d}", convert):
            yield from page
            after = page[-1].asset

    def holding(self, asset: int, address: Address | str, *, height: int | None = None, min_height: int = 0) -> Holding:
        """Returns an account's holding of an issued asset. An account that never held it has a balance of 0."""
        path = f"{_asset_path(asset)}/holdings/{Address.parse(address).hex()}"
        return self._read(f"{path}?{_at(height, min_height)}", Holding.from_json)

    def statement(
        self,
        address: Address | str,
        asset: int,
        *,
        start: int | datetime | None = None,
        end: int | datetime | None = None,
        min_height: int = 0,
    ) -> Statement:
        """Returns an account's statement of an asset or of `COIN`, by default from the genesis to the latest block.

        `start` and `end` are heights or times. The period includes both heights, but not an `end` time. If the node
        has no PostgreSQL read model, the error's reason is `NoHistory`.
        """
        path = f"{_account_path(address)}/statements/{check_unsigned('asset', asset, bits=32)}?minHeight={min_height:d}"
        period = boundary_query("from", start) + boundary_query("to", end)
        first, movements = paged(self._read, path + period, "movements", Movement.from_json)
        return convert_response(first, lambda body: Statement.from_json(body, movements))

    def holdings(self, address: Address | str, *, min_height: int = 0) -> Iterable[ListedHolding]:
        """Lists an account's holdings by asset number, including emptied ones. This needs no read model."""
        path = f"{_account_path(address)}/holdings?minHeight={min_height:d}"
        return paged(self._read, path, "holdings", ListedHolding.from_json)[1]

    def holders(self, asset: int, *, min_height: int = 0) -> Iterable[ListedHolding]:
        """Lists the accounts that have a balance of an asset, are allowed or are frozen. This needs a read model."""
        path = f"{_asset_path(asset)}/holders?minHeight={min_height:d}"
        return paged(self._read, path, "holders", ListedHolding.from_json)[1]

    def changes(self, subject: Address | str | int, *, min_height: int = 0) -> Changes:
        """Returns the changes to an account, or to the asset with this number. This needs a read model."""
        path = _asset_path(subject) if isinstance(subject, int) else _account_path(subject)
        first, changes = paged(self._read, f"{path}/changes?minHeight={min_height:d}", "changes", Change.from_json)
        return convert_response(first, lambda body: Changes.from_json(body, changes))

    def created_assets(self, receipt: Receipt) -> list[int]:
        """Returns the numbers of the assets that a transaction created, in the order of its actions."""
        numbers = []
        with closing(self.events(start=f"{receipt.height}:0", types=["AssetCreated", "BlockFinalized"])) as events:
            while (event := next(events)).type == "AssetCreated":
                if event.fields["transactionId"] == receipt.transaction_id:
                    numbers.append(as_integer(event.fields["asset"]))
        return numbers

    def prepare(
        self,
        sender: Address | str,
        actions: Iterable[Action],
        *,
        signers: Iterable[Address | str],
        memo: bytes | str = b"",
        fee: int | None = None,
        nonce: int | None = None,
        expiry_height: int | None = None,
    ) -> UnsignedTransaction:
        """Builds an atomic transaction for this chain, which all keys in `signers` must then sign.

        The defaults are a wallet's fee, the sender's next nonce, and an expiry 7,500 to 10,000 blocks ahead.
        """
        chain = self.chain()
        body = Atomic(actions, memo)
        return body.prepare(
            sender,
            signers,
            chain_id=chain.chain_id,
            genesis_hash=chain.genesis_hash,
            nonce=self.account(sender).next_nonce if nonce is None else nonce,
            fee=default_fee(chain, body.actions) if fee is None else fee,
            expiry_height=chain.choose_expiry_height() if expiry_height is None else expiry_height,
        )

    def submit(self, transaction: Transaction) -> None:
        """Submits a transaction and returns when it is admitted. This does not retry; `Wallet.pay` does."""
        submit_one(self._transport, transaction.encoded)

    def submit_batch(
        self, transactions: Iterable[Transaction], *, wait: float = 0
    ) -> list[Receipt | RequestError | None]:
        """Submits transactions without retries, and waits up to `wait` seconds for their outcomes.

        Each result is a receipt, a rejection, or None for a pending transaction. A list above the node's limit takes
        several requests, each with its own wait. A node without the batch route gets two requests per transaction.
        """
        encoded = [transaction.encoded for transaction in transactions]
        results: list[Receipt | RequestError | None] = []
        while len(results) < len(encoded):
            results += self._batches.submit_some(encoded[len(results) :], wait)
        return results

    def poll_receipt(self, transaction_id: str, *, wait: float = 0) -> Receipt | None:
        """Requests a receipt without retries. The node waits for up to `wait` seconds. None proves nothing."""
        path = f"{_transaction_path(transaction_id)}?waitMilliseconds={round(wait * 1000)}"
        try:
            receipt = convert_response(self._transport.request(path, wait=wait), Receipt.from_json)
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

    def transaction(self, transaction_id: str) -> Transaction:
        """Returns a finalized transaction, on the node's word."""
        path = _transaction_path(transaction_id)
        encoded = self._read(path, lambda body: body.get("transaction"), awaited=("NotFound",))
        if encoded is None:
            raise RequestError("Pruned", "the node no longer stores the transaction; use one with longer retention")
        return convert_response(encoded, lambda digits: Transaction.decode(as_bytes(digits)))

    def events(
        self,
        *,
        start: Position | str | None = None,
        after: Position | str | None = None,
        types: Iterable[str] = (),
        accounts: Iterable[Address | str] = (),
        assets: Iterable[int] = (),
        follow: bool = True,
        on_progress: Callable[[str], object] | None = None,
    ) -> Generator[Event]:
        """Yields each event once and in order, across reconnects.

        The events begin at `start`, or after the cursor or position `after`, or else with the first block after this
        call. They match each of `types`, `accounts` and `assets` that is not empty. Without `follow`, they end at the
        latest block. The generator calls `on_progress` with the cursor when that advances without an event, and raises
        `HistoryChanged` if the cursor's block was replaced. Closing the generator closes its connection.
        """
        if start is not None and after is not None:
            raise ValueError("give either start or after, not both")

        query = {"follow": "true" if follow else "false"}
        if names := types if isinstance(types, str) else ",".join(types):
            query["types"] = names
        if addresses := ",".join(Address.parse(account).hex() for account in accounts):
            query["accounts"] = addresses
        if numbers := ",".join(str(check_unsigned("an asset", asset, 32)) for asset in assets):
            query["assets"] = numbers

        if start is not None:
            query["from"] = str(Position.parse(start))
        elif after is None:
            query["from"] = str(Position(self.chain().finalized_height + 1, 0))

        last = None if after is None else Cursor.parse(str(after))
        return subscribe(self._transport, query, last, on_progress)

    def export_receipt(self, transaction_id: str, *, timeout: float = 120) -> str:
        """Returns the content of an offline receipt file for a finalized transaction.

        This waits until the transaction is provable, which takes up to about 17 seconds. After `timeout` seconds, it
        raises the node's last error.
        """
        path = _transaction_path(transaction_id)
        backoff = Backoff(timeout)

        def await_read[T](path: str, convert: Callable[[Any], T]) -> T:
            return self._read(path, convert, backoff, awaited=_NOT_YET)

        transaction = self.transaction(transaction_id)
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
            "transaction": transaction.encoded.hex(),
            "proof": proof,
            "headers": headers,
            "signers": signers,
        }
        return json.dumps(receipt, indent=2) + "\n"

    def outcomes(self, height: int, indices: Sequence[int], *, timeout: float = 60) -> Any:
        """Waits for the node's proof of receipts in one block, and returns its JSON. `Verifier` checks it."""
        positions = ",".join(str(check_unsigned("an index", index, 32)) for index in indices)
        path = f"/v1/blocks/{check_unsigned('height', height)}/outcomes?indices={positions}"
        return self._read(path, lambda body: body, Backoff(timeout), _NOT_YET)

    def genesis_file(self) -> bytes:
        """Downloads the exact bytes of the genesis file. Compare their hash with one that you trust."""

        def convert(body: Any) -> tuple[bytes, int]:
            return as_bytes(body["content"]), as_integer(body["size"])

        file = bytearray()
        while True:
            content, size = self._read(f"/v1/genesis?offset={len(file)}", convert)
            if not content or size > _GENESIS_MAX_BYTES:
                raise bad_response(f"an invalid genesis of {size} bytes")

            file += content
            if len(file) >= size:
                return bytes(file)

    def validator_changes(self, epoch: int = 0) -> list[str]:
        """Returns the links at which the validators change, from `epoch` to the current epoch or a chain restart.

        `ValidatorList.advance` verifies them. An older node returns the links of all epochs.
        """

        def convert(body: Any) -> tuple[list[str], int]:
            page = [as_text(entry["link"]) for entry in body["epochs"]]
            return page, as_integer(body.get("next", epoch + len(page)))

        links: list[str] = []
        selection = "&changesOnly=true"
        while True:
            try:
                page, following = self._read(f"/v1/epochs?from={epoch:d}{selection}", convert)
            except RequestError as error:
                if error.reason != "BadRequest" or not selection:
                    raise
                selection = ""
                continue

            if following <= epoch:
                return links
            links += page
            epoch = following

    def _read[T](
        self, path: str, convert: Callable[[Any], T], backoff: Backoff | None = None, awaited: tuple[str, ...] = ()
    ) -> T:
        """Repeats a query after transient failures and after the `awaited` reasons."""
        backoff = backoff or Backoff(READ_RETRY_SECONDS)
        while True:
            try:
                return convert_response(self._transport.request(path), convert)
            except RequestError as error:
                if not error.transient and error.reason not in awaited:
                    raise
                backoff.sleep_or_raise(error)


def _at(height: int | None, min_height: int) -> str:
    return f"minHeight={min_height:d}" + ("" if height is None else f"&height={height:d}")


def _account_path(address: Address | str) -> str:
    return f"/v1/accounts/{Address.parse(address).hex()}"


def _asset_path(asset: int) -> str:
    return f"/v1/assets/{check_unsigned('asset', asset, bits=32)}"


def _transaction_path(transaction_id: str) -> str:
    if not re.fullmatch("[0-9a-fA-F]{64}", transaction_id):
        raise ValueError("a transaction ID must be 64 hex digits")
    return f"/v1/transactions/{transaction_id.lower()}"
