"""AlterPartitionReassignments and ListPartitionReassignments: moving replicas between brokers and changing the replication factor.

A reassignment has three steps:
1. The replica list becomes the target list, followed by the replicas that are to be removed. New replicas are marked as *adding*, and the
   outgoing ones as *removing*.
2. The new replicas catch up, and the leader proposes them for the ISR.
3. Once all target replicas are in the ISR, the removing replicas leave the replica list and the ISR, and the leader epoch is bumped
   (`election`, rule 1). Apache Kafka waits only for the added replicas, unless the replication factor decreases.

If all target replicas are already in the ISR, this is a single change. The progress is stored only in the partition's metadata, so it
survives controller failovers and broker restarts.

Invariants (ids: docs/internals/invariants.md)
- The *original* replicas are `replicas` minus `adding_replicas`. A new target replaces the target of a reassignment in progress. A replica
  that only the old target added is then removed like any other.
- Cancelling restores the original replicas. The added replicas leave the ISR immediately only if at least `min.insync.replicas` replicas
  with all committed records remain. Otherwise the reassignment is reversed, and the added replicas leave once the original ones are in the
  ISR. (Apache Kafka always removes them immediately, so one crash with data loss can then lose acknowledged records: D6.)
- A cancellation that would empty the ISR needs an unclean election, and is rejected unless the topic allows that.

The error messages match Apache Kafka's. Sources: KIP-455, KIP-860 (`allow_replication_factor_change`); Apache Kafka's
ReplicationControlManager, PartitionReassignmentReplicas, PartitionReassignmentRevert.
"""

from __future__ import annotations

from collections.abc import Iterable

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import NodeId, PartitionKey
from raftkafka.base.observed import ObservedEvent, observed
from raftkafka.config.broker import BrokerSettings
from raftkafka.controller.decision import Decision
from raftkafka.controller.election import PartitionTarget
from raftkafka.controller.leader_changes import PartitionChanger, observe_changes
from raftkafka.controller.topics.creation import validate_replicas
from raftkafka.metadata.image import MetadataImage
from raftkafka.metadata.records import NodeIds, PartitionChangeRecord
from raftkafka.metadata.topics import PartitionRegistration, TopicImage
from raftkafka.protocol.messages.alter_partition_reassignments import (
    AlterPartitionReassignmentsRequest,
    AlterPartitionReassignmentsResponse,
    ReassignablePartition,
    ReassignablePartitionResponse,
    ReassignableTopicResponse,
)
from raftkafka.protocol.messages.list_partition_reassignments import (
    ListPartitionReassignmentsRequest,
    ListPartitionReassignmentsResponse,
    OngoingPartitionReassignment,
    OngoingTopicReassignment,
)


def decide_alter_reassignments(image: MetadataImage, request: AlterPartitionReassignmentsRequest, settings: BrokerSettings) -> Decision:
    """Decides each partition independently. The response waits until all live brokers know the changes, or until the timeout."""
    alteration = _Alteration(image, settings, may_change_count=request.allow_replication_factor_change)
    responses = []
    for topic in request.topics:
        results = [alteration.result(topic.name, partition) for partition in topic.partitions]
        responses.append(ReassignableTopicResponse(name=topic.name, partitions=results))
    reply = AlterPartitionReassignmentsResponse(
        allow_replication_factor_change=request.allow_replication_factor_change, error_code=0, error_message=None, responses=responses
    )
    changes = list(alteration.changes.values())
    return Decision(
        reply=reply,
        records=changes,
        observed=[*alteration.observed, *observe_changes(image, changes)],
    )


