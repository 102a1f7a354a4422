"""The faults that move partition leaders with admin requests. All but `truncate-and-regrow` work on Apache Kafka too.

A target that names a partition affects that partition. Any other target affects all partitions that its nodes lead.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING

import attrs

from raftkafka.base.ids import TopicPartition
from raftkafka.cluster.faults.active_fault import ACTIONS, POLL_S, ActiveFault
from raftkafka.cluster.faults.conditions import Conditions, ResponseRule
from raftkafka.cluster.faults.network_faults import response_rule
from raftkafka.cluster.faults.partition_changes import (
    choose_successors,
    claim,
    claim_target,
    current_state,
    elect,
    followed_partitions,
    heal_advice,
    holds_for_all,
    leaders_text,
    partitions_of,
    partitions_text,
    record_replicas,
    set_config,
    set_replicas,
)
from raftkafka.cluster.faults.process_faults import crash, shut_down
from raftkafka.cluster.faults.targets import Target, find_target, nodes_text
from raftkafka.cluster.layout import ClusterError
from raftkafka.faults.parser import target_of
from raftkafka.protocol.api_keys import FETCH_KEY

if TYPE_CHECKING:
    from raftkafka.cluster.view import PartitionView

MIN_ISR = "min.insync.replicas"
_UNCLEAN_KINDS = ("unclean-election", "truncate-and-regrow")
_REGROWTH_MARGIN = 5
"""The former leader may have appended a few more records between the last look at its log and its crash."""


@ACTIONS.register("elect-leader")
def elect_leader(fault: ActiveFault) -> None:
    target = claim_target(fault)
    successors = choose_successors(fault, target.partitions, among=find_target(fault, fault.spec.peer or "all").nodes)
    elected = f"node {next(iter(successors.values()))} as the leader" if len(successors) == 1 else "new leaders"
    fault.announce(f"elect {elected} of {partitions_text(list(successors))}", target)
    record_replicas(fault, target.partitions)
    elect(fault, target.partitions, successors)
    fault.wait()


@ACTIONS.register("flap-leader")
def flap_leader(fault: ActiveFault) -> None:
    target = claim_target(fault)
    choose_successors(fault, target.partitions, among=fault.nodes.node_ids)
    ids = [each.id for each in target.partitions]
    fault.announce(f"elect another leader of {partitions_text(ids)} every {fault.amount} ms", target)
    record_replicas(fault, target.partitions)
    while True:
        with contextlib.suppress(ClusterError):  # An overlapping fault may prevent one of the elections.
            partitions = current_state(fault, ids)
            elect(fault, partitions, choose_successors(fault, partitions, among=fault.nodes.node_ids))
        if not fault.wait(fault.amount / 1000):
            return


@ACTIONS.register("reassign")
def reassign(fault: ActiveFault) -> None:
    """Moves the leader's replica to a spare broker. Without one, the partition has one replica fewer until the fault ends."""
    target = claim_target(fault)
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
    fault.announce(f"reassign {partitions_text(list(wanted))} away from {leaders_text(target.partitions)}", target)
    record_replicas(fault, target.partitions)
    set_replicas(fault, wanted)
    fault.wait()


@ACTIONS.register("reassign-follower")
def reassign_follower(fault: ActiveFault) -> None:
    """Moves the target's replicas to a spare broker, or removes them. The leaders stay where they are."""
    target = fault.target()
    is_named = fault.spec.target.startswith("follower")
    target = claim(fault, target, target.partitions if is_named else followed_partitions(fault, target.nodes))
    live = fault.view().live
    wanted: dict[TopicPartition, list[int]] = {}
    for each in target.partitions:
        other_followers = [node_id for node_id in each.replicas if node_id != each.leader_id and node_id not in target.nodes]
        spare = [node_id for node_id in live if node_id not in (*each.replicas, *target.nodes)]
        wanted[each.id] = [each.leader_id, *other_followers, *fault.rng.sample(spare, min(1, len(spare)))]
    if not is_named:
        fault.record.resolved = (attrs.evolve(fault.spec, target=target_of(target.nodes)),)
    fault.announce(f"reassign {partitions_text(list(wanted))} away from the follower on {nodes_text(target.nodes)}", target)
    record_replicas(fault, target.partitions)
    set_replicas(fault, wanted)

    def has_left(now: PartitionView) -> bool:
        return set(target.nodes).isdisjoint(now.replicas)

    fault.wait_until(lambda: holds_for_all(fault, list(wanted), has_left), what="the reassignment")
    fault.wait()


