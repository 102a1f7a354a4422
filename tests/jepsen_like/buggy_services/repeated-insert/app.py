"""Charges each order to its customer in a database.

The bug: the insert is not idempotent, so an order that is sent twice, or fetched again after a crash, is charged twice.
"""

import json
import os
import signal
import sqlite3
import threading

from confluent_kafka import Consumer, KafkaError

FIXED = os.environ.get("FIXED") == "1"
stopping = threading.Event()
signal.signal(signal.SIGTERM, lambda *_: stopping.set())

database = sqlite3.connect(f"{os.environ['RAFTKAFKA_SCRATCH']}/shop.db", timeout=120, isolation_level=None)
database.executescript("PRAGMA synchronous = OFF; CREATE TABLE IF NOT EXISTS charges (order_id, customer)")
if FIXED:
    database.execute("CREATE UNIQUE INDEX IF NOT EXISTS one_charge_per_order ON charges (order_id)")

consumer = Consumer(
    {
        "bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"],
        "group.id": "charging",
        "auto.offset.reset": "earliest",
        "auto.commit.interval.ms": 1000,
        "enable.auto.offset.store": False,
        "session.timeout.ms": 6000,
        "heartbeat.interval.ms": 1000,
        "reconnect.backoff.max.ms": 1000,
    }
)
consumer.subscribe(["orders"])
while not stopping.is_set():
    message = consumer.poll(0.2)
    if message is None:
        continue
    if message.error() is None:
        database.execute("INSERT INTO charges VALUES (:id, :customer) ON CONFLICT DO NOTHING", json.loads(message.value()))
        consumer.store_offsets(message)
    elif message.error().code() in (KafkaError.NOT_COORDINATOR, KafkaError.COORDINATOR_NOT_AVAILABLE):
        # librdkafka does not request the committed offsets again by itself; see docs/reference/librdkafka.md.
        consumer.assign(consumer.position(consumer.assignment()))
consumer.close()
