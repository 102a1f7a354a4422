"""The context that a handler gets together with the request body."""

from __future__ import annotations

from typing import NamedTuple

from raftkafka.broker.network.connection import Connection
from raftkafka.coordinator.timers import Instant


class RequestContext(NamedTuple):
    """The sender, version and time of one request. `client_host` has the form that Kafka's tools show, such as `/127.0.0.1`."""

    api_key: int
    api_version: int
    correlation_id: int
    client_id: str | None
    client_host: str
    listener: str
    now_ms: int
    wall_ms: int
    connection: Connection
    throttle_ms: int = 0
    """The throttle time from the `request_percentage` quota, which the response must carry. The Fetch handler computes its own."""

    @property
    def instant(self) -> Instant:
        """The monotonic and wall-clock time of the request."""
        return Instant(self.now_ms, self.wall_ms)
