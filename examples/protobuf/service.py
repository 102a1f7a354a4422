"""Writes an invoice for each order.

Both are Protobuf messages, and the headers of a record give its type and its tenant.
"""

import logging
import math
import os
import signal
import threading
import time

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer
from google.protobuf.message import DecodeError
from shop_pb2 import Invoice, OrderPlaced

MISTAKE = os.environ.get("MISTAKE") == "1"
JOIN_TIMEOUT_S = 60


class JoinTimer:
    """Notices a consumer that cannot join its group, so that the service replaces it.

    librdkafka can keep the old address of a coordinator that has returned at a new one.
    """

    def __init__(self) -> None:
        self.start()

    def start(self, *_: object) -> None:
        self._deadline = time.monotonic() + JOIN_TIMEOUT_S

    def stop(self, *_: object) -> None:
        self._deadline = math.inf

    def has_expired(self) -> bool:
        return time.monotonic() > self._deadline


def invoice_for(record: Message) -> Invoice | None:
    """Returns the invoice for a record, or None if the record is not a valid order."""
    headers = dict(record.headers() or [])
    if headers.get("type") != b"shop.OrderPlaced" or "tenant" not in headers:
        logging.warning(
            "Skipping offset %d of partition %d, which lacks the headers of an order.",
            record.offset(),
            record.partition(),
        )
        return None
    try:
        order = OrderPlaced.FromString(record.value())
    except DecodeError:
        logging.warning(
            "Skipping offset %d of partition %d, which cannot be decoded.",
            record.offset(),
            record.partition(),
        )
        return None
    return Invoice(
        reference=f"INV-{order.order_number}",
        tenant=headers["tenant"].decode(),
        amount_cents=order.amount_cents,
    )


def exit_unless_delivered(error: KafkaError | None, _record: Message) -> None:
    if error is not None:
        raise KafkaException(error)


def poll_records(consumer: Consumer) -> list[Message]:
    records = []
    for message in consumer.consume(500, timeout=0.2):
        if message.error() is None:
            records.append(message)
        elif message.error().code() in (
            KafkaError.NOT_COORDINATOR,
            KafkaError.COORDINATOR_NOT_AVAILABLE,
        ):
            # librdkafka does not request the committed offsets again by itself; see
            # docs/reference/librdkafka.md.
            consumer.assign(consumer.position(consumer.assignment()))
    return records


def store_offsets(consumer: Consumer, records: list[Message]) -> None:
    """Marks records as processed. The consumer commits their offsets every 5 s."""
    for record in records:
        try:
            consumer.store_offsets(record)
        except KafkaException as error:
            logging.info(
                "The partition's new owner processes the record again: %s", error
            )


def write_invoices(stopping: threading.Event) -> None:
    """Writes invoices until the service stops, or the consumer cannot join."""
    common = {
        "bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"],
        "client.id": "invoicing",
    }
    producer = Producer(common | {"enable.idempotence": True})
    consumer_config = common | {
        "group.id": "invoicing",
        "auto.offset.reset": "earliest",
        # A consumer whose first Metadata requests fail waits for this refresh.
        "topic.metadata.refresh.interval.ms": 10000,
    }
    if not MISTAKE:
        # By default, a record counts as processed as soon as the consumer has returned
        # it.
        consumer_config["enable.auto.offset.store"] = False
    consumer = Consumer(consumer_config)
    timer = JoinTimer()
    consumer.subscribe(["orders"], on_assign=timer.stop, on_revoke=timer.start)
    while not stopping.is_set() and not timer.has_expired():
        records = poll_records(consumer)
        for record in records:
            invoice = invoice_for(record)
            if invoice is not None:
                value = invoice.SerializeToString()
                headers = {"type": "shop.Invoice"}
                producer.produce(
                    "invoices",
                    key=record.key(),
                    value=value,
                    headers=headers,
                    on_delivery=exit_unless_delivered,
                )
        producer.flush()
        if not MISTAKE:
            store_offsets(consumer, records)
    consumer.close()


def main() -> None:
    stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    while not stopping.is_set():
        write_invoices(stopping)


if __name__ == "__main__":
    main()
