"""Measures how long each client stalled after each leader change.

A stall begins when the old leader stopped serving. It begins later if the client had nothing to send until then, or if the run had paused
or killed its instance. It ends with the client's first successful request to a new leader, or to any replica that gives records to a
consumer or to the member that has taken over its partition.

Read in this order:
- `stall`: a stall, and how its time is split into parts.
- `of_producers` and `of_consumers`: when the stalls of each kind of client begin and end.
- `blocks`: the time for which the run is responsible, and not the client.
- `periods`: the search by time, which keeps the cost linear in the length of a run.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from jepsen_like.application import kinds, thresholds
from jepsen_like.application.checks.stalls.of_consumers import consumer_stalls
from jepsen_like.application.checks.stalls.of_producers import producer_stalls
from jepsen_like.application.checks.stalls.stall import Stall, StallMeter
from jepsen_like.application.findings import Incident
from jepsen_like.application.observations import Observations, grouped

__all__ = ["Stall", "check_stalls", "measure_stalls"]


def measure_stalls(seen: Observations) -> list[Stall]:
    """Returns the longest stall of each client after each leader change, in order of time."""
    meter = StallMeter(seen)
    stalls = [*producer_stalls(seen, meter), *consumer_stalls(seen, meter)]
    stalls.sort(key=lambda stall: stall.changed_s)
    longest = []
    for own_stalls in grouped(stalls, lambda stall: (stall.client, stall.old_leader)).values():
        for simultaneous in _by_leader_change(own_stalls):
            longest.append(max(simultaneous, key=lambda stall: stall.total_s))
    return sorted(longest, key=lambda stall: stall.changed_s)


def check_stalls(seen: Observations, stalls: Sequence[Stall], *, max_outage_s: float | None) -> Iterator[Incident]:
    """Yields the stalls that exceed the limit, and those in which the client was slow."""
    for stall in stalls:
        if max_outage_s is not None and stall.total_s - stall.blocked_s > max_outage_s:
            kind = kinds.OUTAGE
        elif stall.to_notice_s > thresholds.SLOW_NOTICE_S:
            kind = kinds.SLOW_TO_NOTICE
        else:
            continue
        until = "" if stall.has_resumed else ", until the end of the run"
        blocked = f" The run blocked its requests for {stall.blocked_s:.2f} s, which does not count." if stall.blocked_s else ""
        yield Incident(
            kind=kind,
            client=stall.client,
            fault=stall.fault,
            at_s=stall.began_s + stall.total_s,
            example=f"At {seen.when(stall.changed_s)}, node {stall.new_leader} became the leader of {stall.partition}. "
            f"The client stalled for {stall.total_s:.2f} s{until}: "
            f"{stall.without_leader_s:.2f} s without a leader, and {stall.to_notice_s:.2f} s to notice the new one.{blocked}",
        )


def _by_leader_change(stalls: Sequence[Stall]) -> list[list[Stall]]:
    """Groups stalls, which are in order of time, if their partitions changed leader together."""
    changes: list[list[Stall]] = []
    change_began_s = None
    for stall in stalls:
        if change_began_s is None or stall.changed_s - change_began_s > thresholds.SAME_CHANGE_S:
            change_began_s = stall.changed_s
            changes.append([])
        changes[-1].append(stall)
    return changes
