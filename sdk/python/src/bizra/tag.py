"""Tags, with which a payment's ID travels on the chain, as docs/wire-format.md specifies them."""

from dataclasses import dataclass

from ._encoding import sha256
from .address import Address

TAG_BYTES = 16
HEAD_BYTES = 24


@dataclass(frozen=True)
class TagLink:
    """A transaction's request to append `tag` to the list of `account`, whose head must be `previous`."""

    account: Address
    previous: bytes
    tag: bytes

    def __post_init__(self) -> None:
        if (len(self.previous), len(self.tag)) != (HEAD_BYTES, TAG_BYTES):
            raise ValueError(f"a head must have {HEAD_BYTES} bytes, and a tag {TAG_BYTES}")

    @classmethod
    def of(cls, account: Address | str, id: str, previous: bytes = bytes(HEAD_BYTES)) -> TagLink:
        """Returns the link for an account's ID. The default head is that of the empty list."""
        account = Address.parse(account)
        return cls(account, previous, sha256(b"bizra/v1/tag\0", account.public_key, id.encode())[:TAG_BYTES])

    @property
    def head(self) -> bytes:
        """The head once the tag is appended."""
        return sha256(b"bizra/v1/tags\0", self.previous, self.tag)[:HEAD_BYTES]
