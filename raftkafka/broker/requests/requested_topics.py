"""The topics that a Metadata request asks for. The authorization check and the handler must read the request in the same way."""

from __future__ import annotations

from copy import copy

from raftkafka.base.ids import NO_TOPIC_ID
from raftkafka.protocol.messages.metadata import MetadataRequest, MetadataRequestTopic

FIRST_VERSION_WITH_TOPIC_IDS = 12


def normalize_topics(request: MetadataRequest, api_version: int) -> MetadataRequest:
    """Returns a request in which each topic has either a name or an id, and appears once.

    If a request contains any topic id, Kafka ignores all of its names. Java clients rely on this: they send an empty name with each id.
    """
    if not request.topics:
        return request
    ids = dict.fromkeys(bytes(topic.topic_id) for topic in request.topics if topic.topic_id != NO_TOPIC_ID)
    normalized = copy(request)
    if not ids:
        normalized.topics = list({topic.name: topic for topic in request.topics}.values())
    elif api_version >= FIRST_VERSION_WITH_TOPIC_IDS:  # the handler rejects ids in older versions
        normalized.topics = [MetadataRequestTopic(topic_id=topic_id, name=None) for topic_id in ids]
    return normalized
