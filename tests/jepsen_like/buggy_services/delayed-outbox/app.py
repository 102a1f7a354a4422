"""Puts an invoice for each order into an outbox table. A relay publishes the outbox every 30 s, but not when the service stops.

The bug: the inserts are in a database transaction that only the relay commits, so a crash loses the invoices of committed orders.
"""

import time

from service import FIXED, commit, create_consumer, create_producer, id_of, open_database, poll, send, stopping

RELAY_INTERVAL_S = 30

database = open_database()
database.execute("CREATE TABLE IF NOT EXISTS outbox (customer, order_id)")
consumer = create_consumer("invoicing")
producer = create_producer()


def add_to_outbox(orders):
    if not database.in_transaction:
        database.execute("BEGIN")
    database.executemany("INSERT INTO outbox VALUES (?, ?)", [(order.key(), id_of(order)) for order in orders])
    if FIXED:
        database.commit()


def relay():
    for customer, order_id in database.execute("SELECT * FROM outbox").fetchall():
        send(producer, "invoices", customer, {"invoice_for": order_id})
    producer.flush()
    database.execute("DELETE FROM outbox")
    database.commit()


consumer.subscribe(["orders"])
relay_due_s = time.monotonic()
while not stopping.is_set():
    orders = poll(consumer)
    add_to_outbox(orders)
    commit(consumer, orders)
    if time.monotonic() >= relay_due_s:
        relay()
        relay_due_s = time.monotonic() + RELAY_INTERVAL_S
database.commit()
consumer.close()
