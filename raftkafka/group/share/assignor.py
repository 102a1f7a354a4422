"""The `simple` assignor of share groups. Each partition gets one member, and members that are left over share partitions with others.

Partitions are assigned round-robin. Unlike Apache Kafka's, the assignor is not sticky, because members have no state to hand over.

Source: KIP-932.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence

from raftkafka.base.ids import PartitionKey, TopicId, partition_keys
from raftkafka.group.modern.values import Assigning

AT_ONCE = 200
"""The number of partitions that one step assigns."""
US_PER_PARTITION = 2
"""The estimated CPU time, in microseconds, to assign one partition."""


def assign_simple(wanted: Mapping[str, Collection[TopicId]], counts: Mapping[TopicId, int]) -> Assigning:
    """Computes each member's partitions from its subscribed topics. `counts` gives the partition count of each topic."""
    assigned: dict[str, set[PartitionKey]] = {member_id: set() for member_id in sorted(wanted)}
    turn = 0
    for topic_id in sorted(counts):
        members = [member_id for member_id in assigned if topic_id in wanted[member_id]]
        yield 1 + len(wanted) // 10
        for start in range(0, counts[topic_id] if members else 0, AT_ONCE):
            partitions = range(start, min(start + AT_ONCE, counts[topic_id]))
            for partition in partition_keys(topic_id, partitions):
                assigned[members[turn % len(members)]].add(partition)
                turn += 1
            yield US_PER_PARTITION * len(partitions)
    for position, (member_id, read) in enumerate(assigned.items()):
        if not read:
            read.update(_choice(position, sorted(wanted[member_id]), counts))
    yield 1 + len(wanted)
    return {member_id: frozenset(read) for member_id, read in assigned.items()}


def _choice(position: int, topics: Sequence[TopicId], counts: Mapping[TopicId, int]) -> Iterator[PartitionKey]:
    """Yields one partition of these topics, chosen by `position`, or nothing if they have no partitions."""
    total = sum(counts.get(topic_id, 0) for topic_id in topics)
    position %= total or 1
    for topic_id in topics:
        if position < counts.get(topic_id, 0):
            yield PartitionKey(topic_id, position)
            return
        position -= counts.get(topic_id, 0)
