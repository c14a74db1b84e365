"""Exactly-once payments, events and offline receipts for the BIZRA ledger. See docs/sdk-python.md."""

from .address import Address
from .client import Client
from .errors import (
    AddressError,
    BizraError,
    DecodeError,
    InvalidReceipt,
    JournalError,
    NotApplied,
    OutcomeUnknown,
    PaymentConflict,
    RequestError,
    SignerError,
)
from .events import Event, Position
from .journal import FileJournal, Journal, JournalEntry
from .receipt import VerifiedReceipt, verify_receipt
from .responses import Account, Chain, Receipt
from .signer import Signer
from .transaction import Kind, Transaction, Transfer
from .validators import ValidatorList
from .wallet import Wallet

__all__ = [
    "Account",
    "Address",
    "AddressError",
    "BizraError",
    "Chain",
    "Client",
    "DecodeError",
    "Event",
    "FileJournal",
    "InvalidReceipt",
    "Journal",
    "JournalEntry",
    "JournalError",
    "Kind",
    "NotApplied",
    "OutcomeUnknown",
    "PaymentConflict",
    "Position",
    "Receipt",
    "RequestError",
    "Signer",
    "SignerError",
    "Transaction",
    "Transfer",
    "ValidatorList",
    "VerifiedReceipt",
    "Wallet",
    "verify_receipt",
]
