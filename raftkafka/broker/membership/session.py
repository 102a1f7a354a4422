"""The broker's side of its session with the controller: a lease during which no other broker takes over its partitions.

The controller fences a broker that it has not heard for a whole session, and moves its leaderships. An isolated broker never learns that,
so it keeps its own clock. The session is in one of three states:

- *valid*: the broker serves requests.
- *lapsed*: the broker may have been replaced. It keeps all its state, and requests wait (`broker.held_requests`).
- *expired*: the lapse has outlasted that wait. The broker still keeps its state, but rejects requests so that clients try other brokers.

Invariants
- The session lapses here before it can time out at a controller. It counts from when the heartbeat was *sent*, less the time for which no
  majority had confirmed the controller (which may have been deposed, see `raft.lease`). It lasts four fifths of the granted timeout,
  because clocks may run up to a tenth fast or slow.
- A response renews the session only after the broker has applied the metadata that last fenced or unfenced it. Until then a broker that
  was fenced still takes itself for a leader.
- Only a controller's response extends a session. Refused connections do not show that there is no controller: a firewall refuses them too.
- A controller may fence a broker early when their connections close. The broker sees them close too, and gives up its lease (`revoke`).

Sources: the Raft paper, 8 (a leader makes sure that it was not deposed before it answers a read); Gray and Cheriton, Leases (SOSP 1989).
"""

from __future__ import annotations

import enum
from collections.abc import Callable

from raftkafka.base.rules import NO_RULES, Rule, Rules
from raftkafka.broker.quorum.controller_channel import FAR_FUTURE_MS

MAX_WAIT_MS = 5_000
"""Requests wait through a lapse for half a session timeout: by then an isolated broker has a successor, and its clients should move. They
never wait longer than this, because clients' own timeouts begin at about 10 s."""


class SessionState(enum.Enum):
    """See the module."""

    VALID = "valid"
    LAPSED = "lapsed"
    EXPIRED = "expired"


class ControllerSession:
    """`is_lost` is exact at any time. `state` is what `advance` found last."""

    def __init__(
        self,
        *,
        timeout_ms: int,
        applied_offset: Callable[[], int],
        is_irreplaceable: Callable[[], bool] = lambda: False,
        disabled_rules: Rules = NO_RULES,
    ) -> None:
        """`is_irreplaceable`: whether this node is the only voter. One of two voters is not: it acknowledges its own fencing before it
        learns that the record is committed.
        """
        self.state = SessionState.VALID
        self.timeout_ms = timeout_ms
        """The session timeout that was granted last."""
        self._never_lapses = Rule.ANSWER_WITHIN_SESSION in disabled_rules
        self._applied_offset = applied_offset
        self._is_irreplaceable = is_irreplaceable
        self._deadline_ms = FAR_FUTURE_MS
        self._revoked_ms = -FAR_FUTURE_MS
        self._expiry_ms = FAR_FUTURE_MS
        self._waits = True
        self._unapplied: tuple[int, int] | None = None
        """The deadline that a response granted, and the metadata offset that has to be applied first."""

    @property
    def deadline_ms(self) -> int:
        """When the session lapses; never before this broker has registered, or when nothing can be decided without this node."""
        return FAR_FUTURE_MS if self._never_lapses or self._is_irreplaceable() else self._deadline_ms

    def is_lost(self, now_ms: int) -> bool:
        """Whether the session is lapsed or expired: a controller may have moved this broker's leaderships."""
        return now_ms >= self._deadline_ms and not self._never_lapses and not self._is_irreplaceable()

    def is_expired(self, now_ms: int) -> bool:
        """Whether the session has lapsed for longer than requests wait for it. This implies `is_lost`."""
        return self.is_lost(now_ms) and (self.state is SessionState.EXPIRED or not self._waits)

    @property
    def has_unheard_fencing(self) -> bool:
        """Whether a controller has fenced or unfenced this broker in metadata that has not come here yet."""
        return self._unapplied is not None

    def advance(self, now_ms: int) -> None:
        """Updates `state`. The wait counts from when the broker noticed the lapse, so a broker that was stalled has time to renew."""
        if not self.is_lost(now_ms):
            self.state = SessionState.VALID
        elif self.state is SessionState.VALID:
            self.state = SessionState.LAPSED
            self._expiry_ms = now_ms + min(self.timeout_ms // 2, MAX_WAIT_MS)
        elif now_ms >= self._expiry_ms:
            self.state = SessionState.EXPIRED

    def next_deadline_ms(self) -> int:
        """When `advance` will find another state, unless a controller responds."""
        if self.state is SessionState.VALID:
            return self.deadline_ms
        return self._expiry_ms if self.state is SessionState.LAPSED else FAR_FUTURE_MS

    def stalled(self, duration_ms: int) -> None:
        """The process did not run for this long. That does not extend the lease, but it does not count as waiting either."""
        if self.state is SessionState.LAPSED:
            self._expiry_ms += duration_ms

    def registered(self, sent_ms: int) -> None:
        """The broker has an epoch; before that it led nothing."""
        self._deadline_ms = sent_ms + _lease_ms(self.timeout_ms)
        self._unapplied = None

    def answered(self, sent_ms: int, *, timeout_ms: int, fencing_offset: int) -> None:
        """A node that certainly was the controller at `sent_ms` has granted a session of `timeout_ms`. `fencing_offset` is where the
        metadata last fenced or unfenced this broker.
        """
        if sent_ms < self._revoked_ms:
            return
        self.timeout_ms = timeout_ms
        self._unapplied = (sent_ms + _lease_ms(timeout_ms), fencing_offset)
        self.metadata_applied()

    def metadata_applied(self) -> None:
        """The broker has applied more of the metadata."""
        if self._unapplied is not None and self._applied_offset() >= self._unapplied[1]:
            self._deadline_ms = max(self._deadline_ms, self._unapplied[0])
            self._unapplied = None

    def revoke(self, now_ms: int) -> None:
        """A controller may take this broker for dead. The session lapses until a heartbeat that is sent from now on gets a response."""
        if self._deadline_ms == FAR_FUTURE_MS:
            return
        self._deadline_ms = min(self._deadline_ms, now_ms)
        self._revoked_ms = now_ms
        if self._unapplied is not None:
            self._unapplied = (now_ms, self._unapplied[1])

    def stop_waiting(self) -> None:
        """The broker sends no more heartbeats, so no request should wait for a renewal."""
        self._waits = False


def _lease_ms(timeout_ms: int) -> int:
    return timeout_ms * 4 // 5
