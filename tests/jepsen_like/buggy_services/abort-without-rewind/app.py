"""Writes an invoice for each order, in transactions.

The bug: after an abort, the consumer continues from its position, so the orders of the aborted transaction never get an invoice.
"""

import contextlib
import json
import os
import signal
import sys
import threading

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Producer, TopicPartition

FIXED = os.environ.get("FIXED") == "1"
TIMEOUT_S = 5
stopping = threading.Event()
signal.signal(signal.SIGTERM, lambda *_: stopping.set())

common = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"], "reconnect.backoff.max.ms": 1000}
consumer = Consumer(
    common
    | {
        "group.id": "invoicing",
        "auto.offset.reset": "earliest",
        "enable.auto.commit": False,
        "session.timeout.ms": 6000,
        "heartbeat.interval.ms": 1000,
    }
)
orders = []
membership = None


def on_assign(*_):
    # The offsets must carry the generation in which the orders were fetched. A consumer that has left the group has no generation.
    global membership
    membership = consumer.consumer_group_metadata()


def retry(action):
    while not stopping.is_set():
        try:
            return action()
        except KafkaException as error:
            print(f"{action.__name__} failed:", error, file=sys.stderr)
            stopping.wait(0.2)
    return None


def create_producer():
    # The idle timeout keeps send_offsets_to_transaction from hanging; see docs/reference/librdkafka.md.
    name = f"invoicing-{os.environ['RAFTKAFKA_INSTANCE']}"
    created = Producer(common | {"transactional.id": name, "transaction.timeout.ms": 15000, "connections.max.idle.ms": 2000})
    created.init_transactions(TIMEOUT_S)
    return created


def write_invoices():
    producer.begin_transaction()
    for order in orders:
        producer.produce("invoices", key=order.key(), value=json.dumps({"invoice_for": json.loads(order.value())["id"]}))
    offsets = {order.partition(): order.offset() + 1 for order in orders}
    producer.send_offsets_to_transaction([TopicPartition("orders", *each) for each in offsets.items()], membership, TIMEOUT_S)
    producer.commit_transaction(TIMEOUT_S)


def rewind():
    partitions = [TopicPartition("orders", number) for number in {order.partition() for order in orders}]
    for committed in consumer.committed(partitions, TIMEOUT_S):
        if committed.error is not None:
            raise KafkaException(committed.error)
        consumer.seek(TopicPartition("orders", committed.partition, committed.offset if committed.offset >= 0 else OFFSET_BEGINNING))


producer = retry(create_producer)
consumer.subscribe(["orders"], on_assign=on_assign, on_revoke=lambda *_: orders.clear())
while not stopping.is_set():
    while len(orders) < 50 and (message := consumer.poll(0.02 if orders else 0.2)) is not None:
        if message.error() is None:
            orders.append(message)
        elif message.error().code() in (KafkaError.NOT_COORDINATOR, KafkaError.COORDINATOR_NOT_AVAILABLE):
            # librdkafka does not request the committed offsets again by itself.
            consumer.assign(consumer.position(consumer.assignment()))
    if not orders:
        continue
    try:
        write_invoices()
    except KafkaException as error:
        print("The transaction failed:", error, file=sys.stderr)
        with contextlib.suppress(KafkaException):
            producer.abort_transaction(2)
        # A new producer ends the transaction if the abort has failed, and cannot reuse a sequence number.
        producer = retry(create_producer)
        if FIXED:
            retry(rewind)
    orders.clear()
consumer.close()
