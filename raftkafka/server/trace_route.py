"""`GET /film`: the node at work, as lines of JSON, for as long as somebody reads them (`camera` says what is in each).

`?without=NAME` leaves out a client, by the name that it gives itself: who looks on is no part of what there is to see.

Invariant: the node is filmed only while a reader is there.
"""

from __future__ import annotations

import json
from urllib.parse import parse_qs

import trio

from raftkafka.broker.node import BrokerNode
from raftkafka.server.camera import Camera, Filmed
from raftkafka.server.driver import NodeDriver
from raftkafka.server.http_door import Exchange, Route

CONTENT_TYPE = "application/x-ndjson"
TAKE_S, BUSY_TAKE_S = 0.1, 0.2


def trace_route(node: BrokerNode, driver: NodeDriver) -> Route:
    """Answers with a take every tenth of a second; a busy node with one in two."""

    async def answer(exchange: Exchange) -> None:
        await exchange.begin(content_type=CONTENT_TYPE)
        camera = Camera(node, without=frozenset(parse_qs(exchange.query).get("without", ())))
        filmed = driver.node if isinstance(driver.node, Filmed) else Filmed(driver.node)
        filmed.cameras.append(camera)
        driver.node = filmed
        try:
            while True:
                await exchange.send(json.dumps(camera.take(), separators=(",", ":"), ensure_ascii=False) + "\n")
                await trio.sleep(BUSY_TAKE_S if camera.is_sampling else TAKE_S)
        finally:
            if camera in filmed.cameras:
                filmed.cameras.remove(camera)
            if not filmed.cameras:
                driver.node = filmed.node

    return answer
