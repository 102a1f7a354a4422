"""The message browser: reads records (newest first, or from the beginning, an offset or a time), filters them, and produces single records.

Keys and values are sent as text if they are valid UTF-8, and as hexadecimal otherwise. Long ones are truncated; `size` is the full size.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any

import trio
from starlette.requests import Request
from starlette.routing import Route

from raftkafka.base.ids import TopicPartition
from raftkafka.client.cluster import ClusterClient
from raftkafka.console.console import Console
from raftkafka.console.handlers import BadRequest, integer_field, string_field
from raftkafka.console.records import FetchedRecords, read
from raftkafka.console.topic_stats import log_offsets
from raftkafka.protocol.messages.metadata import MetadataResponseTopic
from raftkafka.storage.record_batch import Record
from raftkafka.tools.consumer_groups.log_offsets import EARLIEST, LATEST
from raftkafka.tools.java_errors import raise_for_error
from raftkafka.tools.properties_file import read_properties

LIMIT = 500
SHOWN_CHARACTERS = 20_000
SEARCH_S = 4.0
"""The time limit of one search. The response says how far the search got, so that the page can continue it."""
WRITE_TIMEOUT_MS = 8_000
ANY_PARTITION = -1
_NEWEST_STEP = 200

Matches = Callable[[Record], bool]


def routes(console: Console) -> list[Route]:
    """Returns the routes of this module."""

    async def write(cluster: ClusterClient, body: dict[str, Any]) -> dict[str, Any]:
        return await produce(cluster, body, console.target.client_file())

    return [console.get("/api/messages", browse), console.post("/api/messages", write)]


async def browse(cluster: ClusterClient, request: Request) -> dict[str, Any]:
    """Returns the records that match a search.

    `from` is `newest`, `oldest`, `offset` or `time` (the last two with `at`), or `after` (with `after`, the offsets from an earlier
    response).

    The response has `records`, the number `scanned`, and `next`, the offset at which to continue in each partition that has more records.
    `reached` has the position in every partition, for a page that polls for new records. It is empty for `newest`.
    """
    params = request.query_params
    topic = await _topic(cluster, params.get("topic", ""))
    limit = max(1, min(LIMIT, _number(params.get("limit") or "100")))
    chosen = params.get("partition") or "all"
    partitions = [
        TopicPartition(topic.name or "", each.partition_index)
        for each in topic.partitions
        if chosen == "all" or each.partition_index == _number(chosen)
    ]
    if not partitions:
        raise BadRequest(f"Topic {topic.name} has no partition {chosen}.")
    search = _Search(cluster, topic, _filter(params.get("text") or "", params.get("key") or ""), limit)
    starts = dict(await log_offsets(cluster, partitions, EARLIEST))
    ends = dict(await log_offsets(cluster, partitions, LATEST))
    begin, at = params.get("from") or "newest", params.get("at") or ""
    if begin == "newest":
        before = _offsets(params.get("before") or "")
        await search.backward(starts, {each: min(end, before.get(each.partition, end)) for each, end in ends.items()})
    else:
        first = await _first(cluster, begin, at, _offsets(params.get("after") or ""), starts, ends)
        await search.forward(first, ends)
    return {"records": search.found, "scanned": search.scanned, "next": search.left, "reached": search.reached}


async def produce(cluster: ClusterClient, body: dict[str, Any], client_file: str) -> dict[str, Any]:
    """Produces one record with `key` and `value` (either may be null) and `headers` (a list of pairs).

    If no partition is given, the key selects it as in the Java producer. `client_file` has the credentials (see `Target.client_file`).
    """
    topic = string_field(body, "topic")
    raise_for_error((await cluster.metadata([topic])).topics[0].error_code)
    headers = body.get("headers") or []
    if not isinstance(headers, list) or not all(isinstance(each, list) and len(each) == 2 for each in headers):
        raise BadRequest("`headers` must be a list of [name, value] pairs.")
    partition = ANY_PARTITION if body.get("partition") in (None, "") else integer_field(body, "partition")
    settings = {
        **(read_properties(client_file) if client_file else {}),
        "bootstrap.servers": ",".join(f"{each.host}:{each.port}" for each in await cluster.brokers()),
    }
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

    from raftkafka.tools.clients import open_producer

    deliveries: list[dict[str, Any]] = []

    def delivered(error: Any, message: Any) -> None:
        deliveries.append({"error": error.str()} if error is not None else {"partition": message.partition(), "offset": message.offset()})

    timeouts = {"request.timeout.ms": str(WRITE_TIMEOUT_MS // 2), "delivery.timeout.ms": str(WRITE_TIMEOUT_MS)}
    producer = open_producer({**settings, "linger.ms": "0", **timeouts})
    try:
        producer.produce(topic, value=value, key=key, headers=headers, on_delivery=delivered, partition=partition)
    except KafkaException as error:
        raise BadRequest(error.args[0].str()) from None
    producer.flush()
    if "error" in deliveries[0]:
        raise BadRequest(f"Failed to produce the record: {deliveries[0]['error']}.")
    return deliveries[0]


class _Search:
    """One search for matching records in a topic, limited by a number of records and a deadline."""

    def __init__(self, cluster: ClusterClient, topic: MetadataResponseTopic, matches: Matches, limit: int) -> None:
        self.found: list[dict[str, Any]] = []
        self.scanned = 0
        self.left: dict[int, int] = {}
        """The offset at which to continue, for each partition that was not scanned completely."""
        self.reached: dict[int, int] = {}
        self._cluster = cluster
        self._topic = topic
        self._leaders = {TopicPartition(topic.name or "", each.partition_index): each.leader_id for each in topic.partitions}
        self._matches = matches
        self._limit = limit
        self._deadline = trio.current_time() + SEARCH_S

    async def forward(self, first: Mapping[TopicPartition, int], ends: Mapping[TopicPartition, int]) -> None:
        """Scans forward from the given offsets. Each round fetches from all partitions."""
        self.reached = {each.partition: offset for each, offset in first.items()}
        left = {each: offset for each, offset in first.items() if offset < ends.get(each, offset)}
        while left and len(self.found) < self._limit and trio.current_time() < self._deadline:
            for partition, fetched in (await self._read(left)).items():
                for record in fetched.records:
                    if len(self.found) >= self._limit:
                        left[partition] = record.offset
                        break
                    self._scan(partition, record)
                else:
                    left[partition] = fetched.next_offset
                self.reached[partition.partition] = left[partition]
            left = {each: offset for each, offset in left.items() if offset < ends[each]}
        self.left = {each.partition: offset for each, offset in left.items()}

    async def backward(self, starts: Mapping[TopicPartition, int], ends: Mapping[TopicPartition, int]) -> None:
        """Scans backward from the given end offsets, and sorts the matches by timestamp, newest first."""
        left = {each: end for each, end in ends.items() if end > starts.get(each, end)}
        step = max(1, min(_NEWEST_STEP, self._limit))
        while left and len(self.found) < self._limit and trio.current_time() < self._deadline:
            for partition, end in list(left.items()):
                begin = max(starts[partition], end - step)
                offset = begin
                while offset < end:
                    fetched = (await self._read({partition: offset})).get(partition)
                    if fetched is None or fetched.next_offset <= offset:
                        break
                    for record in fetched.records:
                        if record.offset < end:
                            self._scan(partition, record)
                    offset = fetched.next_offset
                left[partition] = begin
            left = {each: end for each, end in left.items() if end > starts[each]}
            step *= 4
        self.found.sort(key=lambda each: (-each["time"], -each["offset"], each["partition"]))
        self._keep_newest(left)

    def _keep_newest(self, left: Mapping[TopicPartition, int]) -> None:
        """Drops the matches beyond the limit, and sets the continuation offsets so that the next search finds them again."""
        dropped = self.found[self._limit :]
        del self.found[self._limit :]
        before = {each.partition: end for each, end in left.items()}
        for each in dropped:
            before[each["partition"]] = max(before.get(each["partition"], 0), each["offset"] + 1)
        self.left = before

    async def _read(self, wanted: Mapping[TopicPartition, int]) -> dict[TopicPartition, FetchedRecords]:
        by_leader: dict[int, dict[TopicPartition, int]] = {}
        for partition, offset in wanted.items():
            leader_id = self._leaders[partition]
            if leader_id >= 0:
                by_leader.setdefault(leader_id, {})[partition] = offset
        found: dict[TopicPartition, FetchedRecords] = {}
        for leader_id, its_partitions in by_leader.items():
            found |= await read(self._cluster, leader_id, self._topic.topic_id, its_partitions)
        if not found:
            raise BadRequest("No partition leader of this topic is available. Try again in a moment.")
        return found

    def _scan(self, partition: TopicPartition, record: Record) -> None:
        self.scanned += 1
        if self._matches(record):
            self.found.append(shown(partition.partition, record))


def shown(partition: int, record: Record) -> dict[str, Any]:
    """Converts a record to JSON for the page."""
    return {
        "partition": partition,
        "offset": record.offset,
        "time": record.timestamp,
        "key": _shown(record.key),
        "value": _shown(record.value),
        "headers": [[name, _shown(value)] for name, value in record.headers],
    }


def _shown(data: bytes | None) -> dict[str, Any] | None:
    if data is None:
        return None
    try:
        text, is_hex = data.decode(), False
    except UnicodeDecodeError:
        text, is_hex = data[: SHOWN_CHARACTERS // 2].hex(), True
    return {"text": text[:SHOWN_CHARACTERS], "hex": is_hex, "size": len(data)}


async def _topic(cluster: ClusterClient, name: str) -> MetadataResponseTopic:
    topic = (await cluster.metadata([name])).topics[0]
    raise_for_error(topic.error_code)
    return topic


async def _first(
    cluster: ClusterClient,
    begin: str,
    at: str,
    after: Mapping[int, int],
    starts: Mapping[TopicPartition, int],
    ends: Mapping[TopicPartition, int],
) -> dict[TopicPartition, int]:
    """Returns the offset at which the search starts in each partition."""
    if begin == "oldest":
        return dict(starts)
    if begin == "after":
        return {each: max(after[each.partition], starts.get(each, 0)) for each in ends if each.partition in after}
    if begin == "offset":
        return {each: max(start, _number(at)) for each, start in starts.items()}
    if begin == "time":
        found = await log_offsets(cluster, list(ends), _number(at))
        return {each: found.get(each, end) for each, end in ends.items()}
    raise BadRequest(f"`from` must be newest, oldest, offset, time or after, not {begin}.")


def _filter(text: str, key: str) -> Matches:
    """Returns a predicate for records that have exactly this key, and contain this text (ignoring case) in the key, the value or a header
    value.
    """
    wanted_key, wanted = key.encode(), text.casefold()

    def matches(record: Record) -> bool:
        if key and record.key != wanted_key:
            return False
        return not wanted or any(wanted in part.decode(errors="replace").casefold() for part in _parts(record))

    return matches


def _parts(record: Record) -> Sequence[bytes]:
    return [part for part in (record.key, record.value, *(value for _, value in record.headers)) if part is not None]


def _offsets(text: str) -> dict[int, int]:
    """Parses `0:120,1:98` into offsets by partition."""
    return {_number(partition): _number(offset) for partition, _, offset in (each.partition(":") for each in text.split(",") if each)}


def _number(text: str) -> int:
    if not text.lstrip("-").isdecimal() or len(text) > 19:
        raise BadRequest(f"{text[:40]!r} is not an integer.")
    return int(text)


def _optional(body: dict[str, Any], key: str) -> bytes | None:
    return None if body.get(key) is None else string_field(body, key).encode()
