"""SASL/OAUTHBEARER with JWTs (RFC 7628, KIP-255, KIP-768). A claim of the JWT names the user, and the issuer's JWKS verifies its signature.

Invariants
- An unsigned token is always rejected. (Apache Kafka accepts unsigned tokens if no handler is configured, so any client can claim any
  name.)
- Authentication does no I/O. If a fetch of the JWKS may still bring a token's key, the authentication is deferred and not rejected.
"""

from __future__ import annotations

import math
import re
from collections.abc import Mapping
from typing import Any

import attrs

from raftkafka.config.security import default_of
from raftkafka.security.exchange import AuthenticatedUser, AuthenticationDeferred, AuthenticationError

_RSA_ALGORITHMS = ("RS256", "RS384", "RS512", "PS256", "PS384", "PS512")
_ALGORITHM_OF_CURVE = {"P-256": "ES256", "P-384": "ES384", "P-521": "ES512", "Ed25519": "EdDSA", "Ed448": "EdDSA"}
ALGORITHMS = (*_RSA_ALGORITHMS, "ES256", "ES384", "ES512", "EdDSA")
"""Only asymmetric algorithms are accepted, because a shared secret would let brokers issue tokens."""
_MESSAGE = re.compile(
    rb"n,(?:a=([^,]*))?,\x01(?:(?!auth=)[A-Za-z]+=[^\x01]*\x01)*auth=[Bb]earer ([A-Za-z0-9._~+/=-]+)\x01(?:[A-Za-z]+=[^\x01]*\x01)*\x01"
)
"""Only the first `auth` pair can be the token. Trying each of thousands of pairs from an unauthenticated client would take minutes."""
_INVALID = b'{"status":"invalid_token"}'
_MAX_MEMBER_LENGTHS = {"kty": 8, "crv": 8, "n": 2_732, "e": 12, "x": 90, "y": 90}
"""The members of a public key, with room for RSA with 16,384 bits. Larger numbers, and private members, would be slow to process."""
_MAX_TIME_S = 2**53 // 1_000

PublicKeys = Mapping[str | None, Mapping[str, Any]]
"""Keys by key id and then by algorithm. Keys of different types may share an id (RFC 7517, section 4.5)."""


@attrs.define(eq=False)
class TokenKeys:
    """The public keys that a listener trusts. `server.jwks` fetches and replaces them."""

    by_id: PublicKeys = attrs.field(factory=dict)
    wanted: bool = False
    """Whether a token has named an unknown key since the last fetch began."""
    can_refresh: bool = False
    """Whether `wanted` leads to a fetch now. It stays true until that fetch has ended."""


def public_keys(document: object) -> PublicKeys:
    """Returns the signature keys of a JWKS and skips all other entries. Raises `ValueError` if it has no usable key."""
    import jwt

    entries = document.get("keys") if isinstance(document, dict) else None
    if not isinstance(entries, list):
        raise ValueError('the document is not a JWKS: it has no list named "keys"')
    keys: dict[str | None, dict[str, Any]] = {}
    for entry in entries:
        algorithms = _algorithms_of(entry)
        if not algorithms:
            continue
        try:
            key = jwt.PyJWK({name: entry[name] for name in _MAX_MEMBER_LENGTHS if name in entry}, algorithms[0]).key
        except Exception:  # PyJWT lets many types of exception through for a malformed key
            continue
        of_id = keys.setdefault(entry.get("kid"), {})
        for algorithm in algorithms:
            of_id.setdefault(algorithm, key)
    if not keys:
        raise ValueError(f"the JWKS has no usable public key for any of {', '.join(ALGORITHMS)}")
    return keys


def _algorithms_of(entry: object) -> list[str]:
    """Returns the algorithms whose signatures a JWKS entry may verify. Without `alg`, these are all that fit its key type."""
    if not isinstance(entry, dict) or entry.get("use") not in (None, "sig") or not isinstance(entry.get("kid"), str | None):
        return []
    if any(not isinstance(value := entry.get(name, ""), str) or len(value) > most for name, most in _MAX_MEMBER_LENGTHS.items()):
        return []
    fitting = _RSA_ALGORITHMS if entry.get("kty") == "RSA" else (_ALGORITHM_OF_CURVE.get(entry.get("crv", "")),)
    return [algorithm for algorithm in fitting if algorithm and entry.get("alg") in (None, algorithm)]


