"""Shows that librdkafka takes an unstable offset for a missing one with both brokers, as docs/reference/librdkafka.md says."""

from __future__ import annotations

from contextlib import closing

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition

from raftkafka.cluster.layout import HOST
from tests.cluster.unstable_offsets import open_offset_transaction
from tests.differential.pair import sequence

pytestmark = [pytest.mark.java, pytest.mark.long, pytest.mark.cluster]


def test_librdkafka_resets_an_unstable_offset_when_its_assignment_grows(ports: tuple[int, int]) -> None:
    with sequence(ports, seed=0) as pair:
        topic, group = pair.name("unstable"), pair.name("unstable-group")
        pair.create_topic(topic, 2)
    for port in ports:
        client = {"bootstrap.servers": f"{HOST}:{port}"}
        producer = Producer(client)
        for value in ("processed", "new"):
            producer.produce(topic, value, partition=0)
        assert not producer.flush(60)
        with closing(Consumer({**client, "group.id": group, "auto.offset.reset": "earliest", "enable.auto.commit": False})) as consumer:
            consumer.committed([TopicPartition(topic, 0)], timeout=60)  # waits for the coordinator
            consumer.commit(offsets=[TopicPartition(topic, 0, 1)], asynchronous=False)
            with open_offset_transaction(client, group, TopicPartition(topic, 0, 2)):
                consumer.incremental_assign([TopicPartition(topic, 0)])
                assert consumer.poll(1) is None
                consumer.incremental_assign([TopicPartition(topic, 1)])
                assert consumer.poll(60).value() == b"processed"
