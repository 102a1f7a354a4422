"""The Metadata description of a large topic is cached until the topic changes."""

from __future__ import annotations

import attrs

from raftkafka.broker.requests.topic_metadata_cache import MIN_CACHED_PARTITIONS
from raftkafka.protocol.messages.metadata import MetadataRequest, MetadataRequestTopic, MetadataResponse, MetadataResponseTopic
from tests.broker.one_node import OneNode


def described(node: OneNode, version: int = 12) -> MetadataResponseTopic:
    request = MetadataRequest(topics=[MetadataRequestTopic(name="large")], allow_auto_topic_creation=False)
    (topic,) = node.request(request, MetadataResponse, version=version).topics
    return topic


def test_unchanged_topic_is_served_from_the_cache() -> None:
    node = OneNode()
    node.create_topic("large", partitions=MIN_CACHED_PARTITIONS)
    first = described(node)
    assert [each.partition_index for each in first.partitions] == list(range(MIN_CACHED_PARTITIONS))
    assert described(node) == first
    (kept,) = node.node.components.services.topic_metadata_cache._cache.values()
    described(node)
    assert [kept] == list(node.node.components.services.topic_metadata_cache._cache.values())


def test_cached_description_is_encoded_for_each_version() -> None:
    node = OneNode()
    node.create_topic("large", partitions=MIN_CACHED_PARTITIONS)
    assert {each.leader_epoch for each in described(node, version=6).partitions} == {-1}
    assert {each.leader_epoch for each in described(node, version=7).partitions} == {0}


def test_changed_topic_invalidates_the_cache() -> None:
    node = OneNode()
    node.create_topic("large", partitions=MIN_CACHED_PARTITIONS)
    before = described(node)
    services = node.node.components.services
    topic = services.image.topics.by_name["large"]
    partitions = {index: attrs.evolve(each, leader_epoch=7) for index, each in topic.partitions.items()}
    changed = attrs.evolve(topic, partitions=partitions)
    topics = attrs.evolve(services.image.topics, by_name={"large": changed}, by_id={topic.topic_id: changed})
    services.metadata.image = attrs.evolve(services.image, topics=topics)
    assert {each.leader_epoch for each in before.partitions} == {0}
    assert {each.leader_epoch for each in described(node).partitions} == {7}
