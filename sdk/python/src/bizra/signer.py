"""Signers: a public key, and a function that signs with the secret key wherever that key is stored."""

import codecs
import os
import re
from collections.abc import Callable

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from . import _ed25519
from .address import Address
from .errors import SignerError

_KEY_FILE_MAX_BYTES = 1024


class Signer:
    """Signs with one key. `sign` maps a message to its plain (not prehashed) 64-byte Ed25519 signature.

    A wallet makes up to `concurrency` calls of `sign` at once. Raise it for a thread-safe function that uses a network.
    """

    _is_local = False

    def __init__(
        self, public_key: bytes | str | Address, sign: Callable[[bytes], bytes], *, concurrency: int = 1
    ) -> None:
        if not isinstance(concurrency, int) or concurrency < 1:
            raise ValueError("concurrency must be an int of at least 1")
        self.concurrency = concurrency
        self.address = Address(public_key) if isinstance(public_key, bytes) else Address.parse(public_key)
        self._sign = sign

    @classmethod
    def from_secret_key(cls, secret_key: bytes) -> Signer:
        """Uses a 32-byte secret key. `secrets.token_bytes(32)` creates one."""
        if not isinstance(secret_key, bytes) or len(secret_key) != 32:
            raise SignerError("a secret key must be 32 bytes")
        key = Ed25519PrivateKey.from_private_bytes(secret_key)
        signer = cls(key.public_key().public_bytes(Encoding.Raw, PublicFormat.Raw), key.sign)
        signer._is_local = True
        return signer

    @classmethod
    def from_key_file(cls, path: str | os.PathLike[str]) -> Signer:
        """Reads a file of 64 hex digits, as `bizra-node keygen` writes it, in UTF-8 or UTF-16."""
        try:
            with open(path, "rb") as file:
                content = file.read(_KEY_FILE_MAX_BYTES)
        except OSError as error:
            raise SignerError(f"cannot read the key file: {error}") from error

        digits = content.decode(_text_encoding(content), errors="replace").strip()
        if not re.fullmatch("[0-9a-fA-F]{64}", digits):
            raise SignerError(f"the key file {path} must contain 64 hex digits, as `bizra-node keygen` writes them")
        return cls.from_secret_key(bytes.fromhex(digits))

    def sign(self, message: bytes) -> bytes:
        """Returns a signature. One from an external function is verified against the public key."""
        try:
            signature = self._sign(message)
        except Exception as error:
            raise SignerError(f"the signer failed: {error!r}") from error
        if self._is_local:
            return signature

        if not isinstance(signature, bytes | bytearray | memoryview):
            raise SignerError(f"the signer must return bytes, not {type(signature).__name__}")
        signature = bytes(signature)
        if not _ed25519.verify(self.address.public_key, message, signature):
            raise SignerError(
                f"the signer returned {len(signature)} bytes that are not a signature by {self.address}; "
                "check that it uses this key and plain Ed25519, without prehashing"
            )
        return signature


def _text_encoding(content: bytes) -> str:
    if content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        return "utf-16"
    # Without a byte order mark, the zero byte of the first character shows the byte order.
    return {0: "utf-16-be", 1: "utf-16-le"}.get(content.find(0), "utf-8-sig")
