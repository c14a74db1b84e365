"""Verifies offline receipts, with the checks of docs/wire-format.md in their specified order."""

from collections.abc import Iterable
from dataclasses import dataclass

from . import _ed25519
from ._consensus import decode_headers
from ._encoding import as_bytes, as_integer, as_list, as_object, parse_json
from ._proof import Proof, failure_of
from .errors import InvalidReceipt
from .transaction import Transaction
from .validators import ValidatorList


@dataclass(frozen=True)
class VerifiedReceipt:
    """A finalized transaction. It was applied only if `failure` is None."""

    transaction: Transaction
    height: int
    index: int
    failure: str | None


def verify_receipt(receipt: str | bytes, validators: ValidatorList, links: str | Iterable[str] = ()) -> VerifiedReceipt:
    """Verifies the content of a receipt file without contacting a node, or raises `InvalidReceipt`.

    `links` is the text or the lines of a link archive. It is needed if the validators have changed since the list's
    epoch. A receipt can also prove that a transaction failed, so check `failure` in the result.
    """
    try:
        fields = as_object(parse_json(receipt), "version", "genesisHash", "transaction", "proof", "headers", "signers")
        if as_integer(fields["version"]) != 1:
            raise ValueError(f"version {fields['version']} is not supported")
        genesis_hash = as_bytes(fields["genesisHash"], 32)
        transaction = Transaction.decode(as_bytes(fields["transaction"]))
        proof = Proof.from_json(fields["proof"])
        blocks, certificate = decode_headers(as_bytes(fields["headers"]))
        signers = [as_bytes(signer, 32) for signer in as_list(fields["signers"])]
        if not len(signers) == len(set(signers)) == len(certificate.signatures):
            raise ValueError("there must be one distinct signer for each signature")
    except ValueError as error:
        raise InvalidReceipt("Malformed", str(error)) from error

    if (genesis_hash, transaction.chain_id) != (validators.genesis_hash, validators.chain_id):
        raise InvalidReceipt("WrongChain", "the receipt and the validator list are from different chains")
    if transaction.genesis_hash not in (None, genesis_hash.hex()):
        raise InvalidReceipt("WrongChain", "the transaction was signed for a chain with another genesis")

    try:
        if proof.transaction_id.hex() != transaction.id:
            raise ValueError("the proof is for another transaction")
        if (proof.checkpoint, proof.receipts_root()) != (blocks[0].checkpoint, blocks[0].receipts_root):
            raise ValueError("the first header does not commit to this outcome")
    except ValueError as error:
        raise InvalidReceipt("InvalidProof", str(error)) from error

    # In format 2, the proven ID does not cover the signatures.
    if transaction.genesis_hash is not None and not transaction.has_valid_signature():
        raise InvalidReceipt("InvalidSignature", "a signature of the transaction is invalid")

    if not certificate.finalizes(blocks):
        raise InvalidReceipt("InvalidHeaders", "the headers do not form a chain that the certificate finalizes")

    validators = validators.advance(links, certificate.vote.epoch)

    message = certificate.vote.message(validators.domain)
    for signer, (_, signature) in zip(signers, certificate.signatures, strict=True):
        if not _ed25519.verify(signer, message, signature):
            raise InvalidReceipt("InvalidSignature", f"the signature of {signer.hex()} is invalid")

    if not validators.is_quorum(signers):
        raise InvalidReceipt(
            "NoQuorum",
            f"the signers, from epoch {certificate.vote.epoch}, do not have more than two thirds of the power in the "
            f"list of epoch {validators.epoch}; if the validators have changed, use links or another list",
        )
    return VerifiedReceipt(transaction, proof.height, proof.index, failure_of(proof.outcome))
