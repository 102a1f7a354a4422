"""The broker's responses do not depend on the software name that a client gives in ApiVersions."""

from __future__ import annotations

import attrs
import pytest

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import NodeId
from raftkafka.metadata.brokers import BrokerRegistration, Endpoint
from raftkafka.protocol.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse
from raftkafka.protocol.messages.metadata import MetadataRequest, MetadataResponse
from raftkafka.protocol.messages.offset_fetch import OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchResponse
from tests.broker.one_node import OneNode


@pytest.mark.parametrize("software", ["librdkafka", "confluent-kafka-python", "node-rdkafka", "apache-kafka-java", "kgo"])
def test_every_client_library_gets_the_responses_of_apache_kafka(software: str) -> None:
    node = OneNode()
    services = node.node.components.services
    endpoint = Endpoint(name="PLAINTEXT", host="127.0.0.1", port=9094)
    fenced = BrokerRegistration(node_id=NodeId(2), broker_epoch=1, incarnation_id=bytes(16), endpoints=(endpoint,), rack=None, fenced=True)
    services.metadata.image = attrs.evolve(services.image, brokers={**services.image.brokers, fenced.node_id: fenced})
    connection = node.connect()
    hello = ApiVersionsRequest(client_software_name=software, client_software_version="2.16.0")
    node.request(hello, ApiVersionsResponse, version=3, connection=connection)

    metadata = node.request(MetadataRequest(topics=[]), MetadataResponse, version=12, connection=connection)
    assert [broker.node_id for broker in metadata.brokers] == [1]

    request = OffsetFetchRequest(groups=[OffsetFetchRequestGroup(group_id="billing", topics=None)], require_stable=True)
    (group,) = node.request(request, OffsetFetchResponse, version=8, connection=connection).groups
    assert group.error_code in (ErrorCode.NOT_COORDINATOR, ErrorCode.COORDINATOR_NOT_AVAILABLE)
    assert node.closed == []


def test_connection_keeps_nothing_of_the_software_name() -> None:
    """No later request can then depend on the name."""
    node = OneNode()
    states = []
    for software in ("librdkafka", "apache-kafka-java"):
        connection = node.connect()
        hello = ApiVersionsRequest(client_software_name=software, client_software_version="2.16.0")
        node.request(hello, ApiVersionsResponse, version=3, connection=connection)
        values = {name: getattr(connection, name, None) for name in connection.__slots__}
        states.append({name: value for name, value in values.items() if isinstance(value, bool | str)})
    assert states[0] == states[1]
