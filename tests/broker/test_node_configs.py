"""The configs for registration, metadata snapshots and topic auto-creation, on a complete node."""

from __future__ import annotations

import pytest

from raftkafka.base.errors import ErrorCode
from raftkafka.protocol.messages.metadata import MetadataRequest, MetadataRequestTopic, MetadataResponse
from tests.broker.one_node import OneNode


def kinds(node: OneNode) -> list[str]:
    return [event.kind for event in node.observed]


def test_broker_exits_if_it_cannot_register_in_time() -> None:
    """Tests initial.broker.registration.timeout.ms. The other voter never starts, so there is no controller."""
    node = OneNode(
        is_up=False,
        controller_quorum_voters="1@127.0.0.1:9093,2@127.0.0.1:9094",
        initial_broker_registration_timeout_ms="7000",
    )
    node.run(6_900)
    with pytest.raises(AssertionError, match="no controller accepted the registration within 7000 ms"):
        node.run(1_000)


def test_metadata_snapshot_is_taken_by_age() -> None:
    """Tests metadata.log.max.snapshot.interval.ms. The first entry after the interval triggers the snapshot."""
    node = OneNode(metadata_log_max_snapshot_interval_ms="60000")
    node.create_topic("first")
    node.run(59_000)
    assert "metadata-snapshot" not in kinds(node)
    node.run(2_000)
    node.create_topic("second")
    node.run(100)  # the snapshot is written in steps
    assert kinds(node).count("metadata-snapshot") == 1
    node.create_topic("third")
    node.run(100)
    assert kinds(node).count("metadata-snapshot") == 1


def test_topic_is_auto_created_only_if_broker_and_client_allow_it() -> None:
    """Tests auto.create.topics.enable, num.partitions, and the client's `allow.auto.create.topics`."""

    def partitions(node: OneNode, name: str, *, allowed: bool = True) -> int:
        requested = MetadataRequest(topics=[MetadataRequestTopic(name=name)], allow_auto_topic_creation=allowed)
        assert node.request(requested, MetadataResponse, version=9).topics[0].error_code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
        node.run(100)
        return len(node.request(requested, MetadataResponse, version=9).topics[0].partitions)

    willing = OneNode(num_partitions="3")
    assert partitions(willing, "asked", allowed=False) == 0
    assert partitions(willing, "asked") == 3
    assert partitions(OneNode(auto_create_topics_enable="false"), "asked") == 0


def test_coordinators_keep_the_check_interval_of_apache_kafka_unless_it_is_set() -> None:
    def interval_ms(**properties: str) -> int:
        return OneNode(is_up=False, **properties).node.components.controller._balancer._coordinator_check_interval_ms

    assert (interval_ms(), interval_ms(leader_imbalance_check_interval_seconds="10")) == (300_000, 10_000)
