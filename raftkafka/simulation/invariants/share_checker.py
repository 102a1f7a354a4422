"""Checks share groups: each delivery against earlier deliveries, and each share coordinator against its log."""

from __future__ import annotations

from collections.abc import Sequence

from raftkafka.base.ids import PartitionKey
from raftkafka.coordinator.records import decode_batches
from raftkafka.share.coordinator import ShareCoordinator
from raftkafka.share.states import ShareStates
from raftkafka.simulation.invariants import shares
from raftkafka.simulation.invariants.client_checker import ClientChecker
from raftkafka.simulation.invariants.load_checker import replay
from raftkafka.simulation.invariants.memory import PartitionMemory, ReplicaView
from raftkafka.simulation.invariants.mirror import LogMirror
from raftkafka.simulation.workload.metadata_cache import TopicAndPartition
from raftkafka.simulation.workload.share.deliveries import NO_LEADERSHIP, AcquiredRecords


class ShareStateChecker:
    """Replays the committed records of `__share_group_state`, and compares the result with all share coordinators."""

    def __init__(self) -> None:
        self.is_lost = False
        """Whether an unclean election may have lost share state. Acknowledged records may then be delivered again."""
        self._replays: dict[int, tuple[ShareStates, int]] = {}

    def check(self, view: ReplicaView, memory: PartitionMemory, mirror: LogMirror, coordinator: ShareCoordinator) -> None:
        """Checks the leader of a `__share_group_state` partition after its state, such as its high watermark, has changed."""
        self.is_lost |= memory.unclean_epoch >= 0
        if self.is_lost:
            return
        partition = memory.key.partition
        states, end_offset = self._replays.get(partition) or (ShareStates(), 0)
        if end_offset < memory.true_high_watermark <= mirror.end_offset:
            records, _ = decode_batches(mirror.bytes_between(end_offset, memory.true_high_watermark))
            end_offset = memory.true_high_watermark
            replay(states, records)
        self._replays[partition] = (states, end_offset)
        if view.high_watermark == view.log_end_offset == end_offset and view.log_start_offset == 0:
            shard = coordinator.active_shard(partition, view.leader_epoch)
            if shard is not None:
                shares.share_state_matches_log(partition, view.node_id, shard.state.states, states.states)

    def is_done_up_to(self, partition: PartitionKey, offset: int) -> bool:
        """Returns whether every share group that reads the partition has completed all records below `offset`."""
        found = [state for states, _ in self._replays.values() for key, state in states.states.items() if key.partition == partition]
        return self.is_lost or all(state.start_offset >= offset for state in found)


class ShareMemberChecker:
    """Checks the responses that share group members receive."""

    def __init__(self, clients: ClientChecker, states: ShareStateChecker) -> None:
        self._clients = clients
        self._states = states
        self._acquired: dict[TopicAndPartition, dict[int, AcquiredRecords]] = {}
        self._deliveries: dict[TopicAndPartition, dict[tuple[int, int], AcquiredRecords]] = {}
        """The deliveries in each partition, by (offset, delivery count)."""
        self._done_us: dict[TopicAndPartition, dict[int, int]] = {}

    def leadership(self, topic_partition: TopicAndPartition, node_id: int) -> int:
        """See `ShareListener`."""
        partition = self._clients.partition(topic_partition)
        view = None if partition is None else partition.views.get(node_id)  # type: ignore[call-overload]
        return view.leader_epoch if view is not None and view.leads else NO_LEADERSHIP

    def acquired(self, acquired: AcquiredRecords, now_us: int) -> None:
        """See `ShareListener`."""
        leadership = self.leadership(acquired.topic_partition, acquired.node_id)
        before = self._acquired.setdefault(acquired.topic_partition, {})
        deliveries = self._deliveries.setdefault(acquired.topic_partition, {})
        done = self._done_us.get(acquired.topic_partition, {})
        partition = self._clients.partition(acquired.topic_partition)
        keeps_states = not self._states.is_lost and partition is not None and partition.unclean_epoch < 0
        for offset, _ in acquired.records:
            if offset in before:
                shares.one_holder_of_a_record(offset, before[offset], acquired, leadership, now_us)
            if offset in done and keeps_states:
                shares.no_redelivery_after_ack(offset, done[offset], acquired)
            delivery = (offset, acquired.delivery_count)
            if delivery in deliveries and keeps_states:
                shares.every_delivery_counts(offset, deliveries[delivery], acquired, leadership)
            before[offset] = deliveries[delivery] = acquired

    def on_finished(self, topic_partition: TopicAndPartition, offsets: Sequence[int], now_us: int) -> None:
        """See `ShareListener`."""
        self._done_us.setdefault(topic_partition, {}).update(dict.fromkeys(offsets, now_us))

    def is_done_up_to(self, topic_partition: TopicAndPartition, offset: int) -> bool:
        """See `ShareListener`."""
        partition = self._clients.partition(topic_partition)
        return partition is None or self._states.is_done_up_to(partition.key, offset)
