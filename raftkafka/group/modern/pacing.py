"""Decides when a group's next target assignment is computed, and how soon its members send their next heartbeats.

Apache Kafka computes a target assignment during a heartbeat, at most once per second, and members send a heartbeat every 5 s. Consumers
that start together therefore wait that long. Here, a group that has just changed uses a short heartbeat interval for a while. The minimum
time between target assignments grows with the size of the group, up to `consumer.assignment.interval.ms`.

This state is not replicated. After a coordinator failover, a group that is not stable is treated as if it had just changed.
"""

from __future__ import annotations

import attrs

MIN_HEARTBEAT_INTERVAL_MS = 100
"""The shortest heartbeat interval, used for a group that has just changed."""
MS_PER_MEMBER = 4
"""Limits a group to 250 fast heartbeats per second, so that the coordinator has time for other groups."""


@attrs.frozen
class Intervals:
    """The configured intervals of a consumer group or share group."""

    heartbeat_ms: int
    assignment_ms: int
    are_fixed: bool
    """Whether the two intervals also apply to a group that has just changed (like.kafka)."""


@attrs.define
class Resolution:
    """The cached matches of a regular expression. They are valid while the topic names and the ACLs are unchanged."""

    names: object
    rules: object
    topics: tuple[str, ...]


@attrs.define
class Pacing:
    """The in-memory state that the coordinator keeps for a group in addition to its records."""

    changed_ms: int | None = None
    """The time of the last change that members need to learn about."""
    assigned_ms: int | None = None
    """The time at which the last target assignment was computed."""
    is_assigning: bool = False
    """Whether a background task is computing the next target assignment."""
    is_converting: bool = False
    """Whether a background task is preparing the downgrade to a classic group."""
    seen_topics: object = None
    """The version of the topic metadata that the group was last checked against."""
    resolutions: dict[str, Resolution] = attrs.field(factory=dict)
    """The cached matches of each regular expression."""

    def may_assign(self, intervals: Intervals, *, members: int, now_ms: int) -> bool:
        """Returns whether the next target assignment may be computed now."""
        if self.assigned_ms is None:
            return True
        interval_ms = intervals.assignment_ms
        return now_ms - self.assigned_ms >= (interval_ms if intervals.are_fixed else min(interval_ms, MS_PER_MEMBER * members))

    def heartbeat_interval_ms(self, intervals: Intervals, *, members: int, now_ms: int) -> int:
        """Returns the interval until a member's next heartbeat. It is short while members may not yet know about the last change."""
        interval_ms = intervals.heartbeat_ms
        if intervals.are_fixed or self.changed_ms is None or now_ms - self.changed_ms >= 2 * interval_ms:
            return interval_ms
        return min(interval_ms, max(MIN_HEARTBEAT_INTERVAL_MS, MS_PER_MEMBER * members))
