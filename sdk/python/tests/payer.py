"""payer.py URL KEY_FILE RECIPIENT COUNT JOURNAL_FILE: makes COUNT concurrent payments, with the token in BIZRA_TOKEN.

Payment i has the amount i, and "i" as its ID and memo. The program prints i when that payment is applied. It can be
killed and started again at any time.
"""

import os
import sys
from concurrent.futures import as_completed

from bizra import Client, Signer, Wallet

url, key_file, recipient, count, journal = sys.argv[1:]
client = Client(url, token=os.environ.get("BIZRA_TOKEN"))
with Wallet(client, Signer.from_key_file(key_file), journal=journal) as wallet:
    payments = {wallet.pay_async(recipient, i, memo=str(i), id=str(i)): i for i in range(1, int(count) + 1)}
    for payment in as_completed(payments):
        payment.result()
        # One write for each line, so that a kill cannot leave half of one.
        os.write(sys.stdout.fileno(), f"{payments[payment]}\n".encode())
