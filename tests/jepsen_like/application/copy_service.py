"""A correct service that starts quickly: it copies `orders` to `invoices`, and commits each batch once its copies are acknowledged."""

from __future__ import annotations

import contextlib
import os
import signal
import threading

from confluent_kafka import Consumer, KafkaException, Producer


def main() -> None:
    stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    bootstrap = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
    producer = Producer({**bootstrap, "enable.idempotence": True})
    commits = {"enable.auto.offset.store": False, "auto.commit.interval.ms": 500}
    consumer = Consumer({**bootstrap, **commits, "group.id": "billing", "auto.offset.reset": "earliest"})
    consumer.subscribe(["orders"])
    while not stopping.is_set():
        orders = [order for order in consumer.consume(100, timeout=0.2) if order.error() is None]
        for order in orders:
            producer.produce("invoices", order.value(), order.key())
        producer.flush()
        for order in orders:
            with contextlib.suppress(KafkaException):  # The partition may have been revoked.
                consumer.store_offsets(order)
    consumer.close()


if __name__ == "__main__":
    main()
