"""SASL/PLAIN, whose only token is `[authzid] NUL user NUL password` (RFC 4616, KIP-86).

The authorization id must be empty or equal to the user name, so that a user cannot impersonate another (CVE-2017-12610).
"""

from __future__ import annotations

import hmac
from collections.abc import Mapping

from raftkafka.security.exchange import AuthenticatedUser, AuthenticationError


class PlainServer:
    """The server side of PLAIN. It checks passwords against the users of one listener."""

    def __init__(self, passwords: Mapping[str, str]) -> None:
        self._passwords = passwords

    def step(self, token: bytes, wall_ms: int) -> tuple[bytes, AuthenticatedUser | None]:
        parts = token.split(b"\0")
        if len(parts) != 3:
            raise AuthenticationError("a PLAIN token must have three parts")
        try:
            authorization_id, user, password = (part.decode() for part in parts)
        except UnicodeDecodeError:
            raise AuthenticationError("a PLAIN token must be UTF-8") from None
        if not user or not password:
            raise AuthenticationError("the PLAIN token has an empty user or password")
        if authorization_id not in ("", user):
            raise AuthenticationError(f"the authorization id {authorization_id!r} differs from the user {user!r}")
        expected = self._passwords.get(user)
        # Always compare, so that an unknown user takes as long as a wrong password.
        same = hmac.compare_digest((expected or "").encode(), password.encode())
        if expected is None or not same:
            raise AuthenticationError(f"wrong user or password for {user!r}")
        return b"", AuthenticatedUser(user)


class PlainClient:
    """The client side of PLAIN. It sends the credentials in its first token."""

    def __init__(self, user: str, password: str) -> None:
        self._token = f"\0{user}\0{password}".encode()

    def step(self, token: bytes | None) -> bytes | None:
        return self._token if token is None else None
