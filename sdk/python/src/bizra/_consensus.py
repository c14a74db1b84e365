"""Decodes the block headers, certificates and epoch links of docs/wire-format.md. Invalid input raises `ValueError`."""

from dataclasses import dataclass
from itertools import pairwise

from ._encoding import Reader, sha256, u64

COUNT_MAX = 128
_FINALIZE = 4
# A member begins with its key of 32 bytes and its power of 8 bytes.
_MEMBER_BYTES = 42


@dataclass(frozen=True)
class Block:
    epoch: int
    parent: bytes
    checkpoint: int
    receipts_root: bytes
    # Set only in the last block of an epoch.
    next_validators: bytes | None
    hash: bytes


@dataclass(frozen=True)
class Vote:
    epoch: int
    kind: int
    block_hash: bytes
    encoded: bytes

    def finalizes(self, block: Block) -> bool:
        return (self.kind, self.epoch, self.block_hash) == (_FINALIZE, block.epoch, block.hash)

    def message(self, domain: bytes) -> bytes:
        return b"bizra/v1/vote\0" + domain + self.encoded


@dataclass(frozen=True)
class Certificate:
    vote: Vote
    # Pairs of a validator's index and its signature.
    signatures: list[tuple[int, bytes]]

    def finalizes(self, blocks: list[Block]) -> bool:
        """Returns whether the blocks form a chain, and the vote finalizes the last."""
        is_chain = all(child.parent == parent.hash for parent, child in pairwise(blocks))
        return is_chain and self.vote.finalizes(blocks[-1])


@dataclass(frozen=True)
class Link:
    block: Block
    certificate: Certificate
    # Pairs of a key and its power.
    members: list[tuple[bytes, int]]
    members_hash: bytes


def decode_headers(encoded: bytes) -> tuple[list[Block], Certificate]:
    reader = _open(encoded)
    blocks = [_block(reader) for _ in range(_count(reader, minimum=1))]
    certificate = _certificate(reader)
    reader.finish()
    return blocks, certificate


def decode_link(encoded: bytes) -> Link:
    reader = _open(encoded)
    block = _block(reader)
    certificate = _certificate(reader)
    members = [reader.take(_MEMBER_BYTES) for _ in range(_count(reader, minimum=1))]
    reader.finish()
    if block.epoch + 1 == 2**64:
        raise ValueError("the link's epoch has no successor")

    members_hash = sha256(b"bizra/v1/validators\0", u64(block.epoch + 1), u64(len(members)), *members)
    powers = [(member[:32], int.from_bytes(member[32:40], "big")) for member in members]
    return Link(block, certificate, powers, members_hash)


def _open(encoded: bytes) -> Reader:
    reader = Reader(encoded)
    if (version := reader.integer(1)) != 1:
        raise ValueError(f"encoding version {version} is not supported")
    return reader


def _count(reader: Reader, minimum: int) -> int:
    if not minimum <= (count := reader.integer(2)) <= COUNT_MAX:
        raise ValueError(f"a count must be between {minimum} and {COUNT_MAX}, not {count}")
    return count


def _vote(reader: Reader) -> Vote:
    start = reader.offset
    epoch = reader.integer(8)
    reader.take(8)  # view
    kind = reader.integer(1)
    block_hash = reader.take(32)
    if not 1 <= kind <= _FINALIZE:
        raise ValueError(f"vote kind {kind} is unknown")
    return Vote(epoch, kind, block_hash, reader.since(start))


def _certificate(reader: Reader) -> Certificate:
    vote = _vote(reader)
    return Certificate(vote, [(reader.integer(2), reader.take(64)) for _ in range(_count(reader, minimum=0))])


def _block(reader: Reader) -> Block:
    start = reader.offset
    epoch = reader.integer(8)
    reader.take(8)  # height
    parent = reader.take(32)
    reader.take(8 + 2 + 4 + 8)  # view, proposer, version and time
    checkpoint = reader.integer(8)
    reader.take(32)  # state
    receipts_root = reader.take(32)

    if (boundary := reader.integer(1)) > 1:
        raise ValueError(f"the boundary flag must be 0 or 1, not {boundary}")
    next_validators = reader.take(32 + 32 + 4)[:32] if boundary else None

    hashed = [b"bizra/v1/block\0", reader.since(start)]
    batches = reader.integer(2)
    hashed += [u64(batches), reader.take(32 * batches)]

    reports = reader.integer(1)
    hashed.append(u64(reports))
    for _ in range(2 * reports):
        vote = _vote(reader)
        signer = reader.take(2)
        signature = reader.take(64)
        hashed += [signer, vote.encoded, signature]

    return Block(epoch, parent, checkpoint, receipts_root, next_validators, sha256(*hashed))
