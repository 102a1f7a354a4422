"""Compares each coordinator shard that has just finished loading with a replay of its broker's log.

The other replay invariants are checked when a replica changes and everything is committed, from a replay that starts at offset 0. Finishing
a load changes no replica, and the next write may overwrite what a shard has forgotten. This check runs right after the load, and reads the
log as it is on that broker, so it also applies after compaction and unclean elections.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from raftkafka.base.ids import PartitionKey
from raftkafka.broker.components import Components
from raftkafka.broker.coordinators.coordinator_log import ReplicaCoordinatorLog
from raftkafka.coordinator.records import LogEntry, LogRecord, decode_batches
from raftkafka.group.state import GroupState
from raftkafka.replication.partition import Partition
from raftkafka.share.states import ShareStates
from raftkafka.simulation.disk import SimDisk
from raftkafka.simulation.invariants import coordinators
from raftkafka.simulation.invariants.mirror import LogMirror
from raftkafka.transaction.state import TransactionStates

State = GroupState | TransactionStates | ShareStates


class LoadChecker:
    """Checks the coordinators of one process."""

    def __init__(self, components: Components, disk: SimDisk) -> None:
        self._components = components
        self._disk = disk
        self._group_loads = components.groups.load_times_ms
        self._transaction_loads = components.transactions.load_times_ms
        self._load_count = 0
        self._checked: dict[PartitionKey, State] = {}

    def check(self) -> None:
        """Checks the shards that have become active since the last call; raises `Violation`."""
        components = self._components
        _, shares = components.services.share.in_use
        if shares is None and not self._group_loads and not self._transaction_loads:
            return
        load_count = sum(self._group_loads.values()) + sum(self._transaction_loads.values())
        load_count += 0 if shares is None else sum(shares.load_times_ms.values())
        if load_count == self._load_count:
            return
        self._load_count = load_count
        for partition in self._led(components.group_log):
            if table := components.groups.active_table(partition.key.partition, partition.leader_epoch):
                self._check(partition, table.state)
        for partition in self._led(components.transaction_log):
            if shard := components.transactions.active_shard(partition.key.partition, partition.leader_epoch):
                self._check(partition, shard.state)
        for partition in self._led(components.services.share.log):
            if shares is not None and (share_shard := shares.active_shard(partition.key.partition, partition.leader_epoch)):
                self._check(partition, share_shard.state)

    def _led(self, log: ReplicaCoordinatorLog) -> list[Partition]:
        hosted = self._components.replicas.hosted
        return [partition for key, partition in hosted.items() if key.topic_id == log.topic_id and partition.leader is not None]

    def _check(self, partition: Partition, state: State) -> None:
        if self._checked.get(partition.key) is state or partition.log.offline_reason is not None:
            return
        self._checked[partition.key] = state
        mirror = LogMirror(self._disk)
        mirror.update(partition.log)
        if mirror.damaged is not None or mirror.has_holes:
            return
        entries, _ = decode_batches(mirror.bytes_between(0, mirror.end_offset))
        replayed = replay(type(state)(), entries)
        coordinators.loaded_state_matches_log(str(partition), self._components.services.node_id, contents_of(state), contents_of(replayed))


def replay(state: State, entries: Iterable[LogEntry]) -> State:
    """Applies one record at a time, as an active coordinator does. Loading uses a different code path."""
    for entry in entries:
        if isinstance(state, GroupState):
            state.replay(entry)
            continue
        if isinstance(entry, LogRecord):
            state.replay(entry)
    return state


def contents_of(state: State) -> Mapping[Any, object]:
    """Returns everything that the state holds, by a key that a violation can name."""
    if isinstance(state, ShareStates):
        return state.states
    if isinstance(state, TransactionStates):
        return {key: (transaction, key in state.ongoing) for key, transaction in state.transactions.items()}
    return dict(_group_contents(state))


def _group_contents(state: GroupState) -> Iterator[tuple[str, object]]:
    for group_id, metadata in state.groups.items():
        yield f"group {group_id}", (metadata, state.consumers.get(group_id))
        yield f"the offsets of {group_id}", state.offsets(group_id)
        yield f"the transactional offsets of {group_id}", set(state.staged.partitions(group_id))
    for group_id, group in state.shares.items():
        yield f"share group {group_id}", group
