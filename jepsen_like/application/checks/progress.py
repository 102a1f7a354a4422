"""Finds the work that the application has not resumed since the last fault, and the lag of its groups.

A run waits until nothing is left, so these functions also see incomplete observations. A process that has exited has finished, and so has
a client that stopped before the first fault.
"""

from __future__ import annotations

import math
import statistics
from collections.abc import Iterator, Sequence
from itertools import pairwise

import attrs

from jepsen_like.application.findings import counted, fault_during
from jepsen_like.application.logs import Logs
from jepsen_like.application.observations import (
    Broker,
    Commit,
    Connection,
    End,
    MemberAction,
    Observations,
    Partition,
    Position,
    Send,
    error_name,
    grouped,
)
from jepsen_like.application.thresholds import SETTLE_S
from raftkafka.protocol.api_keys import ApiKey

STUCK_S = 30.0
"""Work that has not advanced for this long on a healthy cluster has stopped. No library backs off for longer by default."""
REGULAR_COMMITS_S = 10.0
REPLACED_S = 2.0
"""A client that begins in the same instance, at most this long before another one ends, may replace it under a new client id."""
_CONSUMER_KEYS = frozenset(
    {ApiKey.FETCH, ApiKey.SHARE_FETCH, ApiKey.JOIN_GROUP, ApiKey.HEARTBEAT, ApiKey.CONSUMER_GROUP_HEARTBEAT, ApiKey.SHARE_GROUP_HEARTBEAT}
)


@attrs.frozen(kw_only=True)
class Backlog:
    """Work that a client has not done. It last advanced at `since_s`. `is_lag` is false if the whole client has fallen silent."""

    client: str
    since_s: float
    text: str
    is_lag: bool = False
    busy_s: float = -math.inf
    """When the application last worked on its other backlogs. A slow consumer may finish one partition before it turns to the next."""


@attrs.frozen(kw_only=True)
class GroupLag:
    """The records that a group has not committed, and how many of them it has not fetched. Aborted records and markers do not count."""

    group: str
    topic: str
    uncommitted: int
    unfetched: int


@attrs.frozen(kw_only=True)
class _Reading:
    """How far a group, or a client without one, has got in a partition. `fetched` and `committed` are next offsets."""

    group: str | None
    partition: Partition
    positions: Sequence[Position]
    commits: Sequence[Commit]
    fetched: int
    committed: int


def backlogs(seen: Observations, logs: Logs) -> list[Backlog]:
    """Returns the work that is left."""
    if not seen.faults:
        return [*_lags(seen, logs, silent=set()), *_unread_input(seen, logs)]
    silent = list(_silent_consumers(seen, logs))
    return [
        *silent,
        *_lags(seen, logs, silent={each.client for each in silent}),
        *_unread_input(seen, logs),
        *_silent_producers(seen, logs),
    ]


def is_stuck(seen: Observations, backlog: Backlog, now_s: float) -> bool:
    """A rebalance may wait for a lost member until its session expires, and the others cannot work until then."""
    joins = [each for each in seen.requests if each.api_key == ApiKey.JOIN_GROUP and each.client == backlog.client]
    ends_s = [(seen.waited_until_s(each, now_s), each.at_s) for each in joins[-1:]]
    waited_s = [end_s for end_s, at_s in ends_s if end_s - at_s > REGULAR_COMMITS_S and backlog.since_s <= at_s]
    return now_s - max(backlog.since_s, backlog.busy_s, seen.healed_s, *waited_s) >= STUCK_S


def group_lags(seen: Observations, logs: Logs) -> list[GroupLag]:
    """Returns the final lag of each group in each topic."""
    readings = grouped(_readings(seen, logs), lambda each: (each.group or "", each.partition.topic))
    return [
        GroupLag(
            group=group,
            topic=topic,
            uncommitted=sum(logs.offsets(each.partition).count(each.committed) for each in own),
            unfetched=sum(logs.offsets(each.partition).count(max(each.fetched, each.committed)) for each in own),
        )
        for (group, topic), own in sorted(readings.items())
        if group
    ]


def _readings(seen: Observations, logs: Logs) -> Iterator[_Reading]:
    """A Fetch request does not name a group. So a group has fetched what the clients have fetched that read or commit its offsets."""
    yield from _share_readings(seen)
    commits = grouped(logs.commits, lambda each: (each.group, each.partition))
    lookups = grouped((each for each in seen.lookups if each.group), lambda each: (each.group, each.partition))
    deliveries = grouped(seen.deliveries, lambda each: each.partition)
    for partition, positions in grouped(seen.positions, lambda each: each.partition).items():
        groups = sorted(group for group, each in {*commits, *lookups} if each == partition and group)
        readers = {
            group: {each.client for each in commits[group, partition]} | {each.client for each in lookups[group, partition]}
            for group in groups
        }
        alone = {each.client for each in positions}.difference(*readers.values())
        for group, clients in [*readers.items(), *((None, {client}) for client in sorted(alone))]:
            own = [each for each in positions if each.client in clients]
            if own:
                own_commits = commits[group or "", partition]
                ends = (each.end_offset for each in deliveries[partition] if each.client in clients)
                yield _Reading(
                    group=group,
                    partition=partition,
                    positions=own,
                    commits=own_commits,
                    fetched=max([*ends, *(each.offset for each in own if not each.error), own[0].offset]),
                    committed=own_commits[-1].offset if own_commits else own[0].offset,
                )


