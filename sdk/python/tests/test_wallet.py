"""A wallet pays exactly once on a real devnet, whatever happens to its requests."""

import asyncio
import itertools
import json

import bizra
import pytest
from bizra import Client, NotApplied, OutcomeUnknown, Signer, Transaction, Wallet
from conftest import FUNDS
from proxy import Request, Response, problem


def entries(journal):
    lines = map(json.loads, journal.read_text().splitlines())
    return [(e["id"], Transaction.decode(bytes.fromhex(e["transaction"])).nonce, e.get("cancels")) for e in lines]


def write_entry(journal, id, transaction):
    with journal.open("a") as file:
        print(json.dumps({"id": id, "transaction": transaction.encoded.hex()}), file=file)


def report_chain(proxy, change):
    """Makes the proxy replace the response of /v1/chain with `change(response)`."""

    def rule(request):
        response = request.forward()
        if not request.path.startswith("/v1/chain"):
            return response
        return Response(200, json.dumps(change(json.loads(response.body))).encode(), response.headers)

    proxy.rule = rule


def signed(journal):
    lines = map(json.loads, journal.read_text().splitlines())
    return [Transaction.decode(bytes.fromhex(entry["transaction"])) for entry in lines]


@pytest.mark.parametrize(
    ("change", "names_genesis"),
    [
        (lambda chain: chain, True),
        (lambda chain: chain | {"protocolVersion": 4}, False),
        (lambda chain: {name: value for name, value in chain.items() if name != "protocolVersion"}, True),
    ],
    ids=["current", "before the first epoch of version 5", "older node"],
)
def test_a_payment_names_the_genesis_from_version_5(proxy, client, signer, recipient, journal, change, names_genesis):
    report_chain(proxy, change)
    with Client(proxy.url) as proxied, Wallet(proxied, signer, journal=journal) as wallet:
        wallet.pay(recipient, 5)

    [payment] = signed(journal)
    assert payment.genesis_hash == (client.chain().genesis_hash if names_genesis else None)
    assert payment.body == bizra.Transfer(recipient, 5)


def test_the_default_fee_is_a_cap_that_the_balance_need_not_cover(proxy, client, signer, recipient, journal):
    report_chain(proxy, lambda chain: chain | {"capacity": {"entryPrice": str(2 * FUNDS)}})
    with Client(proxy.url) as proxied, Wallet(proxied, signer, journal=journal) as wallet:
        wallet.pay(recipient, 5)
        pay = bizra.Pay(signer.address, bizra.COIN, recipient, 5)
        assert proxied.prepare(signer.address, [pay], signers=[signer.address]).fee == 2 * FUNDS

    assert [payment.fee for payment in signed(journal)] == [2 * FUNDS]
    assert client.account(signer.address).balance == FUNDS - 5 - 1


def test_a_payment_after_a_checkpoint_is_signed_for_the_current_price(proxy, signer, recipient, journal):
    reported = {"finalizedHeight": 0, "capacity": {"entryPrice": "1"}}
    account_height = 15

    def rule(request):
        response = request.forward()
        if request.path.startswith("/v1/transactions"):
            return response
        change = reported if request.path.startswith("/v1/chain") else {"height": account_height}
        return Response(200, json.dumps(json.loads(response.body) | change).encode(), response.headers)

    proxy.rule = rule
    with Client(proxy.url) as proxied, Wallet(proxied, signer, journal=journal) as wallet:
        wallet.pay(recipient, 5)
        reported["capacity"] = {"entryPrice": "7"}
        account_height = 16
        wallet.pay(recipient, 5)

    assert [payment.fee for payment in signed(journal)] == [1, 7]


@pytest.mark.parametrize("batch_status", [None, 405])
def test_concurrent_payments_arrive_once_although_responses_are_lost(
    wallet, proxy, client, recipient, journal, batch_status
):
    proxy.batch_status = batch_status
    count = itertools.count(1)

    def lose_some(request):
        response = request.forward()
        return None if request.transactions and next(count) % 7 in (1, 2) else response

    async def pay_all():
        payments = [wallet.pay_async(recipient, i, id=str(i)) for i in [*range(1, 41)] * 2]
        return await asyncio.gather(*map(asyncio.wrap_future, payments))

    proxy.rule = lose_some
    assert len(set(asyncio.run(pay_all()))) == len(entries(journal)) == 40
    assert client.account(recipient).balance == sum(range(1, 41))


