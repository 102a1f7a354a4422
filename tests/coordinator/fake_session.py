"""A broker session whose state the test sets."""

from __future__ import annotations

from collections.abc import Callable


class FakeSession:
    """A session that is valid until the test calls `lapse`."""

    def __init__(self) -> None:
        self.is_lost = self.is_expired = False

    def arguments(self) -> dict[str, Callable[[int], bool]]:
        """Returns the keyword arguments that connect a coordinator to this session."""
        return {"session_lost": lambda now_ms: self.is_lost, "session_expired": lambda now_ms: self.is_expired}

    def lapse(self, *, expired: bool = False) -> None:
        self.is_lost, self.is_expired = True, expired

    def renew(self) -> None:
        self.is_lost = self.is_expired = False
