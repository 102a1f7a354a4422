"""The Metadata responses of a broker whose metadata is outdated or incomplete (`fault_injection`)."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Any

from raftkafka.base.disk import Buffer
from raftkafka.base.errors import ErrorCode
from raftkafka.protocol.framing import encode_response
from raftkafka.protocol.messages.metadata import MetadataResponse, MetadataResponseTopic
from raftkafka.server.injected_errors import ClientRequest


def altered_metadata(
    request: ClientRequest, served: Sequence[Buffer], *, stale_partitions: Sequence[Sequence[Any]], hidden_topics: Collection[str]
) -> bytes:
    """Returns the node's response with the changes that `FaultRule` describes."""
    response: MetadataResponse = request.decoded(served)
    partitions = {(topic.name, each.partition_index): each for topic in response.topics for each in topic.partitions}
    for name, index, leader_id, leader_epoch, replicas, isr in stale_partitions:
        partition = partitions.get((name, index))
        if partition is not None:
            partition.error_code = ErrorCode.NONE
            partition.leader_id = leader_id
            partition.leader_epoch = leader_epoch
            partition.replica_nodes = replicas
            partition.isr_nodes = isr

    # A response for all topics leaves out those that the broker does not know.
    requested = request.body.topics or []
    requested_names = {topic.name for topic in requested}
    unknown = []
    for topic in response.topics:
        if requested and topic.name in hidden_topics:
            unknown.append(_unknown(topic, is_named=topic.name in requested_names))
    response.topics = [topic for topic in response.topics if topic.name not in hidden_topics] + unknown
    return encode_response(request.header, response)


def _unknown(topic: MetadataResponseTopic, *, is_named: bool) -> MetadataResponseTopic:
    if is_named:
        return MetadataResponseTopic(error_code=ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, name=topic.name)
    return MetadataResponseTopic(error_code=ErrorCode.UNKNOWN_TOPIC_ID, name=None, topic_id=topic.topic_id)
