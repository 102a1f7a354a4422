"""Finds the consumers that run, but have not fetched or committed the records that existed when the faults were over."""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from itertools import pairwise

import attrs

from jepsen_like.application import thresholds
from jepsen_like.application.checks.progress import clients
from jepsen_like.application.checks.progress.backlog import Backlog
from jepsen_like.application.checks.progress.readings import Reading, end_offset_at, has_loaded_and_rests, readings_of
from jepsen_like.application.findings import counted
from jepsen_like.application.logs import Logs
from jepsen_like.application.observations import MemberEvent, Observations, Partition, grouped


@attrs.frozen(kw_only=True)
class GroupLag:
    """The records that a group has not committed, and how many of them it has not fetched. Aborted records and markers do not count."""

    group: str
    topic: str
    uncommitted: int
    unfetched: int


def group_lags(seen: Observations, logs: Logs) -> list[GroupLag]:
    """Returns the final lag of each group in each topic."""
    lags = []
    by_group_and_topic = grouped(readings_of(seen, logs), lambda reading: (reading.group or "", reading.partition.topic))
    for (group, topic), readings in sorted(by_group_and_topic.items()):
        if not group:
            continue
        uncommitted = 0
        unfetched = 0
        for reading in readings:
            offsets = logs.offsets(reading.partition)
            uncommitted += offsets.count(reading.committed)
            unfetched += offsets.count(max(reading.fetched, reading.committed))
        lags.append(GroupLag(group=group, topic=topic, uncommitted=uncommitted, unfetched=unfetched))
    return lags


def unfinished_count(seen: Observations, logs: Logs) -> int:
    """Returns the records that the groups have not committed. For a group that never commits, they are those that it has not fetched."""
    committing_groups = {commit.group for commit in logs.commits}
    return sum(lag.uncommitted if lag.group in committing_groups else lag.unfetched for lag in group_lags(seen, logs))


def lagging_readers(seen: Observations, logs: Logs, readings: Sequence[Reading]) -> Iterator[Backlog]:
    """Yields a backlog for each partition whose reader runs, but has not caught up."""
    topics = clients.topics_read(seen)
    last_events = {event.group: event for event in seen.member_events if event.at_s <= seen.end_s}
    for group, group_readings in grouped(readings, lambda reading: reading.group).items():
        last_event = last_events.get(group or "")
        busy_s = max(_last_commit_within_backlog_s(seen, logs, reading) for reading in group_readings)
        for reading in group_readings:
            # Any member could take the partition, so the one that was heard from last stands for its group.
            last_sign = last_event or reading.last_position
            if not clients.runs_to_the_end(seen, last_sign.client, last_sign.at_s) or _has_finished(seen, logs, reading):
                continue
            backlog = _unfetched(seen, logs, reading, last_sign.client)
            if backlog is None and _is_expected_to_commit(group_readings, last_event):
                backlog = _uncommitted(seen, logs, reading, last_sign.client)
            if backlog is not None:
                yield attrs.evolve(
                    backlog,
                    topics=frozenset({reading.partition.topic, *topics[backlog.client]}),
                    busy_s=max(busy_s, seen.output_grew_s),
                )


def unread_input(seen: Observations, logs: Logs) -> Iterator[Backlog]:
    """Yields a backlog for each partition of the input that no client has ever fetched, although one reads the others."""
    readers = {position.partition: position.client for position in seen.positions}
    readers |= {delivery.partition: delivery.client for delivery in seen.deliveries}
    input_partitions = {send.partition for send in seen.inputs}
    for partition in sorted(input_partitions - readers.keys()):
        topic_readers = [client for other, client in readers.items() if other.topic == partition.topic]
        count = logs.offsets(partition).count(0)
        if topic_readers and count and clients.runs_to_the_end(seen, topic_readers[0]):
            client = topic_readers[0]
            yield Backlog(
                client=client,
                since_s=seen.start_s,
                text=f"No client has fetched {partition}, which has {counted(count, 'record')}.",
                topics=frozenset({partition.topic, *clients.topics_read(seen)[client]}),
            )


