"""ElectLeaders: an administrator requests preferred or unclean elections, for specific partitions or for all.

Each partition gets its own result. ELECTION_NOT_NEEDED means that it already has a suitable leader, and is omitted if the request covers
all partitions. PREFERRED_LEADER_NOT_AVAILABLE and ELIGIBLE_LEADERS_NOT_AVAILABLE mean that no replica can be elected. A requested unclean
election ignores `unclean.leader.election.enable`, which only controls automatic elections. If the controller is comparing the logs of the
partition, it elects the best log of a live replica. If the partition has a leader, and damaged replicas that no live replica can repair,
the request is the operator's consent to the loss of the records that this leader cannot read.

Sources: KIP-460; Apache Kafka's ReplicationControlManager.electLeaders.
"""

from __future__ import annotations

from collections.abc import Sequence

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import NO_NODE, NodeId, PartitionKey
from raftkafka.config.broker import BrokerSettings
from raftkafka.controller.decision import Decision
from raftkafka.controller.election import Election, PartitionTarget
from raftkafka.controller.leader_changes import PartitionChanger, observe_changes
from raftkafka.controller.log_comparison import best_logs
from raftkafka.controller.unclean_recovery import LogReports
from raftkafka.metadata.damage_marks import Mark, mark_record
from raftkafka.metadata.image import MetadataImage
from raftkafka.metadata.records import ConfigRecord, PartitionChangeRecord, Record
from raftkafka.metadata.topics import PartitionRegistration
from raftkafka.protocol.messages.elect_leaders import (
    ElectLeadersRequest,
    ElectLeadersResponse,
    PartitionResult,
    ReplicaElectionResult,
)

ELECTIONS = {0: Election.PREFERRED, 1: Election.UNCLEAN}
"""The election types by their number in the protocol."""


def decide_elect_leaders(image: MetadataImage, request: ElectLeadersRequest, logs: LogReports, settings: BrokerSettings) -> Decision:
    """Runs the elections. The response waits until all live brokers know the new leaders, or until the request times out."""
    if request.election_type not in ELECTIONS:
        raise ApiError(ErrorCode.INVALID_REQUEST, f"Unknown election type {request.election_type}")
    elections = _Elections(image, logs, settings, ELECTIONS[request.election_type])
    results = []
    if request.topic_partitions is None:
        for topic in image.topics.by_id.values():
            responses = [elections.result(topic.name, index) for index in topic.partitions]
            wanted = [response for response in responses if response.error_code != ErrorCode.ELECTION_NOT_NEEDED]
            results.append(ReplicaElectionResult(topic=topic.name, partition_result=wanted))
    else:
        for requested in request.topic_partitions:
            responses = [elections.result(requested.topic, index) for index in requested.partitions]
            results.append(ReplicaElectionResult(topic=requested.topic, partition_result=responses))
    changes = list(elections.changes.values())
    records: list[Record] = [*changes, *elections.consents]
    return Decision(
        reply=ElectLeadersResponse(error_code=0, replica_election_results=results),
        records=records,
        observed=[*observe_changes(image, changes)],
    )


class _Elections:
    """Collects the elections of one request."""

    def __init__(self, image: MetadataImage, logs: LogReports, settings: BrokerSettings, election: Election) -> None:
        self._image = image
        self._logs = logs
        self._election = election
        self._changer = PartitionChanger(image, settings)
        self.changes: dict[PartitionKey, PartitionChangeRecord] = {}
        self.consents: list[ConfigRecord] = []

    def result(self, topic_name: str, index: int) -> PartitionResult:
        """Runs one partition's election and returns its result. A repeated partition gets ELECTION_NOT_NEEDED."""
        try:
            self._elect(topic_name, index)
        except ApiError as error:
            return PartitionResult(partition_id=index, error_code=error.code, error_message=error.message or None)
        return PartitionResult(partition_id=index, error_code=0, error_message=None)

    def _elect(self, topic_name: str, index: int) -> None:
        topic = self._image.topics.by_name.get(topic_name)
        if topic is None:
            raise ApiError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, f"No such topic as {topic_name}")
        partition = topic.partitions.get(index)
        if partition is None:
            raise ApiError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, f"No such partition as {topic_name}-{index}")
        key = PartitionKey(topic.topic_id, index)
        if self._election is Election.UNCLEAN and (waiting := self._awaiting_consent(key, partition)):
            for node_id in waiting:
                self.consents.append(mark_record(key, node_id, Mark.LOSS_ACCEPTED if node_id == partition.leader else Mark.MAY_SET_ASIDE))
            return
        if key in self.changes or self._is_satisfied(partition):
            raise ApiError(ErrorCode.ELECTION_NOT_NEEDED, "Leader election not needed for topic partition.")
        can_lead = self._changer.may_lead(partition)
        reports = self._logs.current(self._image, key, partition) if self._election is Election.UNCLEAN else {}
        live_reports = {node_id: report for node_id, report in reports.items() if can_lead(node_id)}
        best_log = next(iter(best_logs(live_reports)), None) if partition.awaits_log_comparison else None
        change = self._changer.change(key, partition, PartitionTarget(best_log=best_log), self._election)
        if change is None:
            raise self._unavailable()
        self.changes[key] = change

    def _awaiting_consent(self, key: PartitionKey, partition: PartitionRegistration) -> Sequence[NodeId]:
        """Returns the live damaged replicas that no other live replica can repair, if the partition has a leader.

        The operator cannot have seen what a replica that is down would lose, or the holes that the leader has not found yet.
        """
        if partition.leader == NO_NODE:
            return ()
        live_replicas = list(filter(self._changer.may_lead(partition), partition.replicas))
        damaged = [node_id for node_id in partition.damaged if node_id in live_replicas]
        if partition.leader not in partition.damaged:
            return [node_id for node_id in damaged if self._logs.awaits_consent(node_id, key)]
        if self._logs.is_being_examined(partition.leader, key):
            return ()
        return damaged if len(damaged) == len(live_replicas) else ()

    def _is_satisfied(self, partition: PartitionRegistration) -> bool:
        if self._election is Election.PREFERRED:
            return partition.leader == partition.replicas[0]
        return partition.leader != NO_NODE

    def _unavailable(self) -> ApiError:
        if self._election is Election.PREFERRED:
            return ApiError(ErrorCode.PREFERRED_LEADER_NOT_AVAILABLE, "The preferred leader was not available.")
        return ApiError(ErrorCode.ELIGIBLE_LEADERS_NOT_AVAILABLE, "Eligible topic partition leaders are not available.")
