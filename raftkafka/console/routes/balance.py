"""Routes of the Balance view: the load of each broker, and the moves that the controller would make, with its reasons."""

from __future__ import annotations

from typing import Any

from starlette.requests import Request
from starlette.routing import Route

from raftkafka.client.cluster import ClusterClient
from raftkafka.console.console import Console
from raftkafka.tools.balance.pages import HOW_TO_MOVE, Bar, Cell, Section, balance_page, metadata_page
from raftkafka.tools.balance.queries import BalanceUnsupported, count_leaders, request_balance

TIMEOUT_MS = 5_000
PARTITIONS_SHOWN = 10


def routes(console: Console) -> list[Route]:
    """Returns the routes of this module."""
    return [console.get("/api/balance", show), console.post("/api/balance", move)]


async def show(cluster: ClusterClient, _: Request) -> list[dict[str, Any]]:
    """Returns the sections that `raftkafka balance` prints. Each section is a sentence and a table."""
    return await _sections(cluster, execute=False)


async def move(cluster: ClusterClient, _: dict[str, Any]) -> list[dict[str, Any]]:
    """Executes one balancing round now and returns the moves that it made."""
    return await _sections(cluster, execute=True)


async def _sections(cluster: ClusterClient, *, execute: bool) -> list[dict[str, Any]]:
    try:
        response = await request_balance(cluster, execute=execute, timeout_ms=TIMEOUT_MS)
    except BalanceUnsupported:  # Apache Kafka has no balancer API
        return [_section_as_json(section) for section in metadata_page(await count_leaders(cluster))]
    return [_section_as_json(section) for section in balance_page(response, executed=execute, partitions_shown=PARTITIONS_SHOWN)]


def _section_as_json(section: Section) -> dict[str, Any]:
    return {
        "sentence": section.sentence.replace(HOW_TO_MOVE, ""),  # the page has a button instead of this hint
        "headings": [{"text": heading, "isNumber": heading in section.right} for heading in section.headings],
        "rows": [[_cell(cell) for cell in row] for row in section.rows],
    }


def _cell(cell: Cell) -> str | dict[str, float]:
    return {"filled": cell.filled, "mean": cell.mean, "heat": cell.heat} if isinstance(cell, Bar) else cell
