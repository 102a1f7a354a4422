"""Creates its topic at startup, and writes an audit log to it.

The bug: the replication factor of 1 comes from a developer's laptop, so the log is unavailable whenever its broker is.
"""

import itertools
import json
import os
import signal
import sys
import threading

from confluent_kafka import KafkaError, KafkaException, Producer
from confluent_kafka.admin import AdminClient, NewTopic

FIXED = os.environ.get("FIXED") == "1"
stopping = threading.Event()
signal.signal(signal.SIGTERM, lambda *_: stopping.set())

common = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"], "reconnect.backoff.max.ms": 1000}


def create_topic():
    admin = AdminClient(common)
    try:
        admin.create_topics([NewTopic("audit", num_partitions=3, replication_factor=3 if FIXED else 1)])["audit"].result()
    except KafkaException as error:
        if error.args[0].code() != KafkaError.TOPIC_ALREADY_EXISTS:
            raise


def exit_unless_delivered(error, _message):
    if error is not None:
        sys.exit(f"An audit event was not delivered: {error}")


create_topic()
producer = Producer(common | {"enable.idempotence": True})
for event in itertools.count(1):
    value = json.dumps({"event": event, "action": "login"})
    producer.produce("audit", key=f"user-{event % 12}", value=value, on_delivery=exit_unless_delivered)
    producer.flush()  # The action may proceed only when it is on record.
    if stopping.wait(0.03):
        break
