"""Reports the idle ratio of the node's single thread under each name that Apache Kafka uses for its thread pools."""

from __future__ import annotations

from raftkafka.broker.components import Components
from raftkafka.broker.metrics.text import Chunks, gauge

NS_PER_MS = 1_000_000

NODE_IDLE_METRICS = ("server_raft_metrics_poll_idle_ratio_avg", "server_raftmetrics_poll_idle_ratio_avg")
CONTROLLER_IDLE_METRICS = ("controller_controllereventmanager_avgidleratio",)
BROKER_IDLE_METRICS = (
    "network_socketserver_networkprocessoravgidlepercent",
    "network_socketserver_networkprocessoravgidle_percent",
    "server_kafkarequesthandlerpool_requesthandleravgidle_percent",
)
"""The first metric appears twice, because the JMX exporter's examples and Strimzi spell it differently."""


def thread_page(components: Components, now_ms: int) -> Chunks:
    """Yields the idle ratio metrics. Yields nothing in the simulator, which does not measure processing time."""
    timer = components.services.request_timer
    if timer is None:
        return
    busy = components.counts.growth("thread", {"": timer()}, now_ms)
    idle = min(1.0, max(0.0, 1 - busy.counts.get("", 0) / NS_PER_MS / max(1, busy.span_ms)))
    for name in (
        *NODE_IDLE_METRICS,
        *(CONTROLLER_IDLE_METRICS if components.controller is not None else ()),
        *(BROKER_IDLE_METRICS if components.lifecycle is not None else ()),
    ):
        yield from gauge(name, "Recent fraction of time in which the node's thread was idle, from 0 to 1.", round(idle, 4))
