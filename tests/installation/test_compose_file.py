"""Checks the addresses in compose.yaml without an engine. `tests/containers` runs the file."""

from __future__ import annotations

import pytest
import yaml

from raftkafka.broker.config.loader import load_config
from tests.installation.sources import ROOT

SERVICES = yaml.safe_load((ROOT / "compose.yaml").read_text())["services"]
NODES = ["kafka-1", "kafka-2", "kafka-3"]


@pytest.mark.parametrize("name", NODES)
def test_a_service_advertises_its_published_port_and_keeps_its_data_in_a_volume(name: str) -> None:
    service = SERVICES[name]
    config = load_config(ROOT / "docker" / "cluster-node.properties", environ=service["environment"])
    (published,) = service["ports"]
    address, _, container_port = published.rpartition(":")
    assert address.startswith("127.0.0.1:")
    (listener,) = (each.name for each in config.listeners if each.port == int(container_port))
    assert f"{listener}://{address}" in config.static["advertised.listeners"].split(",")
    assert service["volumes"] == [f"{name}:{directory}" for directory in config.log_dirs]


@pytest.mark.parametrize("name", NODES)
@pytest.mark.parametrize("port", [9092, 19092])
def test_port_for_containers_advertises_an_address_that_works_in_every_container(name: str, port: int) -> None:
    config = load_config(ROOT / "docker" / "cluster-node.properties", environ=SERVICES[name]["environment"])
    (listener,) = (each.name for each in config.listeners if each.port == port)
    assert f"{listener}://{name}:{port}" in config.static["advertised.listeners"].split(",")


def test_override_file_can_advertise_another_address_for_port_9092_without_naming_the_published_listener() -> None:
    override = {"KAFKA_ADVERTISED_LISTENERS": "INTERNAL://kafka-1:19092,HOST://192.0.2.7:9092"}
    config = load_config(ROOT / "docker" / "cluster-node.properties", environ=SERVICES["kafka-1"]["environment"] | override)
    assert [each.name for each in config.listeners if each.port == 9092] == ["HOST"]
    assert [each.host for each in config.advertised_listeners if each.name == "HOST"] == ["192.0.2.7"]
