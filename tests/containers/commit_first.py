"""Writes an invoice for each order. It runs in a container, so a signal to the `docker` command does not kill it.

The bug: the service commits each batch before it processes it. Only a kill that reaches the container loses the batch.
"""

import time

from service import FIXED, commit, create_consumer, create_producer, id_of, poll, send, stopping

consumer = create_consumer("invoicing")
producer = create_producer()
consumer.subscribe(["orders"])
while not stopping.is_set():
    orders = poll(consumer)
    if not orders:
        continue
    if not FIXED:
        commit(consumer, orders)
    time.sleep(0.2)  # The call to the tax service.
    for order in orders:
        send(producer, "invoices", order.key(), {"invoice_for": id_of(order)})
    producer.flush()
    if FIXED:
        commit(consumer, orders)
consumer.close()
