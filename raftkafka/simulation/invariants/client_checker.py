"""Checks the responses that depend on when a client sent its request. `response_checker.py` checks those that claim a commit."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import Any

from raftkafka.base.ids import PartitionKey
from raftkafka.simulation.invariants import groups, replicas
from raftkafka.simulation.invariants.group_checker import GroupChecker
from raftkafka.simulation.invariants.memory import ClusterMemory, PartitionMemory
from raftkafka.simulation.workload.metadata_cache import partition_name
from raftkafka.storage.record_batch import read_header


class ClientChecker:
    """Checks the responses to all clients."""

    def __init__(self, memory: ClusterMemory, group_checker: GroupChecker) -> None:
        self._memory = memory
        self._groups = group_checker

    def check_operation(self, f: str, value: Any) -> None:
        """Checks a successful operation of the history. Raises `Violation`."""
        if f == "committed" and self._memory.images:  # without metadata, the nodes are test doubles
            for key, offset in value.items():
                committed = self._groups.ever_committed(key)
                if committed is not None:
                    groups.served_offset_is_committed(key, offset, committed)

    def commits_known(self) -> int:
        """Returns the number of offset commits so far. A request sent now must not return an offset that these have overwritten."""
        return self._groups.commit_count

    def check_fetched_offsets(self, offsets: Mapping[str, int], commits_known: int) -> None:
        """Checks an OffsetFetch response. `commits_known` is the number of commits at the time when the request was sent."""
        for key, offset in offsets.items():
            committed = self._groups.ever_committed(key)
            if committed is not None:
                groups.served_offset_is_current(key, offset, committed, commits_known)

    def record_deletion(self, topic_partition: tuple[str, int], offset: int) -> None:
        """Records that a client has sent a DeleteRecords request."""
        partition = self.partition(topic_partition)
        if partition is not None:
            partition.deletable_end = max(partition.deletable_end, offset)

    def is_batch_deleted(self, topic_partition: tuple[str, int], batch: bytes) -> bool:
        """Returns whether an idempotent batch was committed, and retention or DeleteRecords may have deleted it since."""
        partition = self.partition(topic_partition)
        return partition is not None and partition.history.has_batch_before(batch, partition.deletable_end)

    def committed_epoch(self, topic_partition: tuple[str, int], base_offset: int) -> int:
        """Returns the leader epoch of the batch that is committed at an offset, or -1."""
        partition = self.partition(topic_partition)
        batch = None if partition is None else partition.history.batch_at(base_offset)
        return -1 if batch is None else read_header(batch).partition_leader_epoch

    def ends_known(self, topic_partition: tuple[str, int]) -> dict[int, int]:
        """Returns the highest end offset that each leader epoch has returned so far. A request sent now must not return less."""
        partition = self.partition(topic_partition)
        return {} if partition is None else dict(partition.returned_ends)

    def check_end_offset(
        self, topic_partition: tuple[str, int], leader_epoch: int, end_offset: int, returned_before: Mapping[int, int]
    ) -> None:
        """Checks the end offset in a ListOffsets response. `returned_before` is the result of `ends_known` when the request was sent."""
        partition = self.partition(topic_partition)
        if partition is not None and partition.unclean_epoch < 0:
            replicas.latest_never_goes_back(partition_name(topic_partition), leader_epoch, end_offset, returned_before)
            partition.returned_ends[leader_epoch] = max(partition.returned_ends.get(leader_epoch, 0), end_offset)

    def on_commit_request(self, group_id: str, member_id: str, topic_partitions: Iterable[tuple[str, int]]) -> Callable[[str], None]:
        """Records that a member sends an offset commit. Returns a check to call, with a description, if the commit is accepted."""
        held = self._groups.held_by(group_id, member_id)
        topics = self._memory.image.topics.by_name
        lost = [
            f"{topic}-{partition}"
            for topic, partition in topic_partitions
            if held is not None and topic in topics and PartitionKey(topics[topic].topic_id, partition) not in held
        ]
        return lambda text: groups.lost_partitions_are_not_committed(lost, text)

    def partition(self, topic_partition: tuple[str, int]) -> PartitionMemory | None:
        """Returns the history of the named partition in the latest metadata. A recreated topic has new partitions."""
        name, index = topic_partition
        topic = self._memory.image.topics.by_name.get(name)
        return None if topic is None else self._memory.partitions.get(PartitionKey(topic.topic_id, index))