class _Alteration:
    """Collects the reassignments of one request."""

    def __init__(self, image: MetadataImage, settings: BrokerSettings, *, may_change_count: bool) -> None:
        self._image = image
        self._may_change_count = may_change_count
        self._changer = PartitionChanger(image, settings)
        self._seen: set[PartitionKey] = set()
        self.changes: dict[PartitionKey, PartitionChangeRecord] = {}
        self.observed: list[ObservedEvent] = []

    def result(self, topic_name: str, wanted: ReassignablePartition) -> ReassignablePartitionResponse:
        """Adds one partition's change and returns its result, which may be an error."""
        try:
            self._alter(topic_name, wanted)
        except ApiError as error:
            return ReassignablePartitionResponse(
                partition_index=wanted.partition_index, error_code=error.code, error_message=error.message or None
            )
        return ReassignablePartitionResponse(partition_index=wanted.partition_index, error_code=0, error_message=None)

    def _alter(self, topic_name: str, wanted: ReassignablePartition) -> None:
        topic = self._image.topics.by_name.get(topic_name)
        if topic is None:
            raise ApiError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, f"Unable to find a topic named {topic_name}.")
        partition = topic.partitions.get(wanted.partition_index)
        if partition is None:
            raise ApiError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, f"Unable to find partition {topic_name}:{wanted.partition_index}.")
        key = PartitionKey(topic.topic_id, wanted.partition_index)
        if key in self._seen:
            raise ApiError(ErrorCode.INVALID_REQUEST, f"Partition {topic_name}:{wanted.partition_index} is in the request twice.")
        self._seen.add(key)
        if wanted.replicas is None:
            target = self._cancelled(topic, key, partition)
        else:
            target = self._reassigned(partition, tuple(NodeId(replica) for replica in wanted.replicas))
        self._change(topic, key, partition, target)

    def _reassigned(self, partition: PartitionRegistration, replicas: NodeIds) -> PartitionTarget:
        validate_replicas(self._image, replicas)
        if not self._may_change_count:
            count = len(partition.staying_replicas)
            if count != len(replicas):
                reason = f"The replication factor is changed from {count} to {len(replicas)}"
                raise ApiError(ErrorCode.INVALID_REPLICATION_FACTOR, reason)
        original = original_replicas(partition)
        removing = tuple(sorted(replica for replica in partition.replicas if replica not in replicas))
        adding = tuple(sorted(replica for replica in replicas if replica not in original))
        return PartitionTarget(replicas=(*replicas, *removing), removing_replicas=removing, adding_replicas=adding)

    def _cancelled(self, topic: TopicImage, key: PartitionKey, partition: PartitionRegistration) -> PartitionTarget:
        if not is_reassigning(partition):
            raise ApiError(ErrorCode.NO_REASSIGNMENT_IN_PROGRESS)
        original = original_replicas(partition)
        isr = tuple(replica for replica in partition.isr if replica in original)
        if not isr and not self._changer.policy.unclean_election(topic.name):
            name = f"{topic.name}:{key.partition}"
            reason = f"Unable to revert partition assignment for {name} because it would require an unclean leader election."
            raise ApiError(ErrorCode.INVALID_REPLICA_ASSIGNMENT, reason)
        if isr and self._must_keep_added(topic, partition, original):
            added = tuple(replica for replica in partition.replicas if replica not in original)
            return PartitionTarget(replicas=(*original, *added), removing_replicas=added, adding_replicas=())
        return PartitionTarget(replicas=original, isr=isr, removing_replicas=(), adding_replicas=())

    def _must_keep_added(self, topic: TopicImage, partition: PartitionRegistration, original: NodeIds) -> bool:
        """Returns whether removing the added replicas would leave fewer complete replicas than acks=all guarantees."""
        complete = (*partition.isr, *partition.elr)
        remaining = [replica for replica in complete if replica in original]
        return len(remaining) < min(len(complete), self._changer.policy.min_isr(topic.name, len(original)))

    def _change(self, topic: TopicImage, key: PartitionKey, partition: PartitionRegistration, target: PartitionTarget) -> None:
        change = self._changer.change(key, partition, target)
        if change is None:
            return
        self.changes[key] = change
        changed = partition.changed_by(change)
        self.observed.append(
            observed(
                "reassignment-started" if is_reassigning(changed) else "replicas-changed",
                partition=f"{topic.name}-{key.partition}",
                old_replicas=list(partition.replicas),
                replicas=list(changed.replicas),
                adding=list(changed.adding_replicas),
                removing=list(changed.removing_replicas),
            )
        )


def is_reassigning(partition: PartitionRegistration) -> bool:
    """Returns whether a reassignment of the partition is in progress."""
    return bool(partition.adding_replicas or partition.removing_replicas)


def original_replicas(partition: PartitionRegistration) -> NodeIds:
    """Returns the replicas from before the current reassignment, or all replicas if there is none."""
    return tuple(replica for replica in partition.replicas if replica not in partition.adding_replicas)


def list_reassignments(image: MetadataImage, request: ListPartitionReassignmentsRequest) -> Decision:
    """Lists the reassignments in progress, for all topics or the requested ones. Unknown topics and partitions are omitted."""
    listed = []
    if request.topics is None:
        listed = [_ongoing(topic, topic.partitions) for topic in image.topics.by_id.values()]
    else:
        for requested in request.topics:
            topic = image.topics.by_name.get(requested.name)
            if topic is not None:
                listed.append(_ongoing(topic, requested.partition_indexes))
    topics = [topic for topic in listed if topic.partitions]
    return Decision(reply=ListPartitionReassignmentsResponse(error_code=0, error_message=None, topics=topics))


def _ongoing(topic: TopicImage, indexes: Iterable[int]) -> OngoingTopicReassignment:
    found = []
    for index in indexes:
        partition = topic.partitions.get(index)
        if partition is not None and is_reassigning(partition):
            found.append(
                OngoingPartitionReassignment(
                    partition_index=index,
                    replicas=list(partition.replicas),
                    adding_replicas=list(partition.adding_replicas),
                    removing_replicas=list(partition.removing_replicas),
                )
            )
    return OngoingTopicReassignment(name=topic.name, partitions=found)
