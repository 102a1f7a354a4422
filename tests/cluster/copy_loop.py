"""Copies one topic to another exactly once, until it is killed: `python -m tests.cluster.copy_loop BOOTSTRAP FROM TO`."""

from __future__ import annotations

import sys

from confluent_kafka import Consumer, Producer, TopicPartition

from raftkafka.cluster.waiting import TIMEOUT_S


def copy(bootstrap: str, source: str, target: str) -> None:
    """Runs a consume-transform-produce loop that commits the consumed offsets in the same transaction as the produced records.

    It prints a line before each commit.
    """
    idle = {"connections.max.idle.ms": 2_000}  # see docs/reference/librdkafka.md
    producer = Producer({"bootstrap.servers": bootstrap, "transactional.id": f"copy-{source}", **idle})
    consumer = Consumer(
        {"bootstrap.servers": bootstrap, "group.id": f"copy-{source}", "auto.offset.reset": "earliest", "enable.auto.commit": False}
    )
    producer.init_transactions(TIMEOUT_S)
    partitions = consumer.list_topics(source, TIMEOUT_S).topics[source].partitions
    consumer.assign(consumer.committed([TopicPartition(source, partition) for partition in partitions], TIMEOUT_S))
    while True:
        messages = [message for message in consumer.consume(20, 0.1) if message.error() is None]
        if messages:
            producer.begin_transaction()
            for message in messages:
                producer.produce(target, message.value(), partition=message.partition())
            offsets = {message.partition(): (message.offset() or 0) + 1 for message in messages}
            positions = [TopicPartition(source, partition, offset) for partition, offset in offsets.items()]
            producer.send_offsets_to_transaction(positions, consumer.consumer_group_metadata(), TIMEOUT_S)
            print(len(messages), flush=True)
            producer.commit_transaction(TIMEOUT_S)


if __name__ == "__main__":
    copy(*sys.argv[1:])
