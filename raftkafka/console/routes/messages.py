"""The routes of the message browser: search the records of a topic, and download them as JSON Lines."""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping
from typing import Any

import attrs
from starlette.requests import Request
from starlette.responses import Response, StreamingResponse
from starlette.routing import Route

from raftkafka.base.ids import TopicPartition
from raftkafka.client.cluster import ClusterClient
from raftkafka.console.console import Console
from raftkafka.console.handlers import BadRequest
from raftkafka.console.polling.topic_stats import Offsets, log_offsets
from raftkafka.console.records.formats import as_json_line, for_page
from raftkafka.console.records.search import Filter, Search
from raftkafka.console.records.serdes import TEXT, Serdes
from raftkafka.protocol.messages.metadata import MetadataResponseTopic
from raftkafka.tools.consumer_groups.log_offsets import EARLIEST, LATEST
from raftkafka.tools.java.errors import raise_for_error

LIMIT = 500
_DOWNLOAD_STEP = 20_000
"""The most records that a download holds in memory."""
_ISOLATION_LEVELS = ("read_uncommitted", "read_committed")


@attrs.frozen(kw_only=True)
class Scope:
    """The partitions and records that a request selects. `starts` and `ends` have the same partitions, and omit the `unavailable` ones."""

    topic: MetadataResponseTopic
    wanted: Filter
    starts: Offsets
    ends: Offsets
    unavailable: list[int]


def routes(console: Console) -> list[Route]:
    """Returns the routes of this module."""
    return [
        console.get("/api/messages", lambda cluster, request: browse(cluster, request, console.serdes)),
        console.get("/api/messages/download", lambda cluster, request: download(cluster, request, console)),
    ]


async def browse(cluster: ClusterClient, request: Request, serdes: Serdes) -> dict[str, Any]:
    """Returns the records that match a search.

    `from` is `newest`, `oldest`, `end`, `offset` or `time` (the last two with `at`), or `after` (with `after`, the offsets from an earlier
    response). `isolation` is `read_uncommitted` or `read_committed`. `keyFormat` and `valueFormat` name formats of `Serdes`.

    The response has `records`, the number `scanned`, and `next`, the offset at which to continue in each partition that has more records.
    `reached` has the position in every partition, for a page that polls for new records. It is empty for `newest`.
    """
    params = request.query_params
    scope = await _scope(cluster, params, serdes)
    search = Search(cluster, scope.topic, scope.wanted, limit=max(1, min(LIMIT, _number(params.get("limit") or "100"))), serdes=serdes)
    if (params.get("from") or "newest") == "newest":
        before = _offsets(params.get("before") or "")
        # A continued search names the partitions that have more records.
        ends = {each: min(end, before[each.partition]) for each, end in scope.ends.items() if each.partition in before}
        await search.backward(scope.starts, ends if before else scope.ends)
    else:
        await search.forward(await _first(cluster, params, scope), scope.ends)
    return {
        "records": [for_page(each) for each in search.found],
        "scanned": search.scanned,
        "next": {each.partition: offset for each, offset in search.left.items()},
        "reached": {each.partition: offset for each, offset in search.reached.items()},
        "unavailable": scope.unavailable,
    }


async def download(cluster: ClusterClient, request: Request, console: Console) -> Response:
    """Streams all records that match a search as JSON Lines, up to the end offsets at the time of the request.

    A failure after the first line aborts the connection, so that the browser does not keep an incomplete file.
    """
    scope = await _scope(cluster, request.query_params, console.serdes)
    if scope.unavailable:
        raise BadRequest(f"The download would be incomplete, because partition {scope.unavailable[0]} is unavailable.")
    first = await _first(cluster, request.query_params, scope)
    name = scope.topic.name or ""

    async def lines() -> AsyncIterator[bytes]:
        left = first
        while left:
            async with console.target.client(preferred=console.watcher.responsive_addresses) as own_client:
                search = Search(own_client, await _topic(own_client, name), scope.wanted, limit=_DOWNLOAD_STEP, serdes=console.serdes)
                await search.forward(left, scope.ends)
            if search.left == left:
                raise BadRequest(f"The download of {name} stopped, because its records cannot be fetched.")
            left = search.left
            yield "".join(as_json_line(name, each) for each in search.found).encode(errors="backslashreplace")

    headers = {"cache-control": "no-store", "content-disposition": f'attachment; filename="{name}.jsonl"'}
    return StreamingResponse(lines(), 200, headers, "application/jsonl")


