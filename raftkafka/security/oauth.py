"""OAUTHBEARER with signed tokens (RFC 7628, KIP-255, KIP-768): a token names its bearer, and who signed it is known by his keys.

Invariants
- A token without a signature is nobody's. (Apache Kafka takes them where no handler is configured: anybody could be anybody.)
- Keys are never fetched in a login. Who asks for one that is not here only leaves a wish, which the shell fulfils once a minute at most.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

import attrs

from raftkafka.security.exchange import Known, LoginRefused

ALGORITHMS = ("RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "ES512", "EdDSA")
"""Of asymmetric keys only: a shared secret would let brokers write tokens."""
_MESSAGE = re.compile(
    rb"n,(?:a=([^,]*))?,\x01(?:(?!auth=)[A-Za-z]+=[^\x01]*\x01)*auth=[Bb]earer ([A-Za-z0-9._~+/=-]+)\x01(?:[A-Za-z]+=[^\x01]*\x01)*\x01"
)
"""Only the first `auth` can be the token: to try each of a stranger's thousands would take minutes."""
_INVALID = b'{"status":"invalid_token"}'


@attrs.define(eq=False)
class TokenKeys:
    """The public keys of who signs, by their id; the shell replaces them."""

    by_id: Mapping[str, Any] = attrs.field(factory=dict)
    wanted: bool = False
    """Whether a token came whose key is not here."""

    def load(self, document: Mapping[str, Any]) -> None:
        """Takes over a JSON Web Key Set; raises `ValueError` when it is none."""
        import jwt

        try:
            keys = jwt.PyJWKSet.from_dict(dict(document)).keys
        except (jwt.PyJWTError, AttributeError, TypeError) as error:
            raise ValueError(f"this is no set of keys: {error}") from None
        self.by_id = {str(key.key_id): key for key in keys}
        self.wanted = False


@attrs.frozen(kw_only=True)
class TokenRules:
    """What a token must say (`sasl.oauthbearer.*`)."""

    issuer: str | None = None
    audience: tuple[str, ...] = ()
    clock_skew_s: int = 30
    name_claim: str = "sub"


class OAuthServer:
    """One login."""

    def __init__(self, keys: TokenKeys, rules: TokenRules) -> None:
        self._keys = keys
        self._rules = rules
        self._reason = ""

    def step(self, token: bytes, wall_ms: int) -> tuple[bytes, Known | None]:
        if self._reason:
            raise LoginRefused(self._reason)  # the client has heard it, and has said so
        found = _MESSAGE.fullmatch(token)
        if found is None:
            raise LoginRefused("the message of OAUTHBEARER cannot be read")
        try:
            known = self._judge(found[2].decode(), wall_ms)
            if found[1] and found[1].decode("utf-8", "replace") != known.name:
                raise LoginRefused(f"{known.name!r} wants to be {found[1]!r}")
        except LoginRefused as refusal:
            self._reason = str(refusal)
            return _INVALID, None
        return b"", known

    def _judge(self, token: str, wall_ms: int) -> Known:
        import jwt

        rules = self._rules
        try:
            header = jwt.get_unverified_header(token)
            if header.get("alg") not in ALGORITHMS:
                raise LoginRefused(f"a token is signed with {header.get('alg')!r}, which proves nothing here")
            key = self._key(header.get("kid"))
            claims = jwt.decode(
                token,
                key,
                algorithms=[header["alg"]],
                audience=list(rules.audience) or None,
                issuer=rules.issuer,
                # The time is an argument here, so it is looked at below.
                options={
                    "require": ["exp", "iat", rules.name_claim],
                    "verify_exp": False,
                    "verify_iat": False,
                    "verify_nbf": False,
                    "verify_aud": bool(rules.audience),
                },
            )
            expires_s, issued_s, begins_s = float(claims["exp"]), float(claims["iat"]), float(claims.get("nbf", 0))
        except (jwt.PyJWTError, TypeError, ValueError) as error:
            raise LoginRefused(f"a token is refused: {error}") from None
        now_s = wall_ms / 1_000
        if now_s > expires_s + rules.clock_skew_s:
            raise LoginRefused("a token has expired")
        if max(issued_s, begins_s) > now_s + rules.clock_skew_s:
            raise LoginRefused("a token is of the future")
        name = claims[rules.name_claim]
        if not isinstance(name, str) or not name:
            raise LoginRefused(f"the claim {rules.name_claim} of a token names nobody")
        return Known(name, int(expires_s * 1_000))

    def _key(self, key_id: object) -> Any:
        keys = self._keys.by_id
        if key_id is None and len(keys) == 1:
            return next(iter(keys.values()))
        if not isinstance(key_id, str) or key_id not in keys:
            self._keys.wanted = True
            raise LoginRefused(f"nobody here knows the key {key_id!r} of a token")
        return keys[key_id]


class OAuthClient:
    """Shows a token."""

    def __init__(self, token: str) -> None:
        self._token = token

    def step(self, token: bytes | None) -> bytes | None:
        if token is None:
            return b"n,,\x01auth=Bearer " + self._token.encode() + b"\x01\x01"
        return b"\x01" if token else None
