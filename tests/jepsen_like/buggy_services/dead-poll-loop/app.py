"""Sends a confirmation for each order from a worker thread. The run checks no output, so only the group's lag shows what the service does.

The bug: the error callback raises every error, even one from which the library recovers, and that ends the worker. The process lives on,
and the library still sends heartbeats and prefetches.
"""

import sys
import threading

from confluent_kafka import KafkaException
from service import FIXED, create_consumer, id_of, poll, stopping, store_offsets


def on_error(error):
    if error.fatal() or not FIXED:
        raise KafkaException(error)
    print("The library will retry after:", error, file=sys.stderr)


def confirm_orders():
    while not stopping.is_set():
        orders = poll(consumer)
        for order in orders:
            print("Confirmed order", id_of(order))
        store_offsets(consumer, orders)


consumer = create_consumer("confirmations", {"error_cb": on_error})
consumer.subscribe(["orders"])
worker = threading.Thread(target=confirm_orders)
worker.start()
stopping.wait()
worker.join()
consumer.close()
