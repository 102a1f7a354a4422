"""Measures the traffic of each leader replica: bytes from producers, bytes to consumers and requests.

The broker reports the counts in its heartbeats, and the controller uses them to balance load. Counting costs a few additions per partition
of a request. A partition is *busy* once it has a counted request. Follower fetches are not counted, because they follow from the produced
bytes.

Invariants
- Counts are kept until the controller responds to a heartbeat that carried them, and are otherwise reported again over the longer interval.
  So a lost heartbeat does not distort a rate, and a duplicated heartbeat reports the same rate twice.
- A partition's counts never cover more time than the reported `led_ms`. A new leader starts from zero.
- The cost of a report depends only on the busy partitions. It lists at most `MAX_REPORTED` of them and sums the rest.
"""

from __future__ import annotations

import heapq
from collections import Counter
from collections.abc import Sequence

import attrs

from raftkafka.base.errors import ApiError, BatchDefect
from raftkafka.base.ids import NodeId
from raftkafka.metadata.control_messages import PartitionTraffic
from raftkafka.protocol.fetch_codec import FetchPartitionResult
from raftkafka.replication.fetch_context import FetchedPartition
from raftkafka.replication.partition import Partition

MAX_REPORTED = 1_000
REQUEST_COST_BYTES = 8 << 10
"""The weight of one request, in bytes, when the busiest partitions are selected."""


@attrs.frozen(kw_only=True)
class CountedTraffic:
    """The traffic of the last `interval_ms`, for a heartbeat. `rest` sums the unlisted partitions, and is empty if all are listed."""

    interval_ms: int = 0
    traffic: tuple[PartitionTraffic, ...] = ()
    rest: tuple[int, ...] = ()


