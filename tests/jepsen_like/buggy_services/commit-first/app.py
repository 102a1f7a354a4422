"""Books a shipment for each order, and stores it in a database.

The bug: the service commits each batch before it processes it, so a crash loses the rest of the batch.
"""

import json
import os
import signal
import sqlite3
import sys
import threading
import time

from kafka import KafkaConsumer
from kafka.errors import KafkaError

FIXED = os.environ.get("FIXED") == "1"
stopping = threading.Event()
signal.signal(signal.SIGTERM, lambda *_: stopping.set())

database = sqlite3.connect(f"{os.environ['RAFTKAFKA_SCRATCH']}/shop.db", timeout=120, isolation_level=None)
database.executescript("PRAGMA synchronous = OFF; CREATE TABLE IF NOT EXISTS shipments (order_id, customer)")
consumer = KafkaConsumer(
    "orders",
    bootstrap_servers=os.environ["KAFKA_BOOTSTRAP_SERVERS"].split(","),
    group_id="shipping",
    auto_offset_reset="earliest",
    enable_auto_commit=False,
    max_poll_records=50,
    session_timeout_ms=6000,
    heartbeat_interval_ms=1000,
    request_timeout_ms=10000,
    reconnect_backoff_max_ms=1000,
)


def commit():
    """Commits the consumer's positions, and returns whether that has succeeded."""
    try:
        consumer.commit(timeout_ms=3000)
    except KafkaError as error:
        print("The commit failed:", repr(error), file=sys.stderr)
        return False
    return True


def ship(records):
    for record in records:
        time.sleep(0.01)  # The call to the carrier.
        database.execute("INSERT INTO shipments VALUES (:id, :customer)", json.loads(record.value))


committed = True
while not stopping.is_set():
    try:
        # If a poll times out during a rejoin that new metadata has caused, kafka-python 3.0.13 never completes the rejoin.
        records = [record for batch in consumer.poll(timeout_ms=3000).values() for record in batch]
    except KafkaError as error:
        print("The poll failed:", repr(error), file=sys.stderr)
        stopping.wait(0.2)
        continue
    if not records and committed:
        continue
    if FIXED:
        ship(records)
        committed = commit()
    else:
        committed = commit()
        ship(records)
consumer.close(timeout_ms=3000)
