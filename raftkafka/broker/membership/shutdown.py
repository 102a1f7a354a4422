"""The clean stop of a node, step by step: leave the cluster, answer the producers that wait, hand over the metadata quorum, make everything
stable, end.

Invariants
- The clean-shutdown marker is written last: it says that every log is complete on disk, and is trusted at the next start (KIP-966).
- What this broker appended as a leader, and has not acknowledged, it answers as a follower of the next leader, before it closes its logs
  and connections: else producers would send it again.
- No step waits for other nodes without a deadline: a node that is alone still stops.
"""

from __future__ import annotations

import enum
from collections.abc import Callable

from raftkafka.base.observed import Observed, observed
from raftkafka.broker.components import Components
from raftkafka.broker.membership.lifecycle import BrokerState
from raftkafka.broker.quorum.controller_channel import FAR_FUTURE_MS

ANSWER_TIMEOUT_MS = 1_000
HAND_OVER_TIMEOUT_MS = 500


class Step(enum.Enum):
    """How far the stop is."""

    SERVING = "serving"
    LEAVING = "leaving"
    ANSWERING = "answering"
    HANDING_OVER = "handing-over"
    CLOSING = "closing"
    STOPPED = "stopped"


class Shutdown:
    """`begin` starts it; `advance` is called in every settle and whenever `next_deadline_ms` has come."""

    def __init__(self, components: Components, observe: Callable[[Observed], None]) -> None:
        self.step = Step.SERVING
        self._components = components
        self._observe = observe
        self._deadline_ms = FAR_FUTURE_MS

    def begin(self, now_ms: int) -> None:
        """Asks the controller to take the leaderships away."""
        if self.step is Step.SERVING:
            self.step = Step.LEAVING
            if self._components.lifecycle is not None:
                self._components.lifecycle.begin_shutdown(now_ms)

    def next_deadline_ms(self) -> int:
        return self._deadline_ms

    def advance(self, now_ms: int) -> None:
        """Goes on as far as possible."""
        if self.step is Step.LEAVING and self._has_left():
            self.step = Step.ANSWERING
            self._deadline_ms = now_ms + ANSWER_TIMEOUT_MS
        if self.step is Step.ANSWERING and (not self._components.replicas.has_pending_acks or now_ms >= self._deadline_ms):
            self._hand_over(now_ms)
        if self.step is Step.HANDING_OVER and (not self._leads_quorum(now_ms) or now_ms >= self._deadline_ms):
            self._close()
        if self.step is Step.CLOSING and self._components.logs.shut_down:
            self.step = Step.STOPPED

    def _has_left(self) -> bool:
        lifecycle = self._components.lifecycle
        return lifecycle is None or lifecycle.state is BrokerState.STOPPED

    def _leads_quorum(self, now_ms: int) -> bool:
        return self._components.raft.status(now_ms).leader_id == self._components.services.node_id

    def _hand_over(self, now_ms: int) -> None:
        """An election that the leader asks for itself takes one round trip; waiting for its time-out takes a second."""
        self.step = Step.HANDING_OVER
        self._deadline_ms = now_ms
        if self._leads_quorum(now_ms) and self._components.raft.transfer_leadership(None, now_ms):
            self._deadline_ms = now_ms + HAND_OVER_TIMEOUT_MS

    def _close(self) -> None:
        self.step = Step.CLOSING
        self._deadline_ms = FAR_FUTURE_MS
        lifecycle, logs = self._components.lifecycle, self._components.logs
        self._components.replicas.checkpoint_high_watermarks()
        # Who never got a broker epoch has touched no log: what its predecessor vouched for is still true.
        broker_epoch = lifecycle.broker_epoch if lifecycle is not None else -1
        self._components.slices.add(logs.closing(broker_epoch if broker_epoch >= 0 else logs.previous_broker_epoch))
        self._observe(observed("closing-logs", left=len(logs)))