def _share_readings(seen: Observations) -> Iterator[_Reading]:
    """The acknowledgements of a share group are not recorded, so a record counts as committed once it is acquired."""
    acquired = grouped((each for each in seen.deliveries if each.share_group), lambda each: (each.share_group, each.partition))
    for (group, partition), own in acquired.items():
        last = max(own, key=lambda each: each.end_offset)
        position = Position(
            client=last.client,
            connection=Connection(Broker(0), 0),
            partition=partition,
            at_s=last.at_s,
            until_s=math.inf,
            offset=last.end_offset,
        )
        yield _Reading(
            group=group, partition=partition, positions=[position], commits=(), fetched=last.end_offset, committed=last.end_offset
        )


def _unread_input(seen: Observations, logs: Logs) -> Iterator[Backlog]:
    """Yields the partitions of the input that no client has ever fetched, although one reads the others."""
    read = {each.partition: each.client for each in seen.positions} | {each.partition: each.client for each in seen.deliveries}
    for partition in sorted({each.partition for each in seen.inputs} - read.keys()):
        client = next((client for each, client in read.items() if each.topic == partition.topic), None)
        if client is not None and _runs(seen, client, math.inf) and (count := logs.offsets(partition).count(0)):
            yield Backlog(
                client=client, since_s=seen.start_s, text=f"No client has fetched {partition}, which has {counted(count, 'record')}."
            )


def _lags(seen: Observations, logs: Logs, *, silent: set[str]) -> Iterator[Backlog]:
    """Yields the partitions whose readers run, but have not caught up."""
    first_s = seen.faults[0].at_s if seen.faults else seen.healed_s
    members = grouped((each for each in seen.member_events if each.at_s <= seen.end_s), lambda each: each.group)
    readings = list(_readings(seen, logs))
    for reading in readings:
        last = max(reading.positions, key=lambda each: each.until_s)
        client = members[reading.group][-1].client if reading.group and members[reading.group] else last.client
        last_s = members[reading.group][-1].at_s if reading.group and members[reading.group] else last.at_s
        if client in silent or not _runs(seen, client, last_s) or last.until_s < first_s - 1:
            continue
        if reading.group is None and last.until_s < seen.healed_s and not _met_a_fault(seen, last.until_s):
            continue  # for example, it has loaded a table at its start
        end_offset = _due_offset(seen, logs, reading.partition)
        offsets, name = logs.offsets(reading.partition), f"group {reading.group}" if reading.group else "it"
        advances = [after for before, after in pairwise(reading.commits) if after.offset > before.offset]
        if count := offsets.count(max(reading.fetched, reading.committed), end_offset):
            since_s = next((each.at_s for each in reading.positions if each.offset >= reading.fetched), last.at_s)
            text = f"Since {seen.when(since_s)}, {name} has not fetched {reading.partition} beyond offset {reading.fetched}."
        elif (count := offsets.count(reading.committed, end_offset)) > 1 and _is_regular(advances):
            since_s = advances[-1].at_s
            text = f"Since {seen.when(since_s)}, {name} has not committed {reading.partition} beyond offset {reading.committed}."
        else:
            continue
        busy_s = max(seen.output_grew_s, *(_advanced_s(seen, logs, each) for each in readings if each.group == reading.group))
        yield Backlog(client=client, since_s=since_s, text=f"{text} It is {counted(count, 'record')} behind.", is_lag=True, busy_s=busy_s)


def _due_offset(seen: Observations, logs: Logs, partition: Partition) -> int:
    """Returns the offset up to which a reader must catch up."""
    last = next((each for each in reversed(logs.stored[partition]) if each.at_s <= seen.healed_s + SETTLE_S), None)
    return (last.offset or 0) + last.header.record_count if last else 0


def _advanced_s(seen: Observations, logs: Logs, reading: _Reading) -> float:
    """Returns when the reader last committed further within its backlog. Work on later records would hide a blocked partition forever."""
    end_offset = _due_offset(seen, logs, reading.partition)
    times = (after.at_s for before, after in pairwise(reading.commits) if before.offset < min(after.offset, end_offset))
    return max(times, default=-math.inf)


def _is_regular(advances: Sequence[Commit]) -> bool:
    """Whether the group used to commit so often that the lack of a commit means something."""
    return len(advances) > 2 and statistics.median(after.at_s - before.at_s for before, after in pairwise(advances)) < REGULAR_COMMITS_S


