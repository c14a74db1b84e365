"""Queries, tokens, events and receipt export against a real devnet."""

import itertools
import json
import urllib.request
from types import SimpleNamespace

import bizra
import pytest
from bizra import Client, ValidatorList, _retry
from proxy import problem


def test_a_read_honors_retry_after_and_asks_for_a_token_each_time(proxy, monkeypatch):
    pauses, tokens, count = [], [], itertools.count()
    monkeypatch.setattr(_retry, "time", SimpleNamespace(monotonic=lambda: sum(pauses), sleep=pauses.append))

    def busy(request):
        tokens.append(request.headers["Authorization"])
        return problem(429, "Busy", {"Retry-After": 4})

    proxy.rule = busy
    with pytest.raises(bizra.RequestError, match="^Busy"):
        Client(proxy.url, token=lambda: str(next(count))).chain()
    assert (pauses, tokens) == ([4, 4], ["Bearer 0", "Bearer 1", "Bearer 2"])


def test_connections_are_reused(proxy):
    peers = set()
    proxy.rule = lambda request: peers.add(request.client_address) or request.forward()
    with Client(proxy.url) as client:
        assert client.chain().chain_id == client.chain().chain_id
    assert len(peers) == 1


def test_events_resume_without_loss_or_duplicates(proxy, client, faucet, recipient):
    connections = []

    def cut_inside_the_second_event(request):
        if not request.path.startswith("/v1/events"):
            return request.forward()
        response = request.forward(request.path.replace("follow=true", "follow=false"))
        response.body = b"data: {".join(response.body.split(b"data: {")[:2]) + b"data: {"
        connections.append(request.headers["Last-Event-ID"])
        return response

    proxy.rule = cut_inside_the_second_event
    events = Client(proxy.url).events(types=["Transferred"])
    for payment in [faucet.pay_async(recipient, i, memo=f"order {i}") for i in range(1, 5)]:
        payment.result()
    received = list(itertools.islice(events, 4))
    assert [event.transfer for event in received] == [bizra.Transfer(recipient, i, f"order {i}") for i in range(1, 5)]
    assert len(set(connections)) == 4
    assert list(client.events(after=received[0].position, types=["Transferred"], follow=False)) == received[1:]
    assert next(client.events(start=received[1].position)) == received[1]


def test_an_exported_receipt_verifies_from_the_genesis(devnet, client, faucet, recipient):
    receipt = faucet.pay(recipient, 7, memo="invoice")
    # Payments make blocks faster than an idle chain does.
    while faucet.pay(faucet.address, 0).height <= receipt.height + -receipt.height % 16 + 1:
        pass
    while not (changes := client.validator_changes()):
        assert faucet.pay(faucet.address, 0).height < receipt.height + 200
    exported = client.export_receipt(receipt.transaction_id)
    validators = ValidatorList.from_genesis((devnet.directory / "genesis.json").read_bytes())
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"{devnet.url}/v1/epochs") as response:
        archive = "\n".join(epoch["link"] for epoch in json.load(response)["epochs"])
    assert changes == archive.split()[:1]
    for links in ("", archive, changes):
        proven = bizra.verify_receipt(exported, validators, links)
        assert (proven.transaction.id, proven.height, proven.failure) == (receipt.transaction_id, receipt.height, None)
    with pytest.raises(bizra.InvalidReceipt, match="^InvalidProof"):
        bizra.verify_receipt(exported.replace(b"invoice".hex(), b"invoicE".hex()), validators)
