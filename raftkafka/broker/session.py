"""How long this broker may take itself for what the metadata last said it is: its session with the controller, counted here.

A controller that does not hear a broker for a whole `broker.session.timeout.ms` fences it and gives what it leads to others. The broker
cannot be told: it is cut off. So it counts for itself, and when its session may be over it answers nothing any more that a successor may
answer otherwise.

Invariants
- The session ends here before it can end at a controller. It counts from when a heartbeat was *sent* that was answered, less the time for
  which no majority had confirmed the controller (it may be one of the past, and its successor counts too: `raft.lease`), and lasts four
  fifths of the shorter of the two time-outs: clocks may run up to a tenth fast or slow.
- An answer renews the session only when the broker has applied the metadata in which the controller last fenced or unfenced it: who was
  fenced, and is heard again, still takes itself for a leader until then.
- Where no controller can be, nobody is replaced. That is certain when so many other voters' processes are known to have ended that the rest
  has no majority (`AbsentVoters`): a lone survivor goes on serving what it can. Who learns it only after its session was over has it back
  if they ended before that: nobody can have decided anything since. A node that merely hears nobody is never certain of it.

Sources: the Raft paper, 8 (a leader makes sure that it was not deposed before it answers a read); Gray and Cheriton, Leases (SOSP 1989).
"""

from __future__ import annotations

from collections.abc import Callable, Collection

import attrs

from raftkafka.base.ids import NodeId
from raftkafka.base.rules import NO_RULES, Rule, Rules
from raftkafka.broker.channel import FAR_FUTURE_MS

MISSED_DIALS = 4
"""So many pauses between two dials may pass without a refusal before an absence counts from anew."""


@attrs.define(eq=False)
class _Absence:
    """A process that is not there. `proven_ms`: the last time at which that is certain; dialing began after it, and was refused."""

    since_ms: int
    refused_ms: int
    proven_ms: int


class AbsentVoters:
    """Which voters' processes have ended: nobody listens where they did, each time they are dialed."""

    def __init__(
        self,
        *,
        node_id: NodeId,
        voters: Callable[[], Collection[NodeId]],
        redial_backoff_ms: int,
        resigns_after_ms: int,
        leader_heard_ms: Callable[[], int] = lambda: 0,
    ) -> None:
        """`resigns_after_ms`: how long a leader without a majority may take itself for the controller. `leader_heard_ms`: when this node
        last heard one, and so was of its majority; 0 while it follows none."""
        self._node_id = node_id
        self._voters = voters
        self._patience_ms = MISSED_DIALS * redial_backoff_ms
        self._resigns_after_ms = resigns_after_ms
        self._leader_heard_ms = leader_heard_ms
        self._followed_ms = 0
        self._absences: dict[NodeId, _Absence] = {}

    def refused(self, node_id: NodeId, now_ms: int) -> None:
        """Nobody listens at the address of that node."""
        self._followed_ms = max(self._followed_ms, self._leader_heard_ms())
        absence = self._absences.get(node_id)
        if absence is None or now_ms > absence.refused_ms + self._patience_ms:
            self._absences[node_id] = _Absence(since_ms=now_ms, refused_ms=now_ms, proven_ms=now_ms)
        else:
            absence.proven_ms, absence.refused_ms = absence.refused_ms, now_ms

    def seen(self, node_id: NodeId) -> None:
        """A process of that node runs."""
        self._absences.pop(node_id, None)

    @property
    def needs_this_node(self) -> bool:
        """Whether no majority of the voters is possible without this node: it is the only one, or one of two."""
        voters = self._voters()
        return len(voters) <= 2 and self._node_id in voters

    def no_controller(self) -> tuple[int, int] | None:
        """Since when nothing can have been decided without this node, and the last time at which there certainly was no controller; None
        when there may have been one all the time."""
        voters = self._voters()
        others = [node_id for node_id in voters if node_id != self._node_id]
        absences = [self._absences[node_id] for node_id in others if node_id in self._absences]
        long_ones = [each for each in absences if each.proven_ms >= max(each.since_ms, self._followed_ms) + self._resigns_after_ms]
        if not long_ones or len(others) - len(long_ones) >= _majority(voters):
            return None
        return max(each.since_ms for each in long_ones), min(each.proven_ms for each in long_ones)