def test_a_refused_payment_signs_nothing(wallet, recipient, journal):
    with pytest.raises(NotApplied, match="^InsufficientBalance"):
        wallet.pay(recipient, FUNDS)
    for unusable in ["00" * 32, "02" + "00" * 31]:
        with pytest.raises(bizra.AddressError):
            wallet.pay(unusable, 1)
    [refusal] = map(json.loads, journal.read_text().splitlines())
    assert (refusal["transaction"][-128:], refusal["cancels"]) == ("0" * 128, "InsufficientBalance")


def test_a_failed_signer_or_journal_consumes_no_nonce(client, signer, recipient):
    class FlakyJournal(list):
        def load(self):
            return []

        def append(self, entry):
            if entry.id == "full":
                raise OSError("no space")

    signatures = iter([bytes, signer.sign, signer.sign])
    with Wallet(client, Signer(signer.address, lambda m: next(signatures)(m)), journal=FlakyJournal()) as wallet:
        with pytest.raises(OutcomeUnknown, match="^SignerFailed"):
            wallet.pay(recipient, 1)
        with pytest.raises(bizra.JournalError):
            wallet.pay(recipient, 2, id="full")
        wallet.pay(recipient, 4)
    assert (client.account(signer.address).nonce, client.account(recipient).balance) == (1, 4)


def test_a_restart_finishes_the_journal_without_paying_twice(client, signer, recipient, journal, sign):
    with Wallet(client, signer, journal=journal) as wallet:
        receipt = wallet.pay(recipient, 1, id="paid")
    write_entry(journal, "unsent", sign(2, nonce=1))
    journal.write_text(journal.read_text() + '{"id": "torn", "transac')
    with Wallet(client, signer, journal=journal) as wallet:
        assert wallet.pay(recipient, 1, id="paid") == receipt
        with pytest.raises(bizra.PaymentConflict):
            wallet.pay(recipient, 9, id="paid")
        wallet.pay(recipient, 4, id="torn")
    assert entries(journal) == [("paid", 0, None), ("unsent", 1, None), ("torn", 2, None)]
    assert client.account(recipient).balance == 7


def test_a_journal_of_another_sender_or_chain_is_rejected(client, signer, recipient, journal, sign):
    write_entry(journal, "a", sign(1, chain_id="other"))
    with pytest.raises(bizra.JournalError, match="another sender"):
        Wallet(client, Signer.from_secret_key(bytes(32)), journal=journal)
    with Wallet(client, signer, journal=journal) as wallet, pytest.raises(bizra.JournalError, match="not for chain"):
        wallet.pay(recipient, 1)


@pytest.mark.parametrize("terms", [{"expiry_height": 1}, {"expiry_height": 2**40}, {"fee": 0}])
def test_outdated_terms_are_signed_again_with_the_same_nonce(client, signer, recipient, journal, sign, terms):
    write_entry(journal, "a", sign(5, **terms))
    with Wallet(client, signer, journal=journal) as wallet:
        wallet.pay(recipient, 5, id="a")
    assert entries(journal) == [("a", 0, None)] * 2
    assert client.account(recipient).balance == 5


@pytest.mark.parametrize("reason", ["Expired", "InsufficientBalance"])
def test_a_version_that_was_applied_despite_its_rejection_counts(wallet, proxy, client, recipient, reason):
    submitted = []

    def lie_once(request):
        response = request.forward()
        if request.transactions and not submitted and response.status == 200:
            submitted.append(client.wait_for_receipt(request.transactions[0].id))
            return request.reject(400, reason)
        return response

    proxy.rule = lie_once
    assert wallet.pay(recipient, 5) == submitted[0]
    assert client.account(recipient).balance == 5


