"""Tests the console's access control: Host and Origin checks, the CSRF token, and read-only mode."""

from __future__ import annotations

import attrs
import pytest

from raftkafka.console.guard import LOOPBACK_NAMES, AccessPolicy, check_request, check_websocket

POLICY = AccessPolicy(token="secret")
OWN = {"host": "127.0.0.1:9080", "origin": "http://127.0.0.1:9080"}


def status(method: str, headers: dict[str, str], policy: AccessPolicy = POLICY) -> int:
    rejection = check_request(method, [(name.encode(), value.encode()) for name, value in headers.items()], policy)
    return 200 if rejection is None else rejection[0]


@pytest.mark.parametrize("host", ["127.0.0.1:9080", "localhost:9080", "LOCALHOST", "[::1]:9080", "[::1]"])
def test_loopback_hosts_are_allowed(host: str) -> None:
    assert status("GET", {"host": host}) == 200


@pytest.mark.parametrize(
    "host", ["evil.example", "evil.example:9080", "127.0.0.1.evil.example", "127.0.0.1:9080.evil.example", "", "127.0.0.2"]
)
def test_other_hosts_are_rejected(host: str) -> None:
    assert status("GET", {"host": host}) == 421
    assert status("GET", {}) == 421


def test_configured_host_is_allowed() -> None:
    assert status("GET", {"host": "kafka.lan:9080"}, AccessPolicy(token="", hosts=LOOPBACK_NAMES | {"kafka.lan"})) == 200


@pytest.mark.parametrize(
    "origin",
    ["http://evil.example", "null", "https://127.0.0.1:9443", "https://127.0.0.1", "ftp://127.0.0.1:9080", "http://127.0.0.1:8000"],
)
def test_cross_origin_requests_are_rejected(origin: str) -> None:
    assert status("GET", {**OWN, "origin": origin}) == 403
    assert status("POST", {**OWN, "origin": origin, "x-console-token": "secret"}) == 403


@pytest.mark.parametrize(
    ("host", "origin"),
    [("127.0.0.1:9443", "https://127.0.0.1:9443"), ("localhost", "https://localhost"), ("localhost:443", "https://localhost")],
)
def test_page_behind_a_tls_tunnel_is_its_own_origin(host: str, origin: str) -> None:
    assert status("POST", {"host": host, "origin": origin, "x-console-token": "secret"}) == 200
    assert status("POST", {"host": host, "origin": origin}) == 403


def test_tls_does_not_make_another_host_allowed() -> None:
    assert status("GET", {"host": "evil.example", "origin": "https://evil.example"}) == 421


@pytest.mark.parametrize(
    ("changes", "is_allowed"),
    [
        ({}, True),
        ({"origin": "https://127.0.0.1:9080"}, True),
        ({"origin": "http://evil.example"}, False),
        ({"host": "evil.example", "origin": "http://evil.example"}, False),
        ({"sec-websocket-protocol": "guess"}, False),
    ],
)
def test_websocket_needs_the_own_origin_and_the_token(changes: dict[str, str], is_allowed: bool) -> None:
    headers = [(name.encode(), value.encode()) for name, value in {**OWN, "sec-websocket-protocol": "secret", **changes}.items()]
    assert (check_websocket(headers, attrs.evolve(POLICY, read_only=True)) is None) is is_allowed
    assert check_websocket(headers, attrs.evolve(POLICY, password=lambda: "password")) is not None


def test_changes_require_post_with_csrf_token() -> None:
    assert status("POST", {**OWN, "x-console-token": "secret"}) == 200
    assert status("POST", OWN) == 403
    assert status("POST", {**OWN, "x-console-token": "Secret"}) == 403
    assert status("DELETE", {**OWN, "x-console-token": "secret"}) == 405


def test_read_only_mode_rejects_post() -> None:
    policy = AccessPolicy(token="secret", read_only=True)
    assert status("GET", OWN, policy) == 200
    assert status("POST", {**OWN, "x-console-token": "secret"}, policy) == 403
