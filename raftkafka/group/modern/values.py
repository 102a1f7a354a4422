"""The partition sets and special epochs of consumer groups and share groups."""

from __future__ import annotations

from collections.abc import Generator

from raftkafka.base.ids import PartitionKey

Partitions = frozenset[PartitionKey]
NO_PARTITIONS: Partitions = frozenset()

Assigning = Generator[int, None, dict[str, Partitions]]
"""A task that returns the partitions of each member."""

LEAVE_EPOCH = -1
"""The member epoch that a member sends to leave the group permanently."""
JOIN_EPOCH = 0
"""The member epoch that a member sends to join the group."""
INITIAL_GROUP_EPOCH = 1
"""The epoch of a new group and of its empty target assignment, as in Apache Kafka. The first subscription raises it to 2."""
