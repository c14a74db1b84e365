"""Converts between journal entries and records, and checks a journal against its chain."""

from collections.abc import Iterable

from ..errors import JournalError, RequestError, StoreError
from ..journal import JournalEntry
from ..responses import Chain
from ..transaction import Transaction
from .decision import Response
from .keyring import Keyring
from .node import Node, response_of
from .record import Outcome, Record, Version, request_of

_NO_SIGNATURE = bytes(64)
_SHARED = "wallets may have shared the journal; check on the chain what was paid, and remove the other entries"


def entry_for(old: Record | None, new: Record) -> JournalEntry | None:
    """Returns the entry that records a change. An applied payment needs none, because the chain has its receipt."""
    had_outcome = old is not None and old.outcome is not None
    if new.outcome and new.outcome.reason is not None and not had_outcome:
        return JournalEntry(new.id, _refusal_marker(new), new.outcome.reason)

    if old is not None and old.versions == new.versions:
        return None
    newest = new.versions[-1]
    return JournalEntry(new.id, newest.encoded, newest.cancels)


def _refusal_marker(record: Record) -> bytes:
    """Returns the first version without its last signature. An entry with it records that nothing was applied."""
    if not record.versions:
        return b""
    return record.versions[0].encoded[: -len(_NO_SIGNATURE)] + _NO_SIGNATURE


class History:
    """The payments of a journal. Those without an outcome are parked, until `unfinished` finds their nonce unused."""

    def __init__(self, entries: Iterable[JournalEntry], keyring: Keyring) -> None:
        self.records: dict[str, Record] = {}
        self._keyring = keyring
        self._replaced: dict[str, list[Version]] = {}
        # One payment's ID for each chain ID and genesis hash.
        self._chains: dict[tuple[str, str | None], str] = {}

        for entry in entries:
            is_outcome = not entry.transaction or entry.transaction.endswith(_NO_SIGNATURE)
            read = self._read_outcome if is_outcome else self._read_version
            try:
                self.records[entry.id] = read(entry, self.records.get(entry.id))
            except (ValueError, StoreError) as error:
                raise JournalError(f"cannot load payment {entry.id!r} from the journal: {error}") from error

    def check_chain(self, chain: Chain) -> None:
        for (chain_id, genesis_hash), id in self._chains.items():
            if chain_id != chain.chain_id:
                raise JournalError(f"payment {id!r} in the journal is not for chain {chain.chain_id}")
            if genesis_hash not in (None, chain.genesis_hash):
                raise JournalError(f"payment {id!r} in the journal is for a chain with another genesis")

    def unfinished(self, node: Node) -> list[Record]:
        """Returns the payments that must be delivered, as open records."""
        parked = [record for record in self.records.values() if record.outcome is None]
        nonces = {sender: node.account(sender).nonce for sender in {record.sender for record in parked}}
        records = [record._replace(is_open=True) for record in parked if record.signed_nonce >= nonces[record.sender]]

        for record in records:
            for version in self._replaced.get(record.id, ()):
                # Submitting a version with an unused nonce would pay it.
                if version.decode().nonce >= nonces[record.sender] or not _is_superseded(version, node):
                    raise JournalError(f"payment {record.id!r} is signed with two nonces; {_SHARED}")
        return records

    def _read_outcome(self, entry: JournalEntry, record: Record | None) -> Record:
        if entry.cancels is None:
            raise ValueError("it is not correctly signed")
        if record is None:
            versions = (Version(entry.transaction),) if entry.transaction else ()
            sender = self._decode_request(entry).sender if versions else self._keyring.sender
            record = Record(entry.id, self._keyring.account.hex(), sender.hex(), versions=versions)

        if record.outcome or entry.transaction != _refusal_marker(record):
            return record
        detail = "nothing was signed" if record.nonce is None else "the payment failed or was canceled"
        return record.with_outcome(Outcome(entry.cancels, f"{detail}, as the journal records"))

    def _read_version(self, entry: JournalEntry, record: Record | None) -> Record:
        version = Version(entry.transaction, entry.cancels)
        transaction = self._decode_request(entry) if entry.cancels is None else version.decode()
        sender = transaction.sender.hex()
        nonce = transaction.nonce
        if not transaction.has_valid_signature():
            raise ValueError("it is not correctly signed")

        follows_same_nonce = record is not None and record.sender == sender and record.nonce == nonce
        if entry.cancels is not None and not follows_same_nonce:
            raise ValueError("its cancellation follows no payment with the same nonce")
        if record is None:
            return Record(entry.id, self._keyring.account.hex(), sender, nonce, versions=(version,), fixed_fee=None)

        if record.outcome and record.nonce != nonce:
            raise ValueError(f"it is signed after its outcome; {_SHARED}")
        if entry.cancels is None and (record.sender, record.request()) != (sender, request_of(transaction)):
            raise ValueError("its versions differ in sender, recipient, asset, amount or memo")

        if record.nonce == nonce:
            return record.with_version(version, 0)
        self._replaced.setdefault(entry.id, []).extend(record.versions)
        return record._replace(nonce=nonce, versions=(version,))

    def _decode_request(self, entry: JournalEntry) -> Transaction:
        transaction = Transaction.decode(entry.transaction)
        parties = [transaction.sender, *(action.party for action in request_of(transaction).actions)]
        if self._keyring.account not in parties:
            raise ValueError(f"it is from another sender, {transaction.sender}")

        self._chains.setdefault((transaction.chain_id, transaction.genesis_hash), entry.id)
        return transaction


def _is_superseded(version: Version, node: Node) -> bool:
    [result] = node.submit_all([version.encoded])
    if response_of(result) is Response.Pending:
        raise RequestError("Unavailable", "the node cannot check the journal's transactions yet", transient=True)
    return response_of(result) is Response.NonceUsed
