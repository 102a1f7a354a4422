"""DeleteTopics, by name or by id.

Sources: KIP-4, KIP-516 (deletion by id); `delete.topic.enable`.
"""

from __future__ import annotations

from collections import Counter

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import NO_TOPIC_ID, TopicId
from raftkafka.base.observed import observed
from raftkafka.config.broker import BrokerSettings
from raftkafka.controller.decision import Charge, Decision
from raftkafka.metadata.image import MetadataImage, TopicImage
from raftkafka.metadata.records import RemoveTopicRecord
from raftkafka.protocol.messages.delete_topics import DeletableTopicResult, DeleteTopicsRequest, DeleteTopicsResponse


def decide_delete_topics(image: MetadataImage, request: DeleteTopicsRequest, settings: BrokerSettings, charge: Charge) -> Decision:
    """Deletes topics with their partitions and configs. The response waits until all live brokers have applied the deletion.

    A topic that appears twice, even once by name and once by id, gets one error and is not deleted.
    """
    wanted = Counter([(state.name, state.topic_id) for state in request.topics] + [(name, NO_TOPIC_ID) for name in request.topic_names])
    results: list[DeletableTopicResult] = []
    removed: dict[TopicId, DeletableTopicResult] = {}
    for (name, topic_id), count in wanted.items():
        result = DeletableTopicResult(name=name, topic_id=topic_id)
        try:
            topic = _find(image, name, topic_id, settings, is_repeated=count > 1)
        except ApiError as error:
            result.error_code, result.error_message = error.code, error.message or None
            results.append(result)
            continue
        result.name, result.topic_id = topic.name, topic.topic_id
        if topic.topic_id in removed:
            result = removed[topic.topic_id]
            result.error_code = ErrorCode.INVALID_REQUEST
            result.error_message = "The provided topic name maps to an ID that was already supplied."
            continue
        removed[topic.topic_id] = result
        results.append(result)
    deleted = []
    for topic_id, result in removed.items():
        if result.error_code != ErrorCode.NONE:
            continue
        try:
            charge(len(image.topics.by_id[topic_id].partitions))
            deleted.append((topic_id, result.name))
        except ApiError as error:
            result.error_code = error.code
            result.error_message = error.message
    return Decision(
        reply=DeleteTopicsResponse(responses=results),
        records=[RemoveTopicRecord(topic_id=topic_id) for topic_id, _ in deleted],
        observed=[observed("topic-deleted", topic=name) for _, name in deleted],
    )


def _find(image: MetadataImage, name: str | None, topic_id: bytes, settings: BrokerSettings, *, is_repeated: bool) -> TopicImage:
    if not settings.delete_topic_enable:
        raise ApiError(ErrorCode.TOPIC_DELETION_DISABLED, "Topic deletion is disabled.")
    has_id = topic_id != NO_TOPIC_ID
    if name is not None and has_id:
        raise ApiError(ErrorCode.INVALID_REQUEST, "You may not specify both topic name and topic id.")
    if name is None and not has_id:
        raise ApiError(ErrorCode.INVALID_REQUEST, "Neither topic name nor id were specified.")
    if is_repeated:
        raise ApiError(ErrorCode.INVALID_REQUEST, "Duplicate topic name." if name is not None else "Duplicate topic id.")
    if name is not None:
        topic = image.topics.by_name.get(name)
        if topic is None:
            raise ApiError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, "This server does not host this topic-partition.")
        return topic
    topic = image.topics.by_id.get(TopicId(topic_id))
    if topic is None:
        raise ApiError(ErrorCode.UNKNOWN_TOPIC_ID, "This server does not host this topic ID.")
    return topic
