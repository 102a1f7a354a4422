"""What the active controller knows of each broker process beyond the metadata: when it was last heard, and what it has applied.

Only the lengthened session timeouts are replicated (`metadata.session_timeouts`). A new active controller begins with a full session for
every broker, and learns the rest from heartbeats.

Invariants
- The recorded timeout of a broker is at least as long as every lease that the broker may still hold. It grows before a longer lease is
  granted, and shrinks only after the longer leases have run out.
- The controller does not count its own delays as a broker's silence: neither a stall of its process, nor the time for which it holds back
  the response to a heartbeat until its records are committed.

Sources: KIP-631 (heartbeats, sessions); Apache Kafka's BrokerHeartbeatManager.
"""

from __future__ import annotations

from collections.abc import Iterable

import attrs

from raftkafka.base.ids import NodeId
from raftkafka.metadata.image import MetadataImage
from raftkafka.metadata.session_timeouts import MAX_SESSION_TIMEOUT_MS, granted_timeout_ms

FAR_FUTURE_MS = 2**62


@attrs.define(eq=False, kw_only=True)
class Session:
    """One broker process, identified by its broker epoch."""

    broker_epoch: int
    last_contact_ms: int
    timeout_ms: int
    """As recorded in the pending metadata."""
    shorter_since_ms: int | None = None
    """Since when the broker has asked for less than `timeout_ms`."""
    shorter_timeout_ms: int = 0
    """The most that it has asked for since then."""
    awaited_offset: int | None = None
    """The response to its last heartbeat waits until this offset is committed."""
    was_heard: bool = False
    """Whether this controller has heard the process at all."""
    applied_offset: int = -1
    fencing_offset: int = -1
    """Where the metadata last fenced or unfenced it, or where this controller began."""
    suspected: bool = False
    """Not heard since its connection closed, or never by this controller: a new incarnation need not wait for the session to end."""
    has_ended: bool = False
    """A new process with its id wants to register: this one is gone."""


