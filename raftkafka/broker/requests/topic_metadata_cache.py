"""Caches the partition lists of large topics for Metadata responses, until the metadata changes.

Hundreds of clients that start together request the same topics, and describing a thousand partitions takes as long as a hundred small
requests.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Set
from typing import NamedTuple

from raftkafka.base.ids import NodeId, TopicId
from raftkafka.metadata.brokers import BrokerRegistration
from raftkafka.metadata.topics import TopicImage
from raftkafka.protocol.messages.metadata import MetadataResponsePartition
from raftkafka.protocol.primitives import CachedArray

MIN_CACHED_PARTITIONS, MAX_CACHED_TOPICS = 50, 16
"""The minimum number of partitions of a cached topic, and the maximum number of cached topics."""


class _CacheEntry(NamedTuple):
    topic: TopicImage
    brokers: Mapping[NodeId, BrokerRegistration]
    reachable: Set[int]
    partitions: CachedArray[MetadataResponsePartition]


class TopicMetadataCache:
    """The cache of one broker."""

    def __init__(self) -> None:
        self._cache: dict[tuple[TopicId, bool], _CacheEntry] = {}

    def partitions(
        self,
        topic: TopicImage,
        brokers: Mapping[NodeId, BrokerRegistration],
        reachable: Set[int],
        *,
        is_old: bool,
        describe: Callable[[], Iterable[MetadataResponsePartition]],
    ) -> list[MetadataResponsePartition]:
        """Returns the result of `describe`, from the cache if possible. That result must depend only on the other arguments."""
        if len(topic.partitions) < MIN_CACHED_PARTITIONS:
            return list(describe())
        key = (topic.topic_id, is_old)
        kept = self._cache.get(key)
        if kept is None or kept.topic is not topic or kept.brokers is not brokers or kept.reachable != reachable:
            self._cache.pop(key, None)
            if len(self._cache) == MAX_CACHED_TOPICS:
                del self._cache[next(iter(self._cache))]
            kept = self._cache[key] = _CacheEntry(topic, brokers, reachable, CachedArray(describe()))
        return kept.partitions
