"""Reads orders from Kafka, and stores one charge for each in an SQLite database."""

import json
import math
import os
import signal
import sqlite3
import threading
import time

from confluent_kafka import Consumer, KafkaError

MISTAKE = os.environ.get("MISTAKE") == "1"
JOIN_TIMEOUT_S = 60


class JoinTimer:
    """Notices a consumer that cannot join its group, so that the service replaces it.

    librdkafka can keep the old address of a coordinator that has returned at a new one.
    """

    def __init__(self) -> None:
        self.start()

    def start(self, *_: object) -> None:
        self._deadline = time.monotonic() + JOIN_TIMEOUT_S

    def stop(self, *_: object) -> None:
        self._deadline = math.inf

    def has_expired(self) -> bool:
        return time.monotonic() > self._deadline


def open_database() -> sqlite3.Connection:
    database = sqlite3.connect(os.environ["DATABASE"], timeout=60)
    database.execute(
        "CREATE TABLE IF NOT EXISTS charges (order_id INTEGER, customer TEXT)"
    )
    if not MISTAKE:
        # An order arrives again after a crash. The index makes the second insert do
        # nothing.
        database.execute(
            "CREATE UNIQUE INDEX IF NOT EXISTS one_charge_per_order "
            "ON charges (order_id)"
        )
    return database


def read_orders(consumer: Consumer) -> list:
    messages = []
    for message in consumer.consume(100, timeout=0.1):
        if message.error() is None:
            messages.append(message)
        elif message.error().code() in (
            KafkaError.NOT_COORDINATOR,
            KafkaError.COORDINATOR_NOT_AVAILABLE,
        ):
            # After these errors, librdkafka does not request the committed offsets
            # again by itself.
            consumer.assign(consumer.position(consumer.assignment()))
    return messages


def charge_orders(stopping: threading.Event) -> None:
    """Charges orders until the service stops, or the consumer cannot join."""
    database = open_database()
    consumer = Consumer(
        {
            "bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"],
            "client.id": "charges",
            "group.id": "charges",
            "auto.offset.reset": "earliest",
            # A consumer whose first Metadata requests fail waits for this refresh.
            "topic.metadata.refresh.interval.ms": 10000,
            "auto.commit.interval.ms": 1000,
            "enable.auto.offset.store": False,
            "reconnect.backoff.max.ms": 1000,
        }
    )
    timer = JoinTimer()
    consumer.subscribe(["orders"], on_assign=timer.stop, on_revoke=timer.start)
    while not stopping.is_set() and not timer.has_expired():
        messages = read_orders(consumer)
        orders = [json.loads(message.value()) for message in messages]
        with database:
            database.executemany(
                "INSERT INTO charges VALUES (:order, :customer) ON CONFLICT DO NOTHING",
                orders,
            )
        # The consumer commits only stored offsets, so it never commits an order before
        # its charge is in the database.
        for message in messages:
            consumer.store_offsets(message)
    consumer.close()
    database.close()


def main() -> None:
    stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    while not stopping.is_set():
        charge_orders(stopping)


if __name__ == "__main__":
    main()
