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
    HistoryChanged,
    InvalidReceipt,
    JournalError,
    NotApplied,
    OutcomeUnknown,
    PaymentConflict,
    RequestError,
    SignerError,
    StoreError,
)
from .events import Event, Position
from .journal import FileJournal, Journal, JournalEntry
from .receipt import VerifiedReceipt, verify_receipt
from .reports import Change, Changes, Gap, ListedHolding, Movement, Statement, Unit
from .responses import Account, AccountKeys, Asset, Chain, Holding, Receipt
from .signer import Signer
from .status import Blocker, OpenPayment, PaymentStatus
from .tag import TagLink
from .transaction import Atomic, Kind, Transaction, Transfer, UnsignedTransaction
from .validators import ValidatorList
from .verifier import Verifier
from .wallet import Sponsor, Wallet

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
    "Blocker",
    "Burn",
    "Chain",
    "Change",
    "Changes",
    "Clawback",
    "Client",
    "CreateAsset",
    "DecodeError",
    "Event",
    "FileJournal",
    "Gap",
    "HistoryChanged",
    "Holding",
    "InvalidReceipt",
    "Journal",
    "JournalEntry",
    "JournalError",
    "Kind",
    "ListedHolding",
    "Mint",
    "Movement",
    "NotApplied",
    "OpenPayment",
    "OutcomeUnknown",
    "Pay",
    "PaymentConflict",
    "PaymentStatus",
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
    "Sponsor",
    "Statement",
    "StoreError",
    "TagLink",
    "Transaction",
    "Transfer",
    "Unit",
    "UnsignedTransaction",
    "ValidatorList",
    "VerifiedReceipt",
    "Verifier",
    "Wallet",
    "format_amount",
    "parse_amount",
    "verify_receipt",
]