async def _scope(cluster: ClusterClient, params: Mapping[str, str], serdes: Serdes) -> Scope:
    topic = await _topic(cluster, params.get("topic", ""))
    chosen = params.get("partition") or "all"
    partitions = [each for each in topic.partitions if chosen == "all" or each.partition_index == _number(chosen)]
    if not partitions:
        raise BadRequest(f"Topic {topic.name} has no partition {chosen}.")
    isolation = params.get("isolation") or _ISOLATION_LEVELS[0]
    if isolation not in _ISOLATION_LEVELS:
        raise BadRequest(f"`isolation` must be {' or '.join(_ISOLATION_LEVELS)}, not {isolation[:40]!r}.")
    key_format, value_format = (params.get(f"{part}Format") or TEXT for part in ("key", "value"))
    for name in (key_format, value_format):
        serdes.codec(name)  # a download cannot report an unknown format once it has begun
    wanted = Filter(
        key=params.get("key") or "",
        text=params.get("text") or "",
        committed_only=isolation == "read_committed",
        key_format=key_format,
        value_format=value_format,
    )
    led = [TopicPartition(topic.name or "", each.partition_index) for each in partitions if each.leader_id >= 0]
    starts = await log_offsets(cluster, led, EARLIEST)
    ends = await log_offsets(cluster, list(starts), LATEST, committed=wanted.committed_only)
    unavailable = sorted({each.partition_index for each in partitions} - {each.partition for each in ends})
    return Scope(topic=topic, wanted=wanted, starts={each: starts[each] for each in ends}, ends=ends, unavailable=unavailable)


async def _topic(cluster: ClusterClient, name: str) -> MetadataResponseTopic:
    topic = (await cluster.metadata([name])).topics[0]
    raise_for_error(topic.error_code)
    return topic


async def _first(cluster: ClusterClient, params: Mapping[str, str], scope: Scope) -> Offsets:
    """Returns the offset at which a forward search starts in each partition."""
    match params.get("from") or "oldest":
        case "oldest":
            return scope.starts
        case "end":
            return scope.ends
        case "after":
            after = _offsets(params.get("after") or "")
            # A page that polls for new records has no position in a partition that was unavailable until now.
            return {each: max(after.get(each.partition, scope.ends[each]), start) for each, start in scope.starts.items()}
        case "offset":
            offset = _number(params.get("at") or "")
            return {each: max(start, offset) for each, start in scope.starts.items()}
        case "time":
            found = await log_offsets(cluster, list(scope.ends), max(0, _number(params.get("at") or "")))
            return {each: found.get(each, end) for each, end in scope.ends.items()}
        case other:
            raise BadRequest(f"`from` must be newest, oldest, end, offset, time or after, not {other[:40]!r}.")


def _offsets(text: str) -> dict[int, int]:
    """Parses `0:120,1:98` into offsets by partition."""
    return {_number(partition): _number(offset) for partition, _, offset in (each.partition(":") for each in text.split(",") if each)}


def _number(text: str) -> int:
    if not text:
        raise BadRequest("Enter the offset or the time at which the search starts.")
    if not text.removeprefix("-").isdecimal() or len(text) > 18:
        raise BadRequest(f"{text[:40]!r} is not an integer of at most 18 digits.")
    return int(text)
