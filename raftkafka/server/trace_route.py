"""`GET /film` streams the node's trace as JSON lines until the client disconnects. `trace_recorder` defines the content of a line.

`?without=NAME` leaves out a client by its client id, so that a subscriber can hide its own requests. The first line also has
the node's leadership and ISR events from before the request.

Invariant: the node is traced only while a subscriber is connected.
"""

from __future__ import annotations

import json
from urllib.parse import parse_qs

import trio

from raftkafka.broker.node import BrokerNode
from raftkafka.server.driver import NodeDriver
from raftkafka.server.http_server import Exchange, Route
from raftkafka.server.recent_events import RecentEvents
from raftkafka.server.trace_recorder import TracedNode, TraceRecorder

CONTENT_TYPE = "application/x-ndjson"
UPDATE_INTERVAL_S, BUSY_UPDATE_INTERVAL_S = 0.1, 0.2


def trace_route(node: BrokerNode, driver: NodeDriver, recent: RecentEvents) -> Route:
    """Returns the route, which sends an update every 0.1 s, or every 0.2 s while the node is busy."""

    async def respond(exchange: Exchange) -> None:
        await exchange.begin(content_type=CONTENT_TYPE)
        recorder = TraceRecorder(node, without=frozenset(parse_qs(exchange.query).get("without", ())), earlier=recent.events)
        traced = driver.node if isinstance(driver.node, TracedNode) else TracedNode(driver.node)
        traced.recorders.append(recorder)
        driver.node = traced
        try:
            while True:
                await exchange.send(json.dumps(recorder.drain(), separators=(",", ":"), ensure_ascii=False) + "\n")
                await trio.sleep(BUSY_UPDATE_INTERVAL_S if recorder.is_sampling else UPDATE_INTERVAL_S)
        finally:
            if recorder in traced.recorders:
                traced.recorders.remove(recorder)
            if not traced.recorders:
                driver.node = traced.node

    return respond
