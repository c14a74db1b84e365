"""Assets, atomic transactions and account keys, on a real devnet."""

import json
from concurrent.futures import ThreadPoolExecutor

import bizra
import pytest
from bizra import (
    COIN,
    Atomic,
    Burn,
    Clawback,
    Mint,
    NotApplied,
    OutcomeUnknown,
    Pay,
    SetAsset,
    SetHolder,
    SetKeys,
    Wallet,
)
from issuing import ALL_POWERS, addresses, create, issue, new_signers, rotate, send
from proxy import problem
from test_wallet import entries, write_entry


def events_of(client, receipt):
    events = client.events(start=f"{receipt.height}:0", follow=False)
    return [event for event in events if event.fields.get("transactionId") == receipt.transaction_id]


def test_every_action_appears_in_events_and_queries(client, signer):
    [other], me = new_signers(1), signer.address
    holder, creation = other.address, create(me, cap=2**62, powers=ALL_POWERS)
    created = send(client, [signer], creation)
    [asset] = client.created_assets(created)
    actions = [
        SetHolder(me, asset, me, allowed=True),
        SetHolder(me, asset, holder, allowed=True, frozen=False),
        Mint(me, asset, holder, 2**60 + 1),
        Pay(holder, asset, me, 10),
        Pay(me, COIN, holder, 7),
        SetHolder(me, asset, holder, frozen=True),
        Clawback(me, asset, holder, me, 20),
        Burn(me, asset, 4),
        SetAsset(me, asset, paused=True),
        SetAsset(me, asset, minter=holder),
        SetKeys(me, 2, addresses([signer, other])),
    ]
    events = events_of(client, created) + events_of(client, send(client, [signer, other], *actions))
    assert [event.effect for event in events if event.effect] == [creation, *actions]
    assert [event.transfer.amount for event in events if event.transfer] == [7]

    [state], holding, keys = client.assets(after=asset - 1), client.holding(asset, holder), client.keys(me)
    assert (state.issuer, state.supply, state.paused, state.definition.roles) == (me, 2**60 - 3, True, (me, holder, me))
    assert (holding.balance, holding.allowed, holding.frozen) == (2**60 - 29, True, True)
    assert (keys.threshold, keys.keys) == (2, actions[-1].keys)
    assert client.asset(asset, height=created.height).definition == creation.definition
    assert client.keys(me, height=created.height).keys == (me,)
    assert client.account(me, height=created.height).next_nonce == 1


def test_a_failed_swap_names_its_action_and_is_provable(devnet, client, faucet, signer, sponsor, recipient):
    actions = (Pay(signer.address, COIN, recipient, 5), Pay(sponsor.address, 2**32 - 1, signer.address, 1))
    receipt = send(client, [signer, sponsor], *actions, failure="UnknownAsset")
    assert (receipt.failed_action, client.account(recipient).balance) == (1, 0)
    with ThreadPoolExecutor() as pool:
        exported = pool.submit(client.export_receipt, receipt.transaction_id)
        while not exported.done():  # Payments make blocks faster than an idle chain does.
            faucet.pay(recipient, 1)
    validators = bizra.ValidatorList.from_genesis((devnet.directory / "genesis.json").read_bytes())
    proven = bizra.verify_receipt(exported.result(), validators)
    assert (proven.failure, proven.transaction.body.actions) == ("UnknownAsset", actions)
    forged = json.loads(exported.result()) | {"transaction": (proven.transaction.encoded[:-64] + bytes(64)).hex()}
    with pytest.raises(bizra.InvalidReceipt, match="^InvalidSignature"):
        bizra.verify_receipt(json.dumps(forged), validators)


def test_a_wallet_with_several_keys_pays_an_asset_once(client, proxy, signer, sponsor, recipient, journal):
    asset, keys, seen = issue(client, signer, 2**60), rotate(client, sponsor, signer), set()

    def lose_first_response(request):
        response = request.forward()
        return response if request.body in seen else seen.add(request.body)

    proxy.rule = lose_first_response
    for signers in (keys[:2], keys[1:]):
        with Wallet(bizra.Client(proxy.url), signers, account=signer.address, journal=journal) as wallet:
            with pytest.raises(NotApplied, match="^FeeTooLow"):
                wallet.pay(recipient, 1, asset=asset, fee=0, id="canceled")
            for payment in [wallet.pay_async(recipient, 2**55 + 1, asset=asset, memo="m", id=id) for id in "abc"]:
                payment.result()
            with pytest.raises(bizra.PaymentConflict):
                wallet.pay(recipient, 2**55 + 1, memo="m", id="a")
    assert (client.holding(asset, recipient).balance, len(entries(journal))) == (3 * 2**55 + 3, 4)


