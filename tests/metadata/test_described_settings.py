"""DescribeConfigs returns the same entries as Apache Kafka 4.3.1 with the same configuration, except where a default differs on purpose."""

from __future__ import annotations

from pathlib import Path

import pytest

from raftkafka.metadata.config_defs import BROKER_DEFS
from raftkafka.metadata.config_layers import (
    BrokerLayers,
    DescribedConfig,
    describe_broker,
    describe_client_metrics,
    describe_group,
    describe_topic,
)

REFERENCE_FILE = Path(__file__).with_name("apache_kafka_settings.tsv")
LAYERS = BrokerLayers(
    static={
        "advertised.listeners": "PLAINTEXT://127.0.0.1:28092",
        "broker.id": "1",
        "controller.listener.names": "CONTROLLER",
        "controller.quorum.voters": "1@127.0.0.1:28192",
        "group.initial.rebalance.delay.ms": "0",
        "listeners": "PLAINTEXT://127.0.0.1:28092,CONTROLLER://127.0.0.1:28192",
        "log.dirs": "/kafka/data",
        "node.id": "1",
        "offsets.topic.replication.factor": "1",
        "process.roles": "broker,controller",
    },
    cluster={"min.insync.replicas": "1"},
)
DESCRIBED = {
    "topic": describe_topic({}, LAYERS),
    "broker": describe_broker(LAYERS),
    "group": describe_group({}, LAYERS),
    "client-metrics": describe_client_metrics({}),
}


def row(config: DescribedConfig) -> list[str]:
    """Formats a config as a row of the reference file."""

    def shown(value: str | None) -> str:
        return "null" if value is None else value

    synonyms = ", ".join(f"{int(each.source)}:{each.name}={shown(each.value)}" for each in config.synonyms)
    return [config.name, shown(config.value), str(config.read_only).lower(), str(int(config.type)), synonyms]


def expected(row: list[str]) -> list[str]:
    """Returns Apache Kafka's row with raftkafka's default substituted."""
    name, value, read_only, type_number, synonyms = row
    definition = BROKER_DEFS.get(name)
    if definition is None or definition.kafka_default is None:
        return row
    assert synonyms.endswith(f"5:{name}={definition.kafka_default}")
    is_default = synonyms == f"5:{name}={value}"
    others = "" if is_default else synonyms.rpartition(", ")[0] + ", "
    return [name, definition.default if is_default else value, read_only, type_number, f"{others}5:{name}={definition.default}"]


@pytest.mark.parametrize("kind", list(DESCRIBED))
def test_described_configs_match_apache_kafka(kind: str) -> None:
    rows = [line.split("\t") for line in REFERENCE_FILE.read_text().splitlines() if not line.startswith("#")]
    reference = {row[1]: expected(row[1:]) for row in rows if row[0] == kind}
    ours = {config.name: row(config) for config in DESCRIBED[kind]}
    assert list(ours) == list(reference)
    assert ours == reference
