"""SCRAM-SHA-256 and SCRAM-SHA-512 (RFC 5802, RFC 7677, KIP-84). Both sides prove that they know the password without sending it.

Invariants
- The signed message is built from the bytes that were actually sent, including any extensions.
- The nonce in the client's final message must equal the nonce of this exchange exactly (CVE-2024-56128).
- An unknown user gets a decoy salt (`scram_decoys`) and fails at the last message, like a user with a wrong password, so that a client
  cannot find out which users exist. (Apache Kafka rejects an unknown user at the first message.)
- An authentication costs the server three HMACs. Only the client runs the expensive PBKDF2.
"""

from __future__ import annotations

import base64
import hashlib
import hmac
import re
from collections.abc import Callable, Mapping

import attrs

from raftkafka.security.exchange import AuthenticatedUser, AuthenticationError
from raftkafka.security.scram_decoys import Decoys

MECHANISM_CODES: Mapping[str, int] = {"SCRAM-SHA-256": 1, "SCRAM-SHA-512": 2}
MIN_ITERATIONS, MAX_ITERATIONS = 4_096, 16_384
_HASHES: Mapping[str, str] = {"SCRAM-SHA-256": "sha256", "SCRAM-SHA-512": "sha512"}
_FIRST = re.compile(rb"n,(?:a=([^,]*))?,(n=([\x01-\x2b\x2d-\x7f]+),r=([\x21-\x2b\x2d-\x7e]+)(?:,.*)?)", re.DOTALL)
_FINAL = re.compile(rb"(c=([A-Za-z0-9+/=]+),r=([\x21-\x2b\x2d-\x7e]+)(?:,.*)?),p=([A-Za-z0-9+/=]+)", re.DOTALL)
_NO_CHANNEL = base64.b64encode(b"n,,")


@attrs.frozen
class ScramCredential:
    """The values that a server stores in place of a password. They are not enough to authenticate, but they allow
    impersonating the server.
    """

    salt: bytes = attrs.field(repr=False)
    stored_key: bytes = attrs.field(repr=False)
    server_key: bytes = attrs.field(repr=False)
    iterations: int = MIN_ITERATIONS


def salted_password(mechanism: str, password: str, salt: bytes, iterations: int) -> bytes:
    """Returns the result of the expensive PBKDF2. It is as sensitive as the password itself."""
    return hashlib.pbkdf2_hmac(_HASHES[mechanism], password.encode(), salt, iterations)


def credential_from(mechanism: str, salted: bytes, salt: bytes, iterations: int) -> ScramCredential:
    """Returns the credential that the server stores for a salted password."""
    stored_key = hashlib.new(_HASHES[mechanism], _sign(mechanism, salted, b"Client Key")).digest()
    return ScramCredential(salt, stored_key, _sign(mechanism, salted, b"Server Key"), iterations)


class ScramServer:
    """The server side of one authentication. `nonce` must be unpredictable."""

    def __init__(self, mechanism: str, credential_of: Callable[[str], ScramCredential | None], *, nonce: bytes, decoys: Decoys) -> None:
        self._mechanism = mechanism
        self._credential_of = credential_of
        self._nonce = nonce
        self._decoys = decoys
        self._signed = b""
        self._user = ""
        self._credential: ScramCredential | None = None
        self._exists = False

    def step(self, token: bytes, wall_ms: int) -> tuple[bytes, AuthenticatedUser | None]:
        return self._final(token) if self._signed else (self._first(token), None)

    def _first(self, token: bytes) -> bytes:
        found = _FIRST.fullmatch(token)
        if found is None:
            raise AuthenticationError("the client's first SCRAM message cannot be read")
        authorization_id, bare, name, nonce = found.groups()
        self._user = _unescaped(name)
        if authorization_id and _unescaped(authorization_id) != self._user:
            raise AuthenticationError(f"the authorization id {_unescaped(authorization_id)!r} differs from the user {self._user!r}")
        salt, iterations = self._decoys.of(self._user)  # also for a real user, so that both take the same time
        no_key = bytes(hashlib.new(_HASHES[self._mechanism]).digest_size)
        decoy, real = ScramCredential(salt, no_key, no_key, iterations), self._credential_of(self._user)
        self._exists = real is not None
        self._credential = credential = real or decoy
        self._nonce = nonce + self._nonce
        server_first = b"r=%s,s=%s,i=%d" % (self._nonce, base64.b64encode(credential.salt), credential.iterations)
        self._signed = bare + b"," + server_first
        return server_first

    def _final(self, token: bytes) -> tuple[bytes, AuthenticatedUser]:
        found, credential = _FINAL.fullmatch(token), self._credential
        assert credential is not None
        if found is None:
            raise AuthenticationError("the client's final SCRAM message cannot be read")
        unproved, channel, nonce, proof = found.groups()
        if nonce != self._nonce:
            raise AuthenticationError(f"the nonce from {self._user!r} does not belong to this exchange")
        if not _is_without_channel(channel, self._user):
            raise AuthenticationError("SCRAM with channel binding is not supported")
        signed = self._signed + b"," + unproved
        signature = _sign(self._mechanism, credential.stored_key, signed)
        client_key = _xor(_decoded(proof), signature)
        proved = hmac.compare_digest(hashlib.new(_HASHES[self._mechanism], client_key).digest(), credential.stored_key)
        if not proved or not self._exists:
            raise AuthenticationError(f"wrong user or password for {self._user!r}")
        return b"v=" + base64.b64encode(_sign(self._mechanism, credential.server_key, signed)), AuthenticatedUser(self._user)


