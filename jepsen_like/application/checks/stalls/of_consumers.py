"""Finds when a consumer began to wait for a new leader, and when it was served."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from jepsen_like.application import thresholds
from jepsen_like.application.checks.stalls.stall import LeaderChange, Stall, Wait, leader_changes, stall_of
from jepsen_like.application.observations import Delivery, Leadership, MemberAction, Observations, Partition, Position, grouped


def consumer_stalls(seen: Observations, leaderships: Mapping[Partition, Sequence[Leadership]]) -> Iterator[Stall]:
    """Yields the stall of each consumer in each partition that it was reading when the leader changed."""
    departures = _Departures(seen)
    deliveries = grouped(seen.deliveries, lambda delivery: (delivery.client, delivery.partition))
    for (client, partition), positions in grouped(seen.positions, lambda position: (position.client, position.partition)).items():
        own_leaderships = leaderships.get(partition, ())
        for change in leader_changes(own_leaderships):
            if not _was_reading(positions, change):
                continue
            wait = Wait(
                client=client,
                change=change,
                begin_s=change.old.until_s,
                served_s=_served_s(change, own_leaderships, positions, deliveries[client, partition]),
                attempts=[position for position in positions if position.at_s >= change.new.at_s],
            )
            if departures.explains(wait, own_last_fetch_s=positions[-1].at_s):
                continue
            stall = stall_of(seen, wait, own_leaderships)
            if stall is not None:
                yield stall


def _was_reading(positions: Sequence[Position], change: LeaderChange) -> bool:
    """Whether a consumer fetched from the old leader until that stopped serving."""
    active_from_s = max(change.old.at_s, change.old.until_s - thresholds.REQUEST_GAP_S)
    at_old_leader = (position for position in positions if position.connection.broker == change.old.broker)
    return any(position.at_s <= change.new.at_s and position.until_s >= active_from_s for position in at_old_leader)


def _served_s(
    change: LeaderChange, leaderships: Sequence[Leadership], positions: Sequence[Position], deliveries: Sequence[Delivery]
) -> float | None:
    """Returns when a consumer was first served after a leader change, if ever.

    A fetch without a leader epoch may continue at a former leader. That counts once it gets records, or keeps succeeding without any.
    """
    changed_s = change.new.at_s
    new_leaders = {leadership.broker for leadership in leaderships if leadership.epoch >= change.new.epoch}
    times_s = [delivery.at_s for delivery in deliveries if delivery.at_s >= changed_s]
    for position in positions:
        if position.error:
            continue
        began_s = max(changed_s, position.at_s)
        is_at_new_leader = position.at_s >= changed_s and position.connection.broker in new_leaders
        keeps_succeeding = position.answered_s >= began_s + thresholds.REQUEST_GAP_S
        if is_at_new_leader or keeps_succeeding:
            times_s.append(began_s)
            break
    return min(times_s, default=None)


class _Departures:
    """Tells whether a consumer had stopped reading a partition by its own choice, so that its wait is no stall."""

    def __init__(self, seen: Observations) -> None:
        self._end_s = seen.end_s
        self._leaves = [event for event in seen.member_events if event.action is MemberAction.LEAVE]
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
        return any(leave.client == wait.client and from_s <= leave.at_s <= until_s for leave in self._leaves)
