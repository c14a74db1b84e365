"""Beancount, which shares no code with the ledger, checks the journal of examples/accounting."""

import os
import runpy
import subprocess
import sys
from decimal import Decimal

import pytest
from bizra import COIN, SUPPLY_MAX, Burn, Clawback, Mint, Pay, SetAsset, SetHolder, SetKeys, Signer
from issuing import ALL_POWERS, addresses, create, new_signers, send
from test_slow import ROOT, run

pytestmark = pytest.mark.slow
EXPORT = ROOT / "examples/accounting/export.py"
TEXT_MEMOS = ['"\n1970-01-01 open Assets:Injected\n; \\', "Größe 🎉\r\n\t\\n", "\n" * 512, "1e3"]
BINARY_MEMOS = [b"\xff\xfe", b'\0"', b"\x1b[2J"]


@pytest.fixture(scope="module")
def history(devnet, client, funded_keys, tmp_path_factory):
    """Uses every action. Returns the first height, and an asset with the highest supply and 18 decimals."""
    key = next(funded_keys)
    signers = [Signer.from_secret_key(key), *new_signers(1)]
    me, holder = (signer.address for signer in signers)
    created = send(client, signers, create(me, powers=ALL_POWERS), create(me, decimals=0), create(me, "007", 18))
    euro, namesake, large = client.created_assets(created)
    (key_file := tmp_path_factory.mktemp("issuer") / "key").write_text(key.hex())
    grpc = f"http://127.0.0.1:{int(devnet.url.rpartition(':')[2]) - 1}"
    run(
        os.environ["BIZRA_NODE_BINARY"],
        "stake",
        "reserve",
        "--key",
        key_file,
        "--node",
        grpc,
        "50",
        "--fee=1",
        "--wait",
    )
    send(client, signers, SetHolder(me, euro, me, allowed=True), SetHolder(me, euro, holder, allowed=True))
    send(client, signers, Mint(me, euro, holder, 500), Mint(me, namesake, me, 9), Mint(me, large, me, SUPPLY_MAX))
    for memo in TEXT_MEMOS + BINARY_MEMOS:
        send(client, signers, Pay(me, large, holder, 1), memo=memo)
    send(client, signers, Pay(me, COIN, holder, 9), Pay(holder, euro, me, 30), Pay(holder, COIN, me, 2))
    send(client, signers, SetHolder(me, euro, holder, frozen=True), Clawback(me, euro, holder, me, 1))
    send(client, signers, Pay(me, namesake, holder, 1), Pay(holder, euro, me, 1), failure="HolderFrozen")
    send(client, signers, Mint(me, large, me, 1), failure="CapExceeded")
    send(client, signers, Burn(me, euro, 1), SetAsset(me, euro, paused=True), SetKeys(me, 2, addresses(signers)))
    return created.height, large


def test_the_exported_journal_passes(devnet, history, tmp_path):
    from beancount import loader
    from beancount.core.data import Balance

    text = run(sys.executable, EXPORT, devnet.directory / "genesis.json", devnet.url, encoding="utf-8")
    (path := tmp_path / "chain.beancount").write_bytes(text.encode())
    run(sys.executable, "-m", "beancount.scripts.check", path)
    entries, _, _ = loader.load_string(text)
    assert {entry.meta.get("memo") for entry in entries} >= set(TEXT_MEMOS)
    assert {entry.meta.get("memo-hex") for entry in entries} >= {memo.hex() for memo in BINARY_MEMOS}
    asserted = {
        e.amount.number for e in entries if isinstance(e, Balance) and e.amount.currency == f"A{history[1]}-007"
    }
    assert asserted == set(map(Decimal, ["-9.223372036854775807", "9.223372036854775800", "7e-18"]))


def test_a_journal_without_one_event_fails(devnet, client, signer, history):
    from beancount import loader

    exporter, genesis = runpy.run_path(EXPORT)["Exporter"], (devnet.directory / "genesis.json").read_bytes()
    height = client.chain().finalized_height
    # An export must ignore what happens after its height.
    send(client, [signer], create(signer.address))
    events = list(client.events(start="1:0", follow=False))

    def errors_without(dropped):
        lines = exporter(client, height).lines(genesis, (event for event in events if event is not dropped))
        return {type(error).__name__ for error in loader.load_string("\n".join(lines) + "\n")[1]}

    assert errors_without(None) == set()
    first = {event.type: event for event in reversed(events) if event.position.height >= history[0]}
    assert first["AssetTransferred"].effect.amount == 1  # 10^-18, next to a balance of 19 digits
    for name in [
        "Transferred",
        "AssetTransferred",
        "AssetMinted",
        "AssetBurned",
        "AssetClawedBack",
        "StakeReserved",
        "TransactionApplied",
        "TransactionFailed",
    ]:
        assert errors_without(first[name]) == {"BalanceError"}, name


def test_the_export_refuses_another_genesis(devnet):
    result = subprocess.run([sys.executable, EXPORT, __file__, devnet.url], check=False, capture_output=True, text=True)
    assert (result.returncode, result.stdout, "not this chain's genesis" in result.stderr) == (1, "", True)
