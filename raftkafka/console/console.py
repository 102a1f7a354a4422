"""The state that the console's modules share, and the helpers with which they define routes that call the cluster.

Each feature has its own module (`topics`, `groups`, ...) with a function `routes(console)`.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from importlib import metadata
from pathlib import Path
from typing import Any

from starlette.requests import Request
from starlette.responses import Response, StreamingResponse
from starlette.routing import Route

from raftkafka.client.cluster import ClusterClient
from raftkafka.cluster.snapshot import PartitionView
from raftkafka.console.answers import answering, body_of
from raftkafka.console.audience import Audience
from raftkafka.console.board import Board
from raftkafka.console.latencies import Latencies
from raftkafka.console.story import Story
from raftkafka.console.target import Target
from raftkafka.console.volumes import Volumes
from raftkafka.console.watcher import Picture, Watcher

Query = Callable[[ClusterClient, Request], Awaitable[object]]
Change = Callable[[ClusterClient, dict[str, Any]], Awaitable[object]]


class Console:
    """The console of one cluster: its live state, event log and background tasks."""

    def __init__(self, target: Target, *, read_only: bool = False, token: str = "") -> None:
        self.target = target
        self.board = Board()
        self.audience = Audience()
        self.watcher = Watcher(target, self._see)
        self.story = Story(lambda sentences: self.board.put("story", sentences))
        volumes, latencies = Volumes(target, self.board, lambda: self.watcher.partitions), Latencies(target, self.board)
        self.works: list[Callable[[], Awaitable[None]]] = [self._follow, volumes.run, latencies.run]
        """The background tasks that run while a page is open. Modules add their tasks before `run` is called."""
        self._told: Sequence[PartitionView] | None = None
        """The partitions that were last published to the pages."""
        self._tools = "bin/" if Path("bin/kafka-topics.sh").exists() else ""
        self._read_only = read_only
        self._token = token

    async def run(self) -> None:
        """Runs the background tasks whenever a page is open. Never returns."""
        await self.audience.entertain(*self.works)

    async def _follow(self) -> None:
        self.story.rest()
        await self.watcher.run()

    # --- helpers for defining routes

    def get(self, path: str, query: Query) -> Route:
        """Returns a GET route that calls `query` with a cluster client."""

        async def answer(request: Request) -> object:
            return await self.ask(lambda cluster: query(cluster, request))

        return Route(path, answering(answer))

    def post(self, path: str, change: Change) -> Route:
        """Returns a POST route that calls `change` with a cluster client and the JSON body of the request."""

        async def answer(request: Request) -> object:
            body = await body_of(request)
            return await self.ask(lambda cluster: change(cluster, body))

        return Route(path, answering(answer), methods=["POST"])

    async def ask(self, work: Callable[[ClusterClient], Awaitable[object]]) -> object:
        """Opens a cluster client, calls the function with it, and returns the result."""
        async with self.target.client(rather=self.watcher.answering) as cluster:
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
            "tools": self._tools,
        }

    async def live(self, _: Request) -> Response:
        """Streams the live state to a page as server-sent events."""

        async def events() -> AsyncIterator[str]:
            async with self.audience.member():
                async for event in self.board.stream():
                    yield event

        return event_stream(events())

    def _see(self, picture: Picture) -> None:
        self.story.saw(picture)
        quorum = picture.quorum
        self.board.put(
            "nodes",
            {
                "quorum": {
                    "leader": quorum.leader_id,
                    "epoch": quorum.leader_epoch,
                    "highWatermark": quorum.high_watermark,
                    "ends": quorum.end_offsets,
                },
                "nodes": [
                    {
                        "id": node.node_id,
                        "address": node.address,
                        "roles": node.roles,
                        "process": node.process.value if node.process is not None else None,
                        "answers": node.answers,
                        "fenced": node.fenced,
                        "cut": node.cut,
                        "late": node.late,
                    }
                    for node in picture.nodes
                ],
            },
        )
        if picture.partitions is self._told:
            return
        self._told = picture.partitions
        by_topic: dict[str, list[list[object]]] = {}
        for each in picture.partitions:
            state = [each.leader_id, each.leader_epoch, each.replicas, each.isr, *([each.awaited] if each.leader_id < 0 else [])]
            by_topic.setdefault(each.topic, []).append(state)
        self.board.put("topics", by_topic)


def event_stream(events: AsyncIterator[str]) -> Response:
    """Returns a response that streams server-sent events until the page closes the connection."""
    return StreamingResponse(events, 200, {"cache-control": "no-store"}, "text/event-stream")
