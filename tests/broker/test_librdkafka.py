"""Responses that differ for librdkafka, which would otherwise hang forever."""

from __future__ import annotations

import attrs
import pytest

from raftkafka.base.ids import NodeId
from raftkafka.metadata.brokers import BrokerRegistration, Endpoint
from raftkafka.protocol.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse
from raftkafka.protocol.messages.metadata import MetadataRequest, MetadataResponse
from tests.broker.one_node import OneNode


@pytest.mark.parametrize(
    ("software", "listed"), [("librdkafka", [1, 2]), ("confluent-kafka-python", [1, 2]), ("apache-kafka-java", [1]), ("kafka-python", [1])]
)
def test_fenced_broker_is_listed_only_for_librdkafka(software: str, listed: list[int]) -> None:
    node = OneNode()
    services = node.node.components.services
    endpoint = Endpoint(name="PLAINTEXT", host="127.0.0.1", port=9094)
    gone = BrokerRegistration(node_id=NodeId(2), broker_epoch=1, incarnation_id=bytes(16), endpoints=(endpoint,), rack=None, fenced=True)
    services.image = attrs.evolve(services.image, brokers={**services.image.brokers, gone.node_id: gone})
    connection = node.connect()
    hello = ApiVersionsRequest(client_software_name=software, client_software_version="2.16.0")
    node.request(hello, ApiVersionsResponse, version=3, connection=connection)
    result = node.request(MetadataRequest(topics=[]), MetadataResponse, version=12, connection=connection)
    assert [broker.node_id for broker in result.brokers] == listed
    assert result.controller_id == 1
