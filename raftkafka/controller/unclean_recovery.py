"""Unclean recovery (KIP-966): if no replica is known to have all committed records, the controller compares the logs and elects the best.

A partition with an empty ISR and ELR normally waits for its last known leader. If that replica reports an incomplete log, all replicas
become the last known ELR. Each of them then reports the end of its log in its heartbeats, until the partition has a leader. The
same happens to every partition if the metadata may be outdated.

Invariants
- The election waits for every registered member of the last known ELR, because any of them may be the only one with a committed record.
- The controller elects no log that may lack committed records of another one (`log_comparison.py`). The partition then has no leader until
  the missing files are restored, or an operator requests an unclean election.
- A report names its broker epoch and the partition's leader epoch. The end of a log does not change while its partition has no leader, so a
  report stays true for as long as both epochs are current. A late or repeated report is therefore harmless.
- Reports are kept only in memory. A new controller gets them with the next heartbeats.
"""

from __future__ import annotations

import random

import attrs

from raftkafka.base.ids import NO_NODE, NodeId, PartitionKey
from raftkafka.base.observed import ObservedEvent, observed
from raftkafka.config.broker import BrokerSettings
from raftkafka.controller.decision import Decision
from raftkafka.controller.election import Election, PartitionTarget
from raftkafka.controller.leader_changes import PartitionChanger, observe_changes
from raftkafka.controller.log_comparison import best_logs, lost_offsets
from raftkafka.controller.policy import TopicPolicy
from raftkafka.controller.producer_ids import skip_producer_ids
from raftkafka.metadata.control_messages import BrokerHeartbeat, LogReport
from raftkafka.metadata.image import MetadataImage
from raftkafka.metadata.records import PartitionChangeRecord, PartitionRecord
from raftkafka.metadata.topics import SKIPPED_EPOCHS, PartitionRegistration

MAX_NAMED_PARTITIONS = 10


class LogReports:
    """The latest log reports of each broker."""

    def __init__(self) -> None:
        self._by_node: dict[NodeId, tuple[int, dict[PartitionKey, LogReport]]] = {}

    def record_heartbeat(self, request: BrokerHeartbeat) -> None:
        """Stores the reports of a heartbeat. A heartbeat that only renews the session has none, and keeps the earlier ones."""
        if request.logs:
            reports = {PartitionKey(report.topic_id, report.partition): report for report in request.logs}
            self._by_node[request.node_id] = (request.broker_epoch, reports)

    def awaits_consent(self, node_id: NodeId, key: PartitionKey) -> bool:
        """Returns whether a damaged follower has reported that only an operator can let it continue."""
        _, reports = self._by_node.get(node_id, (-1, {}))
        return key in reports and reports[key].awaits_consent

    def is_being_examined(self, node_id: NodeId, key: PartitionKey) -> bool:
        """Returns whether a broker has reported that it may find more holes in its log."""
        _, reports = self._by_node.get(node_id, (-1, {}))
        return key in reports and reports[key].is_being_examined

    def current(self, image: MetadataImage, key: PartitionKey, partition: PartitionRegistration) -> dict[NodeId, LogReport]:
        """Returns the current reports of a partition's registered replicas, in the order of the last known ELR."""
        found = {}
        for node_id in _candidates(image, partition):
            broker_epoch, reports = self._by_node.get(node_id, (-1, {}))
            report = reports.get(key)
            if report is None or report.is_corrupt:
                continue
            if broker_epoch == image.brokers[node_id].broker_epoch and report.leader_epoch == partition.leader_epoch:
                found[node_id] = report
        return found


def _candidates(image: MetadataImage, partition: PartitionRegistration) -> list[NodeId]:
    return [node_id for node_id in partition.last_known_elr if node_id in partition.replicas and node_id in image.brokers]


