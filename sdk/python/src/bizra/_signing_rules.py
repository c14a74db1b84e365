"""How a signer chooses a transaction's format and its default fee, as docs/wire-format.md specifies."""

from collections.abc import Iterable

from .actions import COIN, Action, Clawback, CreateAsset, Mint, Pay, SetHolder, SetKeys
from .address import Address
from .responses import Chain

_FORMAT_2_VERSION = 5
_FEE_CAP_VERSION = 8
# The number of entries that an asset or a key list counts as.
_RECORD_UNITS = 8
_FEE_MAX = 2**64 - 1
_CHECKPOINT_INTERVAL = 16


def rules_hold_at(chain: Chain, height: int) -> bool:
    """Returns whether no vote can have changed the rules up to this height. Votes take effect only at checkpoints."""
    return height // _CHECKPOINT_INTERVAL <= chain.finalized_height // _CHECKPOINT_INTERVAL


def has_format_2(chain: Chain) -> bool:
    """Returns whether the chain accepts format 2. Signers then always use it, because it names the genesis."""
    return chain.protocol_version >= _FORMAT_2_VERSION


def default_fee(chain: Chain, actions: Iterable[Action]) -> int:
    """Returns the fee to sign if the caller names none. As a cap, it suffices in every state of the ledger."""
    if chain.protocol_version < _FEE_CAP_VERSION:
        return chain.minimum_fee

    emptied_accounts = 0
    new_entries = 0
    for action in actions:
        match action:
            case Pay() if action.amount > 0 and Address.parse(action.recipient) != Address.parse(action.party):
                emptied_accounts += action.asset == COIN
                new_entries += 1
            case Mint() | Clawback() | SetHolder():
                new_entries += 1
            case CreateAsset():
                new_entries += _RECORD_UNITS
            case SetKeys():
                # The account may be new too.
                new_entries += _RECORD_UNITS + 1

    return min(_FEE_MAX, max(chain.minimum_fee, emptied_accounts) + (chain.entry_price - 1) * new_entries)


def reserved_fee(chain: Chain, signed_fee: int) -> int:
    """Returns the part of a signed fee that the sender's balance must cover for the transaction to be included."""
    return signed_fee if chain.protocol_version < _FEE_CAP_VERSION else min(signed_fee, chain.minimum_fee)
