"""worker.py URL KEY_FILE STORE TOKEN_FILE: one replica of a payout service.

Each input line `ID RECIPIENT AMOUNT` starts a payment with the ID as its memo. The program prints `ID Applied TXID
HEIGHT` or `ID NotApplied REASON`, and repeats the ID after any other result. It exits when all input is answered.
"""

import os
import queue
import sys
import threading
import time
from pathlib import Path

from bizra import Client, NotApplied, Signer, StoreError, Wallet

RETRY_SECONDS = 0.5

url, key_file, store, token_file = sys.argv[1:]
retries, answers = queue.SimpleQueue(), queue.SimpleQueue()


def open_wallet():
    while True:
        try:
            return Wallet(Client(url, token=Path(token_file).read_text), Signer.from_key_file(key_file), store=store)
        except StoreError as error:
            print(error, file=sys.stderr)
            time.sleep(RETRY_SECONDS)


def pay(id, recipient, amount):
    def report(future):
        if (error := future.exception()) is None:
            receipt = future.result()
            answers.put(f"{id} Applied {receipt.transaction_id} {receipt.height}\n")
        elif isinstance(error, NotApplied):
            answers.put(f"{id} NotApplied {error.reason}\n")
        else:
            retries.put((time.monotonic() + RETRY_SECONDS, (id, recipient, amount)))

    wallet.pay_async(recipient, int(amount), memo=id, id=id).add_done_callback(report)


def repeat():
    while True:
        due, request = retries.get()
        if (seconds := due - time.monotonic()) > 0:
            time.sleep(seconds)
        pay(*request)


def print_answers():
    while True:
        lines = [answers.get()]
        # A pipe takes up to 4,096 bytes atomically, so that a kill cannot leave half of a line.
        while len(lines) < 16 and not answers.empty():
            lines.append(answers.get())
        os.write(sys.stdout.fileno(), "".join(lines).encode())
        printed.release(len(lines))


with open_wallet() as wallet:
    printed, requests = threading.Semaphore(0), 0
    for task in (repeat, print_answers):
        threading.Thread(target=task, daemon=True).start()
    for line in sys.stdin:
        pay(*line.split())
        requests += 1
    for _ in range(requests):
        printed.acquire()
