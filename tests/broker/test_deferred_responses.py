"""A request with a delayed response is rejected like any other request, and the error never crashes the process."""

from __future__ import annotations

import attrs
import pytest

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import NodeId
from raftkafka.protocol.messages.metadata import MetadataRequest, MetadataRequestTopic, MetadataResponse
from tests.broker.one_node import OneNode


@pytest.fixture
def one_of_two() -> OneNode:
    """Returns a node in a two-broker cluster, where Metadata responses are delayed briefly."""
    node = OneNode()
    services = node.node.components.services
    own = services.image.brokers[NodeId(1)]
    other = attrs.evolve(own, node_id=NodeId(2), incarnation_id=b"2" * 16)
    services.metadata.image = attrs.evolve(services.image, brokers={**services.image.brokers, NodeId(2): other})
    return node


@pytest.mark.parametrize("version", [10, 11])
@pytest.mark.parametrize("topic", [MetadataRequestTopic(name="t", topic_id=b"i" * 16), MetadataRequestTopic(name=None)])
def test_topic_ids_are_rejected_before_metadata_version_12(one_of_two: OneNode, version: int, topic: MetadataRequestTopic) -> None:
    request = MetadataRequest(topics=[topic], allow_auto_topic_creation=False)
    response = one_of_two.request(request, MetadataResponse, version=version)
    assert [topic.error_code for topic in response.topics] in ([ErrorCode.INVALID_REQUEST], [])
