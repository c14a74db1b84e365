"""Opens the files of a released version. node/tests/released/features.sh describes them."""

import json

from bizra import Client, Signer, ValidatorList, Wallet, verify_receipt


def test_the_open_payment_of_a_released_journal_is_completed_exactly_once(released):
    signer, owner = (Signer.from_key_file(released.directory / name) for name in ("python.key", "owner.key"))
    journal = released.directory / "python.jsonl"
    recorded = journal.read_bytes()
    with Client(released.url) as client:
        assert client.account(signer.address).nonce == 1
        for open_ids in (["open"], []):
            with Wallet(client, signer, journal=journal) as wallet:
                assert list(wallet.resume()) == open_ids
                wallet.pay(owner.address, 5, id="paid")
                wallet.pay(owner.address, 7, asset=1, memo="März", id="open")
            account = client.account(signer.address)
            assert (account.nonce, account.balance, client.holding(1, signer.address).balance) == (2, 95, 93)
    assert journal.read_bytes() == recorded, "the wallet must not sign again"


def test_a_released_receipt_verifies(released):
    def read(name):
        return (released.directory / name).read_bytes()

    expected = json.loads(read("expected/receipt.json"))
    for trusted in (ValidatorList.from_genesis(read("genesis.json")), ValidatorList.from_json(read("validators.json"))):
        proven = verify_receipt(read("receipt.json"), trusted)
        assert (proven.failure, proven.height) == (None, expected["height"])
