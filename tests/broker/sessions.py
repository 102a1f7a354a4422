"""A controller session for tests of the components that need one."""

from __future__ import annotations

from raftkafka.broker.membership.session import ControllerSession


def three_node_session() -> ControllerSession:
    """Returns the session of a broker in a three-node cluster that has applied all metadata."""
    return ControllerSession(timeout_ms=3_000, applied_offset=lambda: 1 << 62)
