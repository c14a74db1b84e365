"""Fixtures: one devnet for all tests, and a funded account and a proxy for each test."""

import faulthandler
import os
import random
import secrets
import subprocess
import time
from dataclasses import dataclass
from pathlib import Path

import pytest
from bizra import Client, Signer, Transfer, Wallet
from postgres import Postgres
from proxy import Proxy

FUNDS = 1_000_000
FUNDED_ACCOUNTS = 32
HANG_SECONDS = 600
RELEASED_CHAIN = Path(__file__).parents[3] / "node/core/tests/released/b9989e2c.tar.gz"


@dataclass
class Devnet:
    url: str
    directory: Path


@pytest.fixture(autouse=True)
def abort_on_hang():
    """No test judges by the clock. This only ends a run that is stuck; the devnet stops with it."""
    faulthandler.dump_traceback_later(HANG_SECONDS, exit=True)
    yield
    faulthandler.cancel_dump_traceback_later()


def until(condition):
    while not (result := condition()):
        time.sleep(0.02)
    return result


def run_devnet(tmp_path_factory, settings, archive=None):
    binary = os.environ.get("BIZRA_NODE_BINARY") or pytest.fail("set BIZRA_NODE_BINARY to the path of bizra-node")
    # The devnet exits if one of its ports is taken. These are below the ports that the kernel assigns.
    for port in random.sample(range(12_000, 16_000, 40), 5):
        directory = tmp_path_factory.mktemp("chain") / "devnet"
        if archive:
            directory.mkdir()
            subprocess.run(["tar", "-xzf", archive, "-C", directory], check=True)
        options = f"--base-port {port} {settings} --stop-on-stdin-close".split()
        command, pipe = [binary, "devnet", "--dir", directory, *options], subprocess.PIPE
        with subprocess.Popen(command, stdin=pipe, stdout=pipe, text=True) as process:
            if any("validators are ready" in line for line in process.stdout):
                yield Devnet(f"http://127.0.0.1:{port + 2}", directory)
                process.communicate()
                return
    pytest.fail("the devnet did not start")


@pytest.fixture(scope="session")
def devnet(tmp_path_factory):
    yield from run_devnet(tmp_path_factory, "--accounts 1 --epoch-blocks 32")


@pytest.fixture(scope="module")
def released(tmp_path_factory):
    yield from run_devnet(tmp_path_factory, "--validators 1", RELEASED_CHAIN)


@pytest.fixture(scope="session")
def client(devnet):
    with Client(devnet.url) as client:
        yield client


@pytest.fixture(scope="session")
def faucet(devnet, client):
    with Wallet(client, Signer.from_key_file(devnet.directory / "account.key")) as wallet:
        yield wallet


@pytest.fixture(scope="session")
def funded_keys(faucet):
    def fund():
        while True:
            keys = [secrets.token_bytes(32) for _ in range(FUNDED_ACCOUNTS)]
            for payment in [faucet.pay_async(Signer.from_secret_key(key).address, FUNDS) for key in keys]:
                payment.result()
            yield from keys

    return fund()


@pytest.fixture
def key_file(funded_keys, tmp_path):
    (path := tmp_path / "account.key").write_text(next(funded_keys).hex())
    return path


@pytest.fixture
def signer(key_file):
    return Signer.from_key_file(key_file)


@pytest.fixture
def sponsor(funded_keys):
    return Signer.from_secret_key(next(funded_keys))


@pytest.fixture
def recipient():
    return Signer.from_secret_key(secrets.token_bytes(32)).address


@pytest.fixture
def journal(tmp_path):
    return tmp_path / "journal.jsonl"


@pytest.fixture
def sqlite(tmp_path):
    return tmp_path / "payments.db"


@pytest.fixture(scope="session")
def postgres():
    with Postgres() as server:
        yield server


@pytest.fixture(params=["sqlite", pytest.param("postgres", marks=pytest.mark.slow)])
def store(request, sqlite):
    return str(sqlite) if request.param == "sqlite" else request.getfixturevalue("postgres").new_database()


@pytest.fixture
def sign(client, signer, recipient):
    terms = {"chain_id": client.chain().chain_id, "nonce": 0, "fee": 1, "expiry_height": 50_000}
    return lambda amount, **changes: Transfer(recipient, amount).sign(signer, **terms | changes)


@pytest.fixture
def proxy(devnet):
    with Proxy(devnet.url) as proxy:
        yield proxy
        proxy.shutdown()


@pytest.fixture
def wallet(proxy, signer, journal):
    with Client(proxy.url) as client, Wallet(client, signer, journal=journal) as wallet:
        yield wallet