class BrokerSessions:
    """The sessions of the registered brokers. A session is *valid* until its timeout after the last contact."""

    def __init__(self, timeout_ms: int) -> None:
        """`timeout_ms` is the shortest session timeout."""
        self._timeout_ms = timeout_ms
        self._sessions: dict[NodeId, Session] = {}
        self._all_heard_by_ms = 0

    def begin(self, image: MetadataImage, now_ms: int, predecessor: tuple[NodeId, int] | None = None) -> None:
        """Gives every registered broker a full session; whether its process is still the same one is not known yet.

        `predecessor` is the controller before, and when it fell silent. The session of its broker counts from then, so that a node that
        hangs costs its partitions no more for having been the controller. It still has the time to speak that everybody needs.
        """
        self._sessions = {
            node_id: Session(
                broker_epoch=broker.broker_epoch,
                last_contact_ms=now_ms,
                timeout_ms=self._recorded_timeout_ms(image, node_id),
                fencing_offset=image.offset,
                suspected=True,
            )
            for node_id, broker in image.brokers.items()
        }
        self._all_heard_by_ms = now_ms + self.longest_timeout_ms // 4
        if predecessor is not None and (session := self._sessions.get(predecessor[0])) is not None:
            session.last_contact_ms = max(predecessor[1], self._all_heard_by_ms - session.timeout_ms)

    @property
    def longest_timeout_ms(self) -> int:
        """After this long, every broker has either been heard or lost its session."""
        return max((session.timeout_ms for session in self._sessions.values()), default=self._timeout_ms)

    def registered(self, node_id: NodeId, broker_epoch: int, image: MetadataImage, now_ms: int) -> None:
        """A broker has registered: a new process, or the same one again. A new process starts with the timeout of the previous one."""
        session = self._sessions.get(node_id)
        if session is None or session.broker_epoch != broker_epoch:
            timeout_ms = self._recorded_timeout_ms(image, node_id)
            self._sessions[node_id] = Session(broker_epoch=broker_epoch, last_contact_ms=now_ms, timeout_ms=timeout_ms)
        self.heard(node_id, now_ms, -1)

    def _recorded_timeout_ms(self, image: MetadataImage, node_id: NodeId) -> int:
        return max(self._timeout_ms, granted_timeout_ms(image.configs, node_id))

    def granted_ms(self, node_id: NodeId, wanted_ms: int, committed: MetadataImage) -> int:
        """The timeout for a broker that asks for `wanted_ms`: no more than the next controller is certain to know of."""
        return min(self._bounded_ms(wanted_ms), self._recorded_timeout_ms(committed, node_id))

    def _bounded_ms(self, wanted_ms: int) -> int:
        return max(self._timeout_ms, min(wanted_ms, MAX_SESSION_TIMEOUT_MS))

    def adapt(self, node_id: NodeId, wanted_ms: int, now_ms: int) -> int | None:
        """Follows the timeout that a heartbeat asks for: up at once, down with a delay. Returns a new timeout that must be recorded."""
        session, timeout_ms = self._sessions[node_id], self._bounded_ms(wanted_ms)
        if timeout_ms < session.timeout_ms:
            if session.shorter_since_ms is None:
                session.shorter_since_ms, session.shorter_timeout_ms = now_ms, 0
            timeout_ms = session.shorter_timeout_ms = max(session.shorter_timeout_ms, timeout_ms)
            if now_ms < session.shorter_since_ms + MAX_SESSION_TIMEOUT_MS:
                return None
        session.shorter_since_ms = None
        if timeout_ms == session.timeout_ms:
            return None
        session.timeout_ms = timeout_ms
        return timeout_ms

    def restore_timeout(self, node_id: NodeId, image: MetadataImage) -> None:
        """The timeout that `adapt` returned could not be recorded."""
        self._sessions[node_id].timeout_ms = self._recorded_timeout_ms(image, node_id)

    def awaits(self, node_id: NodeId, offset: int) -> None:
        """The response to the broker's heartbeat waits until `offset` is committed."""
        self._sessions[node_id].awaited_offset = offset

    def committed(self, offset: int, now_ms: int) -> None:
        """Restarts the sessions of the brokers whose responses can be sent now."""
        for session in self._sessions.values():
            if session.awaited_offset is not None and session.awaited_offset <= offset:
                session.awaited_offset, session.last_contact_ms = None, now_ms

    def was_heard(self, node_id: NodeId) -> bool:
        """Whether the broker's process has spoken to this controller."""
        session = self._sessions.get(node_id)
        return session is not None and session.was_heard

    def forget(self, node_id: NodeId) -> None:
        self._sessions.pop(node_id, None)

    def heard(self, node_id: NodeId, now_ms: int, applied_offset: int) -> None:
        """A contact that the caller has found to be of the current broker epoch."""
        session = self._sessions[node_id]
        session.last_contact_ms = now_ms
        session.suspected, session.was_heard = False, True
        session.applied_offset = max(session.applied_offset, applied_offset)

    def fencing_changed(self, node_id: NodeId, offset: int) -> None:
        """The decision at `offset` fenced or unfenced a broker."""
        session = self._sessions.get(node_id)
        if session is not None:
            session.fencing_offset = offset

    def fencing_offset(self, node_id: NodeId) -> int:
        """What a broker has to have applied to know whether it is fenced."""
        session = self._sessions.get(node_id)
        return -1 if session is None else session.fencing_offset

    def applied(self, node_id: NodeId, broker_epoch: int, applied_offset: int) -> bool:
        """Notes what a broker process has applied; whether that is news."""
        session = self._sessions.get(node_id)
        if session is None or session.broker_epoch != broker_epoch or applied_offset <= session.applied_offset:
            return False
        session.applied_offset = applied_offset
        return True

    def has_applied(self, node_id: NodeId, offset: int) -> bool:
        """Whether a broker has applied the metadata up to and including `offset`."""
        session = self._sessions.get(node_id)
        return session is not None and session.applied_offset >= offset

    def suspect(self, node_id: NodeId) -> None:
        """The connection of that broker has closed."""
        session = self._sessions.get(node_id)
        if session is not None:
            session.suspected = True

    def returned(self, node_id: NodeId, incarnation_id: bytes, image: MetadataImage) -> None:
        """A process wants to register: if it is another than the registered one, that one has ended."""
        session, broker = self._sessions.get(node_id), image.brokers.get(node_id)
        if session is not None and broker is not None and broker.incarnation_id != incarnation_id:
            session.has_ended = True

    def is_away(self, node_id: NodeId) -> bool:
        """Whether the process has ended, or is as silent as if it had."""
        session = self._sessions.get(node_id)
        return session is None or session.has_ended or session.suspected

    def is_undecided(self, node_id: NodeId, now_ms: int) -> bool:
        """Whether a silent process may only not have had the time to speak to this controller."""
        session = self._sessions.get(node_id)
        return session is not None and session.suspected and not session.has_ended and now_ms < self._all_heard_by_ms

    def is_valid(self, node_id: NodeId, now_ms: int) -> bool:
        """Whether the process may still be there."""
        session = self._sessions.get(node_id)
        return session is not None and not session.suspected and now_ms < self._deadline_ms(node_id)

    def expired(self, unfenced: Iterable[NodeId], now_ms: int) -> list[NodeId]:
        """Those of `unfenced` that were not heard for a whole session."""
        return [node_id for node_id in unfenced if now_ms >= self._deadline_ms(node_id)]

    def next_deadline_ms(self, unfenced: Iterable[NodeId]) -> int:
        """When the first of `unfenced` is to be fenced."""
        return min(map(self._deadline_ms, unfenced), default=FAR_FUTURE_MS)

    def stalled(self, duration_ms: int, now_ms: int) -> None:
        """This controller did not run for `duration_ms`, until now."""
        self._all_heard_by_ms = min(self._all_heard_by_ms + duration_ms, now_ms + self.longest_timeout_ms // 4)
        for session in self._sessions.values():
            session.last_contact_ms = min(session.last_contact_ms + duration_ms, now_ms)

    def _deadline_ms(self, node_id: NodeId) -> int:
        session = self._sessions.get(node_id)
        if session is None or session.awaited_offset is not None:
            return FAR_FUTURE_MS
        return session.last_contact_ms + session.timeout_ms
