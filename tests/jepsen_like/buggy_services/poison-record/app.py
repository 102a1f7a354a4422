"""Stores orders in a database.

The bug: a record that is not JSON crashes the service. Its offset is never committed, so it crashes the service after each restart too.
"""

import asyncio
import json
import os
import signal
import sqlite3
import sys

from aiokafka import AIOKafkaConsumer
from aiokafka.errors import KafkaError

FIXED = os.environ.get("FIXED") == "1"

database = sqlite3.connect(f"{os.environ['RAFTKAFKA_SCRATCH']}/shop.db", timeout=120, isolation_level=None)
database.executescript(
    "PRAGMA synchronous = OFF; CREATE TABLE IF NOT EXISTS orders (id, customer); CREATE TABLE IF NOT EXISTS dead_letters (value)"
)


def store(record):
    try:
        order = json.loads(record.value)
    except ValueError:
        if not FIXED:
            raise
        database.execute("INSERT INTO dead_letters VALUES (?)", [record.value])
    else:
        database.execute("INSERT INTO orders VALUES (:id, :customer)", order)


async def consume(stopping):
    consumer = AIOKafkaConsumer(
        "orders",
        bootstrap_servers=os.environ["KAFKA_BOOTSTRAP_SERVERS"].split(","),
        group_id="order-store",
        auto_offset_reset="earliest",
        enable_auto_commit=False,
        session_timeout_ms=6000,
        heartbeat_interval_ms=1000,
        request_timeout_ms=10000,
    )
    try:
        await consumer.start()
        while not stopping.is_set():
            batches = await consumer.getmany(timeout_ms=200)
            for records in batches.values():
                for record in records:
                    store(record)
            if batches:
                await consumer.commit({partition: records[-1].offset + 1 for partition, records in batches.items()})
    finally:
        await consumer.stop()


async def main():
    stopping = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stopping.set)
    while not stopping.is_set():
        try:
            await consume(stopping)
        except KafkaError as error:
            print("A new consumer continues from the committed offsets after", repr(error), file=sys.stderr)
            await asyncio.sleep(0.2)


asyncio.run(main())
