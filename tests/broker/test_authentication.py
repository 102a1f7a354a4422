"""SASL authentication on one node: the requests that are allowed before it, and the responses to invalid credentials."""

from __future__ import annotations

import pytest

from raftkafka.base.errors import ErrorCode, PeerError
from raftkafka.broker.network.connection import Connection
from raftkafka.protocol.framing import encode_request
from raftkafka.protocol.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse
from raftkafka.protocol.messages.metadata import MetadataRequest, MetadataResponse
from raftkafka.protocol.messages.sasl_authenticate import SaslAuthenticateRequest, SaslAuthenticateResponse
from raftkafka.protocol.messages.sasl_handshake import SaslHandshakeRequest, SaslHandshakeResponse
from raftkafka.protocol.registry import APIS
from tests.broker.one_node import OneNode

LOGIN = {17, 18, 36}
USERS = 'org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="secret" user_bob="other";'
RIGHT, WRONG, UNKNOWN_USER = b"\0alice\0secret", b"\0alice\0wrong", b"\0carol\0secret"


def secured_node(*, is_up: bool = True, mechanisms: str = "PLAIN", **more: str) -> OneNode:
    settings = {
        "listeners": "PLAINTEXT://127.0.0.1:9092,CLOSED://127.0.0.1:9094,CONTROLLER://127.0.0.1:9093",
        "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CLOSED:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
        "inter.broker.listener.name": "PLAINTEXT",
        "sasl.enabled.mechanisms": mechanisms,
        "listener.name.closed.plain.sasl.jaas.config": USERS,
    }
    return OneNode(is_up=is_up, **settings, **more)


def authenticate(node: OneNode, connection: Connection, token: bytes, *, mechanism: str = "PLAIN") -> SaslAuthenticateResponse:
    handshake = node.request(SaslHandshakeRequest(mechanism=mechanism), SaslHandshakeResponse, version=1, connection=connection)
    assert handshake.error_code == ErrorCode.NONE
    return node.request(SaslAuthenticateRequest(auth_bytes=token), SaslAuthenticateResponse, version=2, connection=connection)


@pytest.mark.parametrize("is_up", [True, False], ids=["up", "starting"])
def test_other_requests_before_authentication_close_the_connection(is_up: bool) -> None:
    node = secured_node(is_up=is_up)
    for key in APIS.keys() - LOGIN:
        connection = node.connect("CLOSED")
        with pytest.raises(PeerError, match=f"API {key} before authenticating"):
            node.send(connection, encode_request(key, APIS[key].max_version, 1, "nobody", APIS[key].request())[4:])
        assert node.frames(connection) == []


def test_api_versions_needs_no_authentication() -> None:
    node = secured_node()
    request = ApiVersionsRequest(client_software_name="a", client_software_version="1")
    assert node.request(request, ApiVersionsResponse, version=3, connection=node.connect("CLOSED")).api_keys


def test_large_frame_is_rejected_before_authentication() -> None:
    node = secured_node()
    connection = node.connect("CLOSED")
    with pytest.raises(PeerError, match="bytes before authentication"):
        node.send(connection, encode_request(36, 2, 1, "nobody", SaslAuthenticateRequest(auth_bytes=bytes(600_000)))[4:])


def test_wrong_password_and_unknown_user_get_the_same_error_and_delay() -> None:
    outcomes = []
    for token in (WRONG, UNKNOWN_USER):
        node = secured_node()
        connection, begun_ms = node.connect("CLOSED"), node.now_ms
        response = authenticate(node, connection, token)
        outcomes.append((response.error_code, response.error_message, node.now_ms - begun_ms))
        node.run(10)
        assert [each for each, _ in node.closed] == [connection]
    assert outcomes[0] == outcomes[1]
    assert outcomes[0][0] == ErrorCode.SASL_AUTHENTICATION_FAILED
    assert outcomes[0][2] >= 100


