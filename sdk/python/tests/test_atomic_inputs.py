"""Amounts stay exact, and invalid actions and messages raise an error that names the cause."""

import bizra
import pytest
from bizra import Atomic, Pay, SetHolder, SetKeys, UnsignedTransaction, format_amount, parse_amount
from issuing import addresses, create, new_signers

ME, *OTHERS = addresses(new_signers(5))


def prepare(actions):
    return Atomic(actions).prepare(ME, [ME], chain_id="a", genesis_hash="00" * 32, nonce=0, fee=0, expiry_height=1)


@pytest.mark.parametrize(
    "text, decimals, amount", [("0", 0, 0), ("0.07", 2, 7), ("18.446744073709551615", 18, 2**64 - 1)]
)
def test_amounts_convert_exactly(text, decimals, amount):
    assert (parse_amount(text, decimals), format_amount(amount, decimals)) == (amount, text)


def test_zeros_and_surrounding_space_do_not_change_an_amount():
    assert {parse_amount(text, 2) for text in ["12", "012.0", " 12.000\r\n"]} == {1200}


@pytest.mark.parametrize("text", ["", ".", "1.", "-1", "1e3", "1,5", "1_0", "١", "0.001", "184467440737095516.16", 1.5])
def test_an_amount_is_never_rounded_or_guessed(text):
    with pytest.raises((TypeError, ValueError), match="amount"):
        parse_amount(text, 2)


@pytest.mark.parametrize(
    "actions, cause",
    [
        ([], "1 to 16 actions"),
        ([Pay(ME, 1, ME, 1)] * 257, "1 to 16 actions"),
        ([Pay(party, 1, ME, 1) for party in OTHERS], "3 parties"),
        ([Pay(ME, 2**32, ME, 1)], "asset must be"),
        ([Pay(ME, 1, ME, 1.0)], "amount must be"),
        ([SetHolder(ME, 1, ME, frozen="false")], "frozen must be"),
        ([create(ME, "ABCDEFGHIJKLM")], "asset code"),
        ([create(ME), create(ME, cap=2**63)], "action 1: the cap"),
        ([create(ME)] * 16, "TooLarge"),
        ([SetKeys(ME, 2, [ME, ME])], "distinct"),
        ([{"kind": "Pay"}], "expected an action"),
    ],
)
def test_an_invalid_action_is_explained(actions, cause):
    with pytest.raises((TypeError, ValueError), match=cause):
        prepare(actions)


def test_only_a_complete_message_decodes():
    message = prepare([create(ME), SetKeys(ME, 1, OTHERS)]).message
    for damaged in [message + b"\0", message[21:], *(message[:size] for size in range(len(message)))]:
        with pytest.raises(bizra.DecodeError):
            UnsignedTransaction.decode(damaged)