def test_a_rejected_payment_is_canceled_and_blocks_no_later_one(client, signer, recipient, journal, sign):
    write_entry(journal, "a", sign(1, fee=0))
    with Wallet(client, signer, journal=journal) as wallet:
        rejected, later = wallet.pay_async(recipient, 1, fee=0, id="a"), wallet.pay_async(recipient, 2, id="b")
        later.result()
        assert (type(rejected.exception()), rejected.exception().reason) == (NotApplied, "FeeTooLow")
    assert ("a", 0, "FeeTooLow") in entries(journal)
    with Wallet(client, signer, journal=journal) as restarted, pytest.raises(NotApplied, match="^FeeTooLow"):
        restarted.pay(recipient, 1, fee=0, id="a")
    assert client.account(recipient).balance == 2


@pytest.mark.parametrize("status, reason", [(400, "WrongChain"), (401, "Unauthorized"), (410, "Pruned")])
def test_an_unknown_outcome_is_resolved_by_paying_with_its_id(wallet, proxy, client, recipient, status, reason):
    proxy.reject(status, reason)
    with pytest.raises(OutcomeUnknown, match=f"^{reason}") as unknown:
        wallet.pay(recipient, 5)
    assert wallet.status(unknown.value.id).state == ("Unknown" if reason == "Pruned" else "Open")
    proxy.rule = Request.forward
    wallet.pay(recipient, 5, id=unknown.value.id)
    assert client.account(recipient).balance == 5


def test_a_rejected_cancellation_is_no_outcome(wallet, proxy, client, recipient):
    proxy.reject(409, "UnknownSender")
    with pytest.raises(OutcomeUnknown, match="^UnknownSender.*nonce 0"):
        wallet.pay(recipient, 5, id="a")
    proxy.rule = Request.forward
    with pytest.raises(NotApplied, match="^UnknownSender"):
        wallet.pay(recipient, 5, id="a")
    assert (client.account(wallet.address).nonce, client.account(recipient).balance) == (1, 0)


def test_a_rejected_token_is_no_outcome_on_an_idle_wallet(wallet, proxy, recipient):
    proxy.rule = lambda _: problem(401, "Unauthenticated")
    with pytest.raises(OutcomeUnknown, match="^Unauthenticated"):
        wallet.pay(recipient, 5, id="a")
    proxy.rule = Request.forward
    wallet.pay(recipient, 5, id="a")


def test_a_timeout_leaves_the_outcome_unknown(wallet, proxy, client, recipient):
    signed = proxy.reject(503, "Unavailable")
    abandoned = wallet.pay_async(recipient, 5, id="a")
    signed.wait()
    assert abandoned.cancel()
    with pytest.raises(OutcomeUnknown, match="^Timeout"):
        wallet.pay(recipient, 5, id="a", timeout=0.01)
    proxy.rule = Request.forward
    wallet.resume()
    wallet.pay(recipient, 5, id="a")
    assert client.account(recipient).balance == 5


@pytest.mark.parametrize("trust_node", [False, True])
def test_only_a_trusted_node_causes_a_new_nonce(proxy, client, signer, recipient, journal, sign, trust_node):
    rival = sign(100)

    def take_the_nonce(request):
        if request.transactions:
            client.submit(rival)
            client.wait_for_receipt(rival.id)
        return request.forward()

    proxy.rule = take_the_nonce
    for _restart in range(2):
        with Wallet(Client(proxy.url), signer, journal=journal, trust_node=trust_node) as wallet:
            error = wallet.pay_async(recipient, 5, id="a").exception()
        assert error is None if trust_node else (type(error), error.reason) == (NotApplied, "NonceTooLow")
    assert client.account(recipient).balance == (105 if trust_node else 100)


def test_a_failed_receipt_means_not_applied(client, signer, recipient, journal, sign):
    write_entry(journal, "a", sign(FUNDS - 10))
    write_entry(journal, "b", sign(FUNDS - 10, nonce=1))
    with Wallet(client, signer, journal=journal) as wallet:
        first, second = wallet.resume().values()
        first.result()
        assert (type(second.exception()), second.exception().reason) == (NotApplied, "InsufficientBalance")
