"""A session for tests of the parts that have one."""

from __future__ import annotations

from raftkafka.broker.membership.session import ControllerSession


def session_of_one_of_three() -> ControllerSession:
    """The session of a broker that any majority could replace, and that has applied all metadata."""
    return ControllerSession(timeout_ms=3_000, applied_offset=lambda: 1 << 62)
