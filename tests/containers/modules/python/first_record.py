"""Starts the image with Testcontainers, and produces and consumes a record. With `zookeeper`, it asks for that mode instead."""

import sys
import time

from confluent_kafka import Consumer, Producer
from testcontainers.community.kafka import KafkaContainer

IMAGE, MODE = sys.argv[1:]

if MODE == "zookeeper":
    # The module's error does not quote the container's log, and `with` would remove the container.
    kafka = KafkaContainer(IMAGE)
    try:
        kafka.start()
    finally:
        print(*kafka.get_logs())
        kafka.stop()

began_s = time.monotonic()
with KafkaContainer(IMAGE).with_kraft() as kafka:
    producer = Producer({"bootstrap.servers": kafka.get_bootstrap_server()})
    producer.produce("orders", b"first")
    assert producer.flush(60) == 0
    print(f"first record after {time.monotonic() - began_s:.2f} s")

    consumer = Consumer({"bootstrap.servers": kafka.get_bootstrap_server(), "group.id": "test", "auto.offset.reset": "earliest"})
    consumer.subscribe(["orders"])
    print("consumed", consumer.poll(60).value().decode())
    consumer.close()
