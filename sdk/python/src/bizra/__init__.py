"""Exactly-once payments, events and offline receipts for the BIZRA ledger. See docs/sdk-python.md."""

from .actions import (
    COIN,
    SUPPLY_MAX,
    Action,
    AssetDefinition,
    Burn,
    Clawback,
    CreateAsset,
    Mint,
    Pay,
    Powers,
    Roles,
    SetAsset,
    SetHolder,
    SetKeys,
)
from .address import Address
from .amounts import format_amount, parse_amount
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
from .responses import Account, AccountKeys, Asset, Chain, Holding, Receipt
from .signer import Signer
from .transaction import Atomic, Kind, Transaction, Transfer, UnsignedTransaction
from .validators import ValidatorList
from .wallet import Wallet

__all__ = [
    "COIN",
    "SUPPLY_MAX",
    "Account",
    "AccountKeys",
    "Action",
    "Address",
    "AddressError",
    "Asset",
    "AssetDefinition",
    "Atomic",
    "BizraError",
    "Burn",
    "Chain",
    "Clawback",
    "Client",
    "CreateAsset",
    "DecodeError",
    "Event",
    "FileJournal",
    "Holding",
    "InvalidReceipt",
    "Journal",
    "JournalEntry",
    "JournalError",
    "Kind",
    "Mint",
    "NotApplied",
    "OutcomeUnknown",
    "Pay",
    "PaymentConflict",
    "Position",
    "Powers",
    "Receipt",
    "RequestError",
    "Roles",
    "SetAsset",
    "SetHolder",
    "SetKeys",
    "Signer",
    "SignerError",
    "Transaction",
    "Transfer",
    "UnsignedTransaction",
    "ValidatorList",
    "VerifiedReceipt",
    "Wallet",
    "format_amount",
    "parse_amount",
    "verify_receipt",
]
