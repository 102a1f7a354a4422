"""Copies the topic "in" to the topic "out", at least once. MODE=rack fetches from a replica in the service's rack."""

from __future__ import annotations

import logging
import os
import signal
import threading
import time

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer

BATCH_INTERVAL_S = 0.2
MAX_BATCH_RECORDS = 500


def poll_batch(consumer: Consumer) -> list[Message]:
    batch = []
    deadline_s = time.monotonic() + BATCH_INTERVAL_S
    while len(batch) < MAX_BATCH_RECORDS and (left_s := deadline_s - time.monotonic()) > 0:
        message = consumer.poll(left_s)
        if message is None:
            break
        if message.error() is None:
            batch.append(message)
        elif message.error().fatal():
            raise KafkaException(message.error())
        else:
            logging.warning("The consumer reported an error: %s", message.error())
    return batch


def send(producer: Producer, batch: list[Message]) -> None:
    """Returns when the brokers have acknowledged every record. The producer retries, so a failure ends the service."""
    results: list[KafkaError | None] = []
    for message in batch:
        producer.produce("out", key=message.key(), value=message.value(), on_delivery=lambda error, _: results.append(error))
    producer.flush()
    for error in results:
        if error is not None:
            raise KafkaException(error)


def store_offsets(consumer: Consumer, batch: list[Message]) -> None:
    """Marks the records as processed. The consumer commits the stored offsets in the background."""
    for message in {message.partition(): message for message in batch}.values():
        try:
            consumer.store_offsets(message)
        except KafkaException as error:
            logging.warning("The offset was not stored: %s", error)  # The partition was revoked.


def main() -> None:
    stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    common = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"], "client.id": "copy"}
    group = {"group.id": "copy", "session.timeout.ms": 10_000, "auto.offset.reset": "earliest"}
    commits = {"enable.auto.offset.store": False, "auto.commit.interval.ms": 1000}
    rack = {"client.rack": os.environ["RAFTKAFKA_RACK"]} if os.environ.get("MODE") == "rack" else {}
    producer = Producer(common | {"enable.idempotence": True})
    consumer = Consumer(common | group | commits | rack)
    consumer.subscribe(["in"])
    try:
        while not stopping.is_set():
            batch = poll_batch(consumer)
            send(producer, batch)
            store_offsets(consumer, batch)
    finally:
        consumer.close()


if __name__ == "__main__":
    main()