class ScramClient:
    """The client side of one authentication."""

    def __init__(self, mechanism: str, user: str, password: str, *, nonce: bytes) -> None:
        self._mechanism = mechanism
        self._password = password
        self._nonce = nonce
        self._bare = b"n=%s,r=%s" % (user.replace("=", "=3D").replace(",", "=2C").encode(), nonce)
        self._expected = b""

    def step(self, token: bytes | None) -> bytes | None:
        if token is None:
            return b"n,," + self._bare
        if not self._expected:
            return self._prove(token)
        if not hmac.compare_digest(token, self._expected):
            raise AuthenticationError("the server's signature is wrong, so it does not know the password and may be an impostor")
        return None

    def _prove(self, server_first: bytes) -> bytes:
        fields = dict(part.split(b"=", 1) for part in server_first.split(b",") if b"=" in part)
        nonce = fields.get(b"r", b"")
        salt = _decoded(fields.get(b"s", b""))
        iterations = fields.get(b"i", b"")
        if (
            not nonce.startswith(self._nonce)
            or nonce == self._nonce
            or not iterations.isdigit()
            or len(iterations) > 6
            or int(iterations) < MIN_ITERATIONS
        ):
            raise AuthenticationError("the server's first SCRAM message is invalid")
        salted = salted_password(self._mechanism, self._password, salt, int(iterations))
        unproved = b"c=%s,r=%s" % (_NO_CHANNEL, nonce)
        signed = b",".join((self._bare, server_first, unproved))
        client_key = _sign(self._mechanism, salted, b"Client Key")
        stored_key = hashlib.new(_HASHES[self._mechanism], client_key).digest()
        proof = _xor(client_key, _sign(self._mechanism, stored_key, signed))
        self._expected = b"v=" + base64.b64encode(_sign(self._mechanism, _sign(self._mechanism, salted, b"Server Key"), signed))
        return unproved + b",p=" + base64.b64encode(proof)


def _sign(mechanism: str, key: bytes, data: bytes) -> bytes:
    return hmac.digest(key, data, _HASHES[mechanism])


def _xor(left: bytes, right: bytes) -> bytes:
    if len(left) != len(right):
        raise AuthenticationError("the SCRAM proof has the wrong length for its mechanism")
    return bytes(a ^ b for a, b in zip(left, right, strict=True))


def _decoded(text: bytes) -> bytes:
    try:
        return base64.b64decode(text, validate=True)
    except ValueError:
        raise AuthenticationError("a SCRAM attribute is not valid base64") from None


def _is_without_channel(channel: bytes, user: str) -> bool:
    """Returns whether the `c=` attribute is a header without channel binding: `n,,`, or the same with the user as authorization id."""
    header = _decoded(channel)
    return header == b"n,," or (header.startswith(b"n,a=") and _unescaped(header[4:].rstrip(b",")) == user)


def _unescaped(name: bytes) -> str:
    if re.search(rb"=(?!2C|3D)", name):
        raise AuthenticationError("a SCRAM user name contains = that is not part of =2C or =3D")
    return name.replace(b"=2C", b",").replace(b"=3D", b"=").decode("utf-8", "replace")