def decide_log_reports(image: MetadataImage, request: BrokerHeartbeat, reports: LogReports, settings: BrokerSettings) -> Decision:
    """Starts an unclean recovery where the sender's log is incomplete, and elects a leader where all candidates have reported."""
    changer = PartitionChanger(image, settings)
    changes: list[PartitionChangeRecord] = []
    events: list[ObservedEvent] = []
    for key, report in {PartitionKey(each.topic_id, each.partition): each for each in request.logs}.items():
        partition = image.partition(key)
        if partition is None or partition.leader != NO_NODE:
            continue
        topic = image.topics.by_id[key.topic_id].name
        if partition.awaits_log_comparison:
            candidates = reports.current(image, key, partition)
            winner = next(filter(changer.may_lead(partition), best_logs(candidates)), None)
            if winner is None or len(candidates) < len(_candidates(image, partition)):
                continue
            if lost_offsets(candidates, winner):
                continue
            target = PartitionTarget(best_log=winner)
            end_offsets = ",".join(f"{node_id}:{each.end_offset}" for node_id, each in candidates.items())
            events.append(observed("logs-compared", partition=f"{topic}-{key.partition}", leader=winner, end_offsets=end_offsets))
        elif report.is_incomplete:
            target = PartitionTarget(incomplete=request.node_id)
        else:
            continue
        if change := changer.change(key, partition, target, Election.ONLINE):
            changes.append(change)
    return Decision(records=changes, observed=[*events, *observe_changes(image, changes)])


def decide_outdated_metadata(image: MetadataImage, settings: BrokerSettings, rng: random.Random) -> Decision:
    """Starts an unclean recovery of each replicated partition, unless its topic allows unclean elections.

    A lost end of the metadata log may have removed a replica from the ISR. As the leader, that replica would drop committed records.

    Every partition also skips leader epochs. If a leader used one again, a follower would not notice where its log diverges. The distance
    is random, because the same backup may be restored again.
    """
    epoch_count = rng.randrange(SKIPPED_EPOCHS, 3 * SKIPPED_EPOCHS)
    raised = [_with_epoch(key, partition, partition.leader_epoch + epoch_count) for key, partition in image.topics.partitions()]
    policy = TopicPolicy(image, settings)
    changes = []
    for key, partition in image.topics.partitions():
        if len(partition.replicas) == 1 or policy.unclean_election(image.topics.by_id[key.topic_id].name):
            continue
        last_leader = (partition.leader, *partition.last_known_elr)[-1]
        candidates = tuple(sorted(partition.replicas, key=lambda node_id: node_id == last_leader))
        changes.append(
            PartitionChangeRecord(topic_id=key.topic_id, partition=key.partition, leader=NO_NODE, isr=(), elr=(), last_known_elr=candidates)
        )
    event = observed("metadata-may-be-outdated", partitions=len(changes))
    return Decision(records=[*raised, *changes, skip_producer_ids(image, rng)], observed=[event])


def decide_raised_epochs(image: MetadataImage, request: BrokerHeartbeat) -> Decision:
    """Raises the leader epoch of each partition above those in the sender's log. Epochs would otherwise decrease along that log."""
    records: dict[PartitionKey, PartitionRecord] = {}
    events = []
    for report in request.logs:
        key = PartitionKey(report.topic_id, report.partition)
        partition = image.partition(key)
        if partition is not None and request.node_id in partition.replicas and partition.lags_behind_log(report.last_epoch):
            raised = records[key] = _with_epoch(key, partition, report.last_epoch + 1)
            name = f"{image.topics.by_id[key.topic_id].name}-{key.partition}"
            events.append(observed("leader-epoch-raised", partition=name, leader_epoch=raised.leader_epoch, node=request.node_id))
    return Decision(records=[*records.values()], observed=events)


def _with_epoch(key: PartitionKey, partition: PartitionRegistration, leader_epoch: int) -> PartitionRecord:
    return attrs.evolve(partition, leader_epoch=leader_epoch, partition_epoch=partition.partition_epoch + 1).to_record(key)


def observe_incomplete_logs(image: MetadataImage, request: BrokerHeartbeat) -> list[ObservedEvent]:
    """Returns an event that names the incomplete logs in a heartbeat, if there are any."""
    topics = image.topics.by_id
    names = [f"{topics[each.topic_id].name}-{each.partition}" for each in request.logs if each.is_incomplete and each.topic_id in topics]
    if not names:
        return []
    return [observed("replicas-incomplete", node=request.node_id, count=len(names), partitions=",".join(names[:MAX_NAMED_PARTITIONS]))]
