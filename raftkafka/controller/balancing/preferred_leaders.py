"""Automatic preferred leader election: leadership returns to a partition's first replica once that replica is back in the ISR.

While a broker is down, other brokers take over its leaderships. A leadership is *displaced* if the preferred replica could lead the
partition but does not. A broker gets its leaderships back when other brokers lead more than `leader.imbalance.per.broker.percentage` of the
partitions that prefer it, as in Apache Kafka before KRaft. With 0, every leadership returns.

A restarted broker rejoins its ISRs one at a time. `PreferredLeaderElections` waits until the broker is in the ISR of every partition that
prefers it, but for at most `BATCH_MS`, so that the leaderships move in one decision.

Sources: KIP-460 (preferred elections); the imbalance ratio of Apache Kafka 3's KafkaController.
"""

from __future__ import annotations

from collections.abc import Sequence

import attrs

from raftkafka.base.ids import NodeId, PartitionKey
from raftkafka.base.never import NEVER_MS
from raftkafka.base.rules import NO_RULES, Rule, Rules
from raftkafka.controller.leader_changes import active_brokers, may_lead
from raftkafka.metadata.image import MetadataImage
from raftkafka.metadata.records import NodeIds, PartitionChangeRecord, Record
from raftkafka.metadata.topics import PartitionRegistration

BATCH_MS = 1_000
"""The maximum time to wait for a restarted broker to rejoin all of its ISRs."""


@attrs.frozen(kw_only=True)
class DisplacedLeader:
    """A partition that its preferred replica could lead, but another broker leads."""

    key: PartitionKey
    partition: PartitionRegistration

    @property
    def preferred(self) -> NodeId:
        return self.partition.replicas[0]


def displaced_leaders(image: MetadataImage, *, imbalance_percentage: int = 0, disabled_rules: Rules = NO_RULES) -> list[DisplacedLeader]:
    """Returns the partitions that should return to their preferred leader, for the brokers above the imbalance threshold."""
    live = active_brokers(image)
    displaced: dict[NodeId, list[DisplacedLeader]] = {}
    preferred_count: dict[NodeId, int] = {}
    displaced_count: dict[NodeId, int] = {}
    for key, partition in image.topics.partitions():
        preferred = partition.replicas[0]
        preferred_count[preferred] = preferred_count.get(preferred, 0) + 1
        if partition.leader == preferred:
            continue
        displaced_count[preferred] = displaced_count.get(preferred, 0) + 1
        if preferred in candidates(partition, disabled_rules) and may_lead(image, partition, live)(preferred):
            displaced.setdefault(preferred, []).append(DisplacedLeader(key=key, partition=partition))
    moving: list[DisplacedLeader] = []
    for preferred in sorted(displaced):
        if 100 * displaced_count[preferred] > imbalance_percentage * preferred_count[preferred]:
            moving.extend(displaced[preferred])
    return moving


def candidates(partition: PartitionRegistration, disabled_rules: Rules) -> NodeIds:
    """Returns the replicas to which the balancer may move leadership. The caller must still check that they are live."""
    unsafe_ignore_isr = Rule.MOVE_INSIDE_ISR in disabled_rules
    return partition.replicas if unsafe_ignore_isr else partition.isr


class PreferredLeaderElections:
    """Schedules preferred leader elections for brokers that are rejoining their ISRs."""

    def __init__(self) -> None:
        self._missing: dict[NodeId, set[PartitionKey]] = {}
        self._due_ms: dict[NodeId, int] = {}

    def isr_changed(self, image: MetadataImage, records: Sequence[Record], now_ms: int) -> None:
        """Schedules an election for each preferred replica that `records` add to an ISR. `image` is the state before the records."""
        for record in records:
            if not isinstance(record, PartitionChangeRecord) or record.isr is None:
                continue
            key = PartitionKey(record.topic_id, record.partition)
            old = image.partition(key)
            assert old is not None, "a decision changes a partition that is not there"
            new = old.changed_by(record)
            preferred = new.replicas[0]
            if preferred not in new.isr or preferred in old.isr or preferred == new.leader:
                continue
            if preferred not in self._due_ms:
                self._missing[preferred] = _missing_isrs(image, preferred)
                self._due_ms[preferred] = now_ms + BATCH_MS
            self._missing[preferred].discard(key)
            if not self._missing[preferred]:
                self._due_ms[preferred] = now_ms

    def next_due_ms(self) -> int:
        """Returns the time at which the next broker's elections are due."""
        return min(self._due_ms.values(), default=NEVER_MS)

    def take_due(self, now_ms: int) -> bool:
        """Removes the brokers whose elections are due, and returns whether there were any."""
        due = [node_id for node_id, due_ms in self._due_ms.items() if due_ms <= now_ms]
        for node_id in due:
            del self._due_ms[node_id], self._missing[node_id]
        return bool(due)


def _missing_isrs(image: MetadataImage, preferred: NodeId) -> set[PartitionKey]:
    return {key for key, partition in image.topics.partitions() if partition.replicas[0] == preferred and preferred not in partition.isr}
