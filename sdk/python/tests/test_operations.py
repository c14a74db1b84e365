"""A wallet delivers without a waiting call, cancels payments, names what blocks them, and repairs a restored chain."""

import json
import threading

import pytest
from bizra import Client, NotApplied, OutcomeUnknown, Signer, Wallet
from conftest import FUNDS, RELEASED_CHAIN, run_devnet, until
from proxy import Proxy, Request, problem


def test_delivery_needs_no_waiting_call(wallet, proxy, client, recipient):
    proxy.reject(503, "Unavailable")
    call = wallet.pay_async(recipient, 5, id="a")
    blocker = until(lambda: (status := wallet.status("a")) and status.blocker)
    assert call.cancel() and (blocker.nonce, blocker.id, blocker.reason) == (0, "a", "Unavailable")
    proxy.rule = Request.forward
    assert until(lambda: wallet.status("a").receipt) == wallet.wait("a")
    assert client.account(recipient).balance == 5


def test_the_next_wallet_with_the_same_sender_delivers(proxy, client, signer, sponsor, recipient, store):
    submitted = proxy.reject(503, "Unavailable")
    with Wallet(Client(proxy.url), signer, store=store, sponsor=sponsor) as wallet:
        call = wallet.pay_async(recipient, 5, id="a")
        submitted.wait()
    assert (type(call.exception()), call.exception().reason) == (OutcomeUnknown, "Closed")
    with Wallet(client, signer, store=store) as wallet, pytest.raises(OutcomeUnknown, match=str(sponsor.address)):
        wallet.pay(recipient, 5, id="a")
    with Wallet(client, sponsor, store=store):
        until(lambda: client.account(recipient).balance)
    assert client.account(signer.address).balance == FUNDS - 5


@pytest.mark.parametrize("state", ["NotApplied", "Applied"])
def test_cancel_returns_what_the_chain_decided(proxy, client, signer, recipient, store, state):
    submitted, canceling = threading.Event(), threading.Event()

    def hide_the_payment(request):
        if any(transaction.body.amount == 0 for transaction in request.transactions):
            canceling.set()
        if canceling.is_set() or not request.transactions:
            return request.forward()
        if state == "Applied":
            client.submit(request.transactions[0])
            client.wait_for_receipt(request.transactions[0].id)
        submitted.set()
        return problem(503, "Unavailable")

    proxy.rule = hide_the_payment
    with Wallet(Client(proxy.url), signer, store=store) as wallet:
        call = wallet.pay_async(recipient, 5, id="a")
        submitted.wait()
        status = wallet.cancel("a")
        assert (status.state, wallet.cancel("a")) == (state, status)
        assert call.result() == status.receipt if state == "Applied" else call.exception().reason == "Canceled"
        wallet.pay(recipient, 1)
    assert client.account(recipient).balance == (6 if state == "Applied" else 1)


def test_an_id_that_is_canceled_before_its_use_is_never_paid(wallet, recipient):
    assert wallet.status("a") is None
    with pytest.raises(OutcomeUnknown, match="^UnknownId"):
        wallet.wait("a")
    assert wallet.cancel("a").nonce is None
    with pytest.raises(NotApplied, match="^Canceled"):
        wallet.pay(recipient, 5, id="a")


def test_a_missing_nonce_is_named(wallet, proxy, client, recipient, sign, caplog):
    def claim_a_pending_transaction(request):
        response = request.forward()
        if request.path.startswith("/v1/accounts/"):
            response.body = json.dumps(json.loads(response.body) | {"nextNonce": 1}).encode()
            proxy.rule = Request.forward
        return response

    proxy.rule = claim_a_pending_transaction
    call = wallet.pay_async(recipient, 5, id="a")
    until(lambda: "--nonce 0" in caplog.text)
    with pytest.raises(OutcomeUnknown, match="^Timeout.*nonce 0 by NonceTooHigh") as unknown:
        wallet.wait("a", 0)
    assert wallet.status("a").blocker == unknown.value.blocker
    client.submit(sign(1))
    call.result()


def test_an_unreferenced_wallet_answers_its_calls_and_stops(client, signer, recipient):
    before = set(threading.enumerate())
    call = Wallet(client, signer).pay_async(recipient, 5)
    started = set(threading.enumerate()) - before
    assert started and call.result().failure is None
    for thread in started:
        thread.join()


@pytest.fixture
def restored(tmp_path_factory):
    """A second copy of the backup from which `released` starts."""
    yield from run_devnet(tmp_path_factory, "--validators 1", RELEASED_CHAIN)


def test_a_restored_chain_gets_only_the_applied_payments_again(released, restored, recipient, sqlite):
    signer, client = Signer.from_key_file(released.directory / "python.key"), Client(restored.url)
    nonce = client.account(signer.address).nonce
    with Proxy(released.url) as proxy, Wallet(Client(proxy.url), signer, store=sqlite) as wallet:
        wallet.pay(recipient, 1, id="a")
        # Another program takes the nonce of "b". On the restored chain, nothing would stop that payment.
        submitted = proxy.reject(503, "Unavailable")
        superseded = wallet.pay_async(recipient, 2, id="b")
        submitted.wait()
        with Wallet(Client(released.url), signer) as rival:
            rival.pay(signer.address, 1)
        proxy.rule = Request.forward
        assert superseded.exception().reason == "NonceTooLow"
        wallet.pay(recipient, 4, id="c")
        outcomes = list(map(wallet.status, "abc"))

        proxy.node = restored.url.removeprefix("http://")
        wallet.pay(recipient, 8, id="d")
        assert list(map(wallet.status, "abc")) == outcomes
        proxy.shutdown()
    assert (client.account(recipient).balance, client.account(signer.address).nonce) == (13, nonce + 4)
