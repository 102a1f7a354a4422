"""The limits on the number and the rate of connections, which apply as soon as they are changed (KIP-402, KIP-612)."""

from __future__ import annotations

from typing import Any

from raftkafka.broker.config.loader import config_from_properties
from raftkafka.broker.quota.connection_limits import Admission, ConnectionLimits
from raftkafka.metadata.client_quotas import ClientQuotasImage
from raftkafka.metadata.records import QuotaEntity
from raftkafka.protocol.messages.incremental_alter_configs import (
    AlterableConfig,
    AlterConfigsResource,
    IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
)
from tests.broker.one_node import PROPERTIES, OneNode

NO_QUOTAS = ClientQuotasImage()


def limits(quotas: ClientQuotasImage = NO_QUOTAS, **properties: str) -> ConnectionLimits:
    config = config_from_properties({**PROPERTIES, **{key.replace("_", "."): value for key, value in properties.items()}})
    made = ConnectionLimits(config)
    made.configure(config, quotas)
    return made


def admit(of: ConnectionLimits, address: str = "10.0.0.1", *, listener: str = "PLAINTEXT", now_ms: int = 0, **counts: int) -> Admission:
    given: Any = {"open_count": 0, "open_from_address": 0, **counts}
    return of.admit(address, listener=listener, now_ms=now_ms, **given)


def connection_quota(rate: float, address: str | None = None) -> ClientQuotasImage:
    entity: QuotaEntity = (("ip", address),)
    return ClientQuotasImage(by_entity={entity: {"connection_creation_rate": rate}})


def test_connection_counts_are_limited() -> None:
    assert admit(limits(max_connections="3"), open_count=2).error == ""
    assert admit(limits(max_connections="3"), open_count=3).error == "max.connections (3) reached"
    assert admit(limits(max_connections_per_ip="2"), open_from_address=2).error == "max.connections.per.ip (2) reached"


def test_per_ip_override_replaces_the_default_limit() -> None:
    of = limits(max_connections_per_ip="2", max_connections_per_ip_overrides="10.0.0.9:5,10.0.0.8:0")
    assert admit(of, "10.0.0.9", open_from_address=4).error == ""
    assert admit(of, "10.0.0.8").error == "max.connections.per.ip (0) reached"


def test_controller_listener_is_exempt() -> None:
    of = limits(connection_quota(1), max_connections="0", max_connection_creation_rate="1")
    for _ in range(50):
        assert admit(of, listener="CONTROLLER") == Admission()


def test_address_above_its_creation_rate_is_throttled() -> None:
    of = limits(connection_quota(5))
    assert all(admit(of).error == "" for _ in range(50)), "the burst covers ten seconds of quota"
    rejected = admit(of)
    assert rejected.error and rejected.allows_nodes and 150 <= rejected.close_after_ms <= 250
    assert admit(of, "10.0.0.2").error == ""
    assert admit(of, now_ms=11_000).error == "", "the first connections have left all windows"


def test_rejected_connections_do_not_count_towards_the_rate() -> None:
    of = limits(connection_quota(5))
    for _ in range(50):
        admit(of)
    waits = [admit(of).close_after_ms for _ in range(20)]
    assert max(waits) == min(waits)


def test_ip_quota_does_not_affect_other_addresses() -> None:
    of = limits(connection_quota(1, "10.0.0.1"))
    for _ in range(100):
        assert admit(of, "10.0.0.2").error == ""


def test_broker_wide_creation_rate_pauses_accepting() -> None:
    of = limits(max_connection_creation_rate="10")
    assert all(admit(of).pause_ms == 0 for _ in range(100))
    assert admit(of, "10.0.0.2").pause_ms == 100


def test_changed_limits_apply_at_once() -> None:
    node = OneNode()
    connections = node.node.components.services.connections
    assert admit(connections, open_count=7).error == ""
    change = AlterableConfig(name="max.connections", config_operation=0, value="7")
    resource = AlterConfigsResource(resource_type=4, resource_name="1", configs=[change])
    response = node.request(IncrementalAlterConfigsRequest(resources=[resource]), IncrementalAlterConfigsResponse, version=1)
    assert response.responses[0].error_code == 0
    assert admit(connections, open_count=7).error == "max.connections (7) reached"
    assert node.node.components.services.config.max_connections == 7
