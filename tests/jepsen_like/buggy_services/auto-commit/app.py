"""Stores orders in a database. The poll loop hands them to a worker thread, which inserts them in bulk.

The bug: librdkafka commits the offset of each record that `poll` has returned, so a crash loses the orders in the worker's queue.
"""

import json
import os
import queue
import signal
import sqlite3
import threading
import time

from confluent_kafka import Consumer, KafkaError

FIXED = os.environ.get("FIXED") == "1"
stopping = threading.Event()
signal.signal(signal.SIGTERM, lambda *_: stopping.set())

database = sqlite3.connect(f"{os.environ['RAFTKAFKA_SCRATCH']}/shop.db", timeout=120, check_same_thread=False)
database.executescript("PRAGMA synchronous = OFF; CREATE TABLE IF NOT EXISTS orders (id, customer)")
waiting = queue.Queue()
inserted = queue.Queue()
consumer = Consumer(
    {
        "bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"],
        "group.id": "order-store",
        "auto.offset.reset": "earliest",
        "auto.commit.interval.ms": 1000,
        "enable.auto.offset.store": not FIXED,
        "session.timeout.ms": 6000,
        "heartbeat.interval.ms": 1000,
        "reconnect.backoff.max.ms": 1000,
    }
)


def insert_orders():
    while True:
        messages = [waiting.get()]
        time.sleep(0.5)  # Let more orders arrive, so that they share one database transaction.
        while not waiting.empty():
            messages.append(waiting.get())
        with database:
            database.executemany("INSERT INTO orders VALUES (:id, :customer)", [json.loads(each.value()) for each in messages])
        for message in messages:
            if FIXED:
                inserted.put(message)
            waiting.task_done()


def store_offsets():
    # The worker cannot do this itself: a call from another thread blocks for as long as this thread keeps polling.
    while not inserted.empty():
        consumer.store_offsets(inserted.get())


def finish_orders(*_):
    waiting.join()
    store_offsets()


threading.Thread(target=insert_orders, daemon=True).start()
consumer.subscribe(["orders"], on_revoke=finish_orders)
while not stopping.is_set():
    store_offsets()
    message = consumer.poll(0.2)
    if message is None:
        continue
    if message.error() is None:
        waiting.put(message)
    elif message.error().code() in (KafkaError.NOT_COORDINATOR, KafkaError.COORDINATOR_NOT_AVAILABLE):
        # librdkafka does not request the committed offsets again by itself; see docs/reference/librdkafka.md.
        finish_orders()
        consumer.assign(consumer.position(consumer.assignment()))
finish_orders()
consumer.close()
