"""Measures how long each client stalled after each leader change.

A stall begins when the old leader stopped serving. It begins later if the client had nothing to send until then, or if the run had paused
or killed its instance. It ends with the client's first successful request to a new leader, or to any replica that gives a consumer
records. Its time is split into three parts:

    without a leader    no broker could have served the partition
    to notice           a leader existed, but the client had not sent it a request yet
    other               the client had reached the leader, and waited for replication or got errors
"""

from __future__ import annotations

import math
import statistics
from bisect import bisect_left
from collections.abc import Iterator, Sequence
from itertools import pairwise
from typing import NamedTuple

import attrs

from jepsen_like.application import kinds
from jepsen_like.application.findings import Incident, cause_of_leader_change
from jepsen_like.application.observations import (
    Broker,
    Delivery,
    FaultSpan,
    Leadership,
    MemberAction,
    Observations,
    Partition,
    Position,
    Send,
    grouped,
)

SLOW_NOTICE_S = 10.0
SAME_CHANGE_S = 1.0
"""The partitions that one broker loses within this time count as one leader change."""
ACTIVE_S = 1.0
"""A consumer that fetched a partition this shortly before its leader was lost was still reading it."""
MAX_CREATION_DELAY_S = 2.0
"""If records usually arrive within this time of their timestamp, the timestamp shows when the application sent them."""


@attrs.frozen(kw_only=True)
class Stall:
    """The stall of one client in one partition. If `has_resumed` is false, it lasted until the end of the run."""

    client: str
    partition: Partition
    old_leader: int
    new_leader: int
    changed_s: float
    fault: FaultSpan | None
    total_s: float
    without_leader_s: float
    to_notice_s: float
    has_resumed: bool = True

    @property
    def other_s(self) -> float:
        return max(0.0, self.total_s - self.without_leader_s - self.to_notice_s)


class _Attempt(NamedTuple):
    """A produce or fetch request for a partition. The client wanted to send it from `wanted_s`, and it succeeded at `done_s`, if ever."""

    at_s: float
    broker: Broker
    wanted_s: float
    done_s: float | None


def measure_stalls(seen: Observations) -> list[Stall]:
    """Returns the longest stall of each client after each leader change, in order of time."""
    leaderships = grouped(sorted(seen.leaderships, key=lambda each: each.epoch), lambda each: each.partition)
    stalls = [*_producer_stalls(seen, leaderships), *_consumer_stalls(seen, leaderships)]
    longest: list[Stall] = []
    for own in grouped(sorted(stalls, key=lambda each: each.changed_s), lambda each: (each.client, each.old_leader)).values():
        changes: list[list[Stall]] = []
        for stall in own:
            if not changes or stall.changed_s - changes[-1][0].changed_s > SAME_CHANGE_S:
                changes.append([])
            changes[-1].append(stall)
        longest += (max(change, key=lambda each: each.total_s) for change in changes)
    return sorted(longest, key=lambda each: each.changed_s)


def check_stalls(seen: Observations, stalls: Sequence[Stall], *, max_outage_s: float | None) -> Iterator[Incident]:
    """Yields the stalls that exceed the limit, and those in which the client was slow."""
    for stall in stalls:
        is_too_long = max_outage_s is not None and stall.total_s > max_outage_s
        if is_too_long or stall.to_notice_s > SLOW_NOTICE_S:
            yield Incident(
                kind=kinds.OUTAGE if is_too_long else kinds.SLOW_TO_NOTICE,
                client=stall.client,
                fault=stall.fault,
                example=f"At {seen.when(stall.changed_s)}, node {stall.new_leader} became the leader of {stall.partition}. The client "
                f"stalled for {stall.total_s:.2f} s{'' if stall.has_resumed else ', until the end of the run'}: "
                f"{stall.without_leader_s:.2f} s without a leader, and {stall.to_notice_s:.2f} s to notice the new one.",
            )


def _changes(leaderships: Sequence[Leadership]) -> Iterator[tuple[Leadership, Leadership]]:
    """A new epoch under the same running leader, as after a reassignment, is not a leader change."""
    return ((old, new) for old, new in pairwise(leaderships) if old.broker != new.broker or old.until_s < new.at_s)


def _producer_stalls(seen: Observations, leaderships: dict[Partition, list[Leadership]]) -> Iterator[Stall]:
    for (client, partition), sends in grouped(seen.sends, lambda each: (each.client, each.partition)).items():
        attempts = _produce_attempts(sends)
        for old, new in _changes(leaderships[partition]):
            if attempts[0].at_s > new.at_s:
                continue
            # The attempts after the last one that the old leader completed
            waiting = attempts[bisect_left(attempts, (old.at_s,)) :]
            served = [index for index, each in enumerate(waiting) if each.done_s is not None and each.done_s <= new.at_s]
            waiting = waiting[served[-1] + 1 :] if served else waiting
            success = next((each for each in waiting if each.done_s is not None and each.at_s >= new.at_s), None)
            if success is not None:  # without one, the application may simply have finished
                wanted_s = min(waiting[0].wanted_s, success.wanted_s)
                yield from _stall(seen, client, (old, new), leaderships[partition], waiting, max(old.until_s, wanted_s), success.done_s)


