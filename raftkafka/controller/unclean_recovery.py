"""Unclean recovery (KIP-966): if no replica is known to have all committed records, the controller compares the logs and elects the best.

A partition with an empty ISR and ELR normally waits for its last known leader. If that replica reports an incomplete log, all replicas
become the last known ELR. Each of them then reports the end of its log in its heartbeats, until the partition has a leader.

Invariants
- The election waits for every registered member of the last known ELR, because any of them may be the only one with a committed record.
- A report names its broker epoch and the partition's leader epoch. A log does not change while its partition has no leader, so a report
  stays true for as long as both epochs are current. A late or repeated report is therefore harmless.
- Reports are kept only in memory. A new controller gets them with the next heartbeats.
"""

from __future__ import annotations

from collections.abc import Mapping

from raftkafka.base.ids import NO_NODE, NodeId, PartitionKey
from raftkafka.base.observed import ObservedEvent, observed
from raftkafka.config.broker import BrokerSettings
from raftkafka.controller.decision import Decision
from raftkafka.controller.election import Election, PartitionTarget, change_partition
from raftkafka.controller.leader_changes import active_brokers, may_lead, observe_changes
from raftkafka.controller.policy import TopicPolicy
from raftkafka.metadata.control_messages import BrokerHeartbeat, LogReport
from raftkafka.metadata.image import MetadataImage
from raftkafka.metadata.records import PartitionChangeRecord
from raftkafka.metadata.topics import PartitionRegistration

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

    def of_candidates(self, image: MetadataImage, key: PartitionKey, partition: PartitionRegistration) -> dict[NodeId, LogReport] | None:
        """Returns the current reports of the last known ELR, or None if one is missing."""
        found = {}
        for node_id in partition.last_known_elr:
            if node_id not in partition.replicas or node_id not in image.brokers:
                continue
            broker_epoch, reports = self._by_node.get(node_id, (-1, {}))
            report = reports.get(key)
            if report is None or broker_epoch != image.brokers[node_id].broker_epoch or report.leader_epoch != partition.leader_epoch:
                return None
            found[node_id] = report
        return found


def decide_log_reports(image: MetadataImage, request: BrokerHeartbeat, reports: LogReports, settings: BrokerSettings) -> Decision:
    """Starts an unclean recovery where the sender's log is incomplete, and elects a leader where all candidates have reported."""
    policy = TopicPolicy(image, settings)
    live = active_brokers(image)
    changes: list[PartitionChangeRecord] = []
    events: list[ObservedEvent] = []
    for key, report in {PartitionKey(each.topic_id, each.partition): each for each in request.logs}.items():
        partition = image.partition(key)
        if partition is None or partition.leader != NO_NODE:
            continue
        topic = image.topics.by_id[key.topic_id].name
        can_lead = may_lead(image, partition, live)
        if partition.awaits_log_comparison:
            candidates = reports.of_candidates(image, key, partition) or {}
            winner = next(filter(can_lead, best_logs(candidates)), None)
            if winner is None:
                continue
            target = PartitionTarget(best_log=winner)
            end_offsets = ",".join(f"{node_id}:{each.end_offset}" for node_id, each in candidates.items())
            events.append(observed("logs-compared", partition=f"{topic}-{key.partition}", leader=winner, end_offsets=end_offsets))
        elif report.is_incomplete:
            target = PartitionTarget(incomplete=request.node_id)
        else:
            continue
        change = change_partition(
            key,
            partition,
            target,
            min_isr=policy.min_isr(topic, len(partition.replicas)),
            election=Election.ONLINE,
            may_lead=can_lead,
            decisions=settings.decisions,
            disabled_rules=settings.disabled_rules,
        )
        if change is not None:
            changes.append(change)
    return Decision(records=changes, observed=[*events, *observe_changes(image, changes)])


def best_logs(reports: Mapping[NodeId, LogReport]) -> list[NodeId]:
    """Returns the replicas whose logs have the newest leader epoch and, within it, the highest end offset.

    A log that ends before another one starts is never the best. The other log may be empty after retention, and then has no epoch.
    """
    usable = {node_id: report for node_id, report in reports.items() if not report.is_corrupt}
    start_offset = max((report.start_offset for report in usable.values()), default=0)
    ends = {node_id: (report.last_epoch, report.end_offset) for node_id, report in usable.items() if report.end_offset >= start_offset}
    return [node_id for node_id, end in ends.items() if end == max(ends.values())]


def observe_incomplete_logs(image: MetadataImage, request: BrokerHeartbeat) -> list[ObservedEvent]:
    """Returns an event that names the incomplete logs in a heartbeat, if there are any."""
    topics = image.topics.by_id
    names = [f"{topics[each.topic_id].name}-{each.partition}" for each in request.logs if each.is_incomplete and each.topic_id in topics]
    if not names:
        return []
    return [observed("replicas-incomplete", node=request.node_id, count=len(names), partitions=",".join(names[:MAX_NAMED_PARTITIONS]))]
