"""Prints a chain's events as a Beancount journal, with the node's balances and supplies as assertions.

usage: export.py GENESIS_FILE URL

The node must retain all blocks. A gateway token is read from BIZRA_TOKEN.
"""

import hashlib
import json
import os
import sys
from collections.abc import Iterable, Iterator
from datetime import date, timedelta
from itertools import takewhile
from pathlib import Path
from typing import NamedTuple

from bizra import COIN, Address, BizraError, Burn, Clawback, Client, Event, Mint, Pay, RequestError, format_amount

GENESIS, ISSUED, STAKE, FEES = "Equity:Genesis", "Equity:Issued", "Equity:Stake", "Expenses:Fees"
# The genesis time is chosen by a person and may be after the first block, so the journal does not use it.
START = date(1970, 1, 1)
ESCAPES = str.maketrans({"\\": r"\\", '"': r"\"", "\n": r"\n", "\r": r"\r", "\t": r"\t"})


class Movement(NamedTuple):
    source: Address | str
    target: Address | str
    asset: int
    amount: int


def movement_of(event: Event) -> Movement | None:
    match event.effect:
        case Pay(source, asset, recipient, amount) | Clawback(_, asset, source, recipient, amount):
            return Movement(source, recipient, asset, amount)
        case Mint(_, asset, recipient, amount):
            return Movement(ISSUED, recipient, asset, amount)
        case Burn(minter, asset, amount):
            return Movement(minter, ISSUED, asset, amount)
    match event.fields:
        # A failed transaction pays its fee too, but its `amount` is only what it requested.
        case {"type": "TransactionApplied" | "TransactionFailed", "account": account, "fee": fee}:
            return Movement(Address.parse(account), FEES, COIN, int(fee))
        case {"type": "StakeReserved", "account": account, "amount": stake}:
            return Movement(Address.parse(account), STAKE, COIN, int(stake))
        case {"type": "StakePaidOut", "account": account, "amount": stake}:
            return Movement(STAKE, Address.parse(account), COIN, int(stake))
    return None


def account_name(account: Address | str) -> str:
    # Bech32m is also valid in uppercase, and Beancount requires an uppercase first letter.
    return f"Assets:{str(account).upper()}" if isinstance(account, Address) else account


def memo_line(memo: bytes) -> str:
    """Anyone can choose a memo, so it must not end its string or put control characters into the file."""
    text = memo.decode(errors="surrogateescape").translate(ESCAPES)
    return f'  memo: "{text}"' if text.isprintable() else f'  memo-hex: "{memo.hex()}"'


class Exporter:
    """Takes the postings from events only, and the assertions from the node's state at `height` only."""

    def __init__(self, client: Client, height: int) -> None:
        self._client, self._height = client, height
        self._at = {"height": height, "min_height": height}
        self._commodities = {COIN: ("COIN", 0)}
        self._supplies: dict[int, int] = {}
        self._holdings: dict[Address, set[int]] = {}

    def lines(self, genesis: bytes, events: Iterable[Event]) -> Iterator[str]:
        yield from (f"{START} open {name}" for name in (GENESIS, ISSUED, STAKE, FEES))
        yield from self._declare_assets()
        for account in json.loads(genesis)["accounts"]:
            opening = Movement(GENESIS, Address.parse(account["address"]), COIN, int(account["balance"]))
            yield from self._entry(START, "Genesis", [], opening)
        day = START
        for event in takewhile(lambda event: event.position.height <= self._height, events):
            if movement := movement_of(event):
                day = max(day, START + timedelta(milliseconds=int(event.fields["timeMilliseconds"])))
                metadata = [f'  position: "{event.position}"', f'  transaction: "{event.fields["transactionId"]}"']
                if event.memo:
                    metadata.append(memo_line(event.memo))
                yield from self._entry(day, event.type, metadata, movement)
        # Beancount checks an assertion at the start of its day.
        yield from self._assertions(day + timedelta(days=1))

    def _declare_assets(self) -> Iterator[str]:
        for asset in self._client.assets(min_height=self._height):
            try:
                self._supplies[asset.asset] = self._client.asset(asset.asset, **self._at).supply
            except RequestError as error:
                if error.reason == "NotFound":  # It was created during the export.
                    return
                raise
            # A code is not unique and may start with a digit, so it is not a commodity name by itself.
            name = f"A{asset.asset}-{asset.definition.code}"
            self._commodities[asset.asset] = (name, asset.definition.decimals)
            yield f'{START} commodity {name}\n  issuer: "{asset.issuer}"'

    def _entry(self, day: date, title: str, metadata: list[str], movement: Movement) -> Iterator[str]:
        yield ""
        for account in (movement.source, movement.target):
            if isinstance(account, Address):
                if account not in self._holdings:
                    yield f"{START} open {account_name(account)}"
                self._holdings.setdefault(account, {COIN}).add(movement.asset)
        yield f'{day} * "{title}"'
        yield from metadata
        name, decimals = self._commodities[movement.asset]
        for account, sign in ((movement.source, "-"), (movement.target, "")):
            yield f"  {account_name(account)}  {sign}{format_amount(movement.amount, decimals)} {name}"

    def _assertions(self, day: date) -> Iterator[str]:
        def assertion(account: Address | str, asset: int, amount: int, sign: str = "") -> str:
            name, decimals = self._commodities[asset]
            # Without "~ 0", Beancount tolerates a difference of one base unit.
            return f"{day} balance {account_name(account)}  {sign}{format_amount(amount, decimals)} ~ 0 {name}"

        yield f"\n; The node's state at height {self._height}"
        for asset, supply in self._supplies.items():
            yield assertion(ISSUED, asset, supply, "-")
        for holder, assets in self._holdings.items():
            yield assertion(holder, COIN, self._client.account(holder, **self._at).balance)
            for asset in sorted(assets - {COIN}):
                yield assertion(holder, asset, self._client.holding(asset, holder, **self._at).balance)


def main(genesis_file: str, url: str) -> None:
    genesis = Path(genesis_file).read_bytes()
    with Client(url, token=os.environ.get("BIZRA_TOKEN")) as client:
        chain = client.chain()
        if hashlib.sha256(genesis).hexdigest() != chain.genesis_hash:
            sys.exit(f"{genesis_file} is not this chain's genesis; use the file whose SHA-256 is {chain.genesis_hash}")
        for line in Exporter(client, chain.finalized_height).lines(genesis, client.events(start="1:0", follow=False)):
            sys.stdout.buffer.write(f"{line}\n".encode())


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    try:
        main(*sys.argv[1:])
    except (BizraError, OSError, ValueError) as error:
        sys.exit(f"the journal is incomplete: {error}")
