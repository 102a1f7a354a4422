"""`GET /metrics` returns the metrics of the node and of its process in the Prometheus text format."""

from __future__ import annotations

import itertools
import time
from urllib.parse import parse_qs

import trio

from raftkafka.broker.components import Components
from raftkafka.broker.metrics.page import metrics_page
from raftkafka.broker.metrics.text import Chunks, family, filter_families, gauge
from raftkafka.operating_system import disk_io_bytes, open_file_limit, process_usage
from raftkafka.server.http_server import Exchange, Route

CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8"
PIECE_CHARACTERS = 32 * 1024
"""The response is sent in pieces of about this size."""

STARTED_SECONDS = time.time()


def metrics_route(components: Components) -> Route:
    """Returns the route, which yields to other tasks between chunks of the page. `name[]` parameters select metrics by name."""

    async def respond(exchange: Exchange) -> None:
        wanted = frozenset(parse_qs(exchange.query).get("name[]", ()))
        chunks = (
            filter_families(metrics_page(components, wanted), wanted)
            if wanted
            else itertools.chain(metrics_page(components), process_metrics())
        )
        await exchange.begin(content_type=CONTENT_TYPE)
        piece = ""
        for chunk in chunks:
            piece += chunk
            if len(piece) >= PIECE_CHARACTERS:
                await exchange.send(piece)
                piece = ""
            await trio.lowlevel.checkpoint()
        await exchange.send(piece)

    return respond


def process_metrics() -> Chunks:
    """Yields the CPU, memory, file and disk metrics of the process. The `process_` names are those of the Prometheus client libraries."""
    yield from family("process_cpu_seconds_total", "counter", "CPU time of the process.", [("", time.process_time())])
    yield from family(
        "process_start_time_seconds", "gauge", "Start time of the process, in seconds since the epoch.", [("", STARTED_SECONDS)]
    )
    yield from family("process_max_fds", "gauge", "Maximum number of open file descriptors.", [("", open_file_limit())])
    if (usage := process_usage()) is not None:
        resident_bytes, open_files = usage
        yield from family("process_resident_memory_bytes", "gauge", "Resident memory size in bytes.", [("", resident_bytes)])
        yield from family("process_open_fds", "gauge", "Number of open file descriptors.", [("", open_files)])
    if (disk_io := disk_io_bytes()) is not None:
        read_bytes, written_bytes = disk_io
        yield from gauge("server_kafkaserver_linux_disk_read_bytes", "Bytes read from disks.", read_bytes)
        yield from gauge("server_kafkaserver_linux_disk_write_bytes", "Bytes written to disks.", written_bytes)