def test_failed_authentication_does_not_delay_other_clients() -> None:
    node = secured_node()
    guesser = node.connect("CLOSED")
    node.request(SaslHandshakeRequest(mechanism="PLAIN"), SaslHandshakeResponse, version=1, connection=guesser)
    node.send(guesser, encode_request(36, 2, 1, "guesser", SaslAuthenticateRequest(auth_bytes=WRONG))[4:])
    assert authenticate(node, node.connect("CLOSED"), RIGHT).error_code == ErrorCode.NONE
    assert node.frames(guesser) == [], "the failed client got its response before the delay"


def test_disabled_mechanism_is_rejected_with_the_enabled_list() -> None:
    node = secured_node(mechanisms="SCRAM-SHA-512")
    for mechanism in ("PLAIN", "SCRAM-SHA-256"):
        response = node.request(
            SaslHandshakeRequest(mechanism=mechanism), SaslHandshakeResponse, version=1, connection=node.connect("CLOSED")
        )
        assert (response.error_code, response.mechanisms) == (ErrorCode.UNSUPPORTED_SASL_MECHANISM, ["SCRAM-SHA-512"])


def test_tokens_have_no_header_after_handshake_version_0() -> None:
    """sarama sends them this way with `Net.SASL.Version = 0`."""
    node = secured_node()
    for token, is_right in ((RIGHT, True), (WRONG, False)):
        connection = node.connect("CLOSED")
        handshake = node.request(SaslHandshakeRequest(mechanism="PLAIN"), SaslHandshakeResponse, version=0, connection=connection)
        assert handshake.error_code == ErrorCode.NONE
        node.send(connection, token)
        node.run(200)
        assert node.frames(connection) == ([b""] if is_right else [])
        assert (connection in [each for each, _ in node.closed]) is not is_right
        if is_right:
            assert node.request(MetadataRequest(topics=[]), MetadataResponse, version=9, connection=connection).brokers


def test_handshake_is_rejected_on_a_listener_without_sasl() -> None:
    response = secured_node().request(SaslHandshakeRequest(mechanism="PLAIN"), SaslHandshakeResponse, version=1)
    assert response.error_code == ErrorCode.ILLEGAL_SASL_STATE


def test_expired_session_closes_the_connection_at_the_next_request() -> None:
    node = secured_node(connections_max_reauth_ms="5000")
    connection = node.connect("CLOSED")
    assert authenticate(node, connection, RIGHT).session_lifetime_ms == 5_000
    node.request(MetadataRequest(topics=[]), MetadataResponse, version=9, connection=connection)
    node.run(2_000)
    assert authenticate(node, connection, RIGHT).error_code == ErrorCode.NONE, "the client may re-authenticate"
    node.run(4_000)
    node.request(MetadataRequest(topics=[]), MetadataResponse, version=9, connection=connection)
    node.run(1_500)
    with pytest.raises(PeerError, match="has expired"):
        node.request(MetadataRequest(topics=[]), MetadataResponse, version=9, connection=connection)


def test_reauthentication_cannot_change_the_principal() -> None:
    node = secured_node()
    connection = node.connect("CLOSED")
    assert authenticate(node, connection, RIGHT).error_code == ErrorCode.NONE
    node.run(2_000)
    with pytest.raises(PeerError, match="User:bob"):
        authenticate(node, connection, b"\0bob\0other")


def test_authentication_during_startup_completes_when_the_node_is_up() -> None:
    node = secured_node(is_up=False)
    assert authenticate(node, node.connect("CLOSED"), RIGHT).error_code == ErrorCode.NONE


def test_exception_during_authentication_closes_only_its_connection(monkeypatch: pytest.MonkeyPatch) -> None:
    node = secured_node()
    monkeypatch.setattr("raftkafka.security.plain.PlainServer.step", lambda *_: 1 / 0)
    with pytest.raises(PeerError, match="authentication failed because of an internal error"):
        authenticate(node, node.connect("CLOSED"), RIGHT)
    monkeypatch.undo()
    assert node.node.components.services.failures.count == 1
    assert authenticate(node, node.connect("CLOSED"), RIGHT).error_code == ErrorCode.NONE