def _has_finished(seen: Observations, logs: Logs, reading: Reading) -> bool:
    """Whether the reader has stopped fetching the partition for a reason of its own."""
    last_fetch_s = reading.last_position.until_s
    if clients.stopped_before_the_faults(seen, last_fetch_s):
        return True
    if reading.group is not None:
        return False
    stopped_at_a_fault = clients.stopped_at_a_broker_fault(seen, reading.last_position.client, last_fetch_s)
    stopped_between_faults = last_fetch_s < seen.healed_s and not stopped_at_a_fault
    return stopped_between_faults or has_loaded_and_rests(logs, reading)


def _is_expected_to_commit(group_readings: Sequence[Reading], last_event: MemberEvent | None) -> bool:
    """Whether a group has members or commits. Some libraries require a group id even of a consumer that uses no group."""
    return last_event is not None or any(reading.commits for reading in group_readings)


def _unfetched(seen: Observations, logs: Logs, reading: Reading, client: str) -> Backlog | None:
    """Returns the backlog of records that the reader has not fetched, if there are any."""
    next_offset = max(reading.fetched, reading.committed)
    count = logs.offsets(reading.partition).count(next_offset, _due_offset(seen, logs, reading.partition))
    if not count:
        return None
    times_at_the_offset = (position.at_s for position in reading.positions if position.offset >= reading.fetched)
    since_s = next(times_at_the_offset, reading.last_position.at_s)
    reader = f"group {reading.group}" if reading.group else "it"
    text = (
        f"Since {seen.when(since_s)}, {reader} has not fetched {reading.partition} beyond offset {reading.fetched}. "
        f"It is {counted(count, 'record')} behind."
    )
    return Backlog(client=client, since_s=since_s, text=text, is_lag=True)


def _uncommitted(seen: Observations, logs: Logs, reading: Reading, client: str) -> Backlog | None:
    """Returns the backlog of records that the group has fetched but not committed, if there are any.

    A library may prefetch for an application whose poll loop has died, so only commits show that the application still works.
    """
    count = logs.offsets(reading.partition).count(reading.committed, _due_offset(seen, logs, reading.partition))
    # A group that commits the offset of its last record is always one behind. That is a finding of its own.
    if count <= 1:
        return None
    since_s = _last_advance_s(reading)
    text = (
        f"Since {seen.when(since_s)}, group {reading.group} has not committed {reading.partition} beyond offset {reading.committed}. "
        f"It is {counted(count, 'record')} behind."
    )
    is_guess = not _committed_without_faults(seen, logs, reading)
    if is_guess:
        text += " It did not commit regularly before the faults either, so only an output can show whether it processed them."
    return Backlog(client=client, since_s=since_s, text=text, is_lag=True, is_uncommitted=True, is_guess=is_guess)


def _committed_without_faults(seen: Observations, logs: Logs, reading: Reading) -> bool:
    """Whether the group committed offsets of the topic before the first fault, so that the measured commit interval applies to it."""
    if seen.measured.commit_interval_s is None:
        return False
    first_fault_s = clients.first_fault_s(seen)
    own_commits = (commit for commit in logs.commits if commit.group == reading.group)
    return any(commit.partition.topic == reading.partition.topic and commit.at_s < first_fault_s for commit in own_commits)


def _last_advance_s(reading: Reading) -> float:
    """Returns when the committed offset last grew, or when the reader began if it never did."""
    advanced_s = reading.positions[0].at_s
    offset = reading.positions[0].offset
    for commit in reading.commits:
        if commit.offset > offset:
            advanced_s = commit.at_s
        offset = commit.offset
    return advanced_s


def _last_commit_within_backlog_s(seen: Observations, logs: Logs, reading: Reading) -> float:
    """Returns when the reader last committed records that were due. Work on later records would hide a blocked partition forever."""
    due_offset = _due_offset(seen, logs, reading.partition)
    advanced_s = -math.inf
    for before, after in pairwise(reading.commits):
        if before.offset < min(after.offset, due_offset):
            advanced_s = after.at_s
    return advanced_s


def _due_offset(seen: Observations, logs: Logs, partition: Partition) -> int:
    """Returns the offset up to which a reader must catch up."""
    return end_offset_at(logs, partition, seen.healed_s + thresholds.SETTLE_S)
