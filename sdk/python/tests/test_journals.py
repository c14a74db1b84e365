"""Journals stay safe when they fail or are shared, and can be imported into a store."""

from contextlib import closing

import pytest
from bizra import FileJournal, JournalEntry, JournalError, NotApplied, Wallet
from conftest import FUNDS
from test_wallet import write_entry


class Table(list):
    def load(self):
        return list(self)


@pytest.mark.parametrize("kind", ["custom", "file"])
def test_a_wallet_stops_before_paying_from_a_shared_journal(client, signer, recipient, journal, kind):
    with closing(FileJournal(journal)) as file:
        shared = file if kind == "file" else Table()
        with Wallet(client, signer, journal=shared) as first, Wallet(client, signer, journal=shared) as second:
            first.pay(recipient, 100, id="a")
            with pytest.raises(JournalError, match="another wallet"):
                second.pay(recipient, 100, id="a")
            first.pay(recipient, 1)
    assert client.account(recipient).balance == 101


def test_a_simultaneous_append_is_detected_before_paying(client, signer, recipient, sign):
    class Raced(Table):
        def append(self, entry):
            self.extend([JournalEntry("a", sign(100).encoded), entry])

    with Wallet(client, signer, journal=Raced()) as wallet, pytest.raises(JournalError, match="another wallet"):
        wallet.pay(recipient, 100, id="a")
    assert client.account(signer.address).next_nonce == 0


@pytest.mark.parametrize("commits", [False, True])
def test_an_id_can_be_repeated_after_a_failed_append(client, signer, recipient, commits):
    class FailsOnce(Table):
        has_failed = is_down = False

        def load(self):
            if self.is_down:
                raise OSError("no connection")
            return super().load()

        def append(self, entry):
            if commits or self.has_failed:
                super().append(entry)
            if not self.has_failed:
                self.has_failed = self.is_down = True
                raise OSError("no response")

    with Wallet(client, signer, journal=(table := FailsOnce())) as wallet:
        with pytest.raises(JournalError, match="repeat the same ID"):
            wallet.pay(recipient, 100, id="a")
        table.is_down = False
        wallet.pay(recipient, 1, id="b")
        receipt = wallet.pay(recipient, 100, id="a")
    with Wallet(client, signer, journal=table) as wallet:
        assert wallet.pay(recipient, 100, id="a") == receipt
    assert (len(table), client.account(recipient).balance) == (2, 101)


def test_a_journal_that_would_pay_a_finished_id_is_refused(client, signer, recipient, sign):
    paid, again = sign(100), JournalEntry("a", sign(100, nonce=1).encoded)
    client.submit(paid)
    client.wait_for_receipt(paid.id)
    for first, fault in [
        (JournalEntry("a", paid.encoded), "two nonces"),
        (JournalEntry("a", b"", "Canceled"), "after"),
    ]:
        with pytest.raises(JournalError, match=fault), Wallet(client, signer, journal=Table([first, again])) as wallet:
            wallet.pay(recipient, 1)
    assert client.account(signer.address).next_nonce == 1


def test_an_imported_journal_keeps_its_payments_and_refusals(client, signer, recipient, journal, store, sign):
    with Wallet(client, signer, journal=journal) as wallet:
        receipt = wallet.pay(recipient, 1, id="paid")
        wallet.cancel("canceled")
        assert isinstance(wallet.pay_async(recipient, FUNDS, id="refused").exception(), NotApplied)
    write_entry(journal, "unsent", sign(2, nonce=1))
    recorded = journal.read_bytes()
    for source in (journal, journal, None):
        with Wallet(client, signer, store=store, journal=source) as wallet:
            assert [wallet.status(id).reason for id in ("canceled", "refused")] == ["Canceled", "InsufficientBalance"]
            assert wallet.pay(recipient, 1, id="paid") == receipt
            wallet.pay(recipient, 4, id="new")
    assert (client.account(recipient).balance, journal.read_bytes()) == (7, recorded)
    for id, nonce, fault in [("new", 3, "another payment"), ("other", 2, "is taken")]:
        foreign = Table([JournalEntry(id, sign(4, nonce=nonce).encoded)])
        with Wallet(client, signer, store=store, journal=foreign) as wallet, pytest.raises(JournalError, match=fault):
            wallet.pay(recipient, 8)
