"""The state that the console's modules share, and the helpers with which they define routes that call the cluster.

Each feature has its own module (`topics`, `groups`, ...) with a function `routes(console)`.
"""

from __future__ import annotations

import shlex
import shutil
import sys
from collections.abc import Awaitable, Callable
from importlib import metadata
from pathlib import Path
from typing import Any

from starlette.requests import Request
from starlette.routing import Route

from raftkafka.base.program import program
from raftkafka.cluster.state.partitions import Replication
from raftkafka.cluster.state.snapshot import Snapshot
from raftkafka.console.client import ConsoleClient
from raftkafka.console.handlers import json_handler, read_json_body
from raftkafka.console.polling.event_log import EventLog
from raftkafka.console.polling.lag import LagPoller
from raftkafka.console.polling.latencies import LatencyPoller
from raftkafka.console.polling.live_state import LiveState
from raftkafka.console.polling.open_pages import OpenPages
from raftkafka.console.polling.page_state import cluster_json, topics_json
from raftkafka.console.polling.topic_stats import TopicStats
from raftkafka.console.polling.watcher import Watcher
from raftkafka.console.records.serdes import Serdes
from raftkafka.console.streams import Emit
from raftkafka.console.target import Target

Query = Callable[[ConsoleClient, Request], Awaitable[object]]
Change = Callable[[ConsoleClient, dict[str, Any]], Awaitable[object]]


class Console:
    """The console of one cluster: its live state, event log and background tasks."""

    def __init__(self, target: Target, *, read_only: bool = False, token: str = "", serdes: Serdes | None = None) -> None:
        self.target = target
        self.serdes = serdes or Serdes()
        self.live_state = LiveState()
        self.open_pages = OpenPages()
        self.watcher = Watcher(target, self._on_snapshot)
        self.event_log = EventLog(lambda entries: self.live_state.put("story", entries))
        volumes = TopicStats(target, self.live_state, lambda: self.watcher.partitions)
        latencies = LatencyPoller(target, self.live_state)
        self.lag = LagPoller(target, self.live_state)
        self.background_tasks: list[Callable[[], Awaitable[None]]] = [self._follow, volumes.run, latencies.run, self.lag.run]
        """The background tasks that run while a page is open. Modules add their tasks before `run` is called."""
        self._published: Replication | None = None
        """The partition states that the pages have. Snapshots share them while nothing changes."""
        self._read_only = read_only
        self._token = token

    async def run(self) -> None:
        """Runs the background tasks whenever a page is open. Never returns."""
        await self.open_pages.run_while_open(*self.background_tasks)

    async def _follow(self) -> None:
        self.event_log.reset()
        self._published = None
        try:
            await self.watcher.run()
        finally:
            self.live_state.forget(keep=("story",))

    # --- helpers for defining routes

    def get(self, path: str, query: Query) -> Route:
        """Returns a GET route that calls `query` with a cluster client."""

        async def handle(request: Request) -> object:
            return await self.with_client(lambda cluster: query(cluster, request))

        return Route(path, json_handler(handle))

    def post(self, path: str, change: Change) -> Route:
        """Returns a POST route that calls `change` with a cluster client and the JSON body of the request."""

        async def handle(request: Request) -> object:
            body = await read_json_body(request)
            return await self.with_client(lambda cluster: change(cluster, body))

        return Route(path, json_handler(handle), methods=["POST"])

    async def with_client(self, work: Callable[[ConsoleClient], Awaitable[object]]) -> object:
        """Opens a cluster client, calls the function with it, and returns the result."""
        async with self.target.client(preferred=self.watcher.responsive_addresses) as cluster:
            return await work(cluster)

    # --- routes that every page uses

    async def session(self, _: Request) -> object:
        """Returns the data that a page needs at startup. It includes the CSRF token, which is safe because only the console's own origin
        can read it.
        """
        layout = self.target.layout()
        return {
            "cluster": self.target.name,
            "clusterId": layout.cluster_id if layout is not None else None,
            "bootstrap": layout.bootstrap if layout is not None else self.target.bootstrap,
            "version": metadata.version("raftkafka"),
            "readOnly": self._read_only,
            "token": "" if self._read_only else self._token,
            "streamToken": self._token,
            "commandConfig": self.target.client_file(),
            "hasRegistry": self.serdes.registry is not None,
            "messageTypes": list(self.serdes.message_types),
            **command_prefixes(),
        }

    async def live(self, emit: Emit) -> None:
        """Streams the live state to a page."""
        async with self.open_pages.track():
            await self.live_state.stream(emit)

    def _on_snapshot(self, snapshot: Snapshot) -> None:
        self.event_log.observe(snapshot)
        self.live_state.put("nodes", cluster_json(snapshot))
        if snapshot.replication is not self._published:
            self._published = snapshot.replication
            self.live_state.put("topics", topics_json(snapshot.replication))


def command_prefixes() -> dict[str, str]:
    """Returns `program`, the shell words that run `raftkafka`, and `tools`, the folder with Kafka's scripts if this is a checkout.

    The page uses them to show commands that can be pasted into a terminal.
    """
    return {"program": _program(), "tools": "bin/" if Path("bin/kafka-topics.sh").exists() else ""}


def _program() -> str:
    if shutil.which("raftkafka"):
        return "raftkafka"
    script = Path(sys.executable).with_name("raftkafka")
    if not script.exists():
        return shlex.join(program())
    return shlex.quote(str(script.relative_to(Path.cwd()) if Path.cwd() in script.parent.parents else script))
