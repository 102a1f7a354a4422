"""Late responses on the links between brokers, and late authentication."""

from __future__ import annotations

import pytest

from raftkafka.base.errors import ErrorCode, PeerError
from raftkafka.base.failures import Failures
from raftkafka.base.ids import NodeId
from raftkafka.broker.effects import CloseLink, LinkId, NodeEffect, SendOnLink
from raftkafka.broker.network.inter_broker_client import InterBrokerClient
from raftkafka.metadata.brokers import Endpoint
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.framing import encode_response, read_request_header
from raftkafka.protocol.messages.list_offsets import ListOffsetsRequest, ListOffsetsResponse
from raftkafka.protocol.messages.metadata import MetadataRequest, MetadataResponse
from tests.broker.test_authentication import RIGHT, WRONG, authenticate, secured_node
from tests.late_requests.coverage import covers

LINK = LinkId("peer/2")


@covers(ApiKey.LIST_OFFSETS)
def test_response_to_a_request_that_timed_out_does_not_complete_its_retry() -> None:
    effects: list[NodeEffect] = []
    results: list[object] = []
    endpoint = Endpoint(name="PLAINTEXT", host="127.0.0.1", port=9093)
    client = InterBrokerClient(
        node_id=NodeId(1), incarnation_id=b"1", endpoint_of=lambda node_id: endpoint, emit=effects.append, failures=Failures()
    )

    def send(*, deadline_ms: int) -> memoryview:
        """Sends a request on a new link, and returns the frame of its response."""
        client.send(NodeId(2), ApiKey.LIST_OFFSETS, ListOffsetsRequest(), results.append, deadline_ms=deadline_ms)
        client.link_opened(LINK)
        sent = effects[-1]
        assert isinstance(sent, SendOnLink)
        header, _ = read_request_header(memoryview(sent.buffers[0])[4:])
        return memoryview(encode_response(header, ListOffsetsResponse(throttle_time_ms=deadline_ms)))[4:]

    late = send(deadline_ms=100)
    client.tick(100)
    client.process_pending()
    assert effects[-1] == CloseLink(LINK)
    current = send(deadline_ms=200)

    for frame in (late, current, current):
        client.link_frame(LINK, frame)
    assert results == [None, ListOffsetsResponse(throttle_time_ms=200)]


@covers(ApiKey.SASL_HANDSHAKE, ApiKey.SASL_AUTHENTICATE)
def test_late_exchange_affects_only_its_own_connection() -> None:
    node = secured_node()
    failing, succeeding, current, silent = (node.connect("CLOSED") for _ in range(4))
    authenticate(node, current, RIGHT)

    assert authenticate(node, failing, WRONG).error_code == ErrorCode.SASL_AUTHENTICATION_FAILED
    assert authenticate(node, succeeding, RIGHT).error_code == ErrorCode.NONE
    assert node.request(MetadataRequest(), MetadataResponse, version=12, connection=current).brokers is not None
    with pytest.raises(PeerError, match="before authenticating"):
        node.request(MetadataRequest(), MetadataResponse, version=12, connection=silent)
