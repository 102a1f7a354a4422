"""Checks the responses that depend on when a client sent its request. `response_checker.py` checks those that claim a commit."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import Any

from raftkafka.base.ids import PartitionKey
from raftkafka.simulation.invariants import groups, replicas
from raftkafka.simulation.invariants.group_checker import GroupChecker
from raftkafka.simulation.invariants.memory import ClusterMemory, PartitionMemory


class ClientChecker:
    """Checks the responses to all clients."""

    def __init__(self, memory: ClusterMemory, group_checker: GroupChecker) -> None:
        self._memory = memory
        self._groups = group_checker
        self._found: dict[str, PartitionMemory] = {}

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
        partition = self.partition(f"{topic_partition[0]}-{topic_partition[1]}")
        if partition is not None:
            partition.deletable_end = max(partition.deletable_end, offset)

    def is_batch_deleted(self, topic_partition: tuple[str, int], batch: bytes) -> bool:
        """Returns whether an idempotent batch was committed, and retention or DeleteRecords may have deleted it since."""
        partition = self.partition(f"{topic_partition[0]}-{topic_partition[1]}")
        return partition is not None and partition.history.has_batch_before(batch, partition.deletable_end)

    def ends_known(self, topic_partition: tuple[str, int]) -> dict[int, int]:
        """Returns the highest end offset that each leader epoch has returned so far. A request sent now must not return less."""
        partition = self.partition(f"{topic_partition[0]}-{topic_partition[1]}")
        return {} if partition is None else dict(partition.returned_ends)

    def check_end_offset(
        self, topic_partition: tuple[str, int], leader_epoch: int, end_offset: int, returned_before: Mapping[int, int]
    ) -> None:
        """Checks the end offset in a ListOffsets response. `returned_before` is the result of `ends_known` when the request was sent."""
        key = f"{topic_partition[0]}-{topic_partition[1]}"
        partition = self.partition(key)
        if partition is not None and partition.unclean_epoch < 0:
            replicas.latest_never_goes_back(key, leader_epoch, end_offset, returned_before)
            partition.returned_ends[leader_epoch] = max(partition.returned_ends.get(leader_epoch, 0), end_offset)

    def check_commit_generation(self, generation: int, newest: int, text: str) -> None:
        """Checks the generation of an accepted offset commit."""
        groups.stale_commits_rejected(generation, newest, text)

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

    def partition(self, key: str) -> PartitionMemory | None:
        """Returns the history of the named partition in the latest metadata. A recreated topic has new partitions."""
        known = self._found.get(key)
        topics = self._memory.image.topics
        if known is not None and known.key.topic_id in topics.by_id:
            return known
        topic, _, index = key.rpartition("-")
        image = topics.by_name.get(topic)
        if image is None:
            return None
        for each, partition in self._memory.partitions.items():
            if each.topic_id == image.topic_id and each.partition == int(index):
                self._found[key] = partition
                return partition
        return None
