"""Delays Metadata responses that would name a suspect as a leader.

A suspect is a broker whose connection to this node has just closed. It has probably crashed, but is not fenced yet. A client that loses its
leader requests metadata within a millisecond, before the controller can elect a new one. A response with the old leader would cost the
client a whole backoff (half a second with librdkafka), so the response waits until the metadata shows the outcome.

Invariants
- A response is held only while one of its leaders is a suspect, and for at most `HOLD_MS`, because the suspicion may be wrong.
- Every such response first waits `GRACE_MS`. The kernel closes the sockets of a killed process one by one, so the client may notice the
  crash a few milliseconds before this node does.
- A suspicion ends when the broker reconnects, when it is fenced, or after `HOLD_MS`.
- At most `RESPONSES_PER_STEP` held responses are sent in one step, so that other requests are served in between.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Set

from raftkafka.base.ids import NodeId
from raftkafka.base.never import NEVER_MS
from raftkafka.metadata.image import MetadataImage

HOLD_MS = 400
GRACE_MS = 20
RESPONSES_PER_STEP = 5

Leaders = Callable[[], Set[NodeId]]


class Suspects:
    """The suspects and the held responses. The control links call `suspect` and `cleared`, and the Metadata handler calls `hold`."""

    def __init__(self) -> None:
        self._until_ms: dict[NodeId, int] = {}
        self._held: list[tuple[Set[NodeId], Callable[[], None]]] = []
        self._new: deque[tuple[int, Leaders, Callable[[], None]]] = deque()

    def suspect(self, node_id: NodeId, now_ms: int) -> None:
        """Marks a broker as a suspect because its connection has closed."""
        self._until_ms.setdefault(node_id, now_ms + HOLD_MS)

    def cleared(self, node_id: NodeId) -> None:
        """Ends the suspicion of a broker because it is reachable again."""
        if self._until_ms.pop(node_id, None) is not None:
            self._release()

    def image_changed(self, image: MetadataImage) -> None:
        """Ends the suspicion of brokers that are now fenced, because they no longer lead any partition."""
        if not self._until_ms:
            return
        for node_id in list(self._until_ms):
            broker = image.brokers.get(node_id)
            if broker is None or broker.fenced:
                del self._until_ms[node_id]
        self._release()

    def hold(self, leaders: Leaders, respond: Callable[[], None], now_ms: int) -> None:
        """Runs the callback after the grace period, or later when none of the leaders is a suspect any more."""
        self._new.append((now_ms + GRACE_MS, leaders, respond))

    def _grace_over(self, leaders: Leaders, respond: Callable[[], None]) -> None:
        if not self._until_ms:
            respond()
            return
        suspected = leaders() & self._until_ms.keys()
        if suspected:
            self._held.append((suspected, respond))
        else:
            respond()

    def tick(self, now_ms: int) -> None:
        """Processes the responses whose grace period is over, and ends the suspicions that have timed out."""
        for _ in range(RESPONSES_PER_STEP):
            if not self._new or self._new[0][0] > now_ms:
                break
            _, leaders, respond = self._new.popleft()
            self._grace_over(leaders, respond)
        if min(self._until_ms.values(), default=NEVER_MS) > now_ms:
            return
        for node_id, until_ms in list(self._until_ms.items()):
            if until_ms <= now_ms:
                del self._until_ms[node_id]
        self._release()

    def next_deadline_ms(self) -> int:
        if not self._until_ms and not self._new:
            return NEVER_MS
        earliest = min(self._until_ms.values(), default=NEVER_MS)
        return min(earliest, self._new[0][0]) if self._new else earliest

    def _release(self) -> None:
        held, self._held = self._held, []
        released = []
        for suspected, respond in held:
            if suspected & self._until_ms.keys():
                self._held.append((suspected, respond))
            else:
                released.append(respond)
        self._new.extendleft((0, set, respond) for respond in reversed(released[RESPONSES_PER_STEP:]))
        for respond in released[:RESPONSES_PER_STEP]:
            respond()
