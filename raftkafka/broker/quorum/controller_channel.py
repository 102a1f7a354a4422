"""Sends requests to the active controller, and retries them across controller changes until a response arrives or the deadline passes.

Invariants
- `done` is called exactly once for every request, with the response or with None.
- No two processes of a node use the same correlation ids, so a response to the previous process is ignored.
- Each attempt has a new, higher correlation id, and only the response to the latest attempt counts. A rejection of an earlier attempt says
  nothing about the outcome of the latest.
- A request is retried after NOT_CONTROLLER. A `repeatable` request is also retried when the controller changes or the connection breaks.
  Any other request then fails with None.
- While this broker is isolated from the controller, a `for_client` request fails at once, because the client can try another broker.
"""

from __future__ import annotations

from collections.abc import Callable

import attrs

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import NO_NODE, NodeId
from raftkafka.base.never import NEVER_MS
from raftkafka.broker.quorum.control_frames import ControlReply, ControlRequest

RETRY_BACKOFF_MS = 20
MAX_TIMED_REQUESTS = 128
"""The maximum number of pending requests whose send times are kept. This covers more than ten seconds of requests."""

Done = Callable[[ControlReply | None], None]


@attrs.define(eq=False)
class _Pending:
    request: ControlRequest
    done: Done
    deadline_ms: int
    repeatable: bool
    for_client: bool
    is_timed: bool
    sent_to: NodeId = NO_NODE
    retry_at_ms: int = NEVER_MS


@attrs.define(eq=False, repr=False, kw_only=True)
class ControllerChannel:
    """The pending requests to the active controller.

    `send` takes the controller's id, a correlation id and a request. It delivers the request, possibly to this node itself, or returns
    False if there is no connection.
    """

    _send: Callable[[NodeId, int, ControlRequest], bool]
    _next_correlation_id: int = attrs.field(default=1, alias="first_correlation_id")
    _clock: Callable[[], int] = lambda: 0
    _on_round_trip: Callable[[int, int], None] = lambda duration_ms, now_ms: None
    """It is called with the duration of each timed request, even if its response arrives after the deadline."""

    controller: NodeId = NO_NODE
    """The active controller according to this node, or -1 if none is known."""
    is_isolated: bool = False
    """Whether this broker's session with the controller has expired."""
    _sent_ms: dict[int, int] = attrs.field(factory=dict)
    _pending: dict[int, _Pending] = attrs.field(factory=dict)

    def request(
        self,
        request: ControlRequest,
        done: Done,
        *,
        deadline_ms: int,
        repeatable: bool = True,
        for_client: bool = False,
        is_timed: bool = False,
    ) -> None:
        """Sends a request as soon as a controller is known. `for_client` means that it is made for a client that could use
        another broker.
        """
        if for_client and self.is_isolated:
            done(None)
            return
        self._dispatch(_Pending(request, done, deadline_ms, repeatable, for_client, is_timed))

    def controller_changed(self, controller: NodeId) -> None:
        """Sends the pending requests to the new controller, and fails those that were already sent and are not repeatable."""
        if controller == self.controller:
            return
        self.controller = controller
        for correlation_id, pending in list(self._pending.items()):
            if pending.sent_to == controller:
                continue
            if pending.sent_to == NO_NODE or pending.repeatable:
                self._retry(correlation_id)
            else:
                self._finish(correlation_id, None)

    def session_changed(self, *, is_lost: bool) -> None:
        """Records whether the broker's session has expired. If so, fails the requests that clients are waiting for."""
        self.is_isolated = is_lost
        if is_lost:
            for correlation_id in [number for number, pending in self._pending.items() if pending.for_client]:
                self._finish(correlation_id, None)

    def connection_opened(self) -> None:
        """Retries the requests that could not be sent for lack of a connection."""
        for correlation_id, pending in list(self._pending.items()):
            if pending.sent_to == NO_NODE and pending.retry_at_ms == NEVER_MS:
                self._retry(correlation_id)

    def connection_lost(self, node_id: NodeId, now_ms: int) -> None:
        """Retries or fails the requests that may have been lost with the connection to this node."""
        for correlation_id, pending in list(self._pending.items()):
            if pending.sent_to != node_id:
                continue
            if pending.repeatable:
                pending.sent_to = NO_NODE
                pending.retry_at_ms = now_ms + RETRY_BACKOFF_MS
            else:
                self._finish(correlation_id, None)

    def reply(self, correlation_id: int, reply: ControlReply, now_ms: int) -> None:
        """Handles a response. A response to a request that has already completed or timed out is ignored.

        Late or repeated copy: Only the response to the latest attempt of a pending request counts, and only once. Correlation ids are not
        reused, even after a restart. A slow heartbeat response grants a lease that starts when the heartbeat was sent.
        """
        sent_ms = self._sent_ms.pop(correlation_id, None)
        if sent_ms is not None and reply.error != ErrorCode.NOT_CONTROLLER:
            self._on_round_trip(now_ms - sent_ms, now_ms)
        pending = self._pending.get(correlation_id)
        if pending is None:
            return
        if reply.error == ErrorCode.NOT_CONTROLLER:
            pending.sent_to = NO_NODE
            pending.retry_at_ms = now_ms + RETRY_BACKOFF_MS
            return
        self._finish(correlation_id, reply)

    def tick(self, now_ms: int) -> None:
        """Retries the requests that are due, and fails those whose deadline has passed."""
        for correlation_id, pending in list(self._pending.items()):
            if now_ms >= pending.deadline_ms:
                self._finish(correlation_id, None)
            elif now_ms >= pending.retry_at_ms:
                self._retry(correlation_id)

    def next_deadline_ms(self) -> int:
        if not self._pending:
            return NEVER_MS
        return min((min(p.deadline_ms, p.retry_at_ms) for p in self._pending.values()), default=NEVER_MS)

    def _retry(self, correlation_id: int) -> None:
        self._dispatch(self._pending.pop(correlation_id))

    def _dispatch(self, pending: _Pending) -> None:
        correlation_id = self._next_correlation_id
        self._next_correlation_id += 1
        self._pending[correlation_id] = pending
        pending.retry_at_ms = NEVER_MS
        sent = self.controller != NO_NODE and self._send(self.controller, correlation_id, pending.request)
        pending.sent_to = self.controller if sent else NO_NODE
        if sent and pending.is_timed:
            self._sent_ms[correlation_id] = self._clock()
            if len(self._sent_ms) > MAX_TIMED_REQUESTS:
                del self._sent_ms[next(iter(self._sent_ms))]

    def _finish(self, correlation_id: int, reply: ControlReply | None) -> None:
        pending = self._pending.pop(correlation_id)
        pending.done(reply)
