"""Marks the replicas that their brokers report as damaged. `election.py` keeps a marked replica out of an ISR that has an intact member.

Invariants
- A heartbeat that can unfence a broker lists all its damaged logs, so a replica that is damaged at startup is marked before it can lead.
- Setting or removing a mark bumps the leader epoch. That fences every fetch and every ISR proposal from before the change, so a damaged
  follower can truncate its log without being added to the ISR for records that it had (`replication/refetch.py`).
- A leader with an uncommitted hole gives way to an intact member of the ELR, which has every committed record. That replica could join the
  ISR only by copying the hole, which would commit the records after it.
- Every consent ends when the leader changes or exits (`metadata/topics.py`). The next one may lack records that the operator has not seen.
"""

from __future__ import annotations

from raftkafka.base.ids import NO_NODE, NodeId, PartitionKey
from raftkafka.base.observed import ObservedEvent, observed
from raftkafka.config.broker import BrokerSettings
from raftkafka.controller.decision import Decision
from raftkafka.controller.election import Election, PartitionTarget
from raftkafka.controller.leader_changes import PartitionChanger, observe_changes
from raftkafka.metadata.control_messages import BrokerHeartbeat
from raftkafka.metadata.damage_marks import Mark, mark_record
from raftkafka.metadata.image import MetadataImage
from raftkafka.metadata.records import PartitionChangeRecord, Record
from raftkafka.metadata.topics import PartitionRegistration


def decide_damage_marks(image: MetadataImage, request: BrokerHeartbeat, settings: BrokerSettings) -> Decision:
    """Brings the marks of the sender's replicas up to date, together with the ISR changes and elections that follow from them."""
    node_id = request.node_id
    changer = PartitionChanger(image, settings)
    marks: list[Record] = []
    changes: list[PartitionChangeRecord] = []
    events: list[ObservedEvent] = []
    for key, report in {PartitionKey(each.topic_id, each.partition): each for each in request.logs}.items():
        partition = image.partition(key)
        if partition is None or node_id not in partition.replicas or report.leader_epoch < 0:
            continue
        topic = image.topics.by_id[key.topic_id].name
        has_changed = report.is_damaged != (node_id in partition.damaged)
        if has_changed:
            mark = Mark.DAMAGED if report.is_damaged else None
            partition = partition.with_mark(node_id, mark)
            marks.append(mark_record(key, node_id, mark))
            kind = "replica-damaged" if report.is_damaged else "replica-no-longer-damaged"
            events.append(observed(kind, partition=f"{topic}-{key.partition}", node=node_id))
        elif not report.is_damaged:
            continue
        target = PartitionTarget(bumps_leader_epoch=has_changed and partition.leader != NO_NODE)
        if report.has_uncommitted_hole and _can_replace_leader(changer, partition, node_id):
            target = PartitionTarget(isr=tuple(member for member in partition.isr if member != node_id), unclean_shutdown=(node_id,))
        if change := changer.change(key, partition, target, Election.ONLINE):
            changes.append(change)
    return Decision(records=[*marks, *changes], observed=[*events, *observe_changes(image, changes)])


def _can_replace_leader(changer: PartitionChanger, partition: PartitionRegistration, node_id: NodeId) -> bool:
    """Returns whether this node leads, and an intact member of the ELR could lead instead."""
    return partition.leader == node_id and any(map(changer.may_lead(partition), partition.intact_elr))
