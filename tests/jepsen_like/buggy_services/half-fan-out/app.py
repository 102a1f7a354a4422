"""Writes two events for each order: one when it has reserved the goods, and one when the payment has gone through.

The bug: the service commits after the first event, so a crash leaves orders that are in the output, but were never paid.
"""

import time

from service import FIXED, commit, create_consumer, create_producer, id_of, poll, send, stopping

consumer = create_consumer("fulfilment")
producer = create_producer()


def publish(event, orders):
    for order in orders:
        send(producer, "order-events", order.key(), {"event": event, "order": id_of(order)})
    producer.flush()


consumer.subscribe(["orders"])
while not stopping.is_set():
    orders = poll(consumer)
    if not orders:
        continue
    publish("reserved", orders)
    if not FIXED:
        commit(consumer, orders)
    time.sleep(0.3)  # The call to the payment provider.
    publish("paid", orders)
    if FIXED:
        commit(consumer, orders)
consumer.close()
