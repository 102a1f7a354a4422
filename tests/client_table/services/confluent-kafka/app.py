"""Copies the topic "in" to the topic "out", at least once.

MODE=transactional copies each batch in a transaction, exactly once. MODE=rack fetches from a replica in the service's rack.
"""

from __future__ import annotations

import logging
import os
import signal
import threading
import time
from collections.abc import Callable

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition

BATCH_INTERVAL_S = 0.2
MAX_BATCH_RECORDS = 500


def fill_batch(consumer: Consumer, batch: list[Message]) -> None:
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


def retried(step: Callable[[], None]) -> None:
    """Repeats a step of a transaction for as long as the library calls its error retriable."""
    while True:
        try:
            return step()
        except KafkaException as error:
            if not error.args[0].retriable():
                raise


def copy_in_transaction(consumer: Consumer, producer: Producer, batch: list[Message]) -> None:
    """Commits the output together with the offsets. After an abort, the consumer returns to the start of the batch."""
    first_offsets = {message.partition(): message.offset() for message in reversed(batch)}
    last_offsets = {message.partition(): message.offset() for message in batch}
    next_offsets = [TopicPartition("in", partition, offset + 1) for partition, offset in last_offsets.items()]
    group = consumer.consumer_group_metadata()
    producer.begin_transaction()
    try:
        for message in batch:
            producer.produce("out", key=message.key(), value=message.value())
        retried(lambda: producer.send_offsets_to_transaction(next_offsets, group))
        retried(producer.commit_transaction)
    except KafkaException as error:
        if error.args[0].fatal():
            raise
        logging.warning("The transaction is aborted: %s", error)
        retried(producer.abort_transaction)
        for partition, offset in first_offsets.items():
            consumer.seek(TopicPartition("in", partition, offset))


def main() -> None:
    batch: list[Message] = []
    stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    common = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"], "client.id": "copy"}
    group = {"group.id": "copy", "session.timeout.ms": 10_000, "auto.offset.reset": "earliest"}
    is_transactional = os.environ.get("MODE") == "transactional"
    commits = {"enable.auto.offset.store": False, "auto.commit.interval.ms": 1000}
    rack = {"client.rack": os.environ["RAFTKAFKA_RACK"]} if os.environ.get("MODE") == "rack" else {}
    producer = Producer(common | ({"transactional.id": "copy"} if is_transactional else {"enable.idempotence": True}))
    if is_transactional:
        retried(producer.init_transactions)
    consumer = Consumer(common | group | commits | rack)
    # A rebalance returns to the committed offsets, so the batch so far would be copied twice.
    consumer.subscribe(["in"], on_revoke=lambda *_: batch.clear())
    try:
        while not stopping.is_set():
            batch.clear()
            fill_batch(consumer, batch)
            if not is_transactional:
                send(producer, batch)
                store_offsets(consumer, batch)
            elif batch:
                copy_in_transaction(consumer, producer, batch)
    finally:
        consumer.close()


if __name__ == "__main__":
    main()
