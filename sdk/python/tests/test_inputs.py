"""Addresses, amounts, keys, signers and journal files are checked before they are used."""

import random
import string

import bizra
import pytest
from bizra import Address, FileJournal, JournalEntry, Signer, Transfer, _ed25519

SECRET = bytes([1] * 32)
SIGNER = Signer.from_secret_key(SECRET)


@pytest.mark.parametrize("text", [str(SIGNER.address), str(SIGNER.address).upper()])
def test_every_single_character_change_of_an_address_is_rejected(text):
    assert Address.parse(text) == SIGNER.address
    for i in range(len(text)):
        changes = {text[:i] + new + text[i + 1 :] for new in ["", "\u212a", *string.printable]}
        changes |= {text[:i] + new + text[i:] for new in string.ascii_letters + string.digits}
        for changed in changes - {text}:
            with pytest.raises(bizra.AddressError):
                Address.parse(changed)


def test_the_recipient_check_agrees_with_curve_arithmetic():
    order_8 = int.from_bytes(
        bytes.fromhex("26e8958fc2b227b045c3f489f2ef98f0d5dfac05d3c63339b13802886d53fc05"), "little"
    )
    edges = [*range(20), *range(2**255 - 40, 2**255), order_8, 2**255 - 19 - order_8]
    for number in [*edges, *(y + 2**255 for y in edges), *(random.Random(i).getrandbits(256) for i in range(300))]:
        key = number.to_bytes(32, "little")
        assert _ed25519.is_safe_key(key) == (_ed25519._decode(key) is not None and not _ed25519.is_small_order(key))


@pytest.mark.parametrize("amount", [1.0, True, "1", -1, 2**64])
def test_an_amount_is_an_integer_in_range(amount):
    with pytest.raises((TypeError, ValueError), match="amount"):
        Transfer(SIGNER.address, amount)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16-le", "utf-16-be"])
@pytest.mark.parametrize("mark", ["", "\ufeff"])
def test_a_key_file_may_come_from_any_editor(tmp_path, encoding, mark):
    (tmp_path / "key").write_bytes(f"{mark}{SECRET.hex()}\r\n".encode(encoding))
    assert Signer.from_key_file(tmp_path / "key").address == SIGNER.address


@pytest.mark.parametrize("sign", [Signer.from_secret_key(bytes(32)).sign, lambda _: b"", lambda _: None, int])
def test_the_result_of_an_external_signer_is_verified(sign):
    with pytest.raises(bizra.SignerError):
        Signer(SIGNER.address, sign).sign(b"message")


def test_a_journal_drops_only_a_torn_last_line(journal):
    line, entry = b'{"id": "a", "transaction": "01"}\n', JournalEntry("a", b"\1")
    for length in range(len(line) + 1):
        journal.write_bytes(line + line[:length])
        complete = 2 if length >= len(line) - 1 else 1
        file = FileJournal(journal)
        assert file.load() == [entry] * complete
        file.append(entry)
        file.close()
        assert journal.read_bytes() == line * (complete + 1)


@pytest.mark.parametrize("content", [b'{"id"\n', b"[]\n", b"ab" * 32, b'{"id": "a", "transaction": "01"}\n'])
def test_a_damaged_journal_is_rejected_and_left_unchanged(journal, content):
    journal.write_bytes(content)
    with pytest.raises(bizra.JournalError):
        bizra.Wallet(None, SIGNER, journal=journal)
    assert journal.read_bytes() == content


def test_two_wallets_cannot_share_a_journal_file(journal):
    with bizra.Wallet(None, SIGNER, journal=journal), pytest.raises(bizra.JournalError, match="another wallet"):
        FileJournal(journal)
