"""Keeps a delayed share state request from undoing later ones.

Kafka's state epoch and leader epoch do not order two writes of one leader, and a deletion carries neither. So a request that changes state
also names the leader epoch of its `__share_group_state` partition. A group coordinator adds that of the group's `__consumer_offsets`
partition. The share coordinator accepts the request only if its own metadata has the same epochs.

While these epochs and the partition's leader epoch stay the same, so do the sending and the receiving process. `PeerLinks` then keeps the
requests in order.

The epochs travel in tagged fields. A request without them, such as one from release 0.4.0, is not checked.
"""

from __future__ import annotations

import attrs

from raftkafka.coordinator.partitions import partition_for
from raftkafka.coordinator.share_states import NO_EPOCH, SHARE_STATE_TOPIC, ShareKey, ShareStateRequest
from raftkafka.group.coordinator import OFFSETS_TOPIC
from raftkafka.metadata.image import MetadataImage
from raftkafka.metadata.topics import PartitionRegistration


def with_epochs(image: MetadataImage, key: ShareKey, request: ShareStateRequest) -> ShareStateRequest:
    """Returns the request with the current epochs of both coordinators. Each API sends only those that it has fields for."""
    return attrs.evolve(
        request,
        share_coordinator_epoch=_epoch_of(_coordinator_partition(image, SHARE_STATE_TOPIC, str(key))),
        group_coordinator_epoch=_epoch_of(group_partition(image, key.group_id)),
    )


def has_current_epochs(image: MetadataImage, key: ShareKey, request: ShareStateRequest) -> bool:
    """Returns whether each coordinator epoch that the request carries is the one in `image`."""
    current = with_epochs(image, key, request)
    is_for_this_coordinator = request.share_coordinator_epoch in (NO_EPOCH, current.share_coordinator_epoch)
    is_from_current_coordinator = request.group_coordinator_epoch in (NO_EPOCH, current.group_coordinator_epoch)
    return is_for_this_coordinator and is_from_current_coordinator


def group_partition(image: MetadataImage, group_id: str) -> PartitionRegistration | None:
    """Returns the partition whose leader is the group's coordinator, or None if `__consumer_offsets` does not exist."""
    return _coordinator_partition(image, OFFSETS_TOPIC, group_id)


def _coordinator_partition(image: MetadataImage, topic_name: str, key: str) -> PartitionRegistration | None:
    topic = image.topics.by_name.get(topic_name)
    return None if topic is None else topic.partitions[partition_for(key, len(topic.partitions))]


def _epoch_of(partition: PartitionRegistration | None) -> int:
    return NO_EPOCH if partition is None else partition.leader_epoch
