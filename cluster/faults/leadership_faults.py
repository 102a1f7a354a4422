"""The faults that move partition leaders with admin requests. They work on Apache Kafka too.

A target that names a partition affects that partition. Any other target affects all partitions that its nodes lead.

Invariants
- When a fault ends, its partitions get their original replicas in the original order, and their topic its original configs.
  A partition that was being reassigned gets the replicas that the reassignment was to give it.
- A partition is in at most one of these faults at a time, even of different processes. A second one would take the first one's changes
  for the original state.
"""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING

import attrs

from raftkafka.base.ids import TopicPartition
from raftkafka.cluster.faults.active_fault import ACTIONS, ActiveFault
from raftkafka.cluster.faults.conditions import Conditions
from raftkafka.cluster.faults.journal import OriginalConfig, OriginalReplicas, RecordedFault
from raftkafka.cluster.faults.process_faults import crash, shut_down
from raftkafka.cluster.faults.targets import Target, find_target
from raftkafka.cluster.hints import advise
from raftkafka.cluster.layout import ClusterError

if TYPE_CHECKING:
    from raftkafka.cluster.snapshot import PartitionView

MIN_ISR = "min.insync.replicas"
_CLAIMING = threading.Lock()


@ACTIONS.register("elect-leader")
def elect_leader(fault: ActiveFault) -> None:
    target = _with_partitions(fault)
    successors = _successors(fault, target.partitions, among=find_target(fault, fault.spec.peer or "all").nodes)
    elected = f"node {next(iter(successors.values()))} as the leader" if len(successors) == 1 else "new leaders"
    fault.announce(f"elect {elected} of {_partitions_text(list(successors))}", target)
    _record_replicas(fault, target.partitions)
    _elect(fault, target.partitions, successors)
    fault.wait()


@ACTIONS.register("flap-leader")
def flap_leader(fault: ActiveFault) -> None:
    target = _with_partitions(fault)
    _successors(fault, target.partitions, among=fault.nodes.node_ids)
    ids = [each.id for each in target.partitions]
    fault.announce(f"elect another leader of {_partitions_text(ids)} every {fault.amount} ms", target)
    _record_replicas(fault, target.partitions)
    while True:
        with contextlib.suppress(ClusterError):  # An overlapping fault may prevent one of the elections.
            partitions = _now(fault, ids)
            _elect(fault, partitions, _successors(fault, partitions, among=fault.nodes.node_ids))
        if not fault.wait(fault.amount / 1000):
            return


@ACTIONS.register("reassign")
def reassign(fault: ActiveFault) -> None:
    """Moves the leader's replica to a spare broker. Without one, the partition has one replica fewer until the fault ends."""
    target = _with_partitions(fault)
    live = fault.view().live
    wanted: dict[TopicPartition, list[int]] = {}
    for each in target.partitions:
        spare = [node_id for node_id in live if node_id not in each.replicas]
        if spare or len(each.isr) > 1:
            wanted[each.id] = [
                *(node_id for node_id in each.replicas if node_id != each.leader_id),
                *fault.rng.sample(spare, len(spare))[:1],
            ]
    if not wanted:
        raise ClusterError(f"{target.partitions[0].id} has no other in-sync replica, and there is no spare broker.")
    fault.announce(f"reassign {_partitions_text(list(wanted))} away from {_leaders_text(target.partitions)}", target)
    _record_replicas(fault, target.partitions)
    _set_replicas(fault, wanted)
    fault.wait()


