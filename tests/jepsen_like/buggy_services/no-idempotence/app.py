"""Requests payments. Each record charges a customer, so it must be stored once.

The bug: librdkafka's producer is not idempotent by default, so a retry after a lost response charges the customer twice.
"""

import itertools
import json
import os
import signal
import sys
import threading

from confluent_kafka import Producer

FIXED = os.environ.get("FIXED") == "1"
stopping = threading.Event()
signal.signal(signal.SIGTERM, lambda *_: stopping.set())

config = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"], "acks": "all", "reconnect.backoff.max.ms": 1000}
if FIXED:
    config["enable.idempotence"] = True
producer = Producer(config)


def exit_unless_delivered(error, _message):
    if error is not None:
        sys.exit(f"A payment was not delivered: {error}")


for payment in itertools.count(1):
    value = json.dumps({"payment": payment, "cents": 1999})
    producer.produce("payments", key=f"customer-{payment % 12}", value=value, on_delivery=exit_unless_delivered)
    producer.flush()  # The customer sees a confirmation only after the acknowledgement.
    if stopping.wait(0.03):
        break
