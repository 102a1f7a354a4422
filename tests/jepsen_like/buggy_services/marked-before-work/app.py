"""Charges each order to its customer, and skips the orders that it has seen before.

The bug: the service marks an order as seen before it charges it, in a transaction of its own. A crash inside the handler loses the order.
"""

import time

from service import FIXED, commit, create_consumer, id_of, open_database, poll, stopping

database = open_database()
database.executescript("CREATE TABLE IF NOT EXISTS seen (order_id PRIMARY KEY); CREATE TABLE IF NOT EXISTS charges (order_id)")


def handle(order):
    is_new = database.execute("INSERT INTO seen VALUES (?) ON CONFLICT DO NOTHING", [id_of(order)]).rowcount
    if is_new:
        time.sleep(0.01)  # The call that gets the price.
        database.execute("INSERT INTO charges VALUES (?)", [id_of(order)])


consumer = create_consumer("charging")
consumer.subscribe(["orders"])
while not stopping.is_set():
    orders = poll(consumer, limit=20)
    for order in orders:
        if FIXED:
            database.execute("BEGIN IMMEDIATE")
        handle(order)
        if FIXED:
            database.execute("COMMIT")
    commit(consumer, orders)
consumer.close()
