"""Processes that share a key and a store pay each ID once, whether they are started separately or forked."""

import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

import pytest
from conftest import FUNDS

# Creates a client and a wallet at import, as under `gunicorn --preload`, and never closes them.
PRELOADED = """
import multiprocessing, os, sys
from bizra import Address, Client, JournalError, Signer, Wallet

url, key_file, recipient, option, location = sys.argv[1:]
client = Client(url)
wallet = Wallet(client, Signer.from_key_file(key_file), **{option: location or None})
wallet.pay(recipient, 1)

def work():
    address = Address(os.urandom(32))
    assert all(client.account(address).address == address for _ in range(50))
    try:
        answer = wallet.pay(recipient, 100, id="payout").transaction_id
    except JournalError:
        answer = "refused"
    os.write(1, f"{answer} ".encode())
    wallet.close()

workers = [multiprocessing.get_context("fork").Process(target=work) for _ in range(3)]
[worker.start() for worker in workers]
[worker.join() for worker in workers]
print(wallet.pay(recipient, 100, id="payout").transaction_id)
"""


@pytest.fixture
def fork(devnet, key_file, recipient):
    command = [sys.executable, "-c", PRELOADED, devnet.url, key_file, str(recipient)]
    return lambda *option: subprocess.check_output([*command, *option], text=True).split()


def test_forked_workers_share_a_store(fork, client, recipient, store):
    *workers, parent = fork("store", store)
    assert (workers, client.account(recipient).balance) == ([parent] * 3, 101)


@pytest.mark.parametrize("has_journal", [False, True])
def test_forked_workers_without_a_store_pay_nothing(fork, client, recipient, journal, has_journal):
    *workers, _ = fork("journal", journal if has_journal else "")
    assert (workers, client.account(recipient).balance) == (["refused"] * 3, 101)


def test_two_processes_agree_on_every_id_while_funds_run_out(request, devnet, client, key_file, recipient, store):
    (token_file := key_file.with_name("token")).touch()
    command = [sys.executable, Path(__file__).with_name("worker.py"), devnet.url, key_file, store, token_file]
    # The rest covers a fee, but no further payment.
    amount, pipe = FUNDS // 250 - 2, subprocess.PIPE
    lines = [f"id-{i} {recipient} {amount}\n" for i in range(300)]
    with ExitStack() as stack:
        workers = [stack.enter_context(subprocess.Popen(command, stdin=pipe, stdout=pipe, text=True)) for _ in range(2)]
        answers = [[], []]
        for part in (lines[:1], lines[1:150], lines[150:]):
            for worker, order in zip(workers, (part, part[::-1]), strict=True):
                stack.callback(worker.kill)
                print(*order, sep="", end="", file=worker.stdin, flush=True)
            if store.startswith("postgres") and len(part) > 1:
                request.getfixturevalue("postgres").crash_and_restart()
            for worker, own in zip(workers, answers, strict=True):
                own += [worker.stdout.readline().split() for _ in part]
        assert [(worker.communicate()[0], worker.returncode) for worker in workers] == [("", 0)] * 2
    assert sorted(answers[0]) == sorted(answers[1])
    paid = [answer[2] for answer in answers[0] if answer[1] == "Applied"]
    assert (len(paid), len(set(paid)), client.account(recipient).balance) == (250, 250, 250 * amount)
