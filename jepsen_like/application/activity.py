"""Tells from the observations whether, and when, the application is at work."""

from __future__ import annotations

import math
from bisect import bisect_left, bisect_right
from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import takewhile
from typing import Protocol, TypeVar

from jepsen_like.application.measurements import Measurements
from jepsen_like.application.observations import Delivery, Observations, Partition, Process, Send
from jepsen_like.application.thresholds import (
    IDLE_S,
    RETURN_TO_WORK_S,
    SECOND_ROUND_S,
    SLOW_START_FACTOR,
    STABLE_GROUP_S,
    STEADY_PRODUCER_S,
)
from raftkafka.faults.kinds import KINDS
from raftkafka.protocol.api_keys import ApiKey

DATA_KEYS = frozenset({ApiKey.PRODUCE, ApiKey.FETCH, ApiKey.SHARE_FETCH})
HEARTBEAT_KEYS = frozenset({ApiKey.HEARTBEAT, ApiKey.CONSUMER_GROUP_HEARTBEAT, ApiKey.SHARE_GROUP_HEARTBEAT})
_MEMBER_KEYS = HEARTBEAT_KEYS | {ApiKey.JOIN_GROUP, ApiKey.SYNC_GROUP, ApiKey.FIND_COORDINATOR, ApiKey.OFFSET_FETCH, ApiKey.OFFSET_COMMIT}
_REGULAR_SHARE = 0.1
"""A topic belongs to the regular work if it had at least this share of the busiest topic's batches."""
_DISORDER_S = 1.0
"""During a run, the event of one broker may be read a little after a later event of another."""


class ClientEvent(Protocol):
    """Anything that the brokers observed of a client."""

    @property
    def client(self) -> str: ...

    @property
    def at_s(self) -> float: ...


E = TypeVar("E", bound=ClientEvent)


def since(events: Sequence[E], begin_s: float) -> list[E]:
    """Returns the events after a time, in order. It reads only the end of the list, so a loop can call it often."""
    latest_first = list(takewhile(lambda event: event.at_s > begin_s, reversed(events)))
    return latest_first[::-1]


def between(events: Sequence[E], begin_s: float, end_s: float) -> list[E]:
    """Returns the events of a period, including both of its ends. It reads only that part of the list."""
    first = bisect_left(events, begin_s - _DISORDER_S, key=lambda event: event.at_s)
    end = bisect_right(events, end_s + _DISORDER_S, key=lambda event: event.at_s)
    return [event for event in events[first:end] if begin_s <= event.at_s <= end_s]


def instance_of(seen: Observations, event: ClientEvent) -> int:
    return seen.identity(event.client).instance


def of_instance(seen: Observations, instance: int, events: Sequence[E]) -> list[E]:
    """Returns those of the events that belong to an instance."""
    return [event for event in events if instance_of(seen, event) == instance]


def moves_since(seen: Observations, begin_s: float) -> Iterator[Send | Delivery]:
    """Yields the successful Produce requests and the fetched batches after a time."""
    yield from (send for send in since(seen.sends, begin_s) if not send.has_failed)
    yield from since(seen.deliveries, begin_s)


def regular_moves_since(seen: Observations, begin_s: float) -> list[Send | Delivery]:
    """Returns those of `moves_since` that the application also made all the time before the first fault.

    A process that is still starting may already move other records, for example to read its configuration or to restore its state.
    """
    moves = list(moves_since(seen, begin_s))
    if not moves:
        return []
    period_s = (seen.measured.steady_s, seen.faults[0].at_s if seen.faults else begin_s)
    usual_moves: list[Send | Delivery] = [*between(seen.sends, *period_s), *between(seen.deliveries, *period_s)]
    counts = Counter((type(move), move.partition.topic) for move in usual_moves)
    least_count = _REGULAR_SHARE * max(counts.values(), default=0)
    return [move for move in moves if counts[type(move), move.partition.topic] >= least_count]


def first_request_s(seen: Observations, process: Process) -> float:
    """Returns when a process sent its first request, or infinity. On a busy machine, that may take longer than its whole first start."""
    requests = of_instance(seen, process.instance, since(seen.requests, process.at_s))
    return requests[0].at_s if requests else math.inf


def latest_deliveries_to(seen: Observations, instance: int) -> list[Delivery]:
    """Returns the latest delivery of each partition that an instance was the last to fetch."""
    latest = {delivery.partition: delivery for delivery in seen.deliveries}
    return of_instance(seen, instance, list(latest.values()))


