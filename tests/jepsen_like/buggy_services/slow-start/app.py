"""Writes an invoice for each order. It needs 20 s to start, as a large JVM service does, and it exits when its group has fenced it.

The bug: the service produces with acks=1, so a leader that crashes before its followers have an invoice loses it.
"""

import sys

from confluent_kafka import KafkaError
from service import FIXED, commit, create_consumer, create_producer, id_of, poll, send, stopping

START_S = 20
FENCED = (KafkaError.UNKNOWN_MEMBER_ID, KafkaError.ILLEGAL_GENERATION, KafkaError._ASSIGNMENT_LOST)

stopping.wait(START_S)
# With the default socket timeout of 60 s, a paused coordinator would outlast the session, and a broker's fault would end the service.
consumer = create_consumer("invoicing", {"session.timeout.ms": 45_000, "socket.timeout.ms": 10_000})
producer = create_producer() if FIXED else create_producer({"enable.idempotence": False, "acks": 1})
consumer.subscribe(["orders"])
while not stopping.is_set():
    orders = poll(consumer)
    for order in orders:
        send(producer, "invoices", order.key(), {"invoice_for": id_of(order)})
    producer.flush()
    error = commit(consumer, orders)
    if error is not None and error.code() in FENCED:
        sys.exit("Another member may have taken over the partitions.")
consumer.close()
