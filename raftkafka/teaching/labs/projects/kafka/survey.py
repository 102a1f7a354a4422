"""Looks at the Kafka brokers for the search, and describes their state."""

from __future__ import annotations

from collections.abc import Hashable, Mapping
from typing import NamedTuple

from raftkafka.teaching.labs.projects.checker import common_length
from raftkafka.teaching.labs.projects.kafka.checker import KafkaChecker
from raftkafka.teaching.labs.projects.kafka.driver import LEADER_CHANGE_STAGE
from raftkafka.teaching.labs.projects.node import Node
from raftkafka.teaching.labs.projects.search.player import has_diverged, log_relation


class MetadataView(NamedTuple):
    """How outdated a follower's view of its leader is. A greater tuple is more likely to mislead the follower."""

    is_replaced: bool
    """The leader that the follower knows has since replaced records that the follower has."""
    has_uncommitted: bool
    is_same_leader: bool
    """The leader that the follower knows is the leader now."""
    missed_epochs: int


def situation_of(checker: KafkaChecker, leader: Node) -> Mapping[str, Hashable]:
    """Returns the aspects of the cluster's state in which the guide looks for something rare."""
    controller = checker.controller
    followers = [node for node in checker.nodes.values() if node is not leader]
    known = controller.known.get(leader.id) or controller.metadata()
    logs = sorted((node.id in controller.isr, log_relation(node.log, leader.log)) for node in followers)
    changes = []
    for isr in unanswered_proposals(checker, leader.id):
        joining = set(isr) - set(known.isr)
        leaving = set(known.isr) - set(isr)
        changes.append((len(joining), len(leaving)))
    situation: dict[str, Hashable] = {"logs": tuple(logs), "proposals": (len(known.isr), *changes[-2:])}
    if checker.stage < LEADER_CHANGE_STAGE:
        return situation
    leader_epoch = checker.standing_of(leader).epoch
    follower_epochs = [checker.standing_of(node).epoch for node in followers]
    views = sorted((epoch < leader_epoch, epoch > leader_epoch) for epoch in follower_epochs)
    watermark = leader.stored["high_watermark"]
    has_lost_records = any(node.stored["high_watermark"] > common_length(node.log, leader.log) for node in followers)
    situation["epochs"] = (*views, min(2, controller.leader_epoch - leader_epoch), len(controller.isr))
    situation["divergence"] = max(_divergence(node, leader) for node in followers)
    situation["metadata"] = max(metadata_view_of(checker, node) for node in followers)
    situation["watermarks"] = (watermark < len(checker.committed), watermark < len(leader.log), has_lost_records, len(controller.isr))
    return situation


def metadata_view_of(checker: KafkaChecker, follower: Node) -> MetadataView:
    """Compares what a follower knows about its leader with what is true."""
    controller = checker.controller
    known = controller.known.get(follower.id)
    if known is None or known.leader in (None, follower.id):
        return MetadataView(is_replaced=False, has_uncommitted=False, is_same_leader=False, missed_epochs=0)
    missed_epochs = min(2, controller.leader_epoch - known.leader_epoch)
    return MetadataView(
        is_replaced=missed_epochs > 0 and has_diverged(follower.log, checker.nodes[known.leader].log),
        has_uncommitted=len(follower.log) > len(checker.committed),
        is_same_leader=known.leader == controller.leader,
        missed_epochs=missed_epochs,
    )


def unanswered_proposals(checker: KafkaChecker, broker: int) -> list[list[int]]:
    """Returns the ISRs that a broker has proposed and for which it has no response."""
    known = checker.controller.known.get(broker)
    if known is None or known.leader != broker:
        return []
    return checker.evidence.proposals[known.partition_epoch]


def _divergence(follower: Node, leader: Node) -> tuple[int, int, bool]:
    """Returns how many epochs each log has after the common prefix, and whether the leader has committed any of its own."""
    matching = common_length(follower.log, leader.log)
    own_epochs = {epoch for epoch, _ in follower.log[matching:]}
    leader_epochs = {epoch for epoch, _ in leader.log[matching:]}
    return min(2, len(own_epochs)), min(2, len(leader_epochs)), leader.stored["high_watermark"] > matching
