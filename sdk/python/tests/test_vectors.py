"""The SDK agrees with every case in sdk/vectors.json."""

import json
from pathlib import Path

import bizra
import pytest
from bizra import Address, Signer, Transaction, Transfer, ValidatorList, _ed25519, _proof, _signing_rules

VECTORS = json.loads((Path(__file__).parents[2] / "vectors.json").read_bytes())


def cases(key, validity=None):
    selected = VECTORS[key][validity] if validity else VECTORS[key]
    assert selected
    return pytest.mark.parametrize("case", selected, ids=lambda case: case["name"])


def verify(case):
    if case.get("genesis"):
        validators = ValidatorList.from_genesis(case["genesis"].encode())
    else:
        validators = ValidatorList.from_json(json.dumps(case["validators"]))
    return bizra.verify_receipt(json.dumps(case["receipt"]), validators, case["links"])


@cases("addresses", "valid")
def test_valid_address(case):
    address = Address.parse(case["text"])
    assert (address.hex(), str(address)) == (case["hex"], case["bech32m"])


@cases("addresses", "invalid")
def test_invalid_address(case):
    with pytest.raises(bizra.AddressError):
        Address.parse(case["text"])


@cases("signatures")
@pytest.mark.parametrize("check", [_ed25519.verify, _ed25519.verify_cofactored])
def test_signature(case, check):
    assert check(*(bytes.fromhex(case[name]) for name in ("publicKey", "message", "signature"))) == case["valid"]


@cases("transfers")
def test_transfer(case):
    transfer = Transfer(case["recipient"], int(case["amount"]), bytes.fromhex(case["memo"]))
    terms = {"nonce": int(case["nonce"]), "fee": int(case["fee"]), "expiry_height": int(case["expiryHeight"])}
    signed = transfer.sign(Signer.from_secret_key(bytes.fromhex(case["secretKey"])), chain_id=case["chainId"], **terms)
    assert (signed.message.hex(), signed.encoded.hex(), signed.id) == (case["message"], case["transaction"], case["id"])
    assert signed.body == transfer


def to_action(fields):
    kind, party = fields["kind"], Address.parse(fields["party"])
    if kind == "CreateAsset":
        return bizra.CreateAsset(party, bizra.AssetDefinition.from_json(fields))

    def convert(value):
        if isinstance(value, str):
            return Address.parse(value) if len(value) == 64 else int(value)
        return tuple(map(convert, value)) if isinstance(value, list) else value

    fields = fields | fields.get("roles", {})
    return getattr(bizra, kind)(**{name: convert(fields[name]) for name in fields.keys() - {"kind", "roles"}})


@cases("atomic")
def test_atomic(case):
    body = bizra.Atomic(map(to_action, case["actions"]), bytes.fromhex(case["memo"]))
    terms = {"nonce": int(case["nonce"]), "fee": int(case["fee"]), "expiry_height": int(case["expiryHeight"])}
    terms |= {"chain_id": case["chainId"], "genesis_hash": case["genesisHash"]}
    unsigned = body.prepare(case["sender"], reversed(case["signers"]), **terms)
    assert (unsigned.message.hex(), unsigned.id) == (case["message"], case["id"])
    decoded = bizra.UnsignedTransaction.decode(bytes.fromhex(case["message"]))
    assert (decoded.body, [key.hex() for key in decoded.signers]) == (body, case["signers"])

    remote, *local = (Signer.from_secret_key(bytes.fromhex(key)) for key in case["secretKeys"])
    signed = unsigned.sign(*local, signatures=[remote.sign(decoded.message)])
    assert (signed.encoded.hex(), signed.id, signed.kind.name) == (case["transaction"], case["id"], case["kind"])
    if case["kind"] == "Transfer":
        [pay] = body.actions
        assert signed.body == Transfer(pay.recipient, pay.amount, body.memo)
        assert signed.body.sign(remote, **terms) == signed
    with pytest.raises(bizra.SignerError, match=f"{remote.address} has not signed"):
        unsigned.sign(*local, signatures=[remote.sign(signed.encoded)])


@cases("tags")
def test_tag(case):
    link = bizra.TagLink.of(case["account"], case["paymentId"], bytes.fromhex(case["previous"]))
    assert (link.tag.hex(), link.head.hex()) == (case["tag"], case["head"])

    untagged = Transaction.decode(bytes.fromhex(case["untagged"]))
    terms = {name: getattr(untagged, name) for name in ("chain_id", "genesis_hash", "nonce", "fee", "expiry_height")}
    unsigned = bizra.UnsignedTransaction.decode(untagged.message)
    tagged = unsigned.body.prepare(untagged.sender, untagged.signers, tag=link, **terms)
    assert tagged.message.hex() == case["message"]

    decoded = Transaction.decode(bytes.fromhex(case["transaction"]))
    assert (decoded.id, decoded.body, decoded.tag, untagged.tag) == (case["id"], untagged.body, link, None)


@cases("fees")
def test_default_fee(case):
    chain = bizra.Chain("a", "", 0, 0, int(case["minimumFee"]), case["protocolVersion"], int(case["entryPrice"]))
    fee = _signing_rules.default_fee(chain, map(to_action, case["actions"]))
    assert (fee, _signing_rules.reserved_fee(chain, fee)) == (int(case["fee"]), int(case["reserved"]))


@cases("transactions", "valid")
def test_valid_transaction(case):
    t = Transaction.decode(bytes.fromhex(case["transaction"]))
    found = [t.id, t.kind.name, t.chain_id, t.sender.hex(), str(t.nonce), str(t.fee), str(t.expiry_height)]
    assert found == [case[name] for name in ("id", "kind", "chainId", "sender", "nonce", "fee", "expiryHeight")]


@cases("transactions", "invalid")
def test_invalid_transaction(case):
    with pytest.raises(bizra.DecodeError, match=f"^{case['reason']}:"):
        Transaction.decode(bytes.fromhex(case["transaction"]))


@cases("receipts", "lists")
def test_advanced_list(case):
    advanced = ValidatorList.from_json(json.dumps(case["validators"])).advance(case["links"])
    assert json.loads(advanced.to_json()) == case["advanced"]


@cases("receipts", "valid")
def test_valid_receipt(case):
    proven = verify(case)
    expected = (case["id"], int(case["height"]), int(case["index"]), case["failure"])
    assert (proven.transaction.id, proven.height, proven.index, proven.failure) == expected


@cases("receipts", "invalid")
def test_invalid_receipt(case):
    with pytest.raises(bizra.InvalidReceipt, match=f"^{case['reason']}:"):
        verify(case)


def test_failure_names():
    assert list(_proof.FAILURES) == VECTORS["failures"]