@ACTIONS.register("offline-partition", "offline-topic")
def take_offline(fault: ActiveFault) -> None:
    """Moves the partitions to one broker alone, and shuts it down gracefully. No record is lost, and all other partitions fail over."""
    if len(fault.nodes.node_ids) < 3:
        raise ClusterError(f"{fault.spec.kind} needs three nodes, so that a controller is active while one of them is down.")
    target = fault.target()
    chosen = fault.rng.choice(_partitions_of(fault, target))
    is_whole_topic = fault.spec.kind == "offline-topic"
    partitions = [each for each in fault.view().partitions if each.topic == chosen.topic] if is_whole_topic else [chosen]
    node_id = chosen.leader_id
    target = _claimed(fault, attrs.evolve(target, nodes=(node_id,)), partitions)
    ids = [each.id for each in target.partitions]
    subject = f"topic {chosen.topic}" if is_whole_topic else str(chosen.id)
    if len(ids) < len(partitions):
        raise ClusterError(f"another leadership fault is active on {subject}.")
    fault.record.resolved = (attrs.evolve(fault.spec, target=f"leader:{chosen.topic}:{chosen.partition}"),)
    fault.announce(f"leave {subject} without a leader: move it to node {node_id} alone, and shut that node down", target)
    _record_replicas(fault, partitions)
    _set_replicas(fault, {partition: [node_id] for partition in ids})
    fault.wait_until(lambda: _all_now(fault, ids, lambda now: now.replicas == (node_id,)), what=f"the reassignment of {subject}")
    shut_down(fault, [node_id])
    fault.wait()


@ACTIONS.register("unclean-election")
def unclean_election(fault: ActiveFault) -> None:
    """Elects a replica that is out of sync, which truncates the records that only the former leader had.

    A cluster of three nodes loses its quorum if both in-sync replicas are down, and `min.insync.replicas=2` prevents the writes that an
    unclean election loses. So for the duration of the fault, the partition has two replicas, and its topic `min.insync.replicas=1`.
    """
    target = _with_partitions(fault)
    partition = fault.rng.choice(target.partitions)
    if len(fault.nodes.node_ids) < 3:
        raise ClusterError("an unclean election needs three nodes, so that a controller is active while the leader is down.")
    with fault.other_records() as records:
        is_recorded = any(other.kind == fault.spec.kind for other in records)
    if is_recorded or any(other.spec.kind == fault.spec.kind and other.undo.claimed for other in fault.other_faults()):
        raise ClusterError(f"another unclean election is in progress.{_heal_advice(fault, records)}")
    leader, (follower,) = partition.leader_id, _successors(fault, [partition], among=fault.nodes.node_ids).values()
    text = f"unclean election for {partition.id}: stop node {follower} for {fault.amount} ms, kill node {leader}, elect node {follower}"
    fault.announce(text, Target(nodes=(leader, follower), text="", partitions=(partition,)))

    def reaches(what: str, condition: Callable[[PartitionView], bool]) -> None:
        fault.wait_until(lambda: _all_now(fault, [partition.id], condition), what=f"{what} of {partition.id}")

    def is_elected() -> bool:
        from raftkafka.cluster import leadership

        with contextlib.suppress(ClusterError):
            fault.admin(lambda client: leadership.elect_unclean(client, partition.id))
        return _all_now(fault, [partition.id], lambda now: now.leader_id == follower)

    _record_replicas(fault, [partition])
    _set_config(fault, partition, MIN_ISR, "1")
    _set_replicas(fault, {partition.id: [leader, follower]})
    reaches("the reassignment", lambda now: len(now.replicas) == 2)
    shut_down(fault, [follower])
    reaches("the ISR change", lambda now: now.isr == (leader,))
    fault.wait(fault.amount / 1000)
    if not fault.cancelled.is_set():
        crash(fault, [follower, leader])
        fault.hold(Conditions(down=frozenset([leader])))
        fault.wait_until(is_elected, what=f"the unclean election for {partition.id}")
        fault.wait()


def _with_partitions(fault: ActiveFault) -> Target:
    """Resolves the target, and claims those of its partitions that no other fault has claimed."""
    target = fault.target()
    return _claimed(fault, target, _partitions_of(fault, target))


def _partitions_of(fault: ActiveFault, target: Target) -> Sequence[PartitionView]:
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


