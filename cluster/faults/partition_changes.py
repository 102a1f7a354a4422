"""The steps with which faults change the replicas, the leaders and the configs of partitions.

Invariants
- When a fault ends, its partitions get their original replicas in the original order, and their topic its original configs.
  A partition that was being reassigned gets the replicas that the reassignment was to give it.
- A partition is in at most one such fault at a time, even of different processes. A second one would take the first one's changes
  for the original state.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING

import attrs

from raftkafka.base.ids import TopicPartition
from raftkafka.cluster.faults.active_fault import ActiveFault
from raftkafka.cluster.faults.journal import OriginalConfig, OriginalReplicas, RecordedFault
from raftkafka.cluster.faults.targets import Target, nodes_text
from raftkafka.cluster.hints import advise
from raftkafka.cluster.layout import ClusterError

if TYPE_CHECKING:
    from raftkafka.cluster.view import PartitionView

_CLAIMING = threading.Lock()


def claim_target(fault: ActiveFault) -> Target:
    """Resolves the target, and claims those of its partitions that no other fault has claimed."""
    target = fault.target()
    return claim(fault, target, partitions_of(fault, target))


def partitions_of(fault: ActiveFault, target: Target) -> Sequence[PartitionView]:
    """Returns the partitions through which a target was chosen, or else those that its nodes lead."""
    partitions = target.partitions or [
        each
        for each in fault.view().partitions
        if each.leader_id in target.nodes
        and (each.topic == target.internal_topic if target.internal_topic else not each.topic.startswith("__"))
    ]
    if not partitions:
        raise ClusterError(f"no partition has its leader on {target.text}.")
    return partitions


def claim(fault: ActiveFault, target: Target, partitions: Sequence[PartitionView]) -> Target:
    """Claims those of the partitions that no other fault has claimed, and returns the target with them."""
    with _CLAIMING, fault.other_records() as records:
        undos = [*(other.undo for other in fault.other_faults()), *(record.undo for record in records)]
        taken = {partition for undo in undos for partition in undo.claimed}
        free = tuple(each for each in partitions if each.id not in taken)
        if not free:
            where = partitions_text([each.id for each in partitions])
            raise ClusterError(f"another leadership fault is active on {where}.{heal_advice(fault, records)}")
        fault.will_undo(attrs.evolve(fault.undo, claimed=frozenset(each.id for each in free)))
    return attrs.evolve(target, partitions=free)


def heal_advice(fault: ActiveFault, records: Sequence[RecordedFault]) -> str:
    if all(record.is_injector_alive for record in records):
        return ""
    return f" `{advise(fault.nodes.layout.name, 'heal')}` undoes the faults of commands that have ended."


def choose_successors(fault: ActiveFault, partitions: Sequence[PartitionView], *, among: Sequence[int]) -> dict[TopicPartition, int]:
    """Chooses an in-sync follower for each partition that has one."""
    followers = {each.id: sorted(set(each.isr).intersection(among) - {each.leader_id}) for each in partitions}
    if not any(followers.values()):
        raise ClusterError(f"{partitions_text(list(followers))}: there is no suitable in-sync follower.")
    return {partition: fault.rng.choice(node_ids) for partition, node_ids in followers.items() if node_ids}


def elect(fault: ActiveFault, partitions: Sequence[PartitionView], leaders: Mapping[TopicPartition, int]) -> None:
    orders = {each.id: sorted(each.replicas, key=leaders[each.id].__ne__) for each in partitions if each.id in leaders}
    set_replicas(fault, orders)


def set_replicas(fault: ActiveFault, replicas: Mapping[TopicPartition, Sequence[int]]) -> None:
    from raftkafka.cluster import leadership

    fault.admin(lambda client: leadership.assign_and_elect(client, replicas))


def record_replicas(fault: ActiveFault, partitions: Sequence[PartitionView]) -> None:
    """Records the replicas that these partitions get back when the fault ends."""
    from raftkafka.cluster import leadership

    # During a reassignment, the metadata lists both the old and the new replicas. One may end or begin while the metadata is read.
    targets = fault.admin(leadership.reassignment_targets)
    current = current_state(fault, [each.id for each in partitions])
    targets |= fault.admin(leadership.reassignment_targets)
    originals = tuple(
        OriginalReplicas(
            topic=each.topic, topic_id=each.topic_id.hex(), partition=each.partition, replicas=targets.get(each.id, each.replicas)
        )
        for each in current
    )
    if len(originals) < len(partitions):
        raise ClusterError("a topic was deleted while the fault began.")
    fault.will_undo(attrs.evolve(fault.undo, replicas=originals))


def set_config(fault: ActiveFault, partition: PartitionView, key: str, value: str) -> None:
    """Sets a config of a partition's topic until the fault ends."""
    from raftkafka.cluster import leadership

    before = fault.admin(lambda client: leadership.own_topic_config(client, partition.topic, key))
    original = OriginalConfig(topic=partition.topic, topic_id=partition.topic_id.hex(), key=key, value=before, injected=value)
    fault.will_undo(attrs.evolve(fault.undo, configs=(*fault.undo.configs, original)))
    fault.admin(lambda client: leadership.set_topic_config(client, partition.topic, key, value))


def current_state(fault: ActiveFault, ids: Sequence[TopicPartition]) -> list[PartitionView]:
    return [each for each in fault.view().partitions if each.id in ids]


def holds_for_all(fault: ActiveFault, ids: Sequence[TopicPartition], condition: Callable[[PartitionView], bool]) -> bool:
    try:
        return all(map(condition, current_state(fault, ids)))
    except ClusterError:
        return False


def partitions_text(ids: Sequence[TopicPartition]) -> str:
    return str(ids[0]) if len(ids) == 1 else f"{len(ids)} partitions"


def leaders_text(partitions: Sequence[PartitionView]) -> str:
    return f"its leader, node {partitions[0].leader_id}" if len(partitions) == 1 else "their leaders"


def followed_partitions(fault: ActiveFault, node_ids: Sequence[int]) -> list[PartitionView]:
    """Returns the partitions that another broker leads and of which one of these nodes has a replica, except the internal ones."""
    followed = []
    for each in fault.view().partitions:
        is_led_by_another = each.leader_id >= 0 and each.leader_id not in node_ids
        if is_led_by_another and set(each.replicas) & set(node_ids) and not each.topic.startswith("__"):
            followed.append(each)
    if not followed:
        raise ClusterError(f"no partition has a follower on {nodes_text(node_ids)}.")
    return followed
