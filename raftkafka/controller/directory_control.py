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
from raftkafka.controller.election import PartitionTarget
from raftkafka.controller.leader_changes import PartitionChanger, changes_in_directories, observe_changes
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
    changer = PartitionChanger(image, settings)
    for key, replica in {PartitionKey(each.topic_id, each.partition): each for each in request.replicas}.items():
        partition = image.partition(key)
        if partition is None or broker.node_id not in partition.replicas or partition.directory(broker.node_id) == replica.directory:
            continue
        changes.append(_assign(changer, broker, partition, replica))
        if replica.directory == LOST_DIRECTORY_ID:
            offline.append(f"{image.topics.by_id[key.topic_id].name}-{key.partition}")
    events = [observed("replicas-assigned", node=broker.node_id, count=len(changes))] if changes else []
    if offline:
        events.append(observed("replicas-offline", node=broker.node_id, count=len(offline), first=offline[0]))
    return Decision(reply=AssignReplicasReply(), records=[*records, *changes], observed=[*events, *observe_changes(image, changes)])


def _assign(
    changer: PartitionChanger, broker: BrokerRegistration, partition: PartitionRegistration, replica: AssignedReplica
) -> PartitionChangeRecord:
    """Returns the record that assigns one replica to a directory."""
    key = PartitionKey(replica.topic_id, replica.partition)
    directories = tuple(replica.directory if each == broker.node_id else partition.directory(each) for each in partition.replicas)
    assigned = attrs.evolve(partition, directories=directories)
    change = changer.change(key, assigned, _target(broker, partition, replica))
    if change is None:
        change = PartitionChangeRecord(topic_id=key.topic_id, partition=key.partition)
    replicas = partition.replicas if change.replicas is None else change.replicas
    return attrs.evolve(change, directories=tuple(assigned.directory(each) for each in replicas))


def _target(broker: BrokerRegistration, partition: PartitionRegistration, replica: AssignedReplica) -> PartitionTarget:
    """Returns the replica's effect on the ISR and ELR.

    A replica without a recorded directory does not count as recreated. It is either new, or was already removed when its broker
    registered.
    """
    isr = tuple(member for member in partition.isr if member != broker.node_id)
    if replica.is_incomplete:
        if not broker.fenced and replica.directory != LOST_DIRECTORY_ID and broker.has_online(replica.directory):
            return PartitionTarget()  # The heartbeat that unfenced the broker has reported this log, and it may have caught up since.
        return PartitionTarget(isr=isr, unclean_shutdown=(broker.node_id,), incomplete=broker.node_id)
    if replica.made_anew and partition.directory(broker.node_id) != NO_DIRECTORY_ID:
        return PartitionTarget(isr=isr, unclean_shutdown=(broker.node_id,), emptied=broker.node_id)
    return PartitionTarget() if broker.has_online(replica.directory) else PartitionTarget(isr=isr)
