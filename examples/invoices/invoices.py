"""Creates an invoice for each order: it consumes one topic and produces to another.

    python invoices.py localhost:9092 orders invoices

Each order gets one invoice, even if a broker crashes or a response is lost: the
producer is idempotent, and offsets are committed after the invoices are acknowledged.
An order is processed again only if this program crashes between those two steps. The
second invoice then has the same key.
"""

from __future__ import annotations

import json
import sys
import threading
from typing import Any

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer

TAX_PERCENT = 19
MOVING = {
    KafkaError.COORDINATOR_LOAD_IN_PROGRESS,
    KafkaError.COORDINATOR_NOT_AVAILABLE,
    KafkaError.NOT_COORDINATOR,
}
"""The errors that a consumer gets while its coordinator moves to another broker."""


def invoice(order: dict[str, Any]) -> dict[str, Any]:
    """Returns the invoice for an order. Amounts are in cents."""
    net = sum(line["price"] * line["count"] for line in order["lines"])
    return {"order": order["id"], "net": net, "tax": round(net * TAX_PERCENT / 100)}


def consume(consumer: Consumer, timeout_s: float) -> list[Message]:
    """Returns the next records.

    If the coordinator moves while a consumer requests its committed offsets, librdkafka
    retries only after a new assignment.
    """
    messages = consumer.consume(100, timeout=timeout_s)
    if any(
        (error := message.error()) is not None and error.code() in MOVING
        for message in messages
    ):
        consumer.assign(consumer.position(consumer.assignment()))
    return [message for message in messages if message.error() is None]


def run(
    bootstrap: str,
    orders: str,
    invoices: str,
    *,
    group: str = "invoices",
    stop: threading.Event | None = None,
) -> None:
    """Processes orders until `stop` is set."""
    stop = stop or threading.Event()
    consumer = Consumer(
        {
            "bootstrap.servers": bootstrap,
            "group.id": group,
            "auto.offset.reset": "earliest",
            "enable.auto.commit": False,
        }
    )
    producer = Producer(
        {
            "bootstrap.servers": bootstrap,
            "client.id": "invoices",
            "enable.idempotence": True,
        }
    )
    errors: list[KafkaError] = []
    is_committed = True

    def delivered(error: KafkaError | None, _message: Message) -> None:
        if error is not None:
            errors.append(error)

    consumer.subscribe([orders])
    try:
        while not stop.is_set():
            messages = consume(consumer, timeout_s=0.2)
            for message in messages:
                made = invoice(json.loads(message.value() or b""))
                producer.produce(
                    invoices,
                    key=str(made["order"]),
                    value=json.dumps(made),
                    on_delivery=delivered,
                )
            producer.flush()
            if errors:
                raise KafkaException(errors[0])
            is_committed = is_committed and not messages
            if not is_committed:
                try:
                    consumer.commit(asynchronous=False)
                    is_committed = True
                except KafkaException as error:
                    if error.args[0].code() not in MOVING:
                        raise  # otherwise the next iteration retries the commit
    finally:
        consumer.close()


if __name__ == "__main__":
    run(*sys.argv[1:4])
