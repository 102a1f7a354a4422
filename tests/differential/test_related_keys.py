"""A file that sets only one of two related keys works if Apache Kafka accepts it, on a node with any roles."""

from __future__ import annotations

import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from raftkafka.broker.config.broker_config import EFFECTIVE_KEYS
from raftkafka.broker.config.loader import ConfigError, config_from_properties
from raftkafka.cluster.apache_kafka import source_command
from raftkafka.config.definition import BOOLEAN, INT, LONG, SHORT, ConfigDef
from raftkafka.metadata.config_defs import BROKER_DEFS
from tests.java.apache_kafka import kafka_home

QUORUM = {"controller.listener.names": "CONTROLLER", "controller.quorum.voters": "1@127.0.0.1:9093"}
BROKER = QUORUM | {"node.id": "2", "process.roles": "broker", "listeners": "PLAINTEXT://127.0.0.1:9092"}
CONTROLLER = QUORUM | {"node.id": "1", "process.roles": "controller", "listeners": "CONTROLLER://127.0.0.1:9093"}
COMBINED = CONTROLLER | {"process.roles": "broker,controller", "listeners": f"{BROKER['listeners']},{CONTROLLER['listeners']}"}
TWO_LISTENERS = BROKER | {
    "listeners": "OUTSIDE://127.0.0.1:9094,PLAINTEXT://127.0.0.1:9092",
    "listener.security.protocol.map": "OUTSIDE:PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
}
ACCEPTED = [
    COMBINED | {"broker.heartbeat.interval.ms": "2000"},
    BROKER | {"broker.heartbeat.interval.ms": "10000"},
    CONTROLLER | {"broker.heartbeat.interval.ms": "10000"},
    BROKER | {"replica.fetch.wait.max.ms": "30000"},
    BROKER | {"group.max.session.timeout.ms": "6000"},
    BROKER | {"log.retention.hours": "0", "log.retention.ms": "1000"},
    BROKER | {"listener.security.protocol.map": "PLAINTEXT: PLAINTEXT, CONTROLLER: PLAINTEXT"},
    BROKER | {"controller.quorum.bootstrap.servers": ""},
    BROKER | {"controller.quorum.voters": "", "controller.quorum.bootstrap.servers": "CONTROLLER://127.0.0.1:9093"},
    BROKER | {"controller.quorum.voters": "1@CONTROLLER://127.0.0.1:9093"},
    BROKER | {"group.consumer.assignors": "org.apache.kafka.coordinator.group.assignor.RangeAssignor,uniform"},
    TWO_LISTENERS,
    TWO_LISTENERS | {"security.inter.broker.protocol": "PLAINTEXT"},
    TWO_LISTENERS | {"advertised.listeners": "OUTSIDE://localhost:9092,PLAINTEXT://localhost:9092"},
]


def verdict(file: dict[str, str]) -> str:
    """Returns the inter-broker listener as Apache Kafka reports it, or the reason why raftkafka rejects the file."""
    try:
        return config_from_properties(file).inter_broker_listener_name or "PLAINTEXT"
    except ConfigError as error:
        return str(error)


def values_to_try(definition: ConfigDef) -> list[str]:
    """Returns the boundary values and some multiples of the default for a number, and every choice for another key."""
    if definition.type in (SHORT, INT, LONG):
        default = int(definition.kafka_default or definition.default or 60_000)
        return [str(value) for value in sorted({-1, 0, 1, default // 20, default // 2, default, default * 2, default * 4, default * 60})]
    if definition.type == BOOLEAN:
        return ["true", "false"]
    return re.findall(r"[A-Za-z]\w+", definition.allowed) if "[" in definition.allowed else []


def files_with_one_key() -> Iterator[tuple[str, dict[str, str]]]:
    """Yields each key of Apache Kafka that we implement, with files that set only this key beside the required ones."""
    for key, definition in BROKER_DEFS.items():
        if key in EFFECTIVE_KEYS and not definition.own and key not in COMBINED:
            for value in values_to_try(definition):
                yield from ((key, node | {key: value}) for node in (BROKER, CONTROLLER, COMBINED))


def verdicts_of_apache_kafka(files: list[dict[str, str]]) -> list[str]:
    kafka_home()
    text = "\n\n".join("\n".join(f"{key}={value}" for key, value in file.items()) for file in files)
    command = source_command(Path(__file__).with_name("CheckConfigs.java"))
    return subprocess.run(command, input=text, text=True, capture_output=True, check=True).stdout.split()


@pytest.mark.parametrize("file", ACCEPTED)
def test_file_is_accepted(file: dict[str, str]) -> None:
    assert verdict(file) == "PLAINTEXT"


@pytest.mark.java
@pytest.mark.sweep
def test_apache_kafka_accepts_these_files_too() -> None:
    assert verdicts_of_apache_kafka(ACCEPTED) == ["PLAINTEXT"] * len(ACCEPTED)


@pytest.mark.java
@pytest.mark.sweep
def test_systems_differ_only_as_documented() -> None:
    keys, files = zip(*files_with_one_key(), strict=True)
    only_we_accept = set()
    only_we_reject = set()
    for key, file, theirs in zip(keys, files, verdicts_of_apache_kafka(list(files)), strict=True):
        ours = verdict(file)
        if theirs == "rejected":
            if ours == "PLAINTEXT":
                only_we_accept.add(key)
        elif ours != (theirs if "broker" in file["process.roles"] else "PLAINTEXT"):  # A controller has no inter-broker listener.
            only_we_reject.add((key, file[key], file["process.roles"]))
    # Earlier releases accept these values, so their users' files may have them.
    assert only_we_accept == {
        "broker.id",
        "connections.max.idle.ms",
        "group.share.max.share.sessions",
        "max.connections.per.ip",
        "queued.max.request.bytes",
    }
    assert only_we_reject == {
        # Apache Kafka only logs an error for a node whose session times out after every heartbeat.
        ("broker.heartbeat.interval.ms", "120000", "broker,controller"),
        *(("broker.session.timeout.ms", value, "broker,controller") for value in ("-1", "0", "1")),
        # Apache Kafka rejects these values only on a broker.
        *((key, "-1", "controller") for key in ("log.flush.interval.ms", "log.flush.scheduler.interval.ms")),
        # Ignoring this key would weaken security.
        *(("ssl.client.auth", "required", roles) for roles in ("broker", "broker,controller")),
    }


def test_brokers_keep_replicating_over_a_secured_first_listener() -> None:
    secured = {
        "listener.security.protocol.map": "OUTSIDE:SASL_PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
        "sasl.enabled.mechanisms": "PLAIN",
        "sasl.mechanism.inter.broker.protocol": "PLAIN",
        "listener.name.outside.plain.sasl.jaas.config": (
            'org.apache.kafka.common.security.plain.PlainLoginModule required username="node" password="secret" user_node="secret";'
        ),
    }
    assert verdict(TWO_LISTENERS | secured) == "OUTSIDE"
