"""Tests the application against real brokers, with faults at critical moments."""

from __future__ import annotations

import json
import threading
import time
from collections.abc import Callable, Iterator

import pytest
from confluent_kafka import Consumer, Producer

from invoices import consume, invoice, run

Orders = Callable[[range], None]
Invoices = Callable[[int], list[int]]


@pytest.fixture
def topics(kafka) -> tuple[str, str]:
    """The orders topic and the invoices topic."""
    return kafka.topic("orders", partitions=3), kafka.topic("invoices")


@pytest.fixture
def application(kafka, topics: tuple[str, str]) -> Iterator[None]:
    """Runs the application in a thread during the test."""
    stop = threading.Event()
    worker = threading.Thread(
        target=run,
        args=(kafka.bootstrap, *topics),
        kwargs={"group": kafka.group(), "stop": stop},
    )
    worker.start()
    yield
    stop.set()
    worker.join()


@pytest.fixture
def order(kafka, topics: tuple[str, str]) -> Orders:
    """A function that sends orders with these numbers."""
    producer = Producer({"bootstrap.servers": kafka.bootstrap, "client.id": "shop"})

    def send(numbers: range) -> None:
        for number in numbers:
            producer.produce(
                topics[0],
                json.dumps({"id": number, "lines": [{"price": 250, "count": 2}]}),
            )
        assert producer.flush(10) == 0

    return send


@pytest.fixture
def invoiced(kafka, topics: tuple[str, str]) -> Iterator[Invoices]:
    """A function that reads `count` invoices, plus any that follow shortly.

    It returns their order numbers.
    """
    consumer = Consumer(
        {
            "bootstrap.servers": kafka.bootstrap,
            "group.id": kafka.group(),
            "auto.offset.reset": "earliest",
        }
    )
    consumer.subscribe([topics[1]])

    def read(count: int) -> list[int]:
        found: list[int] = []
        deadline = time.monotonic() + 20
        while time.monotonic() < deadline:
            messages = consume(consumer, timeout_s=0.3)
            if not messages and len(found) >= count:
                break
            found += [json.loads(message.value())["order"] for message in messages]
        return sorted(found)

    yield read
    consumer.close()


def test_invoice_includes_tax() -> None:
    assert invoice({"id": 7, "lines": [{"price": 100, "count": 2}]}) == {
        "order": 7,
        "net": 200,
        "tax": 38,
    }


def test_lost_response_does_not_duplicate_an_invoice(
    kafka, topics, application, order: Orders, invoiced: Invoices
) -> None:
    with kafka.cluster.drop_response("Produce", client="invoices") as lost:
        order(range(10))
        assert invoiced(10) == list(range(10))
        assert lost.count == 1


def test_every_order_gets_one_invoice_when_a_leader_crashes(
    kafka, topics, application, order: Orders, invoiced: Invoices
) -> None:
    order(range(10))
    assert invoiced(10) == list(range(10)), "the application is running"
    order(range(10, 50))
    kafka.cluster.kill(kafka.cluster.leader_of(topics[1]))
    order(range(50, 100))
    assert invoiced(90) == list(range(10, 100))
