"""One cluster as the console sees it: what is known of it, who looks, and how a question gets to it and its answer to the page.

Each subject of the page has a module of its own here (`topics`, ...), which gives its addresses: `routes(console)`.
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
    """What the parts of the console share."""

    def __init__(self, target: Target, *, read_only: bool = False, token: str = "") -> None:
        self.target = target
        self.board = Board()
        self.audience = Audience()
        self.watcher = Watcher(target, self._see)
        self.story = Story(lambda sentences: self.board.put("story", sentences))
        volumes, latencies = Volumes(target, self.board, lambda: self.watcher.partitions), Latencies(target, self.board)
        self.works: list[Callable[[], Awaitable[None]]] = [self._follow, volumes.run, latencies.run]
        """What is done while somebody looks; parts add theirs before `run`."""
        self._told: Sequence[PartitionView] | None = None
        """The partitions that are on the board."""
        self._tools = "bin/" if Path("bin/kafka-topics.sh").exists() else ""
        self._read_only = read_only
        self._token = token

    async def run(self) -> None:
        """Follows the cluster whenever somebody looks; never returns."""
        await self.audience.entertain(*self.works)

    async def _follow(self) -> None:
        self.story.rest()
        await self.watcher.run()

    # --- how a part answers the page

    def get(self, path: str, query: Query) -> Route:
        """An address that reads something from the cluster."""

        async def answer(request: Request) -> object:
            return await self.ask(lambda cluster: query(cluster, request))

        return Route(path, answering(answer))

    def post(self, path: str, change: Change) -> Route:
        """An address that changes something in the cluster, as the JSON object that comes with the request says."""

        async def answer(request: Request) -> object:
            body = await body_of(request)
            return await self.ask(lambda cluster: change(cluster, body))

        return Route(path, answering(answer), methods=["POST"])

    async def ask(self, work: Callable[[ClusterClient], Awaitable[object]]) -> object:
        """Does something with a client of the cluster."""
        async with self.target.client(rather=self.watcher.answering) as cluster:
            return await work(cluster)

    # --- what every page needs

    async def session(self, _: Request) -> object:
        """What a page must know to begin with. Only the console's own page can read the answer, and so the token."""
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
        """What is on the board, again whenever it changes."""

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
    """Server-sent events, until the page closes the connection."""
    return StreamingResponse(events, 200, {"cache-control": "no-store"}, "text/event-stream")
