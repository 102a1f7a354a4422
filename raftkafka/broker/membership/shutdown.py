"""The graceful shutdown of a node: give up partition leaderships, respond to waiting producers, hand over the quorum, fsync the logs, exit.

Invariants
- The clean shutdown marker is written last. It states that every log is complete on disk, and the next start trusts it (KIP-966).
- If the broker appended batches as a leader and has not acknowledged them, it resolves them as a follower of the next leader before it
  closes its logs and connections. Otherwise producers would send them again.
- Every wait for other nodes has a deadline, so an isolated node still shuts down.
"""

from __future__ import annotations

import enum
from collections.abc import Callable

from raftkafka.base.never import NEVER_MS
from raftkafka.base.observed import ObservedEvent, observed
from raftkafka.broker.components import Components
from raftkafka.broker.membership.lifecycle import BrokerState

PENDING_ACKS_TIMEOUT_MS = 1_000
HAND_OVER_TIMEOUT_MS = 500


class Step(enum.Enum):
    """The current step of the shutdown."""

    SERVING = "serving"
    LEAVING = "leaving"
    COMPLETING_ACKS = "answering"
    HANDING_OVER = "handing-over"
    CLOSING = "closing"
    STOPPED = "stopped"


class Shutdown:
    """Runs the shutdown. After `begin`, the node calls `advance` whenever it processes pending work, and at `next_deadline_ms`."""

    def __init__(self, components: Components, observe: Callable[[ObservedEvent], None]) -> None:
        self.step = Step.SERVING
        self._components = components
        self._observe = observe
        self._deadline_ms = NEVER_MS

    def begin(self, now_ms: int) -> None:
        """Asks the controller to move this broker's leaderships to other brokers."""
        if self.step is Step.SERVING:
            self.step = Step.LEAVING
            if self._components.lifecycle is not None:
                self._components.lifecycle.begin_shutdown(now_ms)

    def next_deadline_ms(self) -> int:
        return self._deadline_ms

    def advance(self, now_ms: int) -> bool:
        """Runs as many steps as possible without waiting. Returns whether it has reached a new step."""
        before = self.step
        if self.step is Step.LEAVING and self._has_left():
            self.step = Step.COMPLETING_ACKS
            self._deadline_ms = now_ms + PENDING_ACKS_TIMEOUT_MS
        if self.step is Step.COMPLETING_ACKS and (not self._components.replicas.has_pending_acks or now_ms >= self._deadline_ms):
            self._hand_over(now_ms)
        if self.step is Step.HANDING_OVER and (not self._leads_quorum(now_ms) or now_ms >= self._deadline_ms):
            self._close()
        if self.step is Step.CLOSING and self._components.logs.shut_down:
            self.step = Step.STOPPED
        return self.step is not before

    def _has_left(self) -> bool:
        lifecycle = self._components.lifecycle
        return lifecycle is None or lifecycle.state is BrokerState.STOPPED

    def _leads_quorum(self, now_ms: int) -> bool:
        return self._components.raft.status(now_ms).leader_id == self._components.services.node_id

    def _hand_over(self, now_ms: int) -> None:
        """If this node leads the metadata quorum, starts a leadership transfer, so that the other voters need no election timeout."""
        self.step = Step.HANDING_OVER
        self._deadline_ms = now_ms
        if self._leads_quorum(now_ms) and self._components.raft.transfer_leadership(None, now_ms):
            self._deadline_ms = now_ms + HAND_OVER_TIMEOUT_MS

    def _close(self) -> None:
        self.step = Step.CLOSING
        self._deadline_ms = NEVER_MS
        logs = self._components.logs
        self._components.replicas.checkpoint_high_watermarks()
        self._components.scheduler.add(logs.closing())
        self._observe(observed("closing-logs", left=len(logs)))
