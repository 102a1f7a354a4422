"""An OAUTHBEARER authentication waits while the JWKS is being fetched. The tests stand in for the task that fetches it."""

from __future__ import annotations

import json

import jwt
import pytest
from cryptography.hazmat.primitives.asymmetric import ec

from raftkafka.broker.network.authentication import MAX_DEFERRAL_MS
from raftkafka.broker.network.connection import Connection
from raftkafka.protocol.framing import encode_request, encode_response, read_request_header
from raftkafka.protocol.messages.sasl_authenticate import SaslAuthenticateRequest, SaslAuthenticateResponse
from raftkafka.protocol.messages.sasl_handshake import SaslHandshakeRequest, SaslHandshakeResponse
from raftkafka.security.oauth import TokenKeys, public_keys
from tests.broker.one_node import OneNode

pytestmark = pytest.mark.slow

KEY = ec.generate_private_key(ec.SECP256R1())


def oauth_node() -> tuple[OneNode, TokenKeys]:
    settings = {
        "listeners": "PLAINTEXT://127.0.0.1:9092,SASL_PLAINTEXT://127.0.0.1:9094,CONTROLLER://127.0.0.1:9093",
        "sasl.enabled.mechanisms": "OAUTHBEARER",
        "sasl.oauthbearer.jwks.endpoint.url": "file:never-read",
    }
    node = OneNode(is_up=True, request_timer=None, **settings)
    assert node.node.components.authenticator is not None
    keys = node.node.components.authenticator.token_keys["SASL_PLAINTEXT"]
    keys.can_refresh = True
    return node, keys


def jwks(key_id: str) -> dict[str, object]:
    return {"keys": [{**json.loads(jwt.algorithms.ECAlgorithm.to_jwk(KEY.public_key())), "kid": key_id}]}


def send_token(node: OneNode, key_id: str, *, is_signed: bool = True) -> Connection:
    connection, now_s = node.connect("SASL_PLAINTEXT"), node.now_ms // 1_000
    node.request(SaslHandshakeRequest(mechanism="OAUTHBEARER"), SaslHandshakeResponse, version=1, connection=connection)
    claims = {"sub": "alice", "iat": now_s, "exp": now_s + 600}
    token = jwt.encode(claims, KEY, "ES256", {"kid": key_id}) if is_signed else jwt.encode(claims, "", "none", {"kid": key_id})
    request = SaslAuthenticateRequest(auth_bytes=f"n,,\x01auth=Bearer {token}\x01\x01".encode())
    node.send(connection, encode_request(36, 0, 1, "test", request)[4:])
    return connection


def response(auth_bytes: bytes) -> list[bytes]:
    header, _ = read_request_header(memoryview(encode_request(36, 0, 1, "test", SaslAuthenticateRequest())[4:]))
    return [encode_response(header, SaslAuthenticateResponse(auth_bytes=auth_bytes))[4:]]


def test_a_valid_token_waits_for_the_first_keys() -> None:
    node, keys = oauth_node()
    connection = send_token(node, "one")
    node.run(1_000)
    assert node.frames(connection) == []
    keys.by_id = public_keys(jwks("one"))
    node.run(100)
    assert node.frames(connection) == response(b"")
    assert connection.principal == "User:alice"


def test_without_keys_the_connection_is_closed_without_a_fatal_error() -> None:
    node, _ = oauth_node()
    connection = send_token(node, "one")
    node.run(MAX_DEFERRAL_MS + 100)
    assert node.frames(connection) == []
    assert [(each, "JWKS has not been fetched" in reason) for each, reason in node.closed] == [(connection, True)]


def test_token_with_an_unknown_key_waits_for_the_jwks_refresh() -> None:
    node, keys = oauth_node()
    keys.by_id = public_keys(jwks("old"))
    rotated, unknown = send_token(node, "new"), send_token(node, "never published")
    node.run(1_000)
    assert keys.wanted
    assert node.frames(rotated) == node.frames(unknown) == []
    keys.by_id = public_keys(jwks("new"))
    keys.can_refresh = False
    node.run(100)
    assert node.frames(rotated) == response(b"")
    assert node.frames(unknown) == node.frames(send_token(node, "old")) == response(b'{"status":"invalid_token"}')


def test_unsigned_token_is_not_accepted_during_or_after_an_outage_of_the_issuer() -> None:
    node, keys = oauth_node()
    during = send_token(node, "one", is_signed=False)
    node.run(MAX_DEFERRAL_MS + 100)
    assert node.frames(during) != response(b"") and during.principal != "User:alice"
    keys.by_id = public_keys(jwks("one"))
    assert node.frames(send_token(node, "one", is_signed=False)) == response(b'{"status":"invalid_token"}')
