"""Stamps each copy of a transaction marker, so that a late copy can never end the producer's next transaction.

With the original transaction protocol, a producer keeps its epoch, so a marker does not say which transaction it ends. A coordinator sends
a marker again whenever it is unsure, and an earlier copy may still be in the network. Every copy therefore carries a *stamp*:

- the topic id and the leader epoch of each partition, from the sender's metadata;
- the sender's partition of `__transaction_state`, and a *position*: the coordinator epoch, and a sequence number that grows with each copy.

A broker appends a copy only if it leads that topic's partition in exactly that leader epoch, and only if the position is higher than every
position that this process has seen from that partition of `__transaction_state`. The sender retries a rejected copy with a new stamp.

Why this is enough. The next transaction begins only after the record that completes this one is committed. Take one partition, and let A be
the copy whose success allowed that record. A is committed in the partition, before all records of the next transaction.

1. No copy is sent by a later coordinator than A. A coordinator sends markers only after it has itself committed the decision
   (`TransactionShard`). That record comes after A's decision in the log, so A's completing record could not be committed anymore.
2. No copy is sent later than A by the same coordinator, because only the response to the last copy counts (`MarkerQueue`).
3. So any other copy C has a lower position than A. Its leader epoch is not higher than A's: each sender took its own coordinator epoch and
   the leader epoch from one metadata image, and the images of all nodes are prefixes of one log.
4. If C has a lower leader epoch, it can be appended only in that epoch. A log that contains both therefore has C before A.
5. If C has the same leader epoch, only the process that appended A can append it, because a restart changes the leader epoch. That process
   rejects C once it has seen A, and it also rejects a repetition of A.

A copy that comes before A is harmless: it has the same outcome, and the next transaction has not begun. No step depends on time, on
connections, or on producer state that can expire. An unclean election in `__transaction_state` can lose a decision, and voids step 1.

A marker without a stamp comes from `kafka-transactions abort` or from release 0.4.0 or earlier, and is not checked here.
"""

from __future__ import annotations

from itertools import count

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import PartitionKey, TopicId
from raftkafka.metadata.image import MetadataImage
from raftkafka.protocol.messages.write_txn_markers import MarkerStamp, WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest
from raftkafka.replication.partition import Partition
from raftkafka.transaction.coordinator import TRANSACTIONS_TOPIC
from raftkafka.transaction.markers import MarkerBatch, build_marker

NO_STAMP = MarkerStamp()


class MarkerStamper:
    """The coordinator's side: builds requests in which every marker has a new stamp."""

    def __init__(self) -> None:
        self._sequences = count()

    def request(self, batch: MarkerBatch, image: MetadataImage) -> WriteTxnMarkersRequest:
        """Returns the stamped request for a batch.

        It leaves out a marker if `image` does not show its coordinator epoch, or does not have its partition. The response then lacks
        the marker too, so the coordinator tries again later, unless it has resigned by then.
        """
        request = WriteTxnMarkersRequest()
        for completion, partitions in batch.markers.items():
            state_key = _coordinator_key(image, completion.state_partition)
            registration = None if state_key is None else image.partition(state_key)
            if state_key is None or registration is None or registration.leader_epoch != completion.coordinator_epoch:
                continue
            # Only the copy whose response counts is sent, and not one that was rerouted while it waited in this batch.
            marker = build_marker(completion, [each for each in partitions if completion.remaining.get(each) is batch])
            marker.topics = [topic for topic in marker.topics if _stamp_topic(topic, image)]
            marker.stamp = MarkerStamp(
                state_topic_id=state_key.topic_id,
                state_partition=state_key.partition,
                sequence=next(self._sequences),
            )
            if marker.topics:
                request.markers.append(marker)
        return request


def _coordinator_key(image: MetadataImage, state_partition: int) -> PartitionKey | None:
    topic = image.topics.by_name.get(TRANSACTIONS_TOPIC)
    return None if topic is None else PartitionKey(topic.topic_id, state_partition)


def _stamp_topic(topic: WritableTxnMarkerTopic, image: MetadataImage) -> bool:
    """Sets the topic id and the leader epochs. Returns False if the image lacks one of the partitions."""
    known = image.topics.by_name.get(topic.name)
    if known is None or any(index not in known.partitions for index in topic.partition_indexes):
        return False
    topic.topic_id = known.topic_id
    topic.leader_epochs = [known.partitions[index].leader_epoch for index in topic.partition_indexes]
    return True


class MarkerPositions:
    """The leader's side: the highest position that this process has seen from each partition of `__transaction_state`."""

    def __init__(self) -> None:
        self._highest: dict[PartitionKey, tuple[int, int]] = {}

    def admit(self, marker: WritableTxnMarker, image: MetadataImage) -> None:
        """Records the position of a stamped marker. Raises `ApiError` if the marker is late or repeated, or if its stamp is invalid."""
        if any(len(topic.leader_epochs) != len(topic.partition_indexes) for topic in marker.topics):
            raise ApiError(ErrorCode.INVALID_REQUEST, "a stamped marker needs one leader epoch for each partition")
        state_key = PartitionKey(TopicId(bytes(marker.stamp.state_topic_id)), marker.stamp.state_partition)
        if state_key != _coordinator_key(image, state_key.partition) or image.partition(state_key) is None:
            raise ApiError(ErrorCode.UNKNOWN_TOPIC_ID, f"this broker does not know the coordinator's partition of {TRANSACTIONS_TOPIC}")
        position = (marker.coordinator_epoch, marker.stamp.sequence)
        highest = self._highest.get(state_key)
        if highest is not None and position <= highest:
            raise ApiError(ErrorCode.TRANSACTION_COORDINATOR_FENCED, "this broker has already received this marker or a later one")
        self._highest[state_key] = position


def check_leadership(replica: Partition | None, *, topic_id: bytes, leader_epoch: int) -> None:
    """Raises `ApiError` unless this broker's replica has the topic id and the leader epoch of a stamp."""
    if replica is None:
        raise ApiError(ErrorCode.NOT_LEADER_OR_FOLLOWER, "this broker has no replica of the partition")
    if replica.key.topic_id != topic_id:
        raise ApiError(ErrorCode.UNKNOWN_TOPIC_ID, f"the marker is for another topic with the name {replica.topic}")
    if leader_epoch < 0:
        raise ApiError(ErrorCode.INVALID_REQUEST, f"leader epoch {leader_epoch} of a stamped marker is negative")
    replica.check_leader_epoch(leader_epoch)
