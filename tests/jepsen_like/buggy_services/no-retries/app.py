"""Publishes meter readings, from which customers are billed.

The bug: retries are disabled to avoid duplicates, and nothing checks the result of `send`, so each rejected reading is lost.
"""

import itertools
import json
import os
import signal
import sys
import threading

from kafka import KafkaProducer

FIXED = os.environ.get("FIXED") == "1"
stopping = threading.Event()
signal.signal(signal.SIGTERM, lambda *_: stopping.set())

producer = KafkaProducer(
    bootstrap_servers=os.environ["KAFKA_BOOTSTRAP_SERVERS"].split(","),
    acks="all",
    max_in_flight_requests_per_connection=1,
    request_timeout_ms=5000,
    reconnect_backoff_max_ms=1000,
    **({"enable_idempotence": True} if FIXED else {"enable_idempotence": False, "retries": 0}),
)
errors = []
for reading in itertools.count(1):
    sent = producer.send("readings", key=f"meter-{reading % 12}".encode(), value=json.dumps({"reading": reading}).encode())
    if FIXED:
        sent.add_errback(errors.append)
    if errors or stopping.wait(0.04):
        break
producer.close(timeout=8)
if errors:
    sys.exit(f"A reading was not delivered: {errors[0]!r}")
