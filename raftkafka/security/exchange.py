"""What the mechanisms of SASL have in common: tokens go to and fro until somebody is known, or is refused."""

from __future__ import annotations

from collections.abc import Callable
from typing import Protocol

import attrs


class LoginRefused(Exception):
    """Somebody is not let in. The text is for the log of this side: the other side hears the same for every wrong credential."""


class LoginDeferred(Exception):
    """The credential cannot be checked yet. The caller passes the same token again once `is_ready` returns true."""

    def __init__(self, reason: str, is_ready: Callable[[], bool]) -> None:
        super().__init__(reason)
        self.is_ready = is_ready


@attrs.frozen
class Known:
    """Who it is; until when, by the wall clock, where the credential itself ends."""

    name: str
    expires_ms: int | None = None


class ServerExchange(Protocol):
    """This side of one login, as a broker has it."""

    def step(self, token: bytes, wall_ms: int) -> tuple[bytes, Known | None]:
        """The answer to a token, and who it is once that is known; raises `LoginRefused` or `LoginDeferred`."""


class ClientExchange(Protocol):
    """This side of one login, as who wants to be let in has it."""

    def step(self, token: bytes | None) -> bytes | None:
        """The next token, first to None and then to each answer; None when all is said. `LoginRefused` when the server does not prove
        that it knows the password."""