class ControllerSession:
    """`is_lost` tells, and `deadline_ms` when it will be true unless the controller is heard."""

    def __init__(
        self, *, timeout_ms: int, applied_offset: Callable[[], int], absent: AbsentVoters, disabled_rules: Rules = NO_RULES
    ) -> None:
        self._timeout_ms = timeout_ms
        self._is_for_ever = Rule.ANSWER_WITHIN_SESSION in disabled_rules
        self._applied_offset = applied_offset
        self._absent = absent
        self._deadline_ms = FAR_FUTURE_MS
        self._unapplied: tuple[int, int] | None = None
        """The deadline that an answer gave, and the metadata that has to be applied first."""

    @property
    def deadline_ms(self) -> int:
        """When the session is over; never before this broker has registered, or when nothing can be decided without this node."""
        return FAR_FUTURE_MS if self._is_for_ever or self._absent.needs_this_node else self._deadline_ms

    def is_lost(self, now_ms: int) -> bool:
        """Whether a controller may have given to others what this broker leads."""
        return now_ms >= self._deadline_ms and not self._is_for_ever and not self._absent.needs_this_node

    @property
    def expiry_ms(self) -> int:
        """When the lapse has lasted so long that clients should stop waiting here and look for another broker."""
        return min(self.deadline_ms + self._timeout_ms, FAR_FUTURE_MS)

    def is_expired(self, now_ms: int) -> bool:
        """Whether the session has lapsed for longer than requests wait for it. This implies `is_lost`."""
        return now_ms >= self.expiry_ms

    @property
    def has_unheard_fencing(self) -> bool:
        """Whether a controller has fenced or unfenced this broker in metadata that has not come here yet."""
        return self._unapplied is not None

    def registered(self, sent_ms: int) -> None:
        """The broker has an epoch; before that it led nothing."""
        self._deadline_ms = sent_ms + self._share_of(self._timeout_ms)
        self._unapplied = None

    def answered(self, sent_ms: int, *, timeout_ms: int, fencing_offset: int) -> None:
        """A heartbeat was answered, by somebody who certainly was the controller at `sent_ms`. `timeout_ms` is the controller's, 0 when it
        does not say; `fencing_offset` is where the metadata last fenced or unfenced this broker.
        """
        timeout_ms = min(timeout_ms or self._timeout_ms, self._timeout_ms)
        self._unapplied = (sent_ms + self._share_of(timeout_ms), fencing_offset)
        self.metadata_applied()

    def metadata_applied(self) -> None:
        """The broker has applied more of the metadata."""
        if self._unapplied is not None and self._applied_offset() >= self._unapplied[1]:
            self._deadline_ms = max(self._deadline_ms, self._unapplied[0])
            self._unapplied = None

    def voter_refused(self, node_id: NodeId, now_ms: int) -> None:
        """Nobody listens at the address of that node."""
        self._absent.refused(node_id, now_ms)
        nobody = self._absent.no_controller()
        if nobody is not None and nobody[0] < self._deadline_ms:
            # Whoever is elected later needs the vote of a process that starts after that, and counts a whole session from then at least.
            self._deadline_ms = max(self._deadline_ms, nobody[1] + self._share_of(self._timeout_ms))

    def voter_seen(self, node_id: NodeId) -> None:
        """A process of that node runs."""
        self._absent.seen(node_id)

    @staticmethod
    def _share_of(timeout_ms: int) -> int:
        return timeout_ms * 4 // 5


def _majority(voters: Collection[NodeId]) -> int:
    return len(voters) // 2 + 1
