"""Works out how far each group, and each consumer without a group, has fetched and committed in each partition."""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Iterator, Sequence

import attrs

from jepsen_like.application import thresholds
from jepsen_like.application.logs import Logs
from jepsen_like.application.observations import Broker, Commit, Connection, Delivery, Observations, Partition, Position, grouped

_NO_CONNECTION = Connection(Broker(0), 0)


@attrs.frozen(kw_only=True)
class Reading:
    """The progress of a group, or of a client without one, in a partition. `fetched` and `committed` are next offsets."""

    group: str | None
    partition: Partition
    positions: Sequence[Position]
    commits: Sequence[Commit]
    fetched: int
    committed: int
    """Without a commit, this is the offset at which the reader began."""

    @property
    def last_position(self) -> Position:
        return max(self.positions, key=lambda position: position.until_s)


def readings_of(seen: Observations, logs: Logs) -> list[Reading]:
    """Returns a reading for each partition and each group or lone client that has fetched from it."""
    readings = list(_share_readings(seen))
    group_clients = _group_clients(seen, logs)
    commits = grouped(logs.commits, lambda commit: (commit.group, commit.partition))
    deliveries = grouped(seen.deliveries, lambda delivery: delivery.partition)
    for partition, positions in grouped(seen.positions, lambda position: position.partition).items():
        lone_clients = {position.client for position in positions}
        for group, clients in sorted(group_clients[partition].items()):
            lone_clients -= clients
            own_positions = [position for position in positions if position.client in clients]
            own_deliveries = [delivery for delivery in deliveries[partition] if delivery.client in clients]
            if own_positions:
                readings.append(_reading(group, own_positions, own_deliveries, commits[group, partition]))
        for client in sorted(lone_clients):
            own_positions = [position for position in positions if position.client == client]
            own_deliveries = [delivery for delivery in deliveries[partition] if delivery.client == client]
            readings.append(_reading(None, own_positions, own_deliveries, commits=()))
    return readings


def end_offset_at(logs: Logs, partition: Partition, at_s: float) -> int:
    """Returns the offset after the last stored record that had been sent to a partition by a time."""
    for send in reversed(logs.stored[partition]):
        if send.at_s <= at_s:
            return (send.offset or 0) + send.header.record_count
    return 0


def has_loaded_and_rests(logs: Logs, reading: Reading) -> bool:
    """Whether a consumer without a group read the records that existed, up to the end of the partition, and then stopped fetching.

    Kafka Streams restores a state store in this way. A consumer that continued to receive new records follows the partition instead.
    """
    last = reading.last_position
    if reading.group is not None or last.error:
        return False
    offsets = logs.offsets(reading.partition)
    end_offset_at_rest = end_offset_at(logs, reading.partition, last.until_s - thresholds.REQUEST_GAP_S)
    if offsets.count(reading.fetched, end_offset_at_rest):
        return False
    loaded_s = _start_of_last_pass_s(reading.positions) + thresholds.FOLLOWING_S
    new_records = offsets.count(end_offset_at(logs, reading.partition, loaded_s), reading.fetched)
    return new_records == 0


def _start_of_last_pass_s(positions: Sequence[Position]) -> float:
    """Returns when a consumer last began to fetch after a rest, or from an earlier offset."""
    first = positions[-1]
    for earlier in reversed(positions[:-1]):
        has_rested = first.at_s - earlier.until_s > thresholds.FOLLOWING_S
        if has_rested or first.offset < earlier.offset:
            break
        first = earlier
    return first.at_s


def _group_clients(seen: Observations, logs: Logs) -> defaultdict[Partition, defaultdict[str, set[str]]]:
    """Returns the clients that read each partition for each group.

    A Fetch request does not name a group, so these are the clients that commit or look up the group's offsets.
    """
    clients: defaultdict[Partition, defaultdict[str, set[str]]] = defaultdict(lambda: defaultdict(set))
    for commit in logs.commits:
        clients[commit.partition][commit.group].add(commit.client)
    for lookup in seen.lookups:
        if lookup.group:
            clients[lookup.partition][lookup.group].add(lookup.client)
    return clients


def _reading(group: str | None, positions: Sequence[Position], deliveries: Sequence[Delivery], commits: Sequence[Commit]) -> Reading:
    first_offset = positions[0].offset
    received_offsets = [delivery.end_offset for delivery in deliveries]
    requested_offsets = [position.offset for position in positions if not position.error]
    return Reading(
        group=group,
        partition=positions[0].partition,
        positions=positions,
        commits=commits,
        fetched=max([first_offset, *received_offsets, *requested_offsets]),
        committed=commits[-1].offset if commits else first_offset,
    )


def _share_readings(seen: Observations) -> Iterator[Reading]:
    """Yields the readings of share groups. Acknowledgements are not recorded, so a record counts as committed once it is acquired."""
    acquired = [delivery for delivery in seen.deliveries if delivery.share_group]
    for (group, partition), deliveries in grouped(acquired, lambda delivery: (delivery.share_group, delivery.partition)).items():
        last = max(deliveries, key=lambda delivery: delivery.end_offset)
        position = Position(
            client=last.client,
            connection=_NO_CONNECTION,
            partition=partition,
            at_s=last.at_s,
            until_s=math.inf,
            offset=last.end_offset,
        )
        yield Reading(
            group=group,
            partition=partition,
            positions=[position],
            commits=(),
            fetched=last.end_offset,
            committed=last.end_offset,
        )
