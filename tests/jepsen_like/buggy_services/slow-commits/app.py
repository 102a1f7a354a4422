"""Writes an invoice for each order once the customer can no longer cancel it. It commits every 30 s, as Kafka Streams does.

The bug: the library stores an order's offset when the service polls it, so an automatic commit covers the orders that still wait.
"""

import time
from collections import deque

from service import FIXED, create_consumer, create_producer, id_of, poll, send, stopping, store_offsets

CANCELLATION_S = 1

consumer = create_consumer("invoicing", {"auto.commit.interval.ms": 30_000, "enable.auto.offset.store": not FIXED})
producer = create_producer()
waiting = deque()


def write_invoices(orders):
    for order in orders:
        send(producer, "invoices", order.key(), {"invoice_for": id_of(order)})
    producer.flush()
    if FIXED:
        store_offsets(consumer, orders)


consumer.subscribe(["orders"])
while not stopping.is_set():
    waiting.append((time.monotonic() + CANCELLATION_S, poll(consumer)))
    while waiting and waiting[0][0] <= time.monotonic():
        _, due_orders = waiting.popleft()
        write_invoices(due_orders)
for _, last_orders in waiting:
    write_invoices(last_orders)
consumer.close()
