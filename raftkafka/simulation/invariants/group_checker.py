"""Replays the committed records of `__consumer_offsets` independently, and compares the result with the group coordinators."""

from __future__ import annotations

from collections.abc import Collection

from raftkafka.base.errors import DecodeError
from raftkafka.base.ids import NodeId, PartitionKey
from raftkafka.coordinator.records import LogRecord, decode_batches
from raftkafka.group.coordinator import GroupCoordinator
from raftkafka.group.records import GroupChange, GroupMetadata, OffsetChange, decode_change, is_consumer_group_key
from raftkafka.group.state import GroupState
from raftkafka.simulation.invariants import coordinators, groups
from raftkafka.simulation.invariants.memory import PartitionMemory, ReplicaView
from raftkafka.simulation.invariants.mirror import LogMirror
from raftkafka.simulation.workload.groups.assignor import decode_assignment


class _Replay:
    """The state of one partition of `__consumer_offsets`, replayed up to `end_offset`."""

    def __init__(self) -> None:
        self.state = GroupState()
        self.end_offset = 0


class GroupChecker:
    """Checks all group coordinators in the cluster."""

    def __init__(self) -> None:
        self._replays: dict[int, _Replay] = {}
        self._ever: dict[str, dict[int, int]] = {}
        self.commit_count = 0
        """The number of offset commits, across all groups, in the committed part of `__consumer_offsets`."""
        self._lost = False

    def ever_committed(self, key: str) -> dict[int, int] | None:
        """Maps each offset ever committed for a partition to the number (`commit_count`) of its latest commit, oldest first.

        Returns None if an unclean election may have lost some commits.
        """
        return None if self._lost else self._ever.get(key, {})

    def held_by(self, group_id: str, member_id: str) -> Collection[PartitionKey] | None:
        """Returns the partitions that a member owns according to the committed log, or None if this is not a known KIP-848 group."""
        groups_now = [replay.state.consumers[group_id] for replay in self._replays.values() if group_id in replay.state.consumers]
        if self._lost or not groups_now:
            return None
        current_assignment = groups_now[0].current_assignment(member_id)
        return {*current_assignment.assigned, *current_assignment.revoked}

    def check(self, view: ReplicaView, memory: PartitionMemory, mirror: LogMirror, coordinator: GroupCoordinator) -> None:
        """Checks the leader of a `__consumer_offsets` partition after its state, such as its high watermark, has changed."""
        if memory.unclean_epoch >= 0:
            self._lost = True
        if self._lost:
            return
        partition = memory.key.partition
        coordinators.check_loaded(view, memory, coordinator.read_end_offset(partition))
        replay = self._replays.get(partition)
        if replay is None:
            replay = self._replays[partition] = _Replay()
        if replay.end_offset < memory.true_high_watermark <= mirror.end_offset:
            self._replay_committed(replay, mirror.bytes_between(replay.end_offset, memory.true_high_watermark))
            replay.end_offset = memory.true_high_watermark
        if view.high_watermark == view.log_end_offset == replay.end_offset and view.log_start_offset == 0:
            table = coordinator.active_table(partition, view.leader_epoch)
            if table is not None:
                groups.group_state_matches_log(partition, NodeId(view.node_id), table.state, replay.state)

    def _replay_committed(self, replay: _Replay, data: bytes) -> None:
        records, _ = decode_batches(data)
        for record in records:
            if isinstance(record, LogRecord):
                self._note(replay.state, record)
            replay.state.replay(record)
            if isinstance(record, LogRecord) and record.producer_id < 0 and is_consumer_group_key(record.key):
                self._check_consumer_group(replay.state, record)
        if records:
            replay.state.committed(records[-1].offset + 1)

    def _check_consumer_group(self, state: GroupState, record: LogRecord) -> None:
        from raftkafka.group.consumer.changes import decode  # imported only if such groups exist
        from raftkafka.group.modern.changes import CurrentAssignmentChange

        group_id, change = decode(record.key, record.value)
        group = state.consumers.get(group_id)
        if group is not None and isinstance(change, CurrentAssignmentChange) and change.current_assignment is not None:
            held = {
                member_id: (*current_assignment.assigned, *current_assignment.revoked)
                for member_id, current_assignment in group.current_assignments.items()
            }
            groups.one_holder(group_id, group.epoch, held)

    def _note(self, state: GroupState, record: LogRecord) -> None:
        try:
            change = decode_change(record.key, record.value)
        except DecodeError:
            return
        match change:
            case GroupChange(group_id, GroupMetadata() as metadata):
                groups.generation_monotonic(group_id, state.groups.get(group_id), metadata)
                if metadata.members and metadata.protocol_type == "consumer":
                    given = {member.member_id: _partitions_in(member.assignment) for member in metadata.members}
                    groups.one_owner(group_id, metadata.generation, given)
            case OffsetChange(_, topic, partition, committed) if committed is not None:
                ever = self._ever.setdefault(f"{topic}-{partition}", {})
                ever.pop(committed.offset, None)
                self.commit_count += 1
                ever[committed.offset] = self.commit_count
            case _:
                pass


def _partitions_in(assignment: bytes) -> list[tuple[str, int]]:
    try:
        return decode_assignment(assignment)
    except DecodeError:
        return []
