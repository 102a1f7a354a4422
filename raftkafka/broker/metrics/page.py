"""Builds a node's metrics page in the Prometheus text format.

The metrics have the names that the usual JMX exporter rules give to Apache Kafka's metrics, so existing dashboards and alerts keep working.

Sources: the JMX exporter's example rules for Kafka, and Strimzi's; Apache Kafka's documentation of its metrics.
"""

from __future__ import annotations

from collections.abc import Collection

from raftkafka.broker.components import Components
from raftkafka.broker.membership.lifecycle import BrokerState
from raftkafka.broker.metrics.group_page import group_page
from raftkafka.broker.metrics.log_page import log_page
from raftkafka.broker.metrics.quorum_page import age_of_metadata_ms, controller_page, quorum_page
from raftkafka.broker.metrics.replica_page import replica_page
from raftkafka.broker.metrics.request_page import PREFIX as REQUEST_METRICS
from raftkafka.broker.metrics.request_page import request_page, request_times_page
from raftkafka.broker.metrics.share_page import share_page
from raftkafka.broker.metrics.text import Chunks, counter, gauge
from raftkafka.broker.metrics.thread_page import thread_page

BROKER_STATES = {
    BrokerState.STARTING: 1,
    BrokerState.RECOVERY: 2,
    BrokerState.RUNNING: 3,
    BrokerState.PENDING_CONTROLLED_SHUTDOWN: 6,
    BrokerState.STOPPED: 7,
}
"""The number that Kafka uses for each broker state."""


TIMES = f"kafka_{REQUEST_METRICS}_"


def metrics_page(components: Components, wanted: Collection[str] = ()) -> Chunks:
    """Yields the page in chunks. An empty chunk only lets the node do other work.

    If `wanted` lists only request metrics, nothing else is computed. The console requests those every two seconds.
    """
    now_ms = components.services.clock()
    if wanted and all(name.startswith(TIMES) for name in wanted):
        if components.lifecycle is not None:
            yield from request_times_page(components, now_ms, wanted)
        return
    yield from quorum_page(components, now_ms)
    yield from thread_page(components, now_ms)
    if components.controller is not None:
        yield from controller_page(components, now_ms)
    if components.lifecycle is not None:
        yield from _broker(components, now_ms)
        yield from replica_page(components, now_ms)
        yield from log_page(components, now_ms)
        yield from request_times_page(components, now_ms)
        yield from request_page(components)
        yield from group_page(components, now_ms)
        yield from share_page(components, now_ms)
        yield from _always_zero()


def _always_zero() -> Chunks:
    """Yields metrics that are always 0 here. Dashboards add them to others, and in Prometheus a sum with a missing series is empty."""
    yield from gauge("network_requestchannel_responsequeuesize", "Always 0: responses are not queued.", 0)
    yield from gauge("server_group_coordinator_metrics_event_queue_size", "Always 0: the coordinator has no queue of its own.", 0)
    for api in ("produce", "fetch"):
        yield from counter(f"server_brokertopicmetrics_{api}messageconversions", "Always 0: records are never converted.", [("", 0)])


def _broker(components: Components, now_ms: int) -> Chunks:
    assert components.lifecycle is not None
    yield from gauge(
        "server_kafkaserver_brokerstate",
        "The broker state: 1 starting, 2 recovery, 3 running, 6 in controlled shutdown, 7 stopped.",
        BROKER_STATES[components.lifecycle.state],
    )
    prefix = "server_broker_metadata_metrics_last_applied_record"
    age_ms = age_of_metadata_ms(components, now_ms)
    yield from gauge(
        f"{prefix}_offset", "Offset of the last metadata record that the broker has applied.", components.services.metadata.applied_offset
    )
    yield from gauge(f"{prefix}_lag_ms", "Time in ms since the broker last heard from the active controller.", age_ms)
    wall_ms = now_ms + components.group_log.wall_offset_ms
    yield from gauge(f"{prefix}_timestamp", "Unix time in ms up to which the broker's metadata is current.", wall_ms - age_ms)