def _claimed(fault: ActiveFault, target: Target, partitions: Sequence[PartitionView]) -> Target:
    """Claims those of the partitions that no other fault has claimed, and returns the target with them."""
    with _CLAIMING, fault.other_records() as records:
        undos = [*(other.undo for other in fault.other_faults()), *(record.undo for record in records)]
        taken = {partition for undo in undos for partition in undo.claimed}
        free = tuple(each for each in partitions if each.id not in taken)
        if not free:
            where = _partitions_text([each.id for each in partitions])
            raise ClusterError(f"another leadership fault is active on {where}.{_heal_advice(fault, records)}")
        fault.will_undo(attrs.evolve(fault.undo, claimed=frozenset(each.id for each in free)))
    return attrs.evolve(target, partitions=free)


def _heal_advice(fault: ActiveFault, records: Sequence[RecordedFault]) -> str:
    if all(record.is_injector_alive for record in records):
        return ""
    return f" `{advise(fault.nodes.layout.name, 'heal')}` undoes the faults of commands that have ended."


def _successors(fault: ActiveFault, partitions: Sequence[PartitionView], *, among: Sequence[int]) -> dict[TopicPartition, int]:
    """Chooses an in-sync follower for each partition that has one."""
    followers = {each.id: sorted(set(each.isr).intersection(among) - {each.leader_id}) for each in partitions}
    if not any(followers.values()):
        raise ClusterError(f"{_partitions_text(list(followers))}: there is no suitable in-sync follower.")
    return {partition: fault.rng.choice(node_ids) for partition, node_ids in followers.items() if node_ids}


def _elect(fault: ActiveFault, partitions: Sequence[PartitionView], leaders: Mapping[TopicPartition, int]) -> None:
    orders = {each.id: sorted(each.replicas, key=leaders[each.id].__ne__) for each in partitions if each.id in leaders}
    _set_replicas(fault, orders)


def _set_replicas(fault: ActiveFault, replicas: Mapping[TopicPartition, Sequence[int]]) -> None:
    from raftkafka.cluster import leadership

    fault.admin(lambda client: leadership.assign_and_elect(client, replicas))


def _record_replicas(fault: ActiveFault, partitions: Sequence[PartitionView]) -> None:
    """Records the replicas that these partitions get back when the fault ends."""
    from raftkafka.cluster import leadership

    # During a reassignment, the metadata lists both the old and the new replicas. One may end or begin while the metadata is read.
    targets = fault.admin(leadership.reassignment_targets)
    current = _now(fault, [each.id for each in partitions])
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


def _set_config(fault: ActiveFault, partition: PartitionView, key: str, value: str) -> None:
    """Sets a config of a partition's topic until the fault ends."""
    from raftkafka.cluster import leadership

    before = fault.admin(lambda client: leadership.own_topic_config(client, partition.topic, key))
    original = OriginalConfig(topic=partition.topic, topic_id=partition.topic_id.hex(), key=key, value=before, injected=value)
    fault.will_undo(attrs.evolve(fault.undo, configs=(*fault.undo.configs, original)))
    fault.admin(lambda client: leadership.set_topic_config(client, partition.topic, key, value))


def _now(fault: ActiveFault, ids: Sequence[TopicPartition]) -> list[PartitionView]:
    return [each for each in fault.view().partitions if each.id in ids]


def _all_now(fault: ActiveFault, ids: Sequence[TopicPartition], condition: Callable[[PartitionView], bool]) -> bool:
    try:
        return all(map(condition, _now(fault, ids)))
    except ClusterError:
        return False


def _partitions_text(ids: Sequence[TopicPartition]) -> str:
    return str(ids[0]) if len(ids) == 1 else f"{len(ids)} partitions"


def _leaders_text(partitions: Sequence[PartitionView]) -> str:
    return f"its leader, node {partitions[0].leader_id}" if len(partitions) == 1 else "their leaders"
