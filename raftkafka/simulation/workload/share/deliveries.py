"""Tracks the records that a share group's members acquired and acknowledged, and reports both to the invariant checker."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Protocol

import attrs

from raftkafka.simulation.network import Side
from raftkafka.simulation.workload.metadata_cache import TopicAndPartition, partition_name

NO_LEADERSHIP = -1


@attrs.define(eq=False, kw_only=True)
class AcquiredRecords:
    """The (offset, value) pairs that a member acquired in one response. `requested_us` is the time at which it sent the request."""

    who: str
    topic_partition: TopicAndPartition
    records: Sequence[tuple[int, int]]
    delivery_count: int
    node_id: int
    leadership: int
    """The broker's leader epoch when the request was sent, or `NO_LEADERSHIP` if the broker was not the leader."""
    requested_us: int
    locked_until_us: int
    side: Side
    """The member's end of the connection. The broker releases the records when it sees the connection close."""
    is_held: bool = True
    """Whether the member has not yet sent any request that could release the records."""

    @property
    def is_connected(self) -> bool:
        """Whether the connection on which the member acquired the records is still open."""
        return self.side.open and self.side.peer.open

    def is_surely_locked(self, now_us: int) -> bool:
        """Returns whether the acquisition lock is certainly still held, provided that the broker is still the leader."""
        return self.is_held and now_us < self.locked_until_us and self.is_connected


class ShareListener(Protocol):
    """A checker of the responses that share group members receive. Its methods may raise `Violation`."""

    def leadership(self, topic_partition: TopicAndPartition, node_id: int) -> int:
        """Returns the broker's current leader epoch for the partition, or `NO_LEADERSHIP` if it is not the leader."""

    def acquired(self, acquired: AcquiredRecords, now_us: int) -> None:
        """Called when a member acquires records."""

    def on_finished(self, topic_partition: TopicAndPartition, offsets: Sequence[int], now_us: int) -> None:
        """Called when a broker confirms that these offsets were accepted or rejected."""

    def is_done_up_to(self, topic_partition: TopicAndPartition, offset: int) -> bool:
        """Returns whether the group's durable state shows all records below `offset` as finished."""


class ShareDeliveries:
    """The deliveries and acknowledgements of one share group in one run. `listener` is None if the nodes are not real broker nodes.

    If `reads_everything` is false, the group must consume every record from the lowest offset that any member acquired.
    """

    def __init__(self, *, reads_everything: bool = True) -> None:
        self._reads_everything = reads_everything
        self.listener: ShareListener | None = None
        self.fastest_clock = 1.0
        """The highest possible rate of a broker's clock. A fast clock makes acquisition locks expire sooner."""
        self._done: dict[TopicAndPartition, dict[int, None]] = {}
        self._read_up_to: dict[TopicAndPartition, int] = {}
        self._first_acquired: dict[TopicAndPartition, int] = {}

    def leadership(self, topic_partition: TopicAndPartition, node_id: int) -> int:
        return NO_LEADERSHIP if self.listener is None else self.listener.leadership(topic_partition, node_id)

    def acquired(self, acquired: AcquiredRecords, now_us: int) -> None:
        """Records that a member has acquired records."""
        first_offset = acquired.records[0][0]
        if first_offset < self._first_acquired.get(acquired.topic_partition, first_offset + 1):
            self._first_acquired[acquired.topic_partition] = first_offset
            self._read_up_to.pop(acquired.topic_partition, None)
        if self.listener is not None:
            self.listener.acquired(acquired, now_us)

    def on_finished(self, topic_partition: TopicAndPartition, offsets: Sequence[int], now_us: int, *, is_certain: bool) -> None:
        """Records that a member has accepted or rejected these offsets. If `is_certain` is false, the outcome is unknown and they may be
        redelivered.
        """
        self._done.setdefault(topic_partition, {}).update(dict.fromkeys(offsets))
        if is_certain and self.listener is not None:
            self.listener.on_finished(topic_partition, offsets, now_us)

    def unread(self, logs: Mapping[TopicAndPartition, Sequence[tuple[int, int]]], log_starts: Mapping[str, int]) -> list[str]:
        """Describes each partition that the group has not finished, according to the members or to the durable state. Records that
        retention has deleted since `logs` were read do not have to be consumed.
        """
        found = []
        for topic_partition, log in logs.items():
            first_offset = 0 if self._reads_everything else self._first_acquired.get(topic_partition)
            if first_offset is None:
                continue
            first_offset = max(first_offset, log_starts.get(partition_name(topic_partition), 0))
            done, position = self._done.get(topic_partition, {}), self._read_up_to.get(topic_partition, 0)
            while position < len(log) and log[position][0] < first_offset:
                position += 1
            while position < len(log) and log[position][0] in done:
                position += 1
            self._read_up_to[topic_partition] = position
            if position < len(log):
                found.append(f"{partition_name(topic_partition)} from offset {log[position][0]}")
            elif log and self.listener is not None and not self.listener.is_done_up_to(topic_partition, log[-1][0] + 1):
                found.append(f"{partition_name(topic_partition)}, according to its durable state")
        return found
