"""The interface of a SASL mechanism. The client and the server exchange tokens until authentication succeeds or fails."""

from __future__ import annotations

from collections.abc import Callable
from typing import Protocol

import attrs


class AuthenticationError(Exception):
    """Authentication failed. The message is only for the local log; the peer gets the same error for every kind of wrong credential."""


class AuthenticationDeferred(Exception):
    """The credential cannot be checked yet. The caller passes the same token again once `is_ready` returns true."""

    def __init__(self, reason: str, is_ready: Callable[[], bool]) -> None:
        super().__init__(reason)
        self.is_ready = is_ready


@attrs.frozen
class AuthenticatedUser:
    """The result of a successful authentication: the user name, and the credential's expiry in wall-clock time if it has one."""

    name: str
    expires_ms: int | None = None


class ServerExchange(Protocol):
    """The server side of one authentication."""

    def step(self, token: bytes, wall_ms: int) -> tuple[bytes, AuthenticatedUser | None]:
        """Returns the response to a token, and the user once authenticated. Raises `AuthenticationError` or `AuthenticationDeferred`."""


class ClientExchange(Protocol):
    """The client side of one authentication."""

    def step(self, token: bytes | None) -> bytes | None:
        """Returns the next token to send, or None when the exchange is complete. Pass None first, and then each response of the server.

        Raises `AuthenticationError` if the server fails to prove that it knows the password.
        """
