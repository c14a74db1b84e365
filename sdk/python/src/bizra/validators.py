"""The validator list that a receipt verifier trusts, and how epoch links advance it."""

import json
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace

from . import _ed25519
from ._consensus import COUNT_MAX, Link, decode_link
from ._encoding import as_bytes, as_decimal, as_integer, as_list, as_object, as_text, parse_json, sha256
from .errors import DecodeError, InvalidReceipt


@dataclass(frozen=True)
class ValidatorList:
    """The validators of one epoch. `powers` maps each consensus key to its voting power, in index order."""

    chain_id: str
    genesis_hash: bytes
    domain: bytes
    epoch: int
    powers: Mapping[bytes, int]

    @classmethod
    def from_genesis(cls, genesis: bytes) -> ValidatorList:
        """Derives the list of epoch 0 from the exact bytes of the genesis file."""
        genesis_hash = sha256(genesis)
        try:
            fields = parse_json(genesis)
            _check_version(fields)
            return cls(as_text(fields["chainId"]), genesis_hash, genesis_hash, 0, _read_powers(fields["validators"]))
        except (ValueError, KeyError, TypeError) as error:
            raise DecodeError("Malformed", f"this is not a genesis file: {error!r}") from error

    @classmethod
    def from_json(cls, document: str | bytes) -> ValidatorList:
        """Reads the content of a validator list file."""
        try:
            names = ("version", "chainId", "genesisHash", "domain", "epoch", "validators")
            fields = as_object(parse_json(document), *names)
            _check_version(fields)
            members = [as_object(member, "publicKey", "power") for member in as_list(fields["validators"])]
            genesis_hash = as_bytes(fields["genesisHash"], 32)
            domain = as_bytes(fields["domain"], 32)
            epoch = as_integer(fields["epoch"])
            return cls(as_text(fields["chainId"]), genesis_hash, domain, epoch, _read_powers(members))
        except ValueError as error:
            raise DecodeError("Malformed", f"this is not a validator list: {error}") from error

    def to_json(self) -> str:
        """Returns the content of a validator list file, which `from_json` reads."""
        fields = {
            "version": 1,
            "chainId": self.chain_id,
            "genesisHash": self.genesis_hash.hex(),
            "domain": self.domain.hex(),
            "epoch": self.epoch,
            "validators": [{"publicKey": key.hex(), "power": str(power)} for key, power in self.powers.items()],
        }
        return json.dumps(fields, indent=2) + "\n"

    def is_quorum(self, keys: Iterable[bytes]) -> bool:
        """Returns whether the keys have more than two thirds of the power."""
        return 3 * sum(self.powers.get(key, 0) for key in set(keys)) > 2 * sum(self.powers.values())

    def has_signed(self, message: bytes, signatures: list[tuple[int, bytes]]) -> bool:
        """Returns whether the pairs of an index and a signature ascend, are all valid, and form a quorum."""
        keys = list(self.powers)
        indices = [index for index, _ in signatures]
        if indices != sorted(set(indices)) or any(index >= len(keys) for index in indices):
            return False

        is_quorum = self.is_quorum(keys[index] for index in indices)
        return is_quorum and all(_ed25519.verify(keys[index], message, signature) for index, signature in signatures)

    def advance(self, links: str | Iterable[str], epoch: int = 2**64 - 1) -> ValidatorList:
        """Follows a link archive, given as its text or its lines, up to `epoch` or the end of the archive.

        Links that change nothing may be missing. Save the result, so that later receipts need no links.
        """
        current = self
        for number, line in enumerate(links.split("\n") if isinstance(links, str) else links, start=1):
            if current.epoch >= epoch:
                break
            if not (digits := line.removeprefix("\ufeff").strip()):
                continue
            try:
                link = decode_link(as_bytes(digits.lower()))
                if link.block.epoch >= epoch:
                    break
                if link.block.epoch >= current.epoch:
                    current = current._follow(link)
            except ValueError as error:
                raise InvalidReceipt("InvalidLink", f"line {number} of the link archive: {error}") from error
        return current

    def _follow(self, link: Link) -> ValidatorList:
        vote = link.certificate.vote
        if link.block.next_validators != link.members_hash:
            raise ValueError("the block does not commit to these members")
        if not vote.finalizes(link.block):
            raise ValueError("the certificate does not finalize the block")
        if not self.has_signed(vote.message(self.domain), link.certificate.signatures):
            raise ValueError("no quorum has signed it; an earlier link may be missing, or the chain was restarted")
        return replace(self, epoch=link.block.epoch + 1, powers=_powers(link.members))


def _check_version(fields: Mapping[str, object]) -> None:
    if as_integer(fields["version"]) != 1:
        raise ValueError(f"version {fields['version']} is not supported")


def _read_powers(members: object) -> dict[bytes, int]:
    return _powers([(as_bytes(member["publicKey"], 32), as_decimal(member["power"])) for member in as_list(members)])


def _powers(members: list[tuple[bytes, int]]) -> dict[bytes, int]:
    powers = dict(members)
    if not 1 <= len(members) <= COUNT_MAX or len(powers) != len(members) or 0 in powers.values():
        raise ValueError(f"there must be 1 to {COUNT_MAX} validators, with distinct keys and positive powers")
    return powers
