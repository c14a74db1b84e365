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
            *([as_bytes(sibling, 32) for sibling in as_list(fields[path])] for path in paths),
        )

    def receipts_root(self) -> bytes:
        """Returns the root that the paths lead to, or raises `ValueError` if the proof is inconsistent."""
        if self.outcome > len(FAILURES):
            raise ValueError(f"outcome {self.outcome} is unknown")
        blocks_to_checkpoint = -self.height % _CHECKPOINT_BLOCKS
        if self.height == 0 or self.checkpoint != self.height + blocks_to_checkpoint:
            raise ValueError(f"checkpoint {self.checkpoint} does not cover height {self.height}")

        outcome = self.transaction_id + u64(self.height) + self.index.to_bytes(4, "big") + bytes([self.outcome])
        transactions_root = _climb(self.transaction_id, self.index, self.transactions, self.transaction_path)
        outcomes_root = _climb(outcome, self.index, self.transactions, self.receipt_path)

        block = u64(self.height) + transactions_root + outcomes_root
        return _climb(block, (self.height - 1) % _CHECKPOINT_BLOCKS, _CHECKPOINT_BLOCKS, self.block_path)


def _climb(leaf: bytes, index: int, size: int, path: list[bytes]) -> bytes:
    """Returns the root of an RFC 6962 tree with `size` leaves."""
    if index >= size:
        raise ValueError(f"a tree of {size} leaves has no index {index}")

    node = sha256(b"\0", leaf)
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
