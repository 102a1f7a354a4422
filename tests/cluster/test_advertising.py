"""Tests clusters that advertise a host name or an address, with a client that knows only the advertised listener."""

from __future__ import annotations

from pathlib import Path

import pytest
from confluent_kafka import Consumer, Producer
from confluent_kafka.admin import AdminClient

from raftkafka.cluster import commands
from raftkafka.cluster.layout import existing_layout
from raftkafka.cluster.waiting import TIMEOUT_S
from tests.ports import free_first_port

pytestmark = pytest.mark.cluster


@pytest.mark.parametrize("host", ["localhost", pytest.param("127.0.0.2", marks=pytest.mark.linux("macOS has one loopback address"))])
def test_client_needs_only_the_advertised_host(host: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("RAFTKAFKA_HOME", str(tmp_path))
    try:
        commands.up(name="dev", node_count=2, first_port=free_first_port(2), advertised_host=host)
        advertised = [node.advertised for node in existing_layout("dev").nodes]
        assert [each.rpartition(":")[0] for each in advertised] == [host, host]
        bootstrap = {"bootstrap.servers": advertised[0]}
        brokers = AdminClient(bootstrap).list_topics(timeout=TIMEOUT_S).brokers.values()
        assert sorted(f"{each.host}:{each.port}" for each in brokers) == sorted(advertised)
        producer = Producer(bootstrap)
        for partition in range(10):
            producer.produce(f"topic-{partition}", value=str(partition))  # ten topics, so that both brokers lead some
        assert producer.flush(TIMEOUT_S) == 0
        consumer = Consumer({**bootstrap, "group.id": "group", "auto.offset.reset": "earliest"})
        consumer.subscribe(["^topic-"])
        messages = consumer.consume(10, timeout=TIMEOUT_S)
        assert sorted(int(message.value() or b"-1") for message in messages) == list(range(10))
        consumer.close()
    finally:
        commands.clean(name="dev")
