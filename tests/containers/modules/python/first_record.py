"""Starts the image with Testcontainers, and produces and consumes a record. With `zookeeper`, it asks for that mode instead."""

import sys
import time

from confluent_kafka import Consumer, Producer
from testcontainers.kafka import KafkaContainer

IMAGE, MODE = sys.argv[1:]

began_s = time.monotonic()
container = KafkaContainer(IMAGE).with_kraft() if MODE == "kraft" else KafkaContainer(IMAGE)
with container as kafka:
    producer = Producer({"bootstrap.servers": kafka.get_bootstrap_server()})
    producer.produce("orders", b"first")
    assert producer.flush(60) == 0
    print(f"first record after {time.monotonic() - began_s:.2f} s")

    consumer = Consumer({"bootstrap.servers": kafka.get_bootstrap_server(), "group.id": "test", "auto.offset.reset": "earliest"})
    consumer.subscribe(["orders"])
    print("consumed", consumer.poll(60).value().decode())
    consumer.close()
