"""The records that mark a replica as damaged, and that give an operator's consent to the loss of its unreadable records.

They are config records, because nodes of earlier releases replay and keep those during a rolling upgrade. Their resource type does not fit
into the byte that Kafka's protocol has for it, so no client can read or change them. The image keeps the marks with their partition.
"""

from __future__ import annotations

import enum

from raftkafka.base.ids import NodeId, PartitionKey, TopicId
from raftkafka.metadata.records import ConfigRecord

DAMAGE_RESOURCE_TYPE = 1_001


class Mark(enum.StrEnum):
    DAMAGED = "damaged"
    LOSS_ACCEPTED = "loss-accepted"
    """The replica is still damaged, and gives up its holes if it leads. An operator has seen them as the leader's."""
    MAY_SET_ASIDE = "may-set-aside"
    """The replica is still damaged, and sets aside the records that its leader lacks. The consent does not cover its own holes."""


def mark_record(key: PartitionKey, node_id: NodeId, mark: Mark | None) -> ConfigRecord:
    """Returns the record that sets the mark of a replica. None removes the mark."""
    name = f"{key.topic_id.hex()}-{key.partition}"
    return ConfigRecord(
        resource_type=DAMAGE_RESOURCE_TYPE, resource_name=name, name=str(node_id), value=None if mark is None else mark.value
    )


def read_mark(record: ConfigRecord) -> tuple[PartitionKey, NodeId, Mark | None]:
    """Returns the arguments of `mark_record`."""
    topic_id, _, partition = record.resource_name.partition("-")
    key = PartitionKey(TopicId(bytes.fromhex(topic_id)), int(partition))
    return key, NodeId(int(record.name)), None if record.value is None else Mark(record.value)
