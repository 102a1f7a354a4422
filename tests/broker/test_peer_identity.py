"""A request identifies another node only if its connection is authenticated and authorized."""

from __future__ import annotations

from typing import Any, cast

import pytest

from raftkafka.base.ids import NodeId
from raftkafka.broker.network.authentication_state import SaslState
from raftkafka.broker.network.connection import Connection
from raftkafka.broker.network.inter_broker_client import CLIENT_PREFIX
from raftkafka.broker.network.peer_identity import NODE_CLIENT_ID, NotAPeer, identify_peer
from raftkafka.broker.quorum.control_frames import Hello, encode_control
from raftkafka.metadata.acls import AclsImage
from raftkafka.protocol.fetch_codec import FetchRequestData, encode_fetch_request
from raftkafka.protocol.framing import start_request
from raftkafka.security.authorizer import Authorizer

AUTHORIZER = Authorizer(acls=AclsImage, super_users=["User:node"], allow_if_no_acl=False)


def fetch(replica_id: int, version: int = 18) -> bytes:
    request = FetchRequestData(partitions=[], max_wait_ms=0, min_bytes=0, replica_id=replica_id, replica_epoch=1)
    return bytes(encode_fetch_request(version, 1, "x", request))


def header(api_key: int, client_id: str) -> bytes:
    return bytes(start_request(api_key, 1, 1, client_id))


CLAIMS = pytest.mark.parametrize(
    ("listener", "frame"),
    [
        ("CONTROLLER", encode_control(Hello(cluster_id="c", node_id=NodeId(2), incarnation_id=b"i"))),
        ("BROKER", fetch(2, version=4)),
        ("BROKER", fetch(2)),
        ("BROKER", header(27, f"{CLIENT_PREFIX}2/a/0")),
    ],
    ids=["hello", "old fetch", "fetch", "coordinator"],
)


def identify(listener: str, frame: bytes, *, sasl_principal: str | None = None, authorizer: Authorizer | None = None) -> NodeId | NotAPeer:
    """`sasl_principal` is None on a listener without SASL, and empty before authentication."""
    connection = Connection(listener=listener, peer="127.0.0.1:5000")
    if sasl_principal is not None:
        connection.sasl = SaslState(
            cast(Any, None), cast(Any, None), is_controller_listener=listener == "CONTROLLER", principal=sasl_principal
        )
        connection.principal = sasl_principal or connection.principal
    return identify_peer(connection, memoryview(frame)[4:], controller_listener="CONTROLLER", authorizer=authorizer)


@CLAIMS
def test_a_node_names_itself_in_its_first_request(listener: str, frame: bytes) -> None:
    assert identify(listener, frame) == 2
    assert identify(listener, frame, sasl_principal="User:node", authorizer=AUTHORIZER) == 2


@CLAIMS
def test_a_claim_before_authentication_is_ignored(listener: str, frame: bytes) -> None:
    assert identify(listener, frame, sasl_principal="") is NotAPeer.CLIENT


@CLAIMS
def test_a_claim_needs_the_cluster_action_permission(listener: str, frame: bytes) -> None:
    assert identify(listener, frame, authorizer=AUTHORIZER) is NotAPeer.UNAUTHORIZED
    assert identify(listener, frame, sasl_principal="User:alice", authorizer=AUTHORIZER) is NotAPeer.UNAUTHORIZED


@pytest.mark.parametrize("listener", ["BROKER", "CONTROLLER"])
@pytest.mark.parametrize("frame", [fetch(-1), fetch(-2), header(3, "x"), header(3, f"{CLIENT_PREFIX}x"), header(1, "x"), bytes(5)])
def test_other_and_malformed_requests_are_from_clients(listener: str, frame: bytes) -> None:
    assert identify(listener, frame) is NotAPeer.CLIENT


@pytest.mark.parametrize("api_key", [17, 36])
def test_the_decision_waits_only_for_the_sasl_requests_of_a_node(api_key: int) -> None:
    assert identify("BROKER", header(api_key, NODE_CLIENT_ID), sasl_principal="") is NotAPeer.AUTHENTICATING
    assert identify("BROKER", header(api_key, "x"), sasl_principal="") is NotAPeer.CLIENT
