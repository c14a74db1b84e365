"""Opens the files of released versions. features.sh and stores.sh in node/core/tests/released describe them."""

import json

import pytest
from bizra import Client, Signer, ValidatorList, Wallet, verify_receipt
from conftest import RELEASED_CHAIN, run_devnet
from postgres import execute

with_stores = pytest.mark.parametrize("released", ["d0957b77", "8b004527"], indirect=True)


@pytest.fixture(scope="module", params=["b9989e2c", "d0957b77", "8b004527"])
def released(request, tmp_path_factory):
    yield from run_devnet(tmp_path_factory, "--validators 1", RELEASED_CHAIN.with_name(f"{request.param}.tar.gz"))


@pytest.fixture
def client(released):
    with Client(released.url) as client:
        yield client


def repeat_payments(released, client, wallet):
    """Repeats both recorded payments, and checks that each was applied once."""
    owner = Signer.from_key_file(released.directory / "owner.key")
    wallet.pay(owner.address, 5, id="paid")
    wallet.pay(owner.address, 7, asset=1, memo="März", id="open")

    account = client.account(wallet.address)
    assert (account.nonce, account.balance, client.holding(1, wallet.address).balance) == (2, 95, 93)


def finish_store(released, client, key_file, store):
    signer = Signer.from_key_file(released.directory / key_file)
    assert client.account(signer.address).nonce == 1
    for exclusive in (False, True):
        with Wallet(client, signer, store=store, exclusive=exclusive) as wallet:
            # Unlike `pay`, this fails if the wallet does not find the recorded payment.
            wallet.wait("open")
            repeat_payments(released, client, wallet)

    # The store knows all nonces of its account, so nothing has to be accepted.
    with Wallet(client, signer, store=store) as wallet:
        wallet.pay(wallet.address, 0, id="new")


def test_the_open_payment_of_a_released_journal_is_completed_exactly_once(released, client):
    signer = Signer.from_key_file(released.directory / "python.key")
    journal = released.directory / "python.jsonl"
    recorded = journal.read_bytes()
    assert client.account(signer.address).nonce == 1
    for open_ids in (["open"], []):
        with Wallet(client, signer, journal=journal) as wallet:
            assert list(wallet.resume()) == open_ids
            repeat_payments(released, client, wallet)
    assert journal.read_bytes() == recorded, "the wallet must not sign again"


@with_stores
def test_the_open_payment_of_a_released_sqlite_store_is_completed_exactly_once(released, client):
    finish_store(released, client, "stores/python-sqlite.key", released.directory / "stores/python.db")


@with_stores
@pytest.mark.slow
def test_the_open_payment_of_a_released_postgres_store_is_completed_exactly_once(released, client, postgres):
    store = postgres.new_database()
    execute(store, (released.directory / "stores/postgres.sql").read_text(encoding="utf-8"))
    finish_store(released, client, "stores/python-postgres.key", store)


def test_a_released_receipt_verifies(released):
    def read(name):
        return (released.directory / name).read_bytes()

    expected = json.loads(read("expected/receipt.json"))
    for trusted in (ValidatorList.from_genesis(read("genesis.json")), ValidatorList.from_json(read("validators.json"))):
        proven = verify_receipt(read("receipt.json"), trusted)
        assert (proven.failure, proven.height) == (None, expected["height"])
