"""Log directories (KIP-858): directory failures, and the assignment of replicas to directories that brokers report.

Invariants
- A replica in a failed directory is neither a leader nor in the ISR. It stays in the ELR, because its data is not lost and it can lead
  again if the directory recovers.
- A directory failure and the resulting partition changes are one decision, as with fencing.
- If a broker had to recreate a replica's log because none of its directories had it, the replica is empty. It is removed from the ISR and
  the ELR, and is no longer the last known leader. The same holds for a replica whose log is corrupt or incomplete.

Sources: KIP-858 (directory ids, assignments, failures), KIP-966 (eligible leader replicas), KIP-1066 (cordoned directories).
"""

from __future__ import annotations

from collections.abc import Sequence

import attrs

from raftkafka.base.ids import LOST_DIRECTORY_ID, NO_DIRECTORY_ID, DirectoryId, PartitionKey, id_to_text
from raftkafka.base.observed import observed
from raftkafka.config.broker import BrokerSettings
from raftkafka.controller.decision import Decision
from raftkafka.controller.election import Election, PartitionTarget, change_partition
from raftkafka.controller.leader_changes import active_brokers, changes_in_directories, may_lead, observe_changes
from raftkafka.controller.policy import TopicPolicy
from raftkafka.metadata.brokers import BrokerRegistration
from raftkafka.metadata.control_messages import AssignedReplica, AssignReplicas, AssignReplicasReply
from raftkafka.metadata.image import MetadataImage
from raftkafka.metadata.records import BrokerDirectoriesRecord, PartitionChangeRecord, Record
from raftkafka.metadata.topics import PartitionRegistration


def decide_failed_directories(
    image: MetadataImage, broker: BrokerRegistration, offline: Sequence[DirectoryId], settings: BrokerSettings
) -> Decision:
    """Removes newly failed directories from the broker's registration, and their replicas from ISRs and leaderships."""
    failed = tuple(directory for directory in broker.directories if directory in offline)
    working = tuple(directory for directory in broker.directories if directory not in offline)
    if not failed or not working:  # A broker without a working directory exits.
        return Decision()
    record = BrokerDirectoriesRecord(
        node_id=broker.node_id,
        broker_epoch=broker.broker_epoch,
        directories=working,
        cordoned=tuple(directory for directory in broker.cordoned if directory in working),
    )
    after, _ = image.apply([record], image.offset, image.epoch)
    changes = changes_in_directories(after, settings, broker.node_id, failed)
    names = [id_to_text(directory) for directory in failed]
    return Decision(
        records=[record, *changes],
        observed=[
            observed("directories-failed", node=broker.node_id, directories=names, working=len(working)),
            *observe_changes(image, changes),
        ],
    )


def decide_assign_replicas(image: MetadataImage, request: AssignReplicas, settings: BrokerSettings) -> Decision:
    """Records the directory of each replica. Any resulting ISR change or leader election is part of the same decision.

    Late or repeated copy: A report with an old broker epoch is rejected. `request_fence` rejects one from an earlier Raft epoch, or one
    that a later request has overtaken, so a replica is not moved back to its previous directory. A recreated topic has a new topic id.
    """
    broker = image.brokers[request.node_id]
    records: list[Record] = []
    changes: list[PartitionChangeRecord] = []
    if request.cordoned != broker.cordoned:
        records.append(
            BrokerDirectoriesRecord(
                node_id=broker.node_id, broker_epoch=broker.broker_epoch, directories=broker.directories, cordoned=request.cordoned
            )
        )
    offline: list[str] = []
    assignment = _Assignment(image, broker, settings)
    for replica in {(each.topic_id, each.partition): each for each in request.replicas}.values():
        change = assignment.change(replica)
        if change is not None:
            changes.append(change)
            if replica.directory == LOST_DIRECTORY_ID:
                offline.append(f"{image.topics.by_id[replica.topic_id].name}-{replica.partition}")
    events = [observed("replicas-assigned", node=broker.node_id, count=len(changes))] if changes else []
    if offline:
        events.append(observed("replicas-offline", node=broker.node_id, count=len(offline), first=offline[0]))
    return Decision(reply=AssignReplicasReply(), records=[*records, *changes], observed=[*events, *observe_changes(image, changes)])


class _Assignment:
    """Computes the partition changes for one broker's directory assignments."""

    def __init__(self, image: MetadataImage, broker: BrokerRegistration, settings: BrokerSettings) -> None:
        self._image = image
        self._broker = broker
        self._settings = settings
        self._policy = TopicPolicy(image, settings)
        self._live = active_brokers(image)

    def change(self, replica: AssignedReplica) -> PartitionChangeRecord | None:
        """Returns the record for one replica, or None if the broker is not a replica of the partition or the directory is unchanged."""
        key = PartitionKey(replica.topic_id, replica.partition)
        partition = self._image.partition(key)
        node_id = self._broker.node_id
        if partition is None or node_id not in partition.replicas or partition.directory(node_id) == replica.directory:
            return None
        assigned = attrs.evolve(
            partition,
            directories=tuple(replica.directory if each == node_id else partition.directory(each) for each in partition.replicas),
        )
        name = self._image.topics.by_id[key.topic_id].name
        change = change_partition(
            key,
            assigned,
            self._target(partition, replica),
            min_isr=self._policy.min_isr(name, len(partition.replicas)),
            election=Election.UNCLEAN if self._policy.unclean_election(name) else Election.ONLINE,
            may_lead=may_lead(self._image, assigned, self._live),
            decisions=self._settings.decisions,
            disabled_rules=self._settings.disabled_rules,
        )
        if change is None:
            change = PartitionChangeRecord(topic_id=key.topic_id, partition=key.partition)
        replicas = partition.replicas if change.replicas is None else change.replicas
        return attrs.evolve(change, directories=tuple(assigned.directory(each) for each in replicas))

    def _target(self, partition: PartitionRegistration, replica: AssignedReplica) -> PartitionTarget:
        """Returns the replica's effect on the ISR and ELR.

        A replica without a recorded directory does not count as recreated. It is either new, or was already removed when its broker
        registered.
        """
        broker = self._broker
        made_anew = replica.made_anew and partition.directory(broker.node_id) != NO_DIRECTORY_ID
        isr = tuple(member for member in partition.isr if member != broker.node_id)
        if replica.is_incomplete:
            if not broker.fenced and replica.directory != LOST_DIRECTORY_ID and broker.has_online(replica.directory):
                return PartitionTarget()  # The heartbeat that unfenced the broker has reported this log, and it may have caught up since.
            return PartitionTarget(isr=isr, unclean_shutdown=(broker.node_id,), incomplete=broker.node_id)
        if broker.has_online(replica.directory) and not made_anew:
            return PartitionTarget()
        return (
            PartitionTarget(isr=isr, unclean_shutdown=(broker.node_id,), emptied=broker.node_id) if made_anew else PartitionTarget(isr=isr)
        )
