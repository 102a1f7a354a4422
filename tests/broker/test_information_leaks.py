"""No response of any API version contains a record or a name that the principal is not authorized to see."""

from __future__ import annotations

import random

import pytest

from raftkafka.broker.handlers import CUSTOM_APIS, SUPPORTED_APIS
from raftkafka.metadata.acls import AclResource, Operation
from raftkafka.protocol.framing import encode_request
from raftkafka.protocol.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse
from raftkafka.protocol.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from raftkafka.protocol.registry import APIS
from raftkafka.security.authorizer import STANDARD_AUTHORIZER
from tests.broker.fuzzing_client import FuzzingClient
from tests.broker.one_node import OneNode
from tests.broker.records import produce_values
from tests.broker.test_authorization import allow, connect
from tests.broker.test_stateful_fuzzing import SMALL, await_response, failures
from tests.share.test_one_node import Member, configure

SECRET = "secret"
HIDDEN_TOPIC = f"top-{SECRET}"
GROUPS = ("queue", "readers")
REQUESTS_PER_VERSION = 12


def node_with_secrets() -> tuple[OneNode, list[bytes]]:
    """Returns a node on which bob has ALL on `t` and WRITE on `u`. He knows only the id of a third topic, which his groups read."""
    node = OneNode(authorizer_class_name=STANDARD_AUTHORIZER, super_users="User:ANONYMOUS", **SMALL)
    topic_ids = [node.create_topic(name) for name in ("t", "u", HIDDEN_TOPIC)]
    for topic in ("u", HIDDEN_TOPIC):
        produce_values(node, topic, SECRET.encode())
    node.request(FindCoordinatorRequest(coordinator_keys=["queue"]), FindCoordinatorResponse, version=4)
    configure(node, "queue", share_auto_offset_reset="earliest")
    Member(node, topic_ids[2], "other", group="queue").join(HIDDEN_TOPIC)
    for group in ("readers", f"{SECRET}-group"):
        joining = ConsumerGroupHeartbeatRequest(
            group_id=group, member_id="other", rebalance_timeout_ms=9_000, subscribed_topic_names=[HIDDEN_TOPIC], topic_partitions=[]
        )
        assert node.request(joining, ConsumerGroupHeartbeatResponse, version=1).error_code == 0
    allow(node, f"{SECRET}-user", Operation.READ, "t")
    allow(node, "bob", Operation.ALL, "t")
    allow(node, "bob", Operation.WRITE, "u")
    for group in GROUPS:
        allow(node, "bob", Operation.ALL, group, AclResource.GROUP)
        allow(node, "bob", Operation.ALL, group, AclResource.TRANSACTIONAL_ID)
    return node, topic_ids


@pytest.mark.slow
@pytest.mark.parametrize("api_key", [*SUPPORTED_APIS, *CUSTOM_APIS], ids=lambda key: APIS[key].name)
def test_no_response_leaks_a_secret(api_key: int) -> None:
    api, rng = APIS[api_key], random.Random(api_key)
    node, topic_ids = node_with_secrets()
    connection = connect(node, "bob")
    for version in range(api.min_version, api.max_version + 1):
        for group in GROUPS * REQUESTS_PER_VERSION:
            request = FuzzingClient(rng, name=group, topic_ids=topic_ids).request(api.request, version)
            node.send(connection, encode_request(api_key, version, 1, "bob", request)[4:])
            assert SECRET.encode() not in await_response(node, connection, request), f"version {version} of {request}"
    assert failures(node) == []
