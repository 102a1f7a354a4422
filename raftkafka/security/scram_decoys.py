"""The salt and iteration count that SCRAM reports for a user who does not exist.

Invariants
- A decoy has the salt length, salt alphabet and iteration count of a real credential of its mechanism. Tools differ in all three.
- A decoy depends only on the name, the cluster's secret key and the formats in use. It is therefore the same in every attempt, on every
  broker and after a restart, and a client cannot compute it.
- A new format changes only the decoys that adopt it (rendezvous hashing), as a password change would.
"""

from __future__ import annotations

import hashlib
import hmac
import string
from collections.abc import Iterable
from typing import NamedTuple

_BASE_36 = (string.digits + string.ascii_lowercase).encode()
_ALPHANUMERIC = (string.digits + string.ascii_letters).encode()
_ALL_BYTES = bytes(range(256))
_ALPHABETS = (_BASE_36[:16], _BASE_36, _ALPHANUMERIC, _ALPHANUMERIC + b"+/", _ALPHANUMERIC + b"-_", bytes(range(32, 127)), _ALL_BYTES)
_JAVA_SALT_LIMIT = 2**130
"""Java's clients write a random number below this in base 36, so the first digit is never 0, and is always 1 if there are 26."""


class CredentialFormat(NamedTuple):
    """The properties of a credential that the server's first message reveals, apart from the random content of the salt."""

    salt_length: int
    alphabet: bytes
    iterations: int


_DEFAULT_FORMAT = CredentialFormat(32, _ALL_BYTES, 4_096)
"""The format that raftkafka's tools use. It applies while a mechanism has no users."""


class Decoys:
    """The decoys of one mechanism. `credentials` has the salt and the iteration count of each real user."""

    def __init__(self, *, key: bytes, mechanism: str, credentials: Iterable[tuple[bytes, int]]) -> None:
        self._key = hmac.digest(key, mechanism.encode(), "sha256")
        formats = {CredentialFormat(len(salt), _alphabet_of(salt), iterations) for salt, iterations in credentials}
        self._formats = {each: repr(tuple(each)).encode() for each in formats or [_DEFAULT_FORMAT]}

    def of(self, user: str) -> tuple[bytes, int]:
        """Returns the salt and the iteration count for this name."""
        seed = hmac.digest(self._key, user.encode(), "sha256")
        digest, chosen = max((hashlib.sha256(seed + label).digest(), each) for each, label in self._formats.items())
        return _salt(chosen, seed + digest), chosen.iterations


def _alphabet_of(salt: bytes) -> bytes:
    return next(alphabet for alphabet in _ALPHABETS if not salt.translate(None, alphabet))


def _salt(chosen: CredentialFormat, seed: bytes) -> bytes:
    length, alphabet, _ = chosen
    stream = hashlib.shake_256(seed)
    if alphabet == _BASE_36 and 22 <= length <= 26:
        lowest = 36 ** (length - 1)
        number = lowest + int.from_bytes(stream.digest(32)) % (min(36 * lowest, _JAVA_SALT_LIMIT) - lowest)
        return bytes(alphabet[number // 36**place % 36] for place in reversed(range(length)))
    data = stream.digest(4 * length)
    return bytes(alphabet[int.from_bytes(data[start : start + 4]) % len(alphabet)] for start in range(0, len(data), 4))