@attrs.frozen(kw_only=True)
class TokenRules:
    """The requirements on a token's claims (`sasl.oauthbearer.*`)."""

    issuer: str | None = None
    audience: tuple[str, ...] = ()
    clock_skew_s: int = int(default_of("sasl.oauthbearer.clock.skew.seconds"))
    name_claim: str = default_of("sasl.oauthbearer.sub.claim.name")


class OAuthServer:
    """The server side of one OAUTHBEARER authentication."""

    def __init__(self, keys: TokenKeys, rules: TokenRules) -> None:
        self._keys = keys
        self._rules = rules
        self._reason = ""
        self._has_waited = False

    def step(self, token: bytes, wall_ms: int) -> tuple[bytes, AuthenticatedUser | None]:
        if self._reason:
            raise AuthenticationError(self._reason)  # the client has acknowledged the error response
        found = _MESSAGE.fullmatch(token)
        if found is None:
            raise AuthenticationError("the OAUTHBEARER message cannot be read")
        try:
            authenticated = self._validate(found[2].decode(), wall_ms)
            if found[1] and found[1].decode("utf-8", "replace") != authenticated.name:
                raise AuthenticationError(f"the authorization id {found[1]!r} differs from the user {authenticated.name!r}")
        except AuthenticationError as error:
            self._reason = str(error)
            return _INVALID, None
        return b"", authenticated

    def _validate(self, token: str, wall_ms: int) -> AuthenticatedUser:
        import jwt

        rules = self._rules
        try:
            header = jwt.get_unverified_header(token)
            if header.get("alg") not in ALGORITHMS:
                raise AuthenticationError(f"the token's signature algorithm {header.get('alg')!r:.100} is not accepted")
            key = self._key(header.get("kid"), header["alg"])
            claims = jwt.decode(
                token,
                key,
                algorithms=[header["alg"]],
                audience=list(rules.audience) or None,
                issuer=rules.issuer,
                # The time claims are checked below, because the current time is an argument and must not come from the system clock.
                options={
                    "require": ["exp", "iat", rules.name_claim],
                    "verify_exp": False,
                    "verify_iat": False,
                    "verify_nbf": False,
                    "verify_aud": bool(rules.audience),
                },
            )
            expires_s, issued_s, begins_s = float(claims["exp"]), float(claims["iat"]), float(claims.get("nbf", 0))
        except (jwt.PyJWTError, TypeError, ValueError, OverflowError, RecursionError) as error:
            raise AuthenticationError(f"the token is invalid: {error!s:.200}") from None
        if not all(map(math.isfinite, (expires_s, issued_s, begins_s))):
            raise AuthenticationError("the claims exp, iat and nbf of a token must be finite numbers")
        now_s = wall_ms / 1_000
        if now_s > expires_s + rules.clock_skew_s:
            raise AuthenticationError("the token has expired")
        if max(issued_s, begins_s) > now_s + rules.clock_skew_s:
            raise AuthenticationError("the token is not valid yet: its iat or nbf claim is in the future")
        name = claims[rules.name_claim]
        if not isinstance(name, str) or not name or name.encode(errors="replace").decode() != name:
            raise AuthenticationError(f"the claim {rules.name_claim} of the token is not a valid user name")
        return AuthenticatedUser(name, int(min(expires_s, _MAX_TIME_S) * 1_000))

    def _key(self, key_id: str | None, algorithm: str) -> Any:
        keys = self._keys
        if not keys.by_id:
            raise AuthenticationDeferred("the JWKS has not been fetched yet", lambda: bool(keys.by_id))
        if key_id is None and len(keys.by_id) == 1:
            key_id = next(iter(keys.by_id))
        if key_id not in keys.by_id:
            if not self._has_waited:
                keys.wanted = self._has_waited = True
                if keys.can_refresh:
                    raise AuthenticationDeferred("the JWKS is being fetched again", lambda: key_id in keys.by_id or not keys.can_refresh)
            raise AuthenticationError(f"the JWKS does not contain the key {key_id!r:.100} of a token")
        if algorithm not in keys.by_id[key_id]:
            raise AuthenticationError(f"the token is invalid: the key {key_id!r:.100} is not for {algorithm}")
        return keys.by_id[key_id][algorithm]


class OAuthClient:
    """Sends a bearer token and SASL extensions (KIP-342)."""

    def __init__(self, token: str, extensions: Mapping[str, str] | None = None) -> None:
        self._pairs = {"auth": f"Bearer {token}", **(extensions or {})}

    def step(self, token: bytes | None) -> bytes | None:
        if token is None:
            return "".join(["n,,\x01", *(f"{name}={value}\x01" for name, value in self._pairs.items()), "\x01"]).encode()
        return b"\x01" if token else None
