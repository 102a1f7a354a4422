"""How answers to Metadata describe topics with many partitions, kept until that changes.

Hundreds of clients that start together all ask for the same ones, and to describe a thousand partitions takes as long as a hundred small
requests.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Set
from typing import NamedTuple

from raftkafka.base.ids import NodeId, TopicId
from raftkafka.metadata.brokers import BrokerRegistration
from raftkafka.metadata.topics import TopicImage
from raftkafka.protocol.messages.metadata import MetadataResponsePartition
from raftkafka.protocol.primitives import Kept

LEAST_PARTITIONS, MOST_TOPICS = 50, 16
"""Smaller topics are described anew each time. Of the larger ones so many are kept."""


class _Described(NamedTuple):
    topic: TopicImage
    brokers: Mapping[NodeId, BrokerRegistration]
    reachable: Set[int]
    partitions: Kept[MetadataResponsePartition]


class DescribedTopics:
    """Those of one broker."""

    def __init__(self) -> None:
        self._kept: dict[tuple[TopicId, bool], _Described] = {}

    def partitions(
        self,
        topic: TopicImage,
        brokers: Mapping[NodeId, BrokerRegistration],
        reachable: Set[int],
        *,
        is_old: bool,
        describe: Callable[[], Iterable[MetadataResponsePartition]],
    ) -> list[MetadataResponsePartition]:
        """What `describe` says of a topic. It may depend on the other arguments alone."""
        if len(topic.partitions) < LEAST_PARTITIONS:
            return list(describe())
        key = (topic.topic_id, is_old)
        kept = self._kept.get(key)
        if kept is None or kept.topic is not topic or kept.brokers is not brokers or kept.reachable != reachable:
            self._kept.pop(key, None)
            if len(self._kept) == MOST_TOPICS:
                del self._kept[next(iter(self._kept))]
            kept = self._kept[key] = _Described(topic, brokers, reachable, Kept(describe()))
        return kept.partitions
