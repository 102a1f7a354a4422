"""The record of what `damage-replica` has damaged. The fault writes it, and the checkers and clients read it to know what to tolerate."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any

import attrs

from raftkafka.base.disk import Buffer
from raftkafka.base.errors import CorruptRecord
from raftkafka.base.ids import NodeId, PartitionKey
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.storage.record_batch import validate


@attrs.frozen(kw_only=True)
class Replica:
    """A replica on a machine's disk. `name` is that of its partition, such as `orders-0`."""

    key: PartitionKey
    name: str
    directory: str


@attrs.define(eq=False, kw_only=True)
class Damage:
    """One damaged file or directory. A file of the whole log directory concerns all the `replicas` in it, and one of Raft's none."""

    node_id: NodeId
    path: str
    replicas: tuple[Replica, ...]
    at_us: int
    process: object | None
    """The process that was running at that time, if any. It may never notice, so only a later process can show a recovery."""

    @property
    def is_in_metadata(self) -> bool:
        """Whether the path belongs to the node's replica of the metadata log."""
        return not self.replicas


@attrs.define(eq=False)
class DamageRecord:
    """All damage of one run."""

    unrepaired: list[Damage] = attrs.Factory(list)
    machines: dict[str, None] = attrs.Factory(dict)
    """The machines that have ever been damaged. Only they may send a corrupt batch."""
    machines_with_disk_faults: dict[str, None] = attrs.Factory(dict)
    """The machines that have ever had a fault that `breaks_files`."""
    has_intact_peer: Callable[[PartitionKey, NodeId], bool] = lambda key, node_id: False
    """Returns whether the partition survives the loss of this replica. The invariant checkers, which see every log, provide it."""
    quorum_survives: Callable[[NodeId], bool] = lambda node_id: False
    """Returns whether the metadata quorum survives the loss of this node's Raft files. The invariant checkers provide it too."""
    on_change: Callable[[], None] = lambda: None

    def add(self, machine: str, damage: Damage) -> None:
        self.unrepaired.append(damage)
        self.machines[machine] = None
        self.on_change()

    def repaired(self, damage: Damage) -> None:
        self.unrepaired.remove(damage)
        self.on_change()

    def damaged_replicas(self) -> dict[PartitionKey, NodeId]:
        """Returns the node of the damaged replica, for each partition that has one."""
        return {replica.key: damage.node_id for damage in self.unrepaired for replica in damage.replicas}

    def damaged_voters(self) -> list[NodeId]:
        """Returns the nodes whose Raft files are damaged."""
        return [damage.node_id for damage in self.unrepaired if damage.is_in_metadata]


def has_corrupt_batch(api_key: int, response: Any) -> bool:
    """Returns whether a response has a batch that a client rejects, because its header or its checksum is invalid."""
    try:
        for records in _records_in(api_key, response):
            position = 0
            while position < len(records):
                position += validate(records, position).size_bytes
    except CorruptRecord:
        return True
    return False


def _records_in(api_key: int, response: Any) -> Iterator[Buffer]:
    if api_key == ApiKey.FETCH:
        for result in response.partitions:
            yield from result.records
    elif api_key == ApiKey.SHARE_FETCH:
        for topic in response.responses:
            yield from (result.records for result in topic.partitions if result.records)
