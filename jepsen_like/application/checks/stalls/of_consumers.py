"""Finds when a consumer began to wait for a new leader, and when it was served."""

from __future__ import annotations

import math
from bisect import bisect_left
from collections.abc import Iterator, Sequence

from jepsen_like.application import thresholds
from jepsen_like.application.checks.stalls.periods import Periods
from jepsen_like.application.checks.stalls.stall import LeaderChange, Leaders, Stall, StallMeter, Wait
from jepsen_like.application.observations import Delivery, MemberAction, Observations, Position, grouped


def consumer_stalls(seen: Observations, meter: StallMeter) -> Iterator[Stall]:
    """Yields the stall of each consumer in each partition that it was reading when the leader changed."""
    departures = _Departures(seen)
    deliveries = grouped(seen.deliveries, lambda delivery: (delivery.client, delivery.partition))
    memberships = {(event.client, event.group) for event in seen.member_events}
    all_positions = grouped(seen.positions, lambda position: (position.client, position.partition))
    all_fetches = {reader: Periods(positions, _period_of) for reader, positions in all_positions.items()}
    for (client, partition), positions in all_positions.items():
        leaders = meter.leaders_of(partition)
        fetches = all_fetches[client, partition]
        attempts = grouped(positions, lambda position: position.connection.broker)
        members = {(other, partition) for other, group in memberships if (client, group) in memberships} & all_fetches.keys()
        for change in leaders.changes:
            paused_s = _paused_since_s(seen, client, change.old.until_s)
            if not _was_reading(fetches, change, paused_s=paused_s):
                continue
            readers = {member for member in members if _was_reading(all_fetches[member], change)}
            if readers and (client, partition) not in readers:
                continue  # Another member had taken over from the paused client.
            served_s = _served_s(change, leaders, fetches, deliveries[client, partition])
            # A rebalance may move the partition to another member, and back much later.
            if served_s is not None or (paused_s < math.inf and not readers):
                takeovers_s = [_served_s(change, leaders, all_fetches[member], deliveries[member]) for member in members - readers]
                served_s = min(filter(None, [served_s, *takeovers_s]), default=None)
            wait = Wait(
                client=client,
                change=change,
                begin_s=change.old.until_s,
                served_s=served_s,
                attempts=attempts,
            )
            if departures.explains(wait, own_last_fetch_s=positions[-1].at_s):
                continue
            stall = meter.stall_of(wait)
            if stall is not None:
                yield stall


def _period_of(position: Position) -> tuple[float, float]:
    return position.at_s, max(position.until_s, position.answered_s)


def _paused_since_s(seen: Observations, client: str, at_s: float) -> float:
    """Returns the beginning of the pause in which a client was at a time, or infinity."""
    pauses = seen.process_of(client, at_s).pauses
    return next((paused_s for paused_s, resumed_s in pauses if paused_s <= at_s <= resumed_s), math.inf)


def _was_reading(fetches: Periods[Position], change: LeaderChange, *, paused_s: float = math.inf) -> bool:
    """Whether a consumer fetched from the old leader until that stopped serving, or until the run paused the consumer."""
    active_from_s = max(change.old.at_s, min(change.old.until_s, paused_s) - thresholds.REQUEST_GAP_S)
    positions = fetches.overlapping(active_from_s, change.new.at_s)
    return any(position.connection.broker == change.old.broker and position.until_s >= active_from_s for position in positions)


def _served_s(change: LeaderChange, leaders: Leaders, fetches: Periods[Position], deliveries: Sequence[Delivery]) -> float | None:
    """Returns when a consumer was first served after a leader change, if ever.

    A fetch without a leader epoch may continue at a former leader. That counts once it gets records, or keeps succeeding without any.
    """
    changed_s = change.new.at_s
    index = bisect_left(deliveries, changed_s, key=lambda delivery: delivery.at_s)
    times_s = [delivery.at_s for delivery in deliveries[index : index + 1]]
    for position in fetches.overlapping(changed_s, min(times_s, default=math.inf)):
        if position.error:
            continue
        began_s = max(changed_s, position.at_s)
        is_at_new_leader = position.at_s >= changed_s and leaders.last_epochs.get(position.connection.broker, -1) >= change.new.epoch
        keeps_succeeding = position.answered_s >= began_s + thresholds.REQUEST_GAP_S
        if is_at_new_leader or keeps_succeeding:
            times_s.append(began_s)
            break
    return min(times_s, default=None)


class _Departures:
    """Tells whether a consumer had stopped reading a partition by its own choice, so that its wait is no stall."""

    def __init__(self, seen: Observations) -> None:
        self._end_s = seen.end_s
        leaves = [event for event in seen.member_events if event.action is MemberAction.LEAVE]
        self._leaves = Periods(leaves, lambda leave: (leave.at_s, leave.at_s))
        self._last_request_s = {request.client: request.at_s for request in seen.requests}
        self._last_fetch_of_any_client_s = {position.partition: position.at_s for position in seen.positions}

    def explains(self, wait: Wait, *, own_last_fetch_s: float) -> bool:
        """Whether the consumer left its group while it waited, or was never served because it had finished or been replaced."""
        if self._has_left_its_group(wait):
            return True
        if wait.served_s is not None:
            return False
        new = wait.change.new
        has_finished = self._last_request_s.get(wait.client, 0) < new.at_s + thresholds.SLOW_NOTICE_S
        was_replaced = own_last_fetch_s < new.at_s < self._last_fetch_of_any_client_s[new.partition]
        return has_finished or was_replaced

    def _has_left_its_group(self, wait: Wait) -> bool:
        from_s = wait.begin_s - thresholds.REQUEST_GAP_S
        until_s = self._end_s if wait.served_s is None else wait.served_s
        return any(leave.client == wait.client for leave in self._leaves.overlapping(from_s, until_s))
