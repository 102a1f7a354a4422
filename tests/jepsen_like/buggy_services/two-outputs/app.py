"""Writes an invoice for most orders, and declines every tenth in another topic.

The bug: the declined orders have a producer of their own, which the service does not flush before it commits.
"""

from service import FIXED, commit, create_consumer, create_producer, id_of, poll, send, stopping

consumer = create_consumer("invoicing")
invoices = create_producer({"client.id": "invoices"})
declines = create_producer({"client.id": "declines"})
consumer.subscribe(["orders"])
while not stopping.is_set():
    orders = poll(consumer)
    for order in orders:
        if id_of(order) % 10 == 0:
            send(declines, "declined", order.key(), {"declined": id_of(order)})
        else:
            send(invoices, "invoices", order.key(), {"invoice_for": id_of(order)})
    invoices.flush()
    declines.poll(0)
    if FIXED:
        declines.flush()
    commit(consumer, orders)
declines.flush()
consumer.close()
