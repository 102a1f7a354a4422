"""Routes of the Balance view: the load of each broker, and the moves that the controller would make, with its reasons."""

from __future__ import annotations

from typing import Any

import attrs
from starlette.requests import Request
from starlette.routing import Route

from raftkafka.base.texts import ENGLISH, translate
from raftkafka.client.cluster import ClusterClient, Unreachable
from raftkafka.client.connection import RequestFailed
from raftkafka.console.console import Console
from raftkafka.tools.balance.pages import Bar, Section, balance_page, metadata_page
from raftkafka.tools.balance.queries import BalanceUnsupported, count_leaders, request_balance

TIMEOUT_MS = 5_000
PARTITIONS_SHOWN = 10


def routes(console: Console) -> list[Route]:
    """Returns the routes of this module."""
    return [console.get("/api/balance", show), console.post("/api/balance", move)]


async def show(cluster: ClusterClient, request: Request) -> list[dict[str, Any]]:
    """Returns the sections that `raftkafka balance` prints, in the language `lang`. Each section is a sentence and a table."""
    return await _sections(cluster, request.query_params.get("lang", ENGLISH), execute=False)


async def move(cluster: ClusterClient, body: dict[str, Any]) -> list[dict[str, Any]]:
    """Executes one balancing round now and returns the moves that it made."""
    return await _sections(cluster, str(body.get("lang", ENGLISH)), execute=True)


async def _sections(cluster: ClusterClient, language: str, *, execute: bool) -> list[dict[str, Any]]:
    try:
        response = await request_balance(cluster, execute=execute, timeout_ms=TIMEOUT_MS)
        sections = balance_page(response, executed=execute, partitions_shown=PARTITIONS_SHOWN, hint="")  # The page has a button instead.
    except BalanceUnsupported:  # Apache Kafka has no balancer API
        sections = metadata_page(await count_leaders(cluster))
    except RequestFailed as error:
        raise Unreachable(f"No active controller has responded. {error}") from None
    return [_section_as_json(section, language) for section in sections]


def _section_as_json(section: Section, language: str) -> dict[str, Any]:
    return {
        "sentence": translate(section.sentence, language),
        "headings": [{"text": translate(heading, language), "isNumber": heading in section.right} for heading in section.headings],
        "rows": [[attrs.asdict(cell) if isinstance(cell, Bar) else translate(cell, language) for cell in row] for row in section.rows],
    }
