"""The routes of the message browser: search the records of a topic, download them as JSON Lines, and produce single records."""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping
from typing import Any

import attrs
import trio
from starlette.requests import Request
from starlette.responses import Response, StreamingResponse
from starlette.routing import Route

from raftkafka.base.ids import TopicPartition
from raftkafka.client.cluster import ClusterClient
from raftkafka.console.client import ConsoleClient
from raftkafka.console.console import Console
from raftkafka.console.handlers import BadRequest, integer_field, string_field
from raftkafka.console.polling.topic_stats import Offsets, log_offsets
from raftkafka.console.records.formats import as_json_line, for_page
from raftkafka.console.records.schemas import SchemaRegistry
from raftkafka.console.records.search import Filter, Search
from raftkafka.protocol.messages.metadata import MetadataResponseTopic
from raftkafka.tools.command_line.properties_file import read_properties
from raftkafka.tools.consumer_groups.log_offsets import EARLIEST, LATEST
from raftkafka.tools.java.errors import raise_for_error

LIMIT = 500
WRITE_TIMEOUT_MS = 8_000
ANY_PARTITION = -1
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
        console.get("/api/messages", lambda cluster, request: browse(cluster, request, console.registry)),
        console.get("/api/messages/download", lambda cluster, request: download(cluster, request, console)),
        console.post("/api/messages", lambda cluster, body: produce(cluster, body, console.target.client_file())),
    ]


async def browse(cluster: ClusterClient, request: Request, registry: SchemaRegistry | None) -> dict[str, Any]:
    """Returns the records that match a search.

    `from` is `newest`, `oldest`, `end`, `offset` or `time` (the last two with `at`), or `after` (with `after`, the offsets from an earlier
    response). `isolation` is `read_uncommitted` or `read_committed`.

    The response has `records`, the number `scanned`, and `next`, the offset at which to continue in each partition that has more records.
    `reached` has the position in every partition, for a page that polls for new records. It is empty for `newest`.
    """
    params = request.query_params
    scope = await _scope(cluster, params)
    search = Search(cluster, scope.topic, scope.wanted, limit=max(1, min(LIMIT, _number(params.get("limit") or "100"))), registry=registry)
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
    scope = await _scope(cluster, request.query_params)
    if scope.unavailable:
        raise BadRequest(f"The download would be incomplete, because partition {scope.unavailable[0]} is unavailable.")
    first = await _first(cluster, request.query_params, scope)
    name = scope.topic.name or ""

    async def lines() -> AsyncIterator[bytes]:
        left = first
        while left:
            async with console.target.client(preferred=console.watcher.responsive_addresses) as own_client:
                search = Search(own_client, await _topic(own_client, name), scope.wanted, limit=_DOWNLOAD_STEP, registry=console.registry)
                await search.forward(left, scope.ends)
            if search.left == left:
                raise BadRequest(f"The download of {name} stopped, because its records cannot be fetched.")
            left = search.left
            yield "".join(as_json_line(name, each) for each in search.found).encode(errors="backslashreplace")

    headers = {"cache-control": "no-store", "content-disposition": f'attachment; filename="{name}.jsonl"'}
    return StreamingResponse(lines(), 200, headers, "application/jsonl")


async def produce(cluster: ConsoleClient, body: dict[str, Any], client_file: str) -> dict[str, Any]:
    """Produces one record with `key` and `value` (either may be null) and `headers` (a list of pairs).

    If no partition is given, the key selects it as in the Java producer. `client_file` has the credentials (see `Target.client_file`).
    """
    topic = string_field(body, "topic")
    raise_for_error((await cluster.metadata([topic])).topics[0].error_code)
    headers = body.get("headers") or []
    if not isinstance(headers, list) or not all(isinstance(each, list) and len(each) == 2 for each in headers):
        raise BadRequest("`headers` must be a list of [name, value] pairs.")
    partition = ANY_PARTITION if body.get("partition") in (None, "") else integer_field(body, "partition")
    settings = {**(read_properties(client_file) if client_file else {}), "bootstrap.servers": cluster.address}
    pairs: list[tuple[str, str | bytes | None]] = [(str(name), str(value)) for name, value in headers]
    return await trio.to_thread.run_sync(_write, settings, topic, partition, _optional(body, "key"), _optional(body, "value"), pairs)


def _write(
    settings: Mapping[str, str],
    topic: str,
    partition: int,
    key: bytes | None,
    value: bytes | None,
    headers: list[tuple[str, str | bytes | None]],
) -> dict[str, Any]:
    from confluent_kafka import KafkaException

    from raftkafka.tools.librdkafka.clients import flush, open_producer

    deliveries: list[dict[str, Any]] = []

    def delivered(error: Any, message: Any) -> None:
        deliveries.append({"error": error.str()} if error is not None else {"partition": message.partition(), "offset": message.offset()})

    timeouts = {"request.timeout.ms": str(WRITE_TIMEOUT_MS // 2), "delivery.timeout.ms": str(WRITE_TIMEOUT_MS)}
    producer = open_producer({**settings, "linger.ms": "0", **timeouts})
    try:
        producer.produce(topic, value=value, key=key, headers=headers, on_delivery=delivered, partition=partition)
    except KafkaException as error:
        raise BadRequest(error.args[0].str()) from None
    flush(producer)
    if "error" in deliveries[0]:
        raise BadRequest(f"Failed to produce the record: {deliveries[0]['error']}.")
    return deliveries[0]


async def _scope(cluster: ClusterClient, params: Mapping[str, str]) -> Scope:
    topic = await _topic(cluster, params.get("topic", ""))
    chosen = params.get("partition") or "all"
    partitions = [each for each in topic.partitions if chosen == "all" or each.partition_index == _number(chosen)]
    if not partitions:
        raise BadRequest(f"Topic {topic.name} has no partition {chosen}.")
    isolation = params.get("isolation") or _ISOLATION_LEVELS[0]
    if isolation not in _ISOLATION_LEVELS:
        raise BadRequest(f"`isolation` must be {' or '.join(_ISOLATION_LEVELS)}, not {isolation[:40]!r}.")
    wanted = Filter(key=params.get("key") or "", text=params.get("text") or "", committed_only=isolation == "read_committed")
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


def _optional(body: dict[str, Any], key: str) -> bytes | None:
    return None if body.get(key) is None else string_field(body, key).encode()
