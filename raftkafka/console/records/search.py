"""Searches the records of a topic, forward or backward, within a limit on the number of matches and on time."""

from __future__ import annotations

import contextlib
from collections.abc import Mapping

import attrs
import trio

from raftkafka.base.ids import TopicPartition
from raftkafka.client.cluster import BACKOFF_S, ClusterClient
from raftkafka.client.connection import RequestFailed
from raftkafka.client.fetching import FetchedRecords, Outcome, read
from raftkafka.console.handlers import BadRequest
from raftkafka.console.polling.topic_stats import Offsets
from raftkafka.console.records.formats import FoundRecord
from raftkafka.console.records.serdes import TEXT, Serdes
from raftkafka.protocol.messages.metadata import MetadataResponseTopic

SEARCH_S = 4.0
"""The time limit of one search. The result says how far the search got, so that the caller can continue it."""
_NEWEST_STEP = 200


@attrs.frozen(kw_only=True)
class Filter:
    """Selects the records that have exactly this `key`, and contain this `text` (ignoring case) in the key, the value or a header."""

    key: str = ""
    text: str = ""
    committed_only: bool = False
    """Whether to return only the records that a `read_committed` consumer would get."""
    key_format: str = TEXT
    value_format: str = TEXT

    def matches(self, found: FoundRecord) -> bool:
        """Returns whether a record is selected. Decoded keys and values are searched too."""
        record = found.record
        if self.committed_only and found.outcome is Outcome.ABORTED:
            return False
        key, value = (None if each is None else each.text for each in (found.key, found.value))
        if self.key and record.key != self.key.encode() and key not in (self.key, f'"{self.key}"'):
            return False
        if not self.text:
            return True
        parts = [(key, record.key), (value, record.value), *((None, data) for _, data in record.headers)]
        texts = [
            *(text or data.decode(errors="replace") for text, data in parts if data is not None),
            *(name for name, _ in record.headers),
        ]
        return any(self.text.casefold() in text.casefold() for text in texts)


def _leaders_of(topic: MetadataResponseTopic) -> dict[TopicPartition, int]:
    return {TopicPartition(topic.name or "", each.partition_index): each.leader_id for each in topic.partitions}


class Search:
    """One search for matching records in a topic."""

    def __init__(self, cluster: ClusterClient, topic: MetadataResponseTopic, wanted: Filter, *, limit: int, serdes: Serdes) -> None:
        self.found: list[FoundRecord] = []
        self.scanned = 0
        self.left: dict[TopicPartition, int] = {}
        """The offset at which to continue, for each partition that was not scanned completely."""
        self.reached: dict[TopicPartition, int] = {}
        """The position in every partition after a forward search."""
        self._cluster = cluster
        self._topic = topic
        self._leaders = _leaders_of(topic)
        self._wanted = wanted
        self._limit = limit
        self._serdes = serdes
        self._deadline = trio.current_time() + SEARCH_S

    @property
    def _is_finished(self) -> bool:
        return len(self.found) >= self._limit or trio.current_time() >= self._deadline

    async def forward(self, first: Offsets, ends: Offsets) -> None:
        """Scans forward from the given offsets. Each round fetches from all partitions."""
        self.reached = dict(first)
        while True:
            self.left = {each: offset for each, offset in self.reached.items() if offset < ends.get(each, offset)}
            if not self.left or self._is_finished:
                return
            for partition, fetched in (await self._read(self.left)).items():
                if len(self.found) >= self._limit:
                    break
                self.reached[partition] = min(fetched.next_offset, ends[partition])
                for each in await self._records(partition, fetched, end=ends[partition]):
                    if len(self.found) >= self._limit:
                        self.reached[partition] = each.record.offset
                        break
                    self._scan(each)

    async def backward(self, starts: Offsets, ends: Offsets) -> None:
        """Scans backward from the given end offsets, and sorts the matches by timestamp, newest first."""
        left = {each: end for each, end in ends.items() if end > starts.get(each, end)}
        step = max(1, min(_NEWEST_STEP, self._limit))
        while left and not self._is_finished:
            for partition, end in list(left.items()):
                offset = left[partition] = max(starts[partition], end - step)
                while offset < end:
                    fetched = (await self._read({partition: offset}))[partition]
                    if fetched.next_offset <= offset:
                        break
                    for each in await self._records(partition, fetched, end=end):
                        self._scan(each)
                    offset = fetched.next_offset
            left = {each: end for each, end in left.items() if end > starts[each]}
            step *= 4
        self.found.sort(key=lambda each: (-each.record.timestamp, -each.record.offset, each.partition))
        # The next search must find the matches beyond the limit again.
        for each in self.found[self._limit :]:
            partition = TopicPartition(self._topic.name or "", each.partition)
            left[partition] = max(left.get(partition, 0), each.record.offset + 1)
        del self.found[self._limit :]
        self.left = left

    async def _read(self, wanted: Mapping[TopicPartition, int]) -> dict[TopicPartition, FetchedRecords]:
        """Fetches from at least one of the partitions, and follows their leaders when they change."""
        deadline = trio.current_time() + SEARCH_S
        while True:
            found = await self._read_once(wanted)
            if len(found) < len(wanted):
                self._leaders |= _leaders_of((await self._cluster.metadata([self._topic.name or ""])).topics[0])
            if found:
                return found
            if trio.current_time() >= deadline:
                raise BadRequest(f"The leader of {next(iter(wanted))} is not available. Try again in a moment.")
            await trio.sleep(BACKOFF_S)

    async def _read_once(self, wanted: Mapping[TopicPartition, int]) -> dict[TopicPartition, FetchedRecords]:
        found: dict[TopicPartition, FetchedRecords] = {}
        for leader_id in {self._leaders[each] for each in wanted} - {-1}:
            offsets = {each: offset for each, offset in wanted.items() if self._leaders[each] == leader_id}
            with contextlib.suppress(RequestFailed):
                # Only a read_committed fetch lists the aborted transactions, and only the other kind reads past the last stable offset.
                stable = await read(self._cluster, leader_id, self._topic.topic_id, offsets, committed=True)
                unstable = {each: offsets[each] for each, fetched in stable.items() if offsets[each] >= fetched.last_stable_offset}
                if self._wanted.committed_only:
                    unstable = {}
                found |= {each: fetched for each, fetched in stable.items() if each not in unstable}
                if unstable:
                    found |= await read(self._cluster, leader_id, self._topic.topic_id, unstable)
        return found

    async def _records(self, partition: TopicPartition, fetched: FetchedRecords, *, end: int) -> list[FoundRecord]:
        records = [each for each in fetched.records if each.offset < end]
        keys = await self._serdes.decode(self._wanted.key_format, (each.key for each in records))
        values = await self._serdes.decode(self._wanted.value_format, (each.value for each in records))
        return [
            FoundRecord(
                partition=partition.partition,
                record=each,
                outcome=fetched.outcomes.get(each.offset),
                key=None if each.key is None else keys.get(each.key),
                value=None if each.value is None else values.get(each.value),
            )
            for each in records
        ]

    def _scan(self, found: FoundRecord) -> None:
        self.scanned += 1
        if self._wanted.matches(found):
            self.found.append(found)
