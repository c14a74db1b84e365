"""The store decides each ID's outcome, and a wallet refuses a store that it cannot rely on."""

import os
import signal
import sqlite3
import traceback
from contextlib import closing
from pathlib import Path

import bizra
import pytest
from bizra import NotApplied, StoreError, Wallet
from bizra._wallet.record import Outcome, Record, Version
from bizra._wallet.storage import sql_store
from bizra._wallet.store import Conflict, MemoryStore
from conftest import FUNDS
from postgres import execute


def test_the_packaged_statements_equal_the_shared_ones():
    def read(directory):
        return {path.name: path.read_text() for path in directory.glob("*.sql")}

    packaged, shared = read(Path(bizra.__file__).parent / "_wallet/sql"), read(Path(__file__).parents[2] / "sql")
    assert shared and packaged == shared, "run: cp sdk/sql/*.sql sdk/python/src/bizra/_wallet/sql"


def test_ids_and_nonces_are_unique_and_a_stale_update_is_ignored(store):
    def record(id, nonce):
        return Record(id, "account", "sender", nonce, 0, True, 5, (Version(b"\1"), Version(b"\2", "Canceled")), True)

    first, second = record("9", 9), record('März "\\ 💶', 10)
    for records in (MemoryStore(), sql_store(store)):
        with closing(records):
            records.insert([second, first])
            for rival in (record("9", 12), record("other", 10)):
                with pytest.raises(Conflict):
                    records.insert([record("innocent", 11), rival])
            with pytest.raises(Conflict):
                records.update([first._replace(nonce=10)])
            assert records.open("sender", 9) == [first, second]
            failed = second.with_outcome(Outcome("HolderFrozen", "detail", 0, 2**60, 3, 1))
            records.update([failed])
            records.update([second.with_outcome(Outcome("NonceTooLow"))])
            assert records.get("account", [second.id, "innocent"]) == [failed._replace(revision=1)]
            assert [records.position("sender", n) for n in (0, 10, 20)] == [
                (11, 5, True),
                (11, 0, False),
                (20, 0, False),
            ]


@pytest.mark.parametrize("option", ["store", "journal"])
def test_a_refusal_is_final_after_the_account_is_funded(client, faucet, signer, recipient, tmp_path, option):
    for _restart in range(2):
        with Wallet(client, signer, **{option: tmp_path / "payments"}) as wallet:
            with pytest.raises(NotApplied, match="^InsufficientBalance"):
                wallet.pay(recipient, FUNDS, id="payout")
            faucet.pay(signer.address, 2 * FUNDS)
            wallet.pay(recipient, FUNDS, id="payout-again")
    assert client.account(recipient).balance == FUNDS


def test_a_sender_that_cannot_send_gives_no_outcome_and_keeps_its_ids(client, faucet, recipient, store):
    new = bizra.Signer.from_secret_key(os.urandom(32))
    with Wallet(client, new, store=store) as wallet:
        with pytest.raises(bizra.OutcomeUnknown, match=f"^CannotSend: the sender {new.address}"):
            wallet.cancel("order-1")

        # The first payment empties the account, so the second lacks its fee.
        for id in ("order-1", "order-2"):
            with pytest.raises(bizra.OutcomeUnknown, match="^CannotSend"):
                wallet.pay(recipient, 100, id=id)
            assert wallet.status(id) is None

            faucet.pay(new.address, 101)
            wallet.pay(recipient, 100, id=id)
    assert client.account(recipient).balance == 200


def test_a_store_leaves_wal_mode_with_its_records(client, signer, recipient, sqlite):
    receipts = []
    for statement, mode in (("PRAGMA journal_mode = WAL", "wal"), ("PRAGMA journal_mode", "delete")):
        with Wallet(client, signer, store=sqlite) as wallet:
            receipts.append(wallet.pay(recipient, 100, id="order"))
        with closing(sqlite3.connect(sqlite)) as database:
            assert database.execute(statement).fetchall() == [(mode,)]
    assert receipts[0] == receipts[1]


def test_open_payments_count_against_the_balance(proxy, signer, recipient, store):
    submitted = proxy.reject(503, "Unavailable")
    with Wallet(bizra.Client(proxy.url), signer, store=store) as wallet:
        wallet.pay_async(recipient, FUNDS // 2)
        submitted.wait()
        with pytest.raises(NotApplied, match="^InsufficientBalance: nothing was signed"):
            wallet.pay(recipient, FUNDS // 2)


def test_an_id_must_fit_the_store(client, signer, recipient, store):
    with Wallet(client, signer, store=store) as wallet:
        for id in ("", "a\0b", "ä" * 513, "\ud800"):
            with pytest.raises(ValueError):
                wallet.pay_async(recipient, 1, id=id)
        wallet.pay(recipient, 1, id="ä" * 512)


def test_a_store_of_another_chain_is_refused(client, signer, recipient, store):
    with closing(sql_store(store)) as records:
        records.bind(f"{client.chain().chain_id}/{'00' * 32}")
    with Wallet(client, signer, store=store) as wallet, pytest.raises(StoreError, match="belongs to chain"):
        wallet.pay(recipient, 1)


def test_only_the_owner_can_read_a_new_sqlite_store(client, signer, sqlite):
    with Wallet(client, signer, store=sqlite):
        assert [path.stat().st_mode & 0o777 for path in sqlite.parent.glob(f"{sqlite.name}*")] == [0o600] * 2


def test_a_file_that_is_no_database_is_left_unchanged(client, signer, key_file):
    content = key_file.read_bytes()
    with pytest.raises(StoreError, match="not a database"):
        Wallet(client, signer, store=key_file)
    assert key_file.read_bytes() == content


@pytest.mark.slow
def test_an_unsuitable_database_is_refused_without_showing_the_password(client, signer, postgres):
    url = postgres.new_database()
    Wallet(client, signer, store=url).close()
    execute(url, "INSERT INTO bizra_wallet VALUES (1, '2', '')")
    for store, fault in [
        (url, "format 2"),
        (f"{url}?options=-csynchronous_commit%3Doff", "synchronous_commit"),
        (f"{url}_missing", "does not exist"),
        (url.replace("secret", "secret%zz"), "percent-encode"),
    ]:
        with pytest.raises(StoreError, match=fault) as refused:
            Wallet(client, signer, store=store)
        assert "secret" not in "".join(traceback.format_exception(refused.value))


@pytest.mark.slow
def test_a_wallet_leaves_a_dead_database_connection(client, signer, recipient, postgres):
    with Wallet(client, signer, store=(url := postgres.new_database()) + "?application_name=paused") as wallet:
        [(backend,)] = execute(url, "SELECT pid FROM pg_stat_activity WHERE application_name = 'paused'")
        os.kill(backend, signal.SIGSTOP)
        try:
            wallet.pay(recipient, 1)
        finally:
            os.kill(backend, signal.SIGCONT)
