"""Writes an invoice for each order.

The bug: the service commits its offsets while the invoices are still in the producer's buffer, so a crash loses them.
"""

import json
import os
import signal
import sys
import threading

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer

FIXED = os.environ.get("FIXED") == "1"
stopping = threading.Event()
signal.signal(signal.SIGTERM, lambda *_: stopping.set())

common = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"], "reconnect.backoff.max.ms": 1000}
producer = Producer(common | {"enable.idempotence": True, "linger.ms": 500})
consumer = Consumer(
    common
    | {
        "group.id": "invoicing",
        "auto.offset.reset": "earliest",
        "enable.auto.offset.store": False,
        "session.timeout.ms": 6000,
        "heartbeat.interval.ms": 1000,
    }
)


def exit_unless_delivered(error, _message):
    if error is not None:
        sys.exit(f"An invoice was not delivered: {error}")


consumer.subscribe(["orders"])
while not stopping.is_set():
    orders = []
    for message in consumer.consume(100, timeout=0.1):
        if message.error() is None:
            orders.append(message)
        elif message.error().code() in (KafkaError.NOT_COORDINATOR, KafkaError.COORDINATOR_NOT_AVAILABLE):
            # librdkafka does not request the committed offsets again by itself; see docs/reference/librdkafka.md.
            consumer.assign(consumer.position(consumer.assignment()))
    for order in orders:
        invoice = json.dumps({"invoice_for": json.loads(order.value())["id"]})
        producer.produce("invoices", key=order.key(), value=invoice, on_delivery=exit_unless_delivered)
    producer.poll(0)
    if FIXED:
        producer.flush()
    if orders:
        try:
            for order in orders:
                consumer.store_offsets(order)
            consumer.commit(asynchronous=False)
        except KafkaException as error:
            print("The commit failed, and the next automatic commit repeats it:", error, file=sys.stderr)
producer.flush()
consumer.close()
