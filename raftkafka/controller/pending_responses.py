"""Responses that wait until their records are committed and, for some requests, applied by all live brokers.

Invariants
- No response is sent before all state that it depends on is committed (Q18). That includes errors: "topic already exists" may refer to an
  uncommitted topic.
- Responses that become ready are sent in offset order.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from typing import Any

import attrs

from raftkafka.base.ids import NodeId
from raftkafka.base.never import NEVER_MS


@attrs.define(eq=False, kw_only=True)
class PendingResponse:
    """A response that has not been sent yet."""

    offset: int
    """The offset that must be committed before the response is sent."""
    release: Callable[[Any], None]
    reply: Any
    deposed_reply: Callable[[], Any]
    """Builds the error response for the case that this controller is deposed first."""
    applied_by_ms: int | None = None
    late_reply: Any = None
    stops: NodeId | None = None
    """The broker that this response allows to shut down. The response does not wait for that broker to apply the records."""
    guarantees_applied: bool = False
    """Whether the response guarantees that live brokers have applied the change. A deposed controller must send an error instead."""

    @property
    def timeout_reply(self) -> Any:
        """The response to send if the request times out before all live brokers have applied the records."""
        return self.reply if self.late_reply is None else self.late_reply


class PendingResponses:
    """The responses that are waiting for a commit, in offset order, and those that are waiting for brokers to apply it."""

    def __init__(self) -> None:
        self._uncommitted: deque[PendingResponse] = deque()
        self._unapplied: list[PendingResponse] = []

    def add(self, response: PendingResponse) -> None:
        """Queues a response. Offsets must not decrease from one call to the next."""
        assert not self._uncommitted or self._uncommitted[-1].offset <= response.offset
        self._uncommitted.append(response)

    def release_committed(self, offset: int) -> None:
        """Handles a commit up to and including `offset`: sends the responses that waited only for that."""
        ready = []
        while self._uncommitted and self._uncommitted[0].offset <= offset:
            response = self._uncommitted.popleft()
            if response.applied_by_ms is None:
                ready.append(response)
            else:
                self._unapplied.append(response)
        for response in ready:
            response.release(response.reply)

    def release_applied(self, is_applied: Callable[[int, NodeId | None], bool], now_ms: int) -> list[NodeId]:
        """Sends each waiting response once all live brokers have applied its metadata change, or once it has timed out.

        Returns the brokers that may now shut down.
        `is_applied(offset, stops)` tells whether all live brokers except `stops` have applied the log up to and including `offset`.
        """
        if not self._unapplied:
            return []
        kept, ready, stopped = [], [], []
        for response in self._unapplied:
            assert response.applied_by_ms is not None
            if is_applied(response.offset, response.stops):
                ready.append((response, response.reply))
                if response.stops is not None:
                    stopped.append(response.stops)
            elif now_ms >= response.applied_by_ms:
                ready.append((response, response.timeout_reply))
            else:
                kept.append(response)
        self._unapplied = kept
        for response, reply in ready:
            response.release(reply)
        return stopped

    def next_deadline_ms(self) -> int:
        return min((response.applied_by_ms for response in self._unapplied if response.applied_by_ms is not None), default=NEVER_MS)

    def complete_all_as_deposed(self) -> None:
        """Completes all responses after this controller is deposed.

        Uncommitted decisions fail, because their outcome is unknown. Committed decisions succeed, unless the response guarantees that
        brokers have applied them.
        """
        unapplied, self._unapplied = self._unapplied, []
        uncommitted, self._uncommitted = self._uncommitted, deque()
        for response in unapplied:
            response.release(response.deposed_reply() if response.guarantees_applied else response.timeout_reply)
        for response in uncommitted:
            response.release(response.deposed_reply())