@attrs.define(eq=False, repr=False)
class TrafficMeter:
    """The traffic counters of one broker. `busy` holds the partitions that have had traffic since the last `take`."""

    busy: dict[Partition, None] = attrs.field(factory=dict)
    _unreported: dict[Partition, tuple[int, int, int]] = attrs.field(factory=dict)
    _since_ms: int | None = None
    _taken_ms: int = 0
    last_busy_ms: int = 0
    """The time of the last `take` that found traffic."""
    replicated_in_bytes: int = 0
    replicated_out_bytes: int = 0
    """The bytes that this broker has fetched from leaders and sent to followers since it started."""
    moved_in_bytes: int = 0
    moved_out_bytes: int = 0
    """The share of the replicated bytes that went to replicas being added by a reassignment."""
    joining: dict[Partition, tuple[NodeId, ...]] = attrs.field(factory=dict)
    """The partitions that are being reassigned, with the brokers that are gaining a replica."""
    rejections: Counter[BatchDefect] = attrs.field(factory=Counter)
    """The number of rejected records, by kind of defect."""
    rejected_bytes: int = 0
    """The total size of the batches that were rejected as too large."""

    def leadership_gained(self, partition: Partition, now_ms: int) -> None:
        """Resets the partition's counters when this broker becomes its leader."""
        partition.led_since_ms = now_ms
        partition.bytes_in = partition.bytes_out = partition.requests = partition.reads = 0
        self.busy.pop(partition, None)
        self._unreported.pop(partition, None)

    def received_from_producer(self, partition: Partition, size_bytes: int) -> None:
        """Counts a batch that the leader has accepted."""
        if not partition.requests:
            self.busy[partition] = None
        partition.requests += 1
        partition.bytes_in += size_bytes

    def sent(self, collected: Sequence[tuple[FetchedPartition, FetchPartitionResult]]) -> None:
        """Counts the results sent to a consumer. Reads from a follower (KIP-392) are excluded, because that load does not move with the
        leader.
        """
        for fetched, result in collected:
            partition = fetched.partition
            if result.records_size and partition is not None and partition.leader is not None:
                self.sent_to_consumer(partition, result.records_size)

    def sent_to_consumer(self, partition: Partition, size_bytes: int) -> None:
        """Counts bytes that the leader sent to a consumer."""
        if not partition.requests:
            self.busy[partition] = None
        partition.requests += 1
        partition.reads += 1
        partition.bytes_out += size_bytes

    def reassigned(self, partition: Partition, joining: tuple[NodeId, ...]) -> None:
        """Records which brokers are gaining a replica of the partition. Usually there are none."""
        if joining:
            self.joining[partition] = joining
        elif self.joining:
            self.joining.pop(partition, None)

    def sent_while_moving(self, replica_id: int, collected: Sequence[tuple[FetchedPartition, FetchPartitionResult]]) -> None:
        """Counts the bytes sent to a follower for the partitions that it is gaining in a reassignment."""
        self.moved_out_bytes += sum(
            result.records_size
            for fetched, result in collected
            if fetched.partition is not None and replica_id in self.joining.get(fetched.partition, ())
        )

    def received_while_moving(self, partition: Partition, size_bytes: int, node_id: NodeId) -> None:
        """Counts the bytes received from a leader if this broker is gaining the partition in a reassignment."""
        if node_id in self.joining.get(partition, ()):
            self.moved_in_bytes += size_bytes

    def rejected(self, error: ApiError, size_bytes: int) -> None:
        """Counts a producer's batch that was rejected."""
        if error.defect is BatchDefect.SIZE:
            self.rejected_bytes += size_bytes
        elif error.defect is not None:
            self.rejections[error.defect] += len(error.record_errors) or 1

    def take(self, now_ms: int) -> CountedTraffic:
        """Returns the traffic since the last acknowledged heartbeat. The first call returns nothing, because the interval is unknown."""
        for partition in self.busy:
            bytes_in, bytes_out, requests = self._unreported.get(partition, (0, 0, 0))
            self._unreported[partition] = (bytes_in + partition.bytes_in, bytes_out + partition.bytes_out, requests + partition.requests)
            partition.bytes_in = partition.bytes_out = partition.requests = partition.reads = 0
        if self.busy:
            self.last_busy_ms = now_ms
        self.busy.clear()
        self._taken_ms = now_ms
        if self._since_ms is None:
            self._since_ms = now_ms
            self._unreported.clear()
        interval_ms = now_ms - self._since_ms
        if interval_ms <= 0:
            return CountedTraffic()
        named = self._unreported
        if len(named) > MAX_REPORTED:
            named = dict(heapq.nlargest(MAX_REPORTED, named.items(), key=_weight))
        traffic = tuple(_report(partition, counts, now_ms, interval_ms) for partition, counts in named.items())
        return CountedTraffic(interval_ms=interval_ms, traffic=traffic, rest=self._sum_without(named))

    def _sum_without(self, named: dict[Partition, tuple[int, int, int]]) -> tuple[int, ...]:
        others = (
            [counts for partition, counts in self._unreported.items() if partition not in named] if named is not self._unreported else ()
        )
        return tuple(map(sum, zip(*others, strict=True)))

    def acknowledged(self) -> None:
        """Discards the counts of the last `take`, because the controller has acknowledged the heartbeat that carried them."""
        if self._since_ms is not None and self._taken_ms > self._since_ms:
            self._since_ms = self._taken_ms
            self._unreported.clear()


def _weight(item: tuple[Partition, tuple[int, int, int]]) -> int:
    bytes_in, bytes_out, requests = item[1]
    return bytes_in + bytes_out + requests * REQUEST_COST_BYTES


def _report(partition: Partition, counts: tuple[int, int, int], now_ms: int, interval_ms: int) -> PartitionTraffic:
    leader = partition.leader
    leads = leader is not None
    bytes_in, bytes_out, requests = counts
    return PartitionTraffic(
        topic_id=partition.key.topic_id,
        partition=partition.key.partition,
        leader_epoch=partition.leader_epoch,
        led_ms=max(1, min(interval_ms, now_ms - partition.led_since_ms)) if leads else 0,
        bytes_in=bytes_in,
        bytes_out=bytes_out,
        requests=requests,
        size=partition.log.size_bytes if leads else 0,
        all_isr_fetched=leader is not None and leader.all_isr_fetched,
    )
