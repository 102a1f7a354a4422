"""Fuzzes every version of every supported API. No request may crash the node or cause an unexpected error."""

from __future__ import annotations

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from raftkafka.base.errors import ErrorCode
from raftkafka.base.failures import UNEXPECTED_FAILURE
from raftkafka.broker.handlers import CUSTOM_APIS, SUPPORTED_APIS
from raftkafka.protocol.framing import encode_request
from raftkafka.protocol.messages.describe_groups import DescribeGroupsRequest, DescribeGroupsResponse
from raftkafka.protocol.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from raftkafka.protocol.messages.join_group import JoinGroupRequest, JoinGroupRequestProtocol, JoinGroupResponse
from raftkafka.protocol.messages.metadata import MetadataRequest, MetadataResponse
from raftkafka.protocol.primitives import MAX_STRING_BYTES
from raftkafka.protocol.registry import APIS
from tests.broker.one_node import OneNode
from tests.broker.records import produce_values
from tests.broker.request_strategies import requests


def busy_node() -> tuple[OneNode, bytes]:
    """Returns a node that has records and a group, and the id of its topic, which is the same on every call."""
    # Kafka's defaults, because these tests run for a long virtual time
    node = OneNode(broker_session_timeout_ms="9000", broker_heartbeat_interval_ms="2000")
    topic_id = node.create_topic("t", partitions=2)
    produce_values(node, "t", b"a", b"b")
    node.request(FindCoordinatorRequest(key="g"), FindCoordinatorResponse, version=3)
    protocols = [JoinGroupRequestProtocol(name="range", metadata=b"")]
    request = JoinGroupRequest(
        group_id="g", session_timeout_ms=10_000, rebalance_timeout_ms=9, protocol_type="consumer", protocols=protocols
    )
    assert node.request(request, JoinGroupResponse, version=3).error_code == 0
    return node, topic_id


TOPIC_ID = busy_node()[1]


@pytest.mark.parametrize("api_key", [*SUPPORTED_APIS, *CUSTOM_APIS], ids=lambda key: APIS[key].name)
@given(data=st.data())
@settings(max_examples=max(1, settings.default.max_examples * 6 // 100))
@pytest.mark.long
def test_unusual_requests_cause_no_unexpected_error(api_key: int, data: st.DataObject) -> None:
    api = APIS[api_key]
    versions = st.integers(api.min_version, api.max_version)
    requested = data.draw(
        st.lists(
            versions.flatmap(lambda version: st.tuples(st.just(version), requests(api.request, version, topic_id=TOPIC_ID))),
            min_size=1,
            max_size=12,
        )
    )
    node, _ = busy_node()
    for version, request in requested:
        node.send(node.connect(), encode_request(api_key, version, 1, "odd", request)[4:])
        node.run(30)
    node.run(40_000)
    assert [failure.fields["traceback"] for failure in node.observed if failure.kind == UNEXPECTED_FAILURE] == []
    assert node.request(MetadataRequest(), MetadataResponse, version=9).cluster_id


LONGEST_NAME = "한" * (MAX_STRING_BYTES // 3)


def test_error_message_with_the_longest_name_is_truncated_to_fit() -> None:
    node, _ = busy_node()
    (group,) = node.request(DescribeGroupsRequest(groups=[LONGEST_NAME]), DescribeGroupsResponse, version=6).groups
    assert (group.error_code, group.group_id) == (ErrorCode.GROUP_ID_NOT_FOUND, LONGEST_NAME)
    assert group.error_message.endswith("한")


def test_member_id_for_the_longest_instance_id_can_be_encoded() -> None:
    node, _ = busy_node()
    protocols = [JoinGroupRequestProtocol(name="range", metadata=b"")]
    request = JoinGroupRequest(
        group_id="h", group_instance_id=LONGEST_NAME, session_timeout_ms=10_000, protocol_type="consumer", protocols=protocols
    )
    joined = node.request(request, JoinGroupResponse, version=5)
    assert (joined.error_code, joined.leader) == (ErrorCode.NONE, joined.member_id)
