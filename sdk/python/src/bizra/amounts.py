"""Exact conversion between decimal text and base units."""

import re

from ._encoding import check_unsigned

DECIMALS_MAX = 18


def parse_amount(text: str, decimals: int) -> int:
    """Returns the base units of text such as "12.50". It raises `ValueError` instead of rounding."""
    _check_decimals(decimals)
    if not isinstance(text, str):
        raise TypeError(f"an amount must be text such as '12.50', not {type(text).__name__}")
    if not (match := re.fullmatch(r"([0-9]+)(?:\.([0-9]+))?", text.strip())):
        raise ValueError(f"an amount must be digits with an optional decimal point, such as 12.50, not {text!r:.80}")

    fraction = (match[2] or "").rstrip("0")
    if len(fraction) > decimals:
        raise ValueError(f"the amount {text!r:.80} has more than the asset's {decimals} decimal places")

    digits = (match[1] + fraction.ljust(decimals, "0")).lstrip("0") or "0"
    if len(digits) > 20 or int(digits) >= 2**64:
        raise ValueError(f"an amount can be at most {format_amount(2**64 - 1, decimals)}")
    return int(digits)


def format_amount(amount: int, decimals: int) -> str:
    """Returns base units as text with exactly `decimals` decimal places."""
    _check_decimals(decimals)
    whole, fraction = divmod(check_unsigned("amount", amount), 10**decimals)
    return f"{whole}.{fraction:0{decimals}}" if decimals else str(whole)


def _check_decimals(decimals: int) -> None:
    if type(decimals) is not int or not 0 <= decimals <= DECIMALS_MAX:
        raise ValueError(f"decimals must be an int from 0 to {DECIMALS_MAX}")