def uncommitted_partitions(seen: Observations, instance: int) -> set[Partition]:
    """Returns the partitions in which an instance holds fetched records beyond the last commit.

    A partition without any commit, such as a changelog, is not among them, because nothing will commit it.
    """
    committed = {commit.partition: commit.offset for commit in seen.commits if commit.is_accepted}
    partitions = set()
    for delivery in latest_deliveries_to(seen, instance):
        if delivery.partition in committed and committed[delivery.partition] < delivery.end_offset:
            partitions.add(delivery.partition)
    return partitions


def moved_times(seen: Observations) -> dict[str, list[float]]:
    """Returns when each client produced or fetched records successfully, in order. A client that never did is missing."""
    times: dict[str, list[float]] = {}
    for send in seen.sends:
        if not send.has_failed:
            times.setdefault(send.client, []).append(send.responded_s or send.at_s)
    for delivery in seen.deliveries:
        times.setdefault(delivery.client, []).append(delivery.at_s)
    return {client: sorted(own_times) for client, own_times in times.items()}


def data_clients(seen: Observations) -> set[str]:
    """Returns the clients that have tried to produce or to consume."""
    senders = {request.client for request in seen.requests if request.api_key in DATA_KEYS}
    return senders | {event.client for event in seen.member_events}


def has_run_disturbed_groups(seen: Observations, begin_s: float, end_s: float) -> bool:
    """Whether the run itself gave a member reason to join again in a period, by a fault of an instance or of its group requests."""
    recent = [fault for fault in seen.faults if fault.at_s <= end_s and begin_s <= fault.until_s + SECOND_ROUND_S]
    has_failed_requests = any(
        each.api_key in _MEMBER_KEYS for fault in recent if KINDS[fault.kind].alters_responses for each in fault.interferences
    )
    return has_failed_requests or any(fault.instance for fault in recent)


def has_begun(seen: Observations) -> bool:
    """Whether a client has tried to produce or to consume."""
    return bool(data_clients(seen))


def has_moved(seen: Observations) -> bool:
    """Whether a client has produced or fetched a record."""
    return bool(moved_times(seen))


def is_steady(seen: Observations, instances: int, now_s: float) -> bool:
    """Whether every instance has begun, every client has moved records, and no group is rebalancing."""
    clients = data_clients(seen)
    if len({seen.identity(client).instance for client in clients}) < instances:
        return False
    if not clients <= moved_times(seen).keys():
        return False
    joins = [request for request in seen.requests if request.api_key == ApiKey.JOIN_GROUP]
    return all(seen.waited_until_s(join, now_s) < now_s - STABLE_GROUP_S for join in joins)


def has_committed_everywhere(seen: Observations) -> bool:
    """Whether the groups have an offset in each partition that they read, as a deployed group has.

    Otherwise the first crash would make a consumer use auto.offset.reset.
    """
    looked_up = {lookup.partition for lookup in seen.lookups if lookup.group}
    fetched = {delivery.partition for delivery in seen.deliveries}
    committed = {commit.partition for commit in seen.commits if commit.is_accepted}
    return looked_up & fetched <= committed


def produces_steadily(measured: Measurements) -> bool:
    """Whether the application produces so often that the run can wait for its next Produce request."""
    return measured.send_interval_s is not None and measured.send_interval_s < STEADY_PRODUCER_S


def return_to_work_s(measured: Measurements) -> float:
    """Returns how long an application may need to work again after a fault."""
    return RETURN_TO_WORK_S + SLOW_START_FACTOR * measured.start_s + (measured.send_interval_s or 0.0)


def is_at_work(seen: Observations, process: Process, *, since_s: float, now_s: float) -> bool:
    """Whether a process has done regular work since a time, or has had the chance to.

    An instance may have nothing to do, so it gets only the time of its first start, counted from its first request. A group member must
    also show by its heartbeats that it has joined.
    """
    if of_instance(seen, process.instance, regular_moves_since(seen, since_s)):
        return True
    if now_s < first_request_s(seen, process) + seen.measured.start_s + IDLE_S:
        return False
    if seen.member_events:
        events = of_instance(seen, process.instance, since(seen.member_events, since_s))
        return bool(events) and events[-1].at_s - events[0].at_s > IDLE_S
    return now_s - since_s > seen.measured.start_s + IDLE_S
