"""Tests how the Cluster view derives request latencies from the brokers' metrics."""

from __future__ import annotations

from raftkafka.broker.metrics.page import metrics_page
from raftkafka.broker.metrics.text import filter_families
from raftkafka.console.polling.latencies import METRIC, slowest
from tests.broker.one_node import OneNode
from tests.broker.records import produce_values
from tests.broker.test_metric_values import fetch_later


def test_slowest_broker_is_reported() -> None:
    pages = []
    for wait_ms in (100, 50):
        node = OneNode()
        node.create_topic("orders")
        produce_values(node, "orders", b"a")
        fetch_later(node, "orders", wait_ms=wait_ms)
        node.run(200)
        pages.append("HTTP/1.1 200 OK\r\n\r\n" + "".join(filter_families(metrics_page(node.node.components, [METRIC]), [METRIC])))
    assert all("_count" not in page for page in pages), "the page has only the requested metric"
    times = slowest(pages)
    assert list(times) == ["Produce", "FetchConsumer"]
    assert (times["FetchConsumer"]["0.50"], times["Produce"]["0.999"]) == (100, 0)


def test_no_metrics_give_no_latencies() -> None:
    assert slowest([]) == {}
