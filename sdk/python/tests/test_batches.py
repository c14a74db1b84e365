"""Many payments take few requests, also on slow links, behind rate limits and with slow signers."""

import threading
import time

import pytest
from bizra import Client, OutcomeUnknown, Signer, Transfer, Wallet
from conftest import until
from proxy import problem


@pytest.mark.parametrize("batch_status", [None, 404, 405, 413])
def test_a_batch_has_one_result_for_each_transaction(proxy, sign, batch_status):
    proxy.batch_status, client = batch_status, Client(proxy.url)
    batch = [sign(1), sign(2, chain_id="other"), sign(3, nonce=1)]
    until(lambda: getattr(client.submit_batch(batch, wait=5)[2], "height", None))
    first, rejected, last = client.submit_batch(batch, wait=5)
    assert (first.transaction_id, rejected.reason, last.transaction_id) == (batch[0].id, "WrongChain", batch[2].id)


@pytest.mark.parametrize("memo_bytes", [0, 512])
def test_a_long_list_is_split_within_the_limits_of_the_node(proxy, signer, memo_bytes):
    terms, requests = {"chain_id": "other", "nonce": 0, "fee": 1, "expiry_height": 9}, []
    proxy.rule = lambda request: requests.append(request.is_batch) or request.forward()
    batch = [Transfer(signer.address, i, bytes(memo_bytes)).sign(signer, **terms) for i in range(1025)]
    assert [result.reason for result in Client(proxy.url).submit_batch(batch)] == ["WrongChain"] * 1025
    assert requests == [True, True]


def test_batches_shrink_until_they_pass_a_slow_link(wallet, proxy, client, recipient):
    sizes = []

    def pass_small_batches(request):
        if len(request.transactions) > 30:
            return problem(408, "RequestTimeout")
        sizes.append(len(request.transactions))
        return request.forward()

    proxy.rule = pass_small_batches
    for payment in [wallet.pay_async(recipient, 1) for _ in range(100)]:
        payment.result()
    assert client.account(recipient).balance == 100 and max(sizes) > 10


def test_a_wallet_pauses_when_its_quota_runs_low(wallet, proxy, recipient):
    times = []

    def limit(request):
        times.append(time.monotonic())
        response = request.forward()
        if len(times) == 1:
            response.headers |= {
                "x-ratelimit-limit": "1000, 1000;w=60",
                "x-ratelimit-remaining": 396,
                "x-ratelimit-reset": 50,
            }
        return response

    proxy.rule = limit
    wallet.pay(recipient, 1)
    assert times[1] - times[0] >= 0.5  # A slow machine cannot break a lower bound.


@pytest.mark.parametrize("concurrency", [1, 4])
def test_a_signer_keeps_its_concurrency_and_fails_only_its_own_request(client, signer, recipient, concurrency):
    active, counts, queued = set(), [], threading.Event()

    def sign(message):
        queued.wait()
        active.add(message)
        time.sleep(0.03)
        counts.append(len(active))
        active.remove(message)
        return b"" if b"memo 5" in message else signer.sign(message)

    with Wallet(client, Signer(signer.address, sign, concurrency=concurrency)) as wallet:
        calls = [wallet.pay_async(recipient, 1, memo=f"memo {i}") for i in range(20)]
        queued.set()
        assert {i: type(call.exception()) for i, call in enumerate(calls) if call.exception()} == {5: OutcomeUnknown}
    assert min(2, concurrency) <= max(counts) <= concurrency
    assert client.account(signer.address).nonce == client.account(recipient).balance == 19
