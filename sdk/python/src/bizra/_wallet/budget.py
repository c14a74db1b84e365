"""Decides which requests of a group are refused without a signature."""

from functools import cache

from .._signing_rules import reserved_fee
from ..actions import COIN
from ..responses import Account, Chain
from ..transaction import Atomic
from .context import Context
from .keyring import Signers
from .node import authorizes
from .record import Outcome, single_payment
from .store import Position

# This is never an outcome. The wallet may have been opened for the wrong account, and the right one may have paid.
CANNOT_SEND = "CannotSend"


class Budget:
    """The sender's balance and next nonce, after the stored payments and those that were reserved."""

    def __init__(self, context: Context, chain: Chain, account: Account, position: Position) -> None:
        self.chain = chain
        self.is_idle = not position.has_open
        self._context = context
        self._account = account
        self._next_nonce = max(position.next_nonce, account.next_nonce)
        self._balance = max(0, account.balance - position.cost)

        self._keys = cache(context.node.keys)
        self._holding = cache(context.node.holding)
        self._has_validator_or_stake = cache(context.node.has_validator_or_stake)

    def reserve(self, cost: int) -> int:
        """Returns the payment's nonce."""
        nonce = self._next_nonce
        self._next_nonce += 1
        self._balance -= cost
        self.is_idle = False
        return nonce

    def refusal(self, request: Atomic, signers: Signers, fee: int, cost: int) -> Outcome | None:
        sender = self._context.keyring.sender
        if unknown := self.unknown_sender():
            return unknown
        if (reserved := reserved_fee(self.chain, fee)) > self._balance:
            return self._cannot_send(f"has {self._balance} base units of the coin available, but the fee is {reserved}")
        if cost > self._balance:
            detail = f"{sender} has {self._balance} base units of the coin after its open payments, and needs {cost}"
            return _refuse("InsufficientBalance", detail)
        if fee < self.chain.minimum_fee:
            return _refuse("FeeTooLow", f"the fee is {fee}, and the chain's minimum is {self.chain.minimum_fee}")

        # An open payment could change the keys and the holdings.
        return self._check_payment(request, signers) if self.is_idle else None

    def unknown_sender(self) -> Outcome | None:
        keyring = self._context.keyring
        is_unused = self._account.balance == 0 and self._account.nonce == 0
        has_initial_key = [signer.address for signer in keyring.sender_signers] == [keyring.sender]
        is_unknown = is_unused and has_initial_key and not self._has_validator_or_stake(self._context.sender)
        return self._cannot_send("has never held the coin") if is_unknown else None

    def _cannot_send(self, finding: str) -> Outcome:
        remedy = "fund it, use a sponsor, or name the account if its key was rotated"
        return Outcome(CANNOT_SEND, f"the sender {self._context.keyring.sender} {finding}; {remedy}")

    def _check_payment(self, request: Atomic, signers: Signers) -> Outcome | None:
        payer = self._context.keyring.account
        keys = [signer.address for signer in signers]
        pay = single_payment(request, payer)
        if pay is None or (pay.asset == COIN and keys == [payer]):
            return None

        if not authorizes(self._keys(self._context.account), keys):
            return _refuse("Unauthorized", f"the wallet has too few of the current keys of {payer}")
        if pay.asset == COIN:
            return None

        if (holding := self._holding(pay.asset, self._context.account)) is None:
            return _refuse("UnknownAsset", f"no asset has the number {pay.asset}")
        if holding.balance < pay.amount:
            detail = f"{payer} has {holding.balance} base units of asset {pay.asset}, and needs {pay.amount}"
            return _refuse("InsufficientBalance", detail)
        return None


def _refuse(reason: str, detail: str) -> Outcome:
    return Outcome(reason, f"nothing was signed: {detail}")
