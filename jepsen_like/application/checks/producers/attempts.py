"""Tells how an attempt to produce may have looked to its client, which the brokers cannot see."""

from __future__ import annotations

from jepsen_like.application import thresholds
from jepsen_like.application.findings import fault_during
from jepsen_like.application.observations import Observations, Send
from raftkafka.storage.record_batch import Record


class Attempts:
    """Judges attempts by their responses, and by when the client stopped using their connections."""

    def __init__(self, seen: Observations) -> None:
        self._faults = seen.faults
        self._last_request_s = {request.connection: request.at_s for request in seen.requests}

    def may_have_failed(self, send: Send) -> bool:
        """Whether the client may have taken an attempt for a failure.

        An acknowledgement may have come too late, or never have arrived, if the client stopped using the connection during a fault.
        """
        if not send.acks:
            return False
        if send.responded_s is None or send.error:
            return True
        has_left = self._has_left_the_connection(send, by_s=send.responded_s)
        return has_left and fault_during(self._faults, send.at_s, send.responded_s) is not None

    def may_be_retry(self, *, first: Send, second: Send) -> bool:
        """Whether the second attempt may repeat the first. A client retries after an error, or after it has given up on the connection."""
        if second.at_s <= first.at_s:
            return False
        if first.error and first.responded_s is not None and second.at_s >= first.responded_s:
            return True
        return second.connection != first.connection and self._has_left_the_connection(first, by_s=second.at_s)

    def _has_left_the_connection(self, send: Send, *, by_s: float) -> bool:
        """Whether the client had stopped using the connection of an attempt by a time, apart from requests that were in flight."""
        return self._last_request_s.get(send.connection, send.at_s) <= by_s + thresholds.IN_FLIGHT_S


def content_hash(record: Record) -> int:
    """Returns a hash of what a retry keeps: the key, the value and the headers."""
    return hash((record.key, record.value, tuple(record.headers)))
