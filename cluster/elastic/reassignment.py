"""Executes a replica plan on a running cluster, as batches of throttled partition reassignments.

Invariant: an ongoing reassignment is awaited, not started again. When `execute_plan` returns, every given partition has its planned
replicas, all of them are in sync, and a preferred leader election has run.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

import attrs
import trio

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import TopicPartition, partitions_by_topic
from raftkafka.client.cluster import ClusterClient
from raftkafka.cluster.elastic.describe import describe_cluster, describe_log_dirs, raise_on_error
from raftkafka.cluster.elastic.progress import ReportProgress, bytes_text
from raftkafka.cluster.elastic.throttle import Copying, Throttle
from raftkafka.cluster.hints import advise
from raftkafka.cluster.layout import ClusterError
from raftkafka.cluster.view import ClusterView, PartitionView
from raftkafka.protocol.messages.alter_partition_reassignments import (
    AlterPartitionReassignmentsRequest,
    ReassignablePartition,
    ReassignableTopic,
)
from raftkafka.protocol.messages.elect_leaders import ElectLeadersRequest, TopicPartitions

DEFAULT_THROTTLE = 50_000_000
"""Bytes per second per broker. At this rate a reassignment does not disturb the clients of a development cluster."""
BATCH_PARTITIONS = 50
BATCH_BYTES = 2_000_000_000
_POLL_S = 0.1
_SIZES_EVERY_S = 1.0
_STUCK_AFTER_S = 15.0


@attrs.frozen(kw_only=True)
class Target:
    """A partition and its planned replicas."""

    partition: PartitionView
    replicas: tuple[int, ...]

    @property
    def arriving(self) -> tuple[int, ...]:
        """The brokers that must copy the partition, including those of an ongoing reassignment."""
        there = [replica for replica in self.partition.replicas if replica not in self.partition.adding]
        return tuple(replica for replica in self.replicas if replica not in there)


async def execute_plan(
    client: ClusterClient, throttle: Throttle, targets: Sequence[Target], report: ReportProgress, *, bytes_per_second: int
) -> None:
    """Reassigns the partitions and waits until they are in place. The caller must remove the throttle."""
    meter = _ProgressTracker(targets, report)
    for batch in batches(targets):
        copies = [
            Copying(partition=each.partition.id, sources=each.partition.replicas, destinations=each.arriving)
            for each in batch
            if each.arriving
        ]
        if copies:
            await throttle.hold(copies, bytes_per_second, alive=(await describe_cluster(client)).live)
        await _begin(client, [each for each in batch if each.replicas != each.partition.target])
        await _wait(client, batch, meter, cluster=throttle.cluster)
        await elect_preferred(client, [each.partition.id for each in batch])
    report(1.0, meter.words(done=True))


def batches(targets: Sequence[Target]) -> Iterator[list[Target]]:
    """Splits the targets into batches with a bounded number of partitions and bytes. An oversized partition gets its own batch."""
    batch: list[Target] = []
    size = 0
    for target in targets:
        copied = target.partition.size * len(target.arriving)
        if batch and (len(batch) == BATCH_PARTITIONS or size + copied > BATCH_BYTES):
            yield batch
            batch, size = [], 0
        batch.append(target)
        size += copied
    if batch:
        yield batch


def reassignable_topics(replicas: Mapping[TopicPartition, Sequence[int]]) -> list[ReassignableTopic]:
    """Returns the `topics` of a request that gives these partitions these replicas."""
    topics: dict[str, list[ReassignablePartition]] = {}
    for (topic, number), node_ids in replicas.items():
        topics.setdefault(topic, []).append(ReassignablePartition(partition_index=number, replicas=list(node_ids)))
    return [ReassignableTopic(name=name, partitions=partitions) for name, partitions in topics.items()]


async def _begin(client: ClusterClient, batch: Sequence[Target]) -> None:
    topics = reassignable_topics({each.partition.id: each.replicas for each in batch})
    if not topics:
        return
    request = AlterPartitionReassignmentsRequest(allow_replication_factor_change=False, topics=topics)
    response = await client.send_to_controller(request)
    raise_on_error(response.error_code, response.error_message)
    for topic in response.responses:
        for partition_result in topic.partitions:
            if partition_result.error_code != ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:  # The topic was deleted in the meantime.
                raise_on_error(
                    partition_result.error_code, f"{topic.name}-{partition_result.partition_index}: {partition_result.error_message}"
                )


async def _wait(client: ClusterClient, batch: Sequence[Target], meter: _ProgressTracker, *, cluster: str) -> None:
    """Waits until every partition of the batch is in place."""
    sizes_at = quiet_since = trio.current_time()
    while True:
        view = await describe_cluster(client)
        now = trio.current_time()
        left = [each for each in batch if not _is_done(view, each)]
        if now >= sizes_at or not left:
            arriving = sorted({node_id for each in batch for node_id in each.arriving if node_id in view.live})
            sizes = (await describe_log_dirs(client, arriving)).sizes
            sizes_at = now + _SIZES_EVERY_S
        else:
            sizes = {}
        if meter.update(batch, left, sizes):
            quiet_since = now
        if not left:
            return
        if now - quiet_since >= _STUCK_AFTER_S:
            _raise_if_reassigned(view, left)
            meter.report_stall(_why_stuck(view, left, cluster))
            quiet_since = now
        await trio.sleep(_POLL_S)


def _is_done(view: ClusterView, target: Target) -> bool:
    """Whether the partition has its planned replicas, all in sync, or has been deleted."""
    now = _now(view, target)
    return now is None or (now.replicas == target.replicas and now.healthy)


def _raise_if_reassigned(view: ClusterView, left: Sequence[Target]) -> None:
    """Raises `ClusterError` if another client has reassigned a partition, so that it neither has its planned replicas nor is moving."""
    for target in left:
        now = _now(view, target)
        if now is not None and not now.adding and not now.removing and now.replicas != target.replicas:
            raise ClusterError(f"another client has reassigned {now.id} to {now.replicas}. Run this command again for a new plan.")


def _now(view: ClusterView, target: Target) -> PartitionView | None:
    return next((each for each in view.partitions if each.key == target.partition.key), None)


def _why_stuck(view: ClusterView, left: Sequence[Target], cluster: str) -> str:
    down = sorted({node_id for each in left for node_id in each.replicas if node_id not in view.live})
    if down:
        return f"waiting for broker {', '.join(map(str, down))}, which is down (`{advise(cluster, 'start', NODE=down[0])}`)"
    return f"still copying {left[0].partition.id}; this never finishes if THROTTLE is below its produce rate"


class _ProgressTracker:
    """Tracks the progress of all reassignments, in replicas and bytes."""

    def __init__(self, targets: Sequence[Target], report: ReportProgress) -> None:
        self._report = report
        self._replicas = sum(len(each.arriving) for each in targets)
        self._partitions = len(targets)
        self._bytes = sum(each.partition.size * len(each.arriving) for each in targets)
        self._done: dict[TopicPartition, Target] = {}
        self._copied: dict[tuple[TopicPartition, int], int] = {}

    def update(self, batch: Sequence[Target], left: Sequence[Target], sizes: Mapping[tuple[TopicPartition, int], int]) -> bool:
        """Records and reports the current state. Returns whether there was progress since the last call."""
        before = (len(self._done), sum(self._copied.values()))
        missing = [each.partition.id for each in left]
        for each in batch:
            if each.partition.id not in missing:
                self._done[each.partition.id] = each
            for node_id in each.arriving:
                copied = sizes.get((each.partition.id, node_id), 0) if each.partition.id in missing else each.partition.size
                self._copied[each.partition.id, node_id] = max(
                    self._copied.get((each.partition.id, node_id), 0), min(copied, each.partition.size)
                )
        self._report(self._share(), self.words())
        return before != (len(self._done), sum(self._copied.values()))

    def report_stall(self, why: str) -> None:
        self._report(self._share(), why)

    def words(self, *, done: bool = False) -> str:
        arrived = self._replicas if done else sum(len(each.arriving) for each in self._done.values())
        copied = self._bytes if done else sum(self._copied.values())
        return f"{arrived} of {self._replicas} replicas, {bytes_text(copied)} of {bytes_text(self._bytes)}"

    def _share(self) -> float:
        """Returns the completed fraction, in which bytes weigh 80% and partitions 20%."""
        partitions = len(self._done) / self._partitions if self._partitions else 1.0
        copied = sum(self._copied.values()) / self._bytes if self._bytes else partitions
        return 0.2 * partitions + 0.8 * copied


async def elect_preferred(client: ClusterClient, partitions: Sequence[TopicPartition]) -> None:
    """Runs a preferred leader election for these partitions."""
    topics = partitions_by_topic(partitions)
    request = ElectLeadersRequest(
        election_type=0, topic_partitions=[TopicPartitions(topic=name, partitions=numbers) for name, numbers in topics.items()]
    )
    await client.send_to_controller(request)