def test_an_asset_payment_that_cannot_succeed_is_not_applied(client, wallet, signer, sponsor, recipient, journal):
    asset = issue(client, signer, 5)
    for number, reason in [(asset, "InsufficientBalance"), (asset + 1, "UnknownAsset")]:
        with pytest.raises(NotApplied, match=f"^{reason}: nothing was signed"):
            wallet.pay(recipient, 6, asset=number)
    with Wallet(client, sponsor, account=signer.address) as stranger, pytest.raises(NotApplied, match="^Unauthorized"):
        stranger.pay(recipient, 1)
    send(client, [signer], SetHolder(signer.address, asset, recipient, frozen=True))
    with pytest.raises(NotApplied, match="^HolderFrozen"):
        wallet.pay(recipient, 5, asset=asset)
    assert [reason for *_, reason in entries(journal)] == ["InsufficientBalance", "UnknownAsset", None, "HolderFrozen"]


def test_a_journal_survives_a_key_rotation(client, wallet, signer, sponsor, recipient, journal):
    receipt = wallet.pay(recipient, 1, id="before")
    keys = rotate(client, sponsor, signer)
    with pytest.raises(OutcomeUnknown, match="^Unauthorized"):
        wallet.pay(recipient, 2, id="after")
    wallet.close()
    with Wallet(client, keys[:2], account=signer.address, journal=journal) as rotated:
        assert rotated.pay(recipient, 1, id="before") == receipt
        rotated.pay(recipient, 2, id="after")
    assert entries(journal) == [("before", 0, None), ("after", 1, None), ("after", 1, None)]
    assert client.account(recipient).balance == 3


def test_unauthorized_does_not_hide_an_applied_payment(client, proxy, wallet, recipient, journal):
    def apply_and_reject(request):
        response = request.forward()
        if not request.transactions:
            return response
        client.wait_for_receipt(request.transactions[0].id)
        return problem(400, "Unauthorized")

    proxy.rule, proxy.batch_status = apply_and_reject, 405
    wallet.pay(recipient, 5)
    assert (client.account(recipient).balance, len(entries(journal))) == (5, 1)


@pytest.mark.parametrize("fault", ["another genesis", "not correctly signed"])
def test_a_foreign_atomic_entry_in_the_journal_is_rejected(client, signer, recipient, journal, fault):
    terms = {"chain_id": client.chain().chain_id, "genesis_hash": "00" * 32, "nonce": 0, "fee": 1, "expiry_height": 9}
    body = Atomic([Pay(signer.address, COIN, recipient, 1)])
    transaction = body.prepare(signer.address, [signer.address], **terms).sign(signer)
    forged = bizra.Transaction.decode(transaction.encoded[:-64] + signer.sign(b"other"))
    write_entry(journal, "a", transaction if fault == "another genesis" else forged)
    with pytest.raises(bizra.JournalError, match=fault), Wallet(client, signer, journal=journal) as wallet:
        wallet.resume()


@pytest.mark.parametrize("option", ["store", "journal"])
def test_mints_and_swaps_happen_once_for_each_id(client, signer, sponsor, tmp_path, option):
    asset, me, other, results = issue(client, signer, 1), signer.address, sponsor.address, []
    swap = [Pay(me, asset, other, 150), Pay(other, COIN, me, 7)]
    for _restart in range(2):
        with Wallet(client, signer, **{option: tmp_path / "payments"}) as wallet:
            calls = [wallet.execute_async([Mint(me, asset, me, 100)], id=id) for id in "aab"]
            calls.append(wallet.execute_async(swap, id="swap", co_signers=[sponsor]))
            results.append([call.result() for call in calls])
            with pytest.raises(NotApplied, match="^InsufficientBalance") as failed:
                wallet.execute(swap[::-1], id="uncovered", co_signers=[sponsor])
            assert option == "journal" or failed.value.receipt.failed_action == 1
            with pytest.raises(bizra.PaymentConflict):
                wallet.execute([Mint(me, asset, me, 101)], id="a")
    assert results[0] == results[1]
    assert (client.asset(asset).supply, client.holding(asset, other).balance) == (201, 150)


def test_a_customer_without_the_coin_pays_through_a_sponsor(released, sqlite):
    client, bank = bizra.Client(released.url), bizra.Signer.from_key_file(released.directory / "python.key")
    [customer] = new_signers(1)
    with Wallet(client, bank, store=sqlite) as wallet:
        wallet.pay(customer.address, 50, asset=1, id="a")
    with Wallet(client, customer) as alone, pytest.raises(bizra.OutcomeUnknown, match="^CannotSend.*sponsor"):
        alone.pay(bank.address, 1, asset=1)
    for sponsor in (bank, bizra.Sponsor(bank.address, [bank])):
        with Wallet(client, customer, store=sqlite, sponsor=sponsor) as sponsored:
            sponsored.pay(bank.address, 1, asset=1, id="a")
    assert (client.holding(1, customer.address).balance, client.account(customer.address).nonce) == (49, 0)
