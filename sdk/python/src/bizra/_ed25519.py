"""Ed25519 verification by the rules of ZIP-215.

The curve arithmetic does not run in constant time. It must only ever see public values.
"""

import hashlib
from functools import lru_cache

from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey

# Projective coordinates (X, Y, Z) of the point (X/Z, Y/Z) on the curve -x² + y² = 1 + D·x²·y².
type _Point = tuple[int, int, int]

_P = 2**255 - 19
_D = -121665 * pow(121666, -1, _P) % _P
_ORDER = 2**252 + 27742317777372353535851937790883648493
_SQRT_MINUS_ONE = pow(2, (_P - 1) // 4, _P)
_BASE = b"\x58" + b"\x66" * 31


def verify(public_key: bytes, message: bytes, signature: bytes) -> bool:
    """Returns whether a node accepts the signature."""
    if len(public_key) != 32 or len(signature) != 64:
        return False
    try:
        # OpenSSL is much faster, and ZIP-215 accepts every signature that it accepts.
        Ed25519PublicKey.from_public_bytes(public_key).verify(signature, message)
    except InvalidSignature, ValueError:
        return verify_cofactored(public_key, message, signature)
    return True


def verify_cofactored(public_key: bytes, message: bytes, signature: bytes) -> bool:
    """Checks that 8·(R + k·A - S·B) is the identity."""
    a = _decode(public_key)
    r = _decode(signature[:32])
    base = _decode(_BASE)
    s = int.from_bytes(signature[32:], "little")
    if a is None or r is None or base is None or s >= _ORDER:
        return False

    k = int.from_bytes(hashlib.sha512(signature[:32] + public_key + message).digest(), "little") % _ORDER
    return _has_small_order(_add(_add(r, _multiply(k, a)), _multiply(_ORDER - s, base)))


@lru_cache(maxsize=4096)
def is_safe_key(public_key: bytes) -> bool:
    """Returns false if no key can sign for this public key, or if anyone can."""
    # Every payment needs this check, so it avoids the square root of x² = u/v.
    yy = (int.from_bytes(public_key, "little") % 2**255) ** 2 % _P
    u = yy - 1
    v = (_D * yy + 1) % _P
    # The points of order 1 and 2 have x = 0, those of order 4 have y = 0, and those of order 8 have x² + y² = 0.
    return u * yy * (u + yy * v) % _P != 0 and _is_square(u * v % _P)


def _is_square(value: int) -> bool:
    """Computes the Jacobi symbol of a nonzero field element by quadratic reciprocity."""
    modulus = _P
    flips = 0
    while value:
        if not value & 1:
            zeros = (value & -value).bit_length() - 1
            value >>= zeros
            if zeros & 1 and modulus & 7 in (3, 5):
                flips ^= 2
        flips ^= value & 2 & modulus
        value, modulus = modulus % value, value
    return not flips


@lru_cache(maxsize=256)  # A journal repeats the same few signers.
def is_small_order(public_key: bytes) -> bool:
    """Returns whether anyone can sign for this public key."""
    point = _decode(public_key)
    return point is not None and _has_small_order(point)


def _decode(encoded: bytes) -> _Point | None:
    """Decodes a point. As ZIP-215 requires, y may exceed the modulus, and x may be a negative zero."""
    sign, y = divmod(int.from_bytes(encoded, "little"), 2**255)
    square = (y * y - 1) * pow(_D * y * y + 1, -1, _P) % _P
    root = pow(square, (_P + 3) // 8, _P)
    for x in (root, root * _SQRT_MINUS_ONE % _P):
        if x * x % _P == square:
            return (x if x % 2 == sign else -x % _P, y % _P, 1)
    return None


def _add(left: _Point, right: _Point) -> _Point:
    """The Edwards addition law over a common denominator. It is complete, so it also doubles."""
    x1, y1, z1 = left
    x2, y2, z2 = right
    xx = x1 * x2 % _P
    yy = y1 * y2 % _P
    zz = z1 * z2 % _P
    cross = _D * xx * yy % _P
    x_denominator = (zz * zz + cross) % _P
    y_denominator = (zz * zz - cross) % _P
    x = zz * (x1 * y2 + y1 * x2) * y_denominator
    y = zz * (yy + xx) * x_denominator
    return (x % _P, y % _P, x_denominator * y_denominator % _P)


def _multiply(scalar: int, point: _Point) -> _Point:
    result = (0, 1, 1)
    for bit in f"{scalar:b}":
        result = _add(result, result)
        if bit == "1":
            result = _add(result, point)
    return result


def _has_small_order(point: _Point) -> bool:
    x, y, z = _multiply(8, point)
    return x == 0 and y == z
