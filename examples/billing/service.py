"""A billing service that writes an invoice for each order.

It has one bug, which loses invoices in a crash.
"""

import json
import os
import signal
import sys
import threading

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer

connection = {
    "bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"],
    "client.id": "billing",
    "reconnect.backoff.max.ms": 1000,
}
producer = Producer({**connection, "enable.idempotence": True, "linger.ms": 500})
consumer = Consumer(
    {
        **connection,
        "group.id": "billing",
        "auto.offset.reset": "earliest",
        "enable.auto.commit": False,
    }
)
stopping = threading.Event()


def main():
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    consumer.subscribe(["orders"])
    while not stopping.is_set():
        orders = read_orders()
        if orders:
            bill(orders)
    producer.flush()
    consumer.close()


def bill(orders):
    for order in orders:
        invoice = {"invoice_for": json.loads(order.value())["order"]}
        producer.produce(
            "invoices",
            key=order.key(),
            value=json.dumps(invoice),
            on_delivery=exit_on_error,
        )
    producer.poll(0)
    commit_offsets()


def read_orders():
    orders = []
    for message in consumer.consume(100, timeout=0.1):
        if message.error() is None:
            orders.append(message)
        elif message.error().code() in (
            KafkaError.NOT_COORDINATOR,
            KafkaError.COORDINATOR_NOT_AVAILABLE,
        ):
            # After these errors, librdkafka does not request the committed offsets
            # again by itself.
            consumer.assign(consumer.position(consumer.assignment()))
    return orders


def commit_offsets():
    """Tells Kafka that all orders read so far are done.

    After a restart, the service continues behind them.
    """
    try:
        consumer.commit(asynchronous=False)
    except KafkaException as error:
        print(
            "The commit failed, and the next one will include its offsets:",
            error,
            file=sys.stderr,
        )


def exit_on_error(error, _invoice):
    if error is not None:
        raise KafkaException(error)


if __name__ == "__main__":
    main()