def _produce_attempts(sends: Sequence[Send]) -> list[_Attempt]:
    """The usual delay between a record's timestamp and its request, such as `linger.ms`, is not part of a stall."""
    delay_s = statistics.median(each.at_s - each.header.base_timestamp / 1000 for each in sends)
    has_send_times = -0.01 <= delay_s <= MAX_CREATION_DELAY_S
    return [
        _Attempt(
            each.at_s,
            each.connection.broker,
            min(each.at_s, each.header.base_timestamp / 1000 + delay_s) if has_send_times else each.at_s,
            each.responded_s if each.is_acknowledged else each.at_s if not each.acks and each.offset is not None else None,
        )
        for each in sends
    ]


def _consumer_stalls(seen: Observations, leaderships: dict[Partition, list[Leadership]]) -> Iterator[Stall]:
    last_request_s = {each.client: each.at_s for each in seen.requests}
    leaves = [each for each in seen.member_events if each.action is MemberAction.LEAVE]
    by_partition = grouped(seen.positions, lambda each: each.partition)
    deliveries = grouped(seen.deliveries, lambda each: (each.client, each.partition))
    for (client, partition), positions in grouped(seen.positions, lambda each: (each.client, each.partition)).items():
        attempts = [_Attempt(each.at_s, each.connection.broker, each.at_s, None if each.error else each.at_s) for each in positions]
        for old, new in _changes(leaderships[partition]):
            at_old = (each for each in positions if each.connection.broker == old.broker and each.at_s <= new.at_s)
            if not any(each.until_s >= max(old.at_s, old.until_s - ACTIVE_S) for each in at_old):
                continue
            waiting = [each for each in attempts if each.at_s >= new.at_s]
            later = {each.broker for each in leaderships[partition] if each.epoch >= new.epoch}
            done_s = next((each.done_s for each in waiting if each.done_s is not None and each.broker in later), None)
            served_s = _served_by_follower(positions, deliveries[client, partition], since_s=new.at_s)
            done_s = min((each for each in (done_s, served_s) if each is not None), default=None)
            end_s = seen.end_s if done_s is None else done_s
            if any(each.client == client and old.until_s - ACTIVE_S <= each.at_s <= end_s for each in leaves):
                continue
            if done_s is None and (
                last_request_s.get(client, 0) < new.at_s + SLOW_NOTICE_S or by_partition[partition][-1].at_s > new.at_s > positions[-1].at_s
            ):
                continue  # the consumer has finished, or another one has taken over
            yield from _stall(seen, client, (old, new), leaderships[partition], waiting, old.until_s, done_s)


def _served_by_follower(positions: Sequence[Position], deliveries: Sequence[Delivery], *, since_s: float) -> float | None:
    """A fetch without a leader epoch may continue at a former leader. Returns when that first succeeded, even if there were no records."""
    times = [each.at_s for each in deliveries if each.at_s >= since_s][:1]
    times += [max(since_s, each.at_s) for each in positions if not each.error and each.answered_s >= max(since_s, each.at_s) + ACTIVE_S][:1]
    return min(times, default=None)


def _stall(
    seen: Observations,
    client: str,
    change: tuple[Leadership, Leadership],
    leaderships: Sequence[Leadership],
    attempts: Sequence[_Attempt],
    begin_s: float,
    done_s: float | None,
) -> Iterator[Stall]:
    """Splits a stall into its parts. If it spans further leader changes, the one with the longest outage names the fault."""
    old, new = change
    if new.at_s > seen.end_s:
        return
    end_s = max(begin_s, seen.end_s if done_s is None else done_s)
    own_faults = (each for each in seen.faults if each.instance == seen.identity(client).instance and each.at_s < end_s)
    begin_s = max([begin_s, *(each.until_s for each in own_faults)])
    if begin_s > end_s:
        return
    with_leader_s = to_notice_s = 0.0
    for each in leaderships:
        from_s, until_s = max(begin_s, each.at_s), min(end_s, each.until_s)
        if each.epoch >= new.epoch and from_s < until_s:
            reached_s = next((attempt.at_s for attempt in attempts if attempt.broker == each.broker and attempt.at_s >= from_s), math.inf)
            with_leader_s += until_s - from_s
            to_notice_s += min(reached_s, until_s) - from_s
    spanned = [change, *(each for each in _changes(leaderships) if new.at_s < each[1].at_s <= end_s)]
    lost, elected = max(spanned, key=lambda each: each[1].at_s - each[0].until_s)
    yield Stall(
        client=client,
        partition=new.partition,
        old_leader=old.broker.node_id,
        new_leader=new.broker.node_id,
        changed_s=new.at_s,
        fault=cause_of_leader_change(seen.faults, elected.at_s, old_leader=lost.broker.node_id),
        total_s=end_s - begin_s,
        without_leader_s=max(0.0, end_s - begin_s - with_leader_s),
        to_notice_s=to_notice_s,
        has_resumed=done_s is not None,
    )
