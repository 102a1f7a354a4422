"""Keeps the orders in memory and in a database, and lists them over HTTP. Its output can be read only while it runs.

The bug: the service saves new orders only every few seconds, but commits them at once. After a crash, it has forgotten some.
"""

import os
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from service import FIXED, commit, create_consumer, id_of, open_database, poll, stopping

SAVE_INTERVAL_S = 5

database = open_database()
database.execute("CREATE TABLE IF NOT EXISTS orders (order_id PRIMARY KEY)")
order_ids = {order_id for (order_id,) in database.execute("SELECT * FROM orders")}
unsaved = set()


class OrderList(BaseHTTPRequestHandler):
    def do_GET(self):
        body = "".join(f"{order_id}\n" for order_id in sorted(order_ids)).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


def save():
    database.executemany("INSERT INTO orders VALUES (?) ON CONFLICT DO NOTHING", [(order_id,) for order_id in unsaved])
    unsaved.clear()


server = ThreadingHTTPServer(("127.0.0.1", int(os.environ["RAFTKAFKA_PORT"])), OrderList)
threading.Thread(target=server.serve_forever, daemon=True).start()
consumer = create_consumer("order-list")
consumer.subscribe(["orders"])
save_due_s = time.monotonic() + SAVE_INTERVAL_S
while not stopping.is_set():
    orders = poll(consumer)
    for order in orders:
        order_ids.add(id_of(order))
        unsaved.add(id_of(order))
    if FIXED or time.monotonic() >= save_due_s:
        save()
        save_due_s = time.monotonic() + SAVE_INTERVAL_S
    commit(consumer, orders)
save()
consumer.close()
