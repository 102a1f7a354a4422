"""A node uses the controller listener before it has its dynamic configs, so they must not change that listener's TLS."""

import pytest

from raftkafka.broker.config.security_checks import NodeSecurity, dynamic_change_error


def error_of(key: str, value: str, *, controller: str = "SSL") -> str:
    node = NodeSecurity(
        protocols={"CLIENT": "SSL", "CONTROLLER": controller},
        keys={"ssl.keystore.location": "/node.p12", "listener.name.controller.ssl.enabled.protocols": "TLSv1.3"},
        controller_listeners=("CONTROLLER",),
        inter_broker_listener="CLIENT",
    )
    return dynamic_change_error(key, value, node) or ""


@pytest.mark.parametrize(
    ("key", "value"),
    [
        ("listener.name.controller.ssl.client.auth", "required"),
        ("listener.name.controller.ssl.keystore.location", "/other.p12"),
        ("ssl.client.auth", "required"),
    ],
)
def test_change_of_the_controller_listener_is_rejected(key: str, value: str) -> None:
    assert "Set the key in server.properties and restart" in error_of(key, value)


def test_change_that_leaves_the_controller_listener_as_it_is_is_accepted() -> None:
    assert not error_of("listener.name.client.ssl.client.auth", "required")
    assert not error_of("listener.name.controller.ssl.keystore.location", "/node.p12"), "this is how Kafka's users reload a store"
    assert not error_of("ssl.enabled.protocols", "TLSv1.2"), "the controller listener has its own value"
    assert not error_of("ssl.client.auth", "required", controller="PLAINTEXT")
