"""What a wallet signs, sends and reports for records that another program has stored."""

from contextlib import closing

import pytest
from bizra import COIN, Atomic, Burn, Client, JournalEntry, NotApplied, OutcomeUnknown, Pay, Transfer, Wallet
from bizra._wallet.record import Outcome, Record, Version
from bizra._wallet.storage import sql_store
from bizra.transaction import Kind, signing_message
from conftest import FUNDS, until
from proxy import Request
from test_assets import rotate
from test_journals import Table

APPLIED = Outcome(None, version=0, height=1)


@pytest.fixture
def insert(sqlite, signer):
    def insert(*versions, outcome=None, fixed_fee=False):
        me = signer.address.hex()
        with closing(sql_store(str(sqlite))) as store:
            store.insert([Record("a", me, me, 0, 0, outcome is None, 0, versions, fixed_fee, outcome)])

    return insert


@pytest.fixture
def version(client, signer, recipient):
    def version(key=signer, action=None, sender=signer.address, **changes):
        chain, body = client.chain(), Atomic([action or Pay(signer.address, COIN, recipient, 5)])
        terms = {"chain_id": chain.chain_id, "genesis_hash": chain.genesis_hash, "nonce": 0, "fee": 1}
        terms |= {"expiry_height": 50_000} | changes
        return Version(body.prepare(sender, [key.address], **terms).sign(key).encoded)

    return version


@pytest.mark.parametrize("author", ["stranger", "officer"])
def test_only_a_call_makes_a_wallet_add_its_keys(client, signer, sponsor, recipient, sqlite, insert, version, author):
    keys = rotate(client, sponsor, signer)
    insert(version(keys[0] if author == "officer" else sponsor, fee=900), fixed_fee=True)
    before = client.account(signer.address).balance
    with Wallet(client, keys[:2], account=signer.address, store=sqlite) as wallet:
        with pytest.raises(OutcomeUnknown, match="^Unauthorized.*with the current keys, or cancel it"):
            wallet.wait("a")
        wallet.pay(recipient, 5, id="a")
    assert client.account(signer.address).balance == before - 6


@pytest.mark.parametrize("fault", [None, "key", "signature", "sender", "nonce", "chain", "request", "label"])
def test_a_key_renews_only_what_it_has_signed(
    client, proxy, signer, sponsor, recipient, sqlite, insert, version, sign, fault
):
    changes = {
        "key": {"key": sponsor},
        "sender": {"sender": sponsor.address},
        "nonce": {"nonce": 1},
        "chain": {"genesis_hash": "00" * 32},
    }
    old = version(expiry_height=1, **changes.get(fault, {}))
    versions = {
        "signature": [Version(old.encoded[:-64] + signer.sign(b"other"))],
        "request": [Version(sign(1).encoded), old],
        "label": [old, Version(old.encoded, "Canceled")],
    }
    insert(*versions.get(fault, [old]))
    # The wallet must not rely on the order of a node's checks.
    proxy.rule = lambda r: r.reject(400, "Expired") if [t.expiry_height for t in r.transactions] == [1] else r.forward()
    with Wallet(Client(proxy.url), signer, store=sqlite) as wallet:
        until(lambda: wallet.status("a").state != "Open")
    assert client.account(recipient).balance == (0 if fault else 5)


def test_a_call_does_not_authorize_another_request(client, signer, sponsor, recipient, sqlite, insert, version, sign):
    insert(Version(sign(1).encoded), version(sponsor))
    with Wallet(client, signer, store=sqlite) as wallet:
        wallet.pay(recipient, 1, id="a")
    assert client.account(recipient).balance == 1


def test_a_foreign_payment_is_not_renumbered(client, proxy, signer, sponsor, sqlite, insert, version, sign):
    client.submit(rival := sign(1))
    client.wait_for_receipt(rival.id)
    insert(version(sponsor))
    proxy.rule = lambda r: r.reject(409, "NonceTooLow") if [t.nonce for t in r.transactions] == [0] else r.forward()
    wallet = Wallet(Client(proxy.url), signer, store=sqlite, trust_node=True)
    with wallet, pytest.raises(NotApplied, match="^NonceTooLow"):
        wallet.wait("a")


def test_a_foreign_payment_is_not_replayed(client, signer, sponsor, recipient, sqlite, insert, version, caplog):
    insert(version(sponsor), outcome=APPLIED)
    with Wallet(client, signer, store=sqlite):
        until(lambda: "Unauthorized" in caplog.text or client.account(recipient).balance)
    assert client.account(recipient).balance == 0


@pytest.mark.parametrize("cause", [None, "another transaction used nonce 0", "it failed with UnknownAsset"])
def test_replay_reports_a_lost_payment(client, proxy, signer, recipient, sqlite, insert, version, sign, caplog, cause):
    action = Burn(signer.address, 999, 1) if cause and "failed" in cause else None
    old, new = version(action=action), version(action=action, fee=2)
    insert(new, old, new, outcome=APPLIED)

    def use_the_nonce(request):
        if request.transactions:
            client.submit(winner := sign(1) if cause and not action else old.decode())
            client.wait_for_receipt(winner.id)
            proxy.rule = Request.forward
        return request.forward()

    proxy.rule = use_the_nonce
    with Wallet(Client(proxy.url), signer, store=sqlite) as wallet:
        wallet.pay(recipient, 1)
    assert [r.args for r in caplog.records if r.levelname == "ERROR"] == ([("a", cause)] if cause else [])


def test_a_journal_ends_with_the_version_that_won(client, signer, sign):
    paid = sign(5)
    late = Transfer(signer.address, 0).sign(signer, chain_id=paid.chain_id, nonce=0, fee=1, expiry_height=50_000)
    payment, cancellation = JournalEntry("a", paid.encoded), JournalEntry("a", late.encoded, "Canceled")
    # The first journal finds its nonce unused, as after a restore.
    for entries in ([payment, cancellation, payment], [payment, cancellation], [payment, cancellation] * 2):
        with Wallet(client, signer, journal=(table := Table(entries))) as wallet:
            assert wallet.wait("a").transaction_id == paid.id
        assert table == (entries if entries[-1] == payment else [*entries, payment])


def test_an_expired_validator_operation_is_canceled(client, signer, recipient, sqlite, insert, sign):
    unsigned = bytes([1, Kind.DeregisterValidator]) + sign(1, expiry_height=1).encoded[2:90]
    insert(Version(unsigned + signer.sign(signing_message(unsigned))))
    with Wallet(client, signer, store=sqlite) as wallet:
        wallet.pay(recipient, 5)
        assert wallet.status("a").reason == "Expired"
    assert client.account(signer.address).balance == FUNDS - 7


@pytest.mark.parametrize("location", ["dbname=a", " user = a", "postgres:a", "PostgreSQL:/a", "mysql:///a"])
def test_a_connection_string_is_not_a_file(client, sponsor, tmp_path, monkeypatch, location):
    monkeypatch.chdir(tmp_path)
    with pytest.raises(ValueError, match="postgres://"):
        Wallet(client, sponsor, store=location)
    assert not list(tmp_path.iterdir())
