"""Notarizes a document on a BIZRA chain, and verifies it later without a node.

usage: notary.py notarize DOCUMENT KEY_FILE URL
       notary.py verify DOCUMENT GENESIS_FILE [LINK_ARCHIVE]

The chain stores only a salted hash, so its readers cannot guess the document. Keep DOCUMENT.salt and
DOCUMENT.receipt.json with the document. A gateway token is read from BIZRA_TOKEN.
"""

import hashlib
import os
import secrets
import sys
from pathlib import Path

from bizra import BizraError, Client, Signer, Transfer, ValidatorList, Wallet, verify_receipt


def salted_hash(document: str) -> bytes:
    salt = Path(f"{document}.salt").read_bytes()
    # With a longer salt, a forger could move the start of the document into it.
    if len(salt) != 32:
        sys.exit(f"{document}.salt must have 32 bytes")
    return hashlib.sha256(salt + Path(document).read_bytes()).digest()


def notarize(document: str, key_file: str, url: str) -> None:
    salt, receipt_file = Path(f"{document}.salt"), Path(f"{document}.receipt.json")
    if receipt_file.exists():
        sys.exit(f"{receipt_file} already exists")
    if not salt.exists():
        salt.write_bytes(secrets.token_bytes(32))
    client = Client(url, token=os.environ.get("BIZRA_TOKEN"))
    with Wallet(client, Signer.from_key_file(key_file)) as wallet:
        receipt = wallet.pay(wallet.address, 0, memo=salted_hash(document))
    receipt_file.write_text(client.export_receipt(receipt.transaction_id))
    print(f"wrote {salt} and {receipt_file}")


def verify(document: str, genesis_file: str, link_archive: str | None = None) -> None:
    validators = ValidatorList.from_genesis(Path(genesis_file).read_bytes())
    links = Path(link_archive).read_text() if link_archive else ""
    proven = verify_receipt(Path(f"{document}.receipt.json").read_bytes(), validators, links)
    transfer = proven.transaction.body
    if proven.failure or not isinstance(transfer, Transfer) or transfer.memo != salted_hash(document):
        sys.exit("the receipt does not notarize this document")
    print(f"notarized by {proven.transaction.sender} at height {proven.height}")


if __name__ == "__main__":
    try:
        match sys.argv[1:]:
            case ["notarize", document, key_file, url]:
                notarize(document, key_file, url)
            case ["verify", document, genesis_file, *links] if len(links) <= 1:
                verify(document, genesis_file, *links)
            case _:
                sys.exit(__doc__)
    except (BizraError, OSError, ValueError) as error:
        sys.exit(str(error))