def _silent_consumers(seen: Observations, logs: Logs) -> Iterator[Backlog]:
    """Yields the consumers that have sent no request since the faults, although their topics have new records."""
    signs = {each.client: each.at_s for each in seen.requests if each.api_key in _CONSUMER_KEYS and each.at_s <= seen.end_s}
    firsts = {each.client: each.at_s for each in reversed(seen.requests) if each.api_key in _CONSUMER_KEYS}
    last_events = {each.client: each for each in seen.member_events if each.at_s <= seen.end_s}
    topics = grouped({(each.client, each.partition.topic) for each in seen.deliveries}, lambda each: each[0])
    for client, last_s in signs.items():
        event = last_events.get(client)
        is_silent = last_s < seen.healed_s or (event is not None and event.action is MemberAction.LEAVE and event.at_s >= last_s - 1)
        if not is_silent or last_s < seen.faults[0].at_s - 1 or not _runs(seen, client, math.inf):
            continue
        if event is None and not _met_a_fault(seen, last_s):
            continue
        read = {topic for _, topic in topics[client]}
        successors = (
            each for each, at_s in firsts.items() if at_s > last_s - REPLACED_S and each != client and _are_together(seen, each, client)
        )
        group = event and event.group
        if any(
            read & {topic for _, topic in topics[each]} or (each in last_events and last_events[each].group == group) for each in successors
        ):
            continue
        new = (each for partition, sends in logs.stored.items() if partition.topic in read for each in sends)
        if count := sum(each.header.record_count for each in new if each.at_s > last_s):
            text = f"Its last request as a consumer was at {seen.when(last_s)}. Since then, its topics have got {counted(count, 'record')}."
            yield Backlog(client=client, since_s=last_s, text=text)


def _silent_producers(seen: Observations, logs: Logs) -> Iterator[Backlog]:
    """A producer whose last attempt succeeded has finished, unless it stopped at the very moment at which it lost a leader."""
    by_client = grouped(seen.sends, lambda each: each.client)
    for client, sends in by_client.items():
        last = sends[-1]
        successors = (own for each, own in by_client.items() if own[0].at_s > last.at_s - REPLACED_S and _are_together(seen, each, client))
        if any(
            each.at_s > last.at_s and each.partition.topic == last.partition.topic and not each.has_failed
            for own in successors
            for each in own
        ):
            continue
        if not _runs(seen, client, last.at_s) or last.at_s < seen.faults[0].at_s - 1 or _was_taken_over(seen, last):
            continue
        succeeded_s = max((each.responded_s or each.at_s for each in sends if not each.has_failed), default=None)
        if succeeded_s is None:
            continue
        if last.has_failed and succeeded_s < (last.responded_s or last.at_s) + 1 and last.at_s < seen.healed_s + SETTLE_S:
            failure = f"failed with {error_name(last.error)}" if last.error else "got no response"
            text = f"Its last Produce request, at {seen.when(last.at_s)}, {failure}."
        elif last.has_failed and succeeded_s < seen.healed_s:
            text = f"None of its Produce requests has succeeded since {seen.when(succeeded_s)}."
        elif _stopped_with_its_leader(seen, logs, sends):
            text = f"It sent records until one of its leaders failed at {seen.when(last.at_s)}, and none afterwards."
        else:
            continue
        yield Backlog(client=client, since_s=min(succeeded_s, last.at_s), text=text)


def _was_taken_over(seen: Observations, last: Send) -> bool:
    """A transactional id keeps its producer id when it moves to another instance, as it may do together with an input partition."""
    later = (each for each in seen.sends if each.at_s > last.at_s and not each.has_failed)
    return last.header.is_transactional and any(each.header.producer_id == last.header.producer_id for each in later)


def _stopped_with_its_leader(seen: Observations, logs: Logs, sends: Sequence[Send]) -> bool:
    recent, last_s = sends[-20:], sends[-1].at_s
    if len(recent) < 10 or last_s > seen.healed_s:
        return False
    gap_s = max(0.1, 2 * (last_s - recent[0].at_s) / len(recent))
    leaderships = (each for partition in {send.partition for send in recent} for each in logs.leaderships[partition])
    return any(abs(each.until_s - last_s) < gap_s for each in leaderships)


def _runs(seen: Observations, client: str, at_s: float) -> bool:
    """Whether the process in which the client ran at a time has lasted until the end of the run."""
    process = seen.process_of(client, at_s)
    return process.end is not End.EXITED and process.until_s >= seen.end_s


def _are_together(seen: Observations, one: str, other: str) -> bool:
    return seen.identity(one).instance == seen.identity(other).instance


def _met_a_fault(seen: Observations, at_s: float) -> bool:
    fault = fault_during(seen.faults, at_s, at_s + 1)
    return fault is not None and fault.instance is None
