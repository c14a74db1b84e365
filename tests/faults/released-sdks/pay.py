"""Pays one base unit at a time until the file `stop` exists, and prints each payment's height."""

import itertools
import sys
from pathlib import Path

from bizra import Client, Signer, Wallet

url, key_file, recipient = sys.argv[1:]
with Wallet(Client(url), Signer.from_key_file(key_file), store=f"{key_file}.db", exclusive=True) as wallet:
    for number in itertools.takewhile(lambda _: not Path("stop").exists(), itertools.count()):
        print(wallet.pay(recipient, 1, id=f"order-{number}").height, flush=True)
