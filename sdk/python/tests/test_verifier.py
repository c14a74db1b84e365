"""A verifier reports only outcomes that the validators have signed, whatever its node says."""

import json

import pytest
from bizra import COIN, Atomic, Client, InvalidReceipt, Pay, RequestError, TagLink, ValidatorList, Verifier
from conftest import FUNDS
from proxy import problem


@pytest.fixture
def trusted(devnet):
    return ValidatorList.from_genesis((devnet.directory / "genesis.json").read_bytes())


@pytest.fixture
def send(client, signer, recipient):
    def send(amount, nonce, tag=None):
        chain = client.chain()
        terms = {"chain_id": chain.chain_id, "genesis_hash": chain.genesis_hash, "fee": 1, "expiry_height": 50_000}
        body = Atomic([Pay(signer.address, COIN, recipient, amount)])
        transaction = body.prepare(signer.address, [signer.address], nonce=nonce, tag=tag, **terms).sign(signer)
        client.submit(transaction)
        client.wait_for_receipt(transaction.id)
        return transaction

    return send


def edit(proxy, route, change):
    def rule(request):
        response = request.forward()
        if route in request.path and response.status == 200:
            body = json.loads(response.body)
            change(body)
            response.body = json.dumps(body).encode()
        return response

    proxy.rule = rule


def test_an_id_is_applied_once_and_both_outcomes_are_proven(client, signer, send, trusted):
    link = TagLink.of(signer.address, "order-17")
    first, second = send(5, 0, link), send(5, 1, link)
    verifier = Verifier.from_genesis_hash(client, trusted.genesis_hash.hex())
    proven = [verifier.confirm(transaction.id) for transaction in (first, second)]
    assert [(one.transaction, one.failure) for one in proven] == [(first, None), (second, "TagStale")]
    assert proven[0].transaction.tag == link
    assert client.account(signer.address).balance == FUNDS - 5 - 2

    with pytest.raises(InvalidReceipt, match="^WrongChain"):
        Verifier.from_genesis_hash(client, "00" * 32)


LIES = {
    "outcome": lambda body: body["outcomes"][0].update(outcome=3),
    "unknown outcome": lambda body: body["outcomes"][0].update(outcome=300),
    "root": lambda body: body.update(transactionsRoot="00" * 32),
    "no receipt": lambda body: body.update(outcomes=[]),
    "no proof": lambda body: [body.pop(name, None) for name in ("attestations", "headers")],
    "no signature": lambda body: body.update(attestations={"epoch": 0, "signatures": []}),
    "forged signatures": lambda body: body.update(
        attestations={"epoch": 0, "signatures": [{"signer": index, "signature": "11" * 64} for index in range(4)]}
    ),
}


@pytest.mark.parametrize("proof", ["attestations", "headers"])
def test_a_false_proof_is_refused_until_the_node_is_honest(client, faucet, proxy, send, trusted, proof):
    other, payment = send(1, 0), send(5, 1)
    receipt, other_receipt = client.wait_for_receipt(payment.id), client.wait_for_receipt(other.id)
    # The node forgets the attestations once a header covers the block.
    while proof not in (honest := client.outcomes(receipt.height, [receipt.index])) and proof == "headers":
        faucet.pay(faucet.address, 0)

    with Client(proxy.url) as lying:
        verifier = Verifier(lying, trusted)
        for lie in LIES.values():
            edit(proxy, "/outcomes", lie)
            with pytest.raises(InvalidReceipt):
                verifier.confirm(payment.id)

        # These proofs are true, but belong to the other payment.
        replayed = client.outcomes(other_receipt.height, [other_receipt.index])
        for route, lie in [
            ("/outcomes", lambda body: body.clear() or body.update(replayed)),
            ("/transactions/", lambda body: body.update(height=other_receipt.height, index=other_receipt.index)),
            ("/transactions/", lambda body: body.update(transaction=other.encoded.hex())),
            ("/transactions/", lambda body: body.update(transaction=payment.encoded[:-64].hex() + "00" * 64)),
        ]:
            edit(proxy, route, lie)
            with pytest.raises(InvalidReceipt):
                verifier.confirm(payment.id)

        proxy.rule = lambda request: problem(404, "NotFound") if "/outcomes" in request.path else request.forward()
        with pytest.raises(RequestError, match="^NotFound"):
            verifier.prove(receipt.height, [receipt.index], timeout=0.2)

        # The outcome comes from the proof.
        edit(proxy, "/transactions/", lambda body: body.update(status="Failed", failure="Expired"))
        assert verifier.confirm(payment.id).failure is None
        edit(proxy, "/outcomes", lambda body: body.clear() or body.update(honest))
        assert verifier.confirm(payment.id).transaction == payment
