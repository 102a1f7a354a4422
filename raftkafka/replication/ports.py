"""Interfaces: the logs that the replica manager uses, and the state that a `Leader` uses without importing its owners."""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterator, Mapping
from typing import Protocol

from raftkafka.base.ids import DirectoryId, NodeId, PartitionKey
from raftkafka.base.rules import Rule
from raftkafka.config.topic import LogConfig
from raftkafka.decisions.table import Decisions
from raftkafka.replication.unreachable_brokers import UnreachableBrokers
from raftkafka.storage.partition_log import PartitionLog
from raftkafka.storage.removal import Reason


class Logs(Protocol):
    """The logs on this broker's disks (see `storage.log_manager`). Methods raise `DiskError` if a disk fails."""

    def __iter__(self) -> Iterator[PartitionLog]: ...

    def get(self, key: PartitionKey) -> PartitionLog | None:
        """Returns the log of a partition, or None if this broker has none."""

    on_replaced: Callable[[PartitionLog], None] | None
    """Called with a log that has just replaced another log with the same records."""

    def registered(self, broker_epoch: int) -> None:
        """Records the broker epoch of this process. Called before any log is created."""

    def create(
        self,
        key: PartitionKey,
        topic: str,
        config: LogConfig,
        now_ms: int,
        *,
        directory_id: DirectoryId = ...,
        is_new: bool = ...,
        is_added: bool = ...,
    ) -> PartitionLog:
        """Creates an empty log in the directory that the metadata assigns. It replaces any log with the same name and another topic id.

        Fails if the replica is not new and its log may be in a failed directory. `is_added` means that a reassignment adds it.
        """

    def check_assignment(self, key: PartitionKey, assigned: DirectoryId) -> None:
        """Distrusts a log that was found at startup, if the metadata assigns it to a directory that is not online."""

    def adopting(self, key: PartitionKey, topic: str) -> Generator[int, None, None]:
        """Opens the directory of a replica that is not new, if that directory has lost its topic id. It takes several steps."""

    def delete(self, key: PartitionKey, now_ms: int, reason: Reason) -> None:
        """Deletes a log."""

    def mark_missing(self, key: PartitionKey) -> None:
        """Records that the log which was opened for a partition is not its own."""

    def set_aside(self, key: PartitionKey, now_ms: int, *, why: str) -> None:
        """Takes a stray log out of service but keeps its files, because the metadata never requested its deletion."""

    def checkpointed_high_watermark(self, key: PartitionKey) -> int:
        """Returns the last checkpointed high watermark, or 0 if there is none."""

    def checkpoint(self, high_watermarks: Mapping[PartitionKey, int]) -> None:
        """Writes the checkpoint files. They become durable asynchronously."""


class LeaderContext(Protocol):
    """The members of `Replicas` that a `Leader` uses."""

    node_id: NodeId
    broker_epoch: int
    decisions: Decisions
    unreachable: UnreachableBrokers

    def unsafe_skips(self, rule: Rule) -> bool: ...

    def is_alive(self, node_id: NodeId) -> bool: ...

    def is_eligible_for_isr(self, node_id: NodeId, fetched_broker_epoch: int, key: PartitionKey) -> bool: ...