@ACTIONS.register("offline-partition", "offline-topic")
def take_offline(fault: ActiveFault) -> None:
    """Moves the partitions to one broker alone, and shuts it down gracefully. No record is lost, and all other partitions fail over."""
    if len(fault.nodes.node_ids) < 3:
        raise ClusterError(f"{fault.spec.kind} needs three nodes, so that a controller is active while one of them is down.")
    target = fault.target()
    chosen = fault.rng.choice(partitions_of(fault, target))
    is_whole_topic = fault.spec.kind == "offline-topic"
    partitions = [each for each in fault.view().partitions if each.topic == chosen.topic] if is_whole_topic else [chosen]
    node_id = chosen.leader_id
    target = claim(fault, attrs.evolve(target, nodes=(node_id,)), partitions)
    ids = [each.id for each in target.partitions]
    subject = f"topic {chosen.topic}" if is_whole_topic else str(chosen.id)
    if len(ids) < len(partitions):
        raise ClusterError(f"another leadership fault is active on {subject}.")
    fault.record.resolved = (attrs.evolve(fault.spec, target=f"leader:{chosen.topic}:{chosen.partition}"),)
    fault.announce(f"leave {subject} without a leader: move it to node {node_id} alone, and shut that node down", target)
    record_replicas(fault, partitions)
    set_replicas(fault, {partition: [node_id] for partition in ids})
    fault.wait_until(lambda: holds_for_all(fault, ids, lambda now: now.replicas == (node_id,)), what=f"the reassignment of {subject}")
    shut_down(fault, [node_id])
    fault.wait()


@ACTIONS.register("unclean-election")
def unclean_election(fault: ActiveFault) -> None:
    """Elects a replica that is out of sync, which truncates the records that only the former leader had."""
    partition, follower = _let_follower_lag(fault)
    if not fault.cancelled.is_set():
        _elect_unclean(fault, partition, follower, rules={})
        fault.wait()


@ACTIONS.register("truncate-and-regrow")
def truncate_and_regrow(fault: ActiveFault) -> None:
    """Holds back the consumers after an unclean election until their position exists again, but with other records before it.

    A consumer then gets no OFFSET_OUT_OF_RANGE, and skips those records unless it compares leader epochs (KIP-320). The fault ends as soon
    as the log has grown that far.
    """
    partition, follower = _let_follower_lag(fault)
    if fault.cancelled.is_set():
        return
    former_end = _end_offset(fault, partition)
    rule = response_rule(fault, [follower], api_key=FETCH_KEY, topic=partition.topic, parks=True)
    _elect_unclean(fault, partition, follower, rules={fault.record.number: rule})
    while _end_offset(fault, partition) < former_end + _REGROWTH_MARGIN:
        if not fault.wait(POLL_S):
            fault.record.shortfall = f"{partition.id} did not grow past its former end in time"
            return


def _let_follower_lag(fault: ActiveFault) -> tuple[PartitionView, int]:
    """Keeps the only follower of a partition down for the fault's amount, and returns the partition and that follower.

    A cluster of three nodes loses its quorum if both in-sync replicas are down, and `min.insync.replicas=2` prevents the writes that an
    unclean election loses. So for the duration of the fault, the partition has two replicas, and its topic `min.insync.replicas=1`.
    """
    target = claim_target(fault)
    partition = fault.rng.choice(target.partitions)
    if len(fault.nodes.node_ids) < 3:
        raise ClusterError("an unclean election needs three nodes, so that a controller is active while the leader is down.")
    with fault.other_records() as records:
        is_recorded = any(other.kind in _UNCLEAN_KINDS for other in records)
    if is_recorded or any(other.spec.kind in _UNCLEAN_KINDS and other.undo.claimed for other in fault.other_faults()):
        raise ClusterError(f"another unclean election is in progress.{heal_advice(fault, records)}")
    leader, (follower,) = partition.leader_id, choose_successors(fault, [partition], among=fault.nodes.node_ids).values()
    text = f"unclean election for {partition.id}: stop node {follower} for {fault.amount} ms, kill node {leader}, elect node {follower}"
    fault.announce(text, Target(nodes=(leader, follower), text="", partitions=(partition,)))

    def reaches(what: str, condition: Callable[[PartitionView], bool]) -> None:
        fault.wait_until(lambda: holds_for_all(fault, [partition.id], condition), what=f"{what} of {partition.id}")

    record_replicas(fault, [partition])
    set_config(fault, partition, MIN_ISR, "1")
    set_replicas(fault, {partition.id: [leader, follower]})
    reaches("the reassignment", lambda now: len(now.replicas) == 2)
    shut_down(fault, [follower])
    reaches("the ISR change", lambda now: now.isr == (leader,))
    fault.wait(fault.amount / 1000)
    return partition, follower


def _elect_unclean(fault: ActiveFault, partition: PartitionView, follower: int, *, rules: Mapping[int, ResponseRule]) -> None:
    """Crashes the leader, and starts and elects the follower. The nodes apply `rules` from the follower's start on."""
    from raftkafka.cluster import leadership

    def try_to_elect() -> bool:
        with contextlib.suppress(ClusterError):
            fault.admin(lambda client: leadership.elect_unclean(client, partition.id))
        return holds_for_all(fault, [partition.id], lambda now: now.leader_id == follower)

    crash(fault, [follower, partition.leader_id])
    fault.hold(Conditions(down=frozenset([partition.leader_id]), rules=rules))
    fault.wait_until(try_to_elect, what=f"the unclean election for {partition.id}")


def _end_offset(fault: ActiveFault, partition: PartitionView) -> int:
    """Returns the high watermark of a partition."""
    from raftkafka.tools.consumer_groups.log_offsets import LATEST, log_offsets

    offsets = fault.admin(lambda client: log_offsets(client, [partition.id], LATEST))
    return offsets[partition.id] or 0
