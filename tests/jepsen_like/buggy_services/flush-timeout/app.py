"""Writes an invoice for each order.

The bug: the service flushes with a timeout and ignores the result. In a longer outage it commits orders whose invoices are still in the
producer's buffer, and a crash then loses them.
"""

import sys

from service import FIXED, commit, create_consumer, create_producer, id_of, poll, send, stopping

FLUSH_TIMEOUT_S = 10

consumer = create_consumer("invoicing")
producer = create_producer()
consumer.subscribe(["orders"])
while not stopping.is_set():
    orders = poll(consumer)
    for order in orders:
        send(producer, "invoices", order.key(), {"invoice_for": id_of(order)})
    undelivered = producer.flush(FLUSH_TIMEOUT_S)
    while FIXED and undelivered:
        print(f"{undelivered} invoices are not delivered yet.", file=sys.stderr)
        undelivered = producer.flush(FLUSH_TIMEOUT_S)
    commit(consumer, orders)
consumer.close()
