"""The Merkle proof from a transaction's outcome to the receipts root of a checkpoint."""

from dataclasses import dataclass

from ._encoding import as_bytes, as_integer, as_list, as_object, sha256, u64

_CHECKPOINT_BLOCKS = 16

# The reasons of failed transactions, from code 1.
FAILURES = (
    "BadNonce",
    "Expired",
    "InsufficientBalance",
    "InsufficientStake",
    "StakeInUse",
    "TooManyReleases",
    "AlreadyRegistered",
    "NotRegistered",
    "NameTaken",
    "RegistryFull",
    "AlreadyActive",
    "NotActive",
    "Jailed",
    "KeyInUse",
    "StaleKeyProof",
    "InvalidKeyProof",
    "StillValidating",
    "InvalidEvidence",
    "EvidenceOutOfRange",
    "AlreadyPunished",
    "JailingStopped",
    "NotAValidator",
    "BlockBusy",
    "ExpiryTooFar",
    "EpochLengthFixed",
    "ProtocolVersionSignalled",
    "UnbondingTooShort",
    "FeeRequired",
    "AdmissionByStake",
    "AccountLimitReached",
    "PartyUnauthorized",
    "UnknownAsset",
    "RoleRequired",
    "PowerDisabled",
    "AssetPaused",
    "HolderFrozen",
    "HolderNotAllowed",
    "CapExceeded",
    "NewKeyUnsigned",
    "EntryChargeUnpaid",
    "TagStale",
    "TagRefused",
)


@dataclass(frozen=True)
class Proof:
    transaction_id: bytes
    height: int
    checkpoint: int
    index: int
    transactions: int
    outcome: int
    transaction_path: list[bytes]
    receipt_path: list[bytes]
    block_path: list[bytes]

    @classmethod
    def from_json(cls, value: object) -> Proof:
        paths = ("transactionPath", "receiptPath", "blockPath")
        fields = as_object(value, "transactionId", "height", "checkpoint", "index", "transactions", "outcome", *paths)
        return cls(
            as_bytes(fields["transactionId"], 32),
            as_integer(fields["height"]),
            as_integer(fields["checkpoint"]),
            as_integer(fields["index"], bits=32),
            as_integer(fields["transactions"], bits=32),
            as_integer(fields["outcome"], bits=32),
            *(as_path(fields[path]) for path in paths),
        )

    def receipts_root(self) -> bytes:
        """Returns the root that the paths lead to, or raises `ValueError` if the proof is inconsistent."""
        if self.height == 0 or self.checkpoint != checkpoint_of(self.height):
            raise ValueError(f"checkpoint {self.checkpoint} does not cover height {self.height}")

        receipt = receipt_leaf(self.transaction_id, self.height, self.index, self.outcome)
        transactions_root = climb(_leaf(self.transaction_id), self.index, self.transactions, self.transaction_path)
        outcomes_root = climb(receipt, self.index, self.transactions, self.receipt_path)

        block = block_leaf(self.height, transactions_root, outcomes_root)
        return climb_checkpoint(block, self.height, self.block_path)


def failure_of(outcome: int) -> str | None:
    return FAILURES[outcome - 1] if outcome else None


def checkpoint_of(height: int) -> int:
    return height + -height % _CHECKPOINT_BLOCKS


def receipt_leaf(transaction_id: bytes, height: int, index: int, outcome: int) -> bytes:
    if outcome > len(FAILURES):
        raise ValueError(f"outcome {outcome} is unknown")
    return _leaf(transaction_id, u64(height), index.to_bytes(4, "big"), bytes([outcome]))


def block_leaf(height: int, transactions_root: bytes, outcomes_root: bytes) -> bytes:
    return _leaf(u64(height), transactions_root, outcomes_root)


def climb_checkpoint(block: bytes, height: int, path: list[bytes]) -> bytes:
    """Returns the receipts root of the checkpoint that covers a block's leaf."""
    return climb(block, (height - 1) % _CHECKPOINT_BLOCKS, _CHECKPOINT_BLOCKS, path)


def as_path(value: object) -> list[bytes]:
    return [as_bytes(sibling, 32) for sibling in as_list(value)]


def _leaf(*parts: bytes) -> bytes:
    return sha256(b"\0", *parts)


def climb(node: bytes, index: int, size: int, path: list[bytes]) -> bytes:
    """Returns the root of an RFC 6962 tree with `size` leaves, from the hash of one."""
    if index >= size:
        raise ValueError(f"a tree of {size} leaves has no index {index}")

    siblings = path[::-1]
    while size > 1:
        # The last node of a level with an odd size has no sibling, and moves up unchanged.
        sibling_index = index ^ 1
        if sibling_index < size:
            if not siblings:
                raise ValueError("a Merkle path is too short")
            node = sha256(b"\1", siblings.pop(), node) if index % 2 else sha256(b"\1", node, siblings.pop())
        index = index // 2
        size = (size + 1) // 2

    if siblings:
        raise ValueError("a Merkle path is too long")
    return node
