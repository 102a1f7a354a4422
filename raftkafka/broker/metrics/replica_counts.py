"""Counts the traffic of the partitions that this broker leads, by topic, and their ISR changes.

The totals are accumulated from the counts that `replication.traffic` keeps between two heartbeats, so they add no cost to a request. Each
busy partition is read when a heartbeat resets those counts, before its leader changes, and at a scrape.

Invariants
- A topic's counts never decrease while the topic exists. The totals over all topics never decrease.
- The record count is the growth of the log end offset while this broker was the leader, so a deduplicated retry counts once.

As in Apache Kafka's `ReplicaManager`, the errors with which a healthy cluster tells a client to find another leader, or to send less, do
not count as failures.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

import attrs

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import NodeId, PartitionKey
from raftkafka.metadata.image import MetadataDelta, MetadataImage
from raftkafka.protocol.api_keys import PRODUCE_KEY
from raftkafka.replication.partition import Partition
from raftkafka.replication.replica_manager import ReplicaManager
from raftkafka.replication.traffic import CountedTraffic

EXPECTED_ERRORS = frozenset({ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, ErrorCode.NOT_LEADER_OR_FOLLOWER, ErrorCode.KAFKA_STORAGE_ERROR})
EXPECTED_PRODUCE_ERRORS = EXPECTED_ERRORS | {ErrorCode.MESSAGE_TOO_LARGE, ErrorCode.RECORD_LIST_TOO_LARGE, ErrorCode.CORRUPT_MESSAGE}
EXPECTED_FETCH_ERRORS = EXPECTED_ERRORS | {
    ErrorCode.UNKNOWN_LEADER_EPOCH,
    ErrorCode.FENCED_LEADER_EPOCH,
    ErrorCode.REPLICA_NOT_AVAILABLE,
    ErrorCode.OFFSET_OUT_OF_RANGE,
}


@attrs.define(kw_only=True)
class TrafficCounts:
    """Records and bytes from producers, bytes to consumers, and requests. A request counts once for each of its partitions."""

    records_in: int = 0
    bytes_in: int = 0
    bytes_out: int = 0
    produce_requests: int = 0
    fetch_requests: int = 0
    """Only fetches that returned records or an error to a consumer are counted."""
    failed_produce_requests: int = 0
    failed_fetch_requests: int = 0

    def add(self, other: TrafficCounts) -> None:
        self.records_in += other.records_in
        self.bytes_in += other.bytes_in
        self.bytes_out += other.bytes_out
        self.produce_requests += other.produce_requests
        self.fetch_requests += other.fetch_requests
        self.failed_produce_requests += other.failed_produce_requests
        self.failed_fetch_requests += other.failed_fetch_requests


@attrs.define
class _Seen:
    """The part of a partition's traffic that is already counted, for the leadership that began at `led_since_ms`.

    It holds the log end offset, and the values of the counters that the next heartbeat resets.
    """

    led_since_ms: int
    end_offset: int
    bytes_in: int = 0
    bytes_out: int = 0
    requests: int = 0
    reads: int = 0


class ReplicaCounts:
    """The traffic totals of one broker. It wraps the traffic meter, so that it sees the counts before a heartbeat resets them."""

    def __init__(self, node_id: NodeId, replicas: ReplicaManager) -> None:
        self.isr_shrinks = 0
        self.isr_expands = 0
        self._node_id = node_id
        self._replicas = replicas
        self._all_topics = TrafficCounts()
        self._topics: dict[str, TrafficCounts] = {}
        self._seen: dict[PartitionKey, _Seen] = {}

    def take(self, now_ms: int) -> CountedTraffic:
        """Returns the traffic for the next heartbeat. See `TrafficMeter.take`."""
        busy = list(self._replicas.traffic.busy)
        self._count(busy)
        counted = self._replicas.traffic.take(now_ms)
        for partition in busy:
            seen = self._seen.get(partition.key)
            if seen is not None:
                seen.bytes_in = seen.bytes_out = seen.requests = seen.reads = 0
        return counted

    def acknowledged(self) -> None:
        """Tells the traffic meter that the controller has responded to the heartbeat."""
        self._replicas.traffic.acknowledged()

    def metadata_changes(self, before: MetadataImage, after: MetadataImage, delta: MetadataDelta) -> None:
        """Updates the totals before the replica manager applies a delta, because a partition's counts are lost with its leadership."""
        for key in delta.changed_partitions:
            old, new = before.partition(key), after.partition(key)
            if old is None or new is None or old.leader != self._node_id:
                continue
            self._count_one(key)
            if new.leader == self._node_id and new.replicas == old.replicas:
                self.isr_shrinks += len(new.isr) < len(old.isr)
                self.isr_expands += len(new.isr) > len(old.isr)
        for topic_id, topic in delta.removed_topics.items():
            for number in topic.partitions:
                self._count_one(PartitionKey(topic_id, number))
                self._seen.pop(PartitionKey(topic_id, number), None)
            self._topics.pop(topic.name, None)

    def traffic(self) -> tuple[TrafficCounts, Mapping[str, TrafficCounts]]:
        """Returns the totals over all topics, including deleted ones, and the totals of each topic in which this broker has led a
        partition.
        """
        self._count(self._replicas.traffic.busy)
        return self._all_topics, self._topics

    def refused(self, api_key: int, topic: str | None, error_code: int) -> None:
        """Counts an error for one partition of a Produce or Fetch request. `topic` is None if the topic does not exist."""
        if api_key == PRODUCE_KEY:
            increment = TrafficCounts(produce_requests=1, failed_produce_requests=int(error_code not in EXPECTED_PRODUCE_ERRORS))
        else:
            increment = TrafficCounts(fetch_requests=1, failed_fetch_requests=int(error_code not in EXPECTED_FETCH_ERRORS))
        self._all_topics.add(increment)
        if topic is not None:
            self._topics.setdefault(topic, TrafficCounts()).add(increment)

    def _count_one(self, key: PartitionKey) -> None:
        partition = self._replicas.partition(key)
        if partition is not None and partition in self._replicas.traffic.busy:
            self._count([partition])

    def _count(self, partitions: Iterable[Partition]) -> None:
        for partition in partitions:
            leader = partition.leader
            if leader is None or self._replicas.partition(partition.key) is not partition:
                continue  # counted when it lost the leadership, or was deleted
            seen = self._seen.get(partition.key)
            if seen is None or seen.led_since_ms != partition.led_since_ms:
                seen = self._seen[partition.key] = _Seen(partition.led_since_ms, leader.start_offset)
            end_offset = partition.log.log_end_offset
            increment = TrafficCounts(
                records_in=end_offset - seen.end_offset,
                bytes_in=partition.bytes_in - seen.bytes_in,
                bytes_out=partition.bytes_out - seen.bytes_out,
                produce_requests=partition.requests - partition.reads - seen.requests + seen.reads,
                fetch_requests=partition.reads - seen.reads,
            )
            seen.end_offset = end_offset
            seen.bytes_in = partition.bytes_in
            seen.bytes_out = partition.bytes_out
            seen.requests, seen.reads = partition.requests, partition.reads
            self._all_topics.add(increment)
            self._topics.setdefault(partition.topic, TrafficCounts()).add(increment)
