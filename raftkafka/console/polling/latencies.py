"""Request latencies from the brokers' own metrics, published as the subject `latencies`.

Only clusters that `make cluster` started are polled, because the console does not know the metrics endpoints of other clusters. The page
shows the values of the slowest broker, because the quantiles of several brokers cannot be merged.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from urllib.parse import urlencode

import trio

from raftkafka.console.polling.live_state import LiveState
from raftkafka.console.polling.node_http import read_page
from raftkafka.console.target import Target

INTERVAL_S = 5.0
"""The polling interval. The brokers report quantiles over the last minute."""
_TIMEOUT_S = 1.5
_MAX_BYTES = 1 << 20
METRIC = "kafka_network_requestmetrics_totaltimems"
SHOWN = ("Produce", "FetchConsumer")
_SAMPLE = re.compile(rf'^{METRIC}{{request="(\w+)",quantile="([0-9.]+)"}} ([0-9.]+)$', re.MULTILINE)

Times = dict[str, float]
"""Latencies in milliseconds, by quantile."""


class LatencyPoller:
    """Polls the latency metrics of the nodes while a page is open."""

    def __init__(self, target: Target, live_state: LiveState) -> None:
        self._target = target
        self._live_state = live_state

    async def run(self) -> None:
        """Polls until it is cancelled."""
        while True:
            layout = self._target.layout()
            endpoints = [self._target.http_address(node.node_id) for node in (layout.nodes if layout is not None else ())]
            pages: list[str] = []
            async with trio.open_nursery() as nursery:
                for address in filter(None, endpoints):
                    nursery.start_soon(_fetch_metrics, address, self._target.password(), pages)
            self._live_state.put("latencies", list(slowest(pages).items()))
            await trio.sleep(INTERVAL_S)


def slowest(pages: Iterable[str]) -> dict[str, Times]:
    """Returns the maximum over all brokers for each displayed request type and quantile."""
    times: dict[str, Times] = {}
    for request, quantile, value in (sample for page in pages for sample in _SAMPLE.findall(page)):
        of_request = times.setdefault(request, {})
        of_request[quantile] = max(of_request.get(quantile, 0.0), float(value))
    return {request: times[request] for request in SHOWN if request in times}


async def _fetch_metrics(address: str, password: str | None, pages: list[str]) -> None:
    """Adds the metrics of a node to `pages`, unless the node is down or slow."""
    page = bytearray()

    async def receive(piece: bytes) -> None:
        page.extend(piece[: _MAX_BYTES - len(page)])

    with trio.move_on_after(_TIMEOUT_S):
        if await read_page(address, f"/metrics?{urlencode({'name[]': METRIC})}", password=password, receive=receive):
            pages.append(page.decode(errors="replace"))
