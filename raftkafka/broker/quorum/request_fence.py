"""Keeps a delayed request from undoing what its sender has done since.

A broker resends a request when the controller changes, a connection breaks or a deadline passes. The first copy may still arrive, after any
delay. The broker epoch does not reveal it, because both copies come from the same process.

Invariants
- The controller accepts a request only in the Raft epoch in which it was sent. A controller that lost the leadership and got it back
  therefore rejects everything from its earlier time in office.
- The controller accepts the requests of one process only in the order in which they were sent. Each attempt has a higher correlation id
  than the one before (`controller_channel`).
- A request that passes both checks is the latest that its sender is known to have made. It is only slow.

A node of release 0.4.0 sends no epoch and reuses correlation ids, so its requests are not checked.
"""

from __future__ import annotations

from raftkafka.broker.quorum.control_frames import NO_EPOCH
from raftkafka.broker.quorum.control_links import Received

MAX_PROCESSES = 1_000
"""The number of broker processes that are remembered. The one that has been silent for the longest time is forgotten first."""


class RequestFence:
    """The highest correlation id that each broker process has sent to this node."""

    def __init__(self) -> None:
        self._highest_ids: dict[bytes, int] = {}

    def admit(self, received: Received, *, epoch: int) -> bool:
        """Records a request, and returns whether the controller of Raft epoch `epoch` may process it."""
        if received.controller_epoch == NO_EPOCH:
            return True
        highest_id = self._highest_ids.pop(received.incarnation_id, -1)
        self._highest_ids[received.incarnation_id] = max(highest_id, received.correlation_id)
        if len(self._highest_ids) > MAX_PROCESSES:
            del self._highest_ids[next(iter(self._highest_ids))]
        return received.controller_epoch == epoch and received.correlation_id > highest_id
