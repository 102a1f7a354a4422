"""The order service of `service.py`, with its three mistakes corrected.

It accepts orders, and bills each order that it reads back. It runs until it gets
SIGTERM.
"""

import itertools
import json
import os
import signal
import threading

from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition

TOPIC = "orders"
BATCH_SIZE = 100
BOOTSTRAP = os.environ["KAFKA_BOOTSTRAP_SERVERS"]
stopping = threading.Event()


def accept_orders():
    producer = Producer(
        {
            "bootstrap.servers": BOOTSTRAP,
            "client.id": "checkout",
            "reconnect.backoff.max.ms": 1000,
            # Fix 1: the leader acknowledges an order once all in-sync replicas have it.
            "acks": "all",
            "enable.idempotence": True,  # Fix 2: the broker recognizes a retry.
        }
    )
    for order in itertools.count(1):
        producer.produce(
            TOPIC, key=f"customer-{order % 20}", value=json.dumps({"order": order})
        )
        producer.poll(0)
        if stopping.wait(0.02):
            break
    producer.flush(8)


def bill_orders():
    consumer = Consumer(
        {
            "bootstrap.servers": BOOTSTRAP,
            "client.id": "billing",
            "group.id": "billing",
            "auto.offset.reset": "earliest",
            "allow.auto.create.topics": True,
            "enable.auto.commit": False,
        }
    )
    consumer.subscribe([TOPIC])
    while not stopping.is_set():
        offsets = {}
        for message in consumer.consume(BATCH_SIZE, timeout=0.2):
            if message.error() is None:
                print("billed order", json.loads(message.value())["order"])
                # Fix 3: the commit names the offset after the last billed order.
                offsets[message.partition()] = message.offset() + 1
            elif message.error().code() in (
                KafkaError.NOT_COORDINATOR,
                KafkaError.COORDINATOR_NOT_AVAILABLE,
            ):
                # librdkafka does not request the committed offsets again by itself; see
                # docs/reference/librdkafka.md.
                consumer.assign(consumer.position(consumer.assignment()))
        if offsets:
            consumer.commit(
                offsets=[
                    TopicPartition(TOPIC, partition, offset)
                    for partition, offset in offsets.items()
                ]
            )
    consumer.close()


if __name__ == "__main__":
    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, lambda *_: stopping.set())
    checkout = threading.Thread(target=accept_orders)
    checkout.start()
    try:
        bill_orders()
    finally:
        stopping.set()
        checkout.join()
