"""Finds ids in the batches that the brokers have recorded. No consumer is needed, so retention and compaction cannot hide a record."""

from __future__ import annotations

import math
from collections.abc import Collection, Iterator, Sequence
from typing import NamedTuple

from jepsen_like.application.inputs.ids import IdFinder
from jepsen_like.application.logs import Logs
from jepsen_like.application.observations import Send
from jepsen_like.application.outputs.appearances import Appearance, Appearances, Position


class SentRecord(NamedTuple):
    """A record that contains an id, in a batch that a client sent. The broker may have rejected the batch, or lost it later."""

    send: Send
    number: int
    """The record's position in the batch."""
    rank: int
    occurrences: int
    content: int
    """`Appearance` and `Position` explain the last three fields."""

    @property
    def offset(self) -> int:
        return (self.send.offset or 0) + self.number

    def as_appearance(self) -> Appearance:
        return Appearance(
            output=self.send.partition.topic,
            partition=self.send.partition,
            position=Position(self.offset, self.rank),
            occurrences=self.occurrences,
            content=self.content,
            at_s=self.send.at_s,
        )


class TopicReader:
    """Finds the records of each id in some topics, or in all topics. It is an `OutputReader`, and also locates the inputs."""

    def __init__(self, finder: IdFinder, topics: Collection[str] | None = None) -> None:
        self._finder = finder
        self._topics = topics
        self._settled_count = 0
        self._settled: dict[str, list[SentRecord]] = {}
        self._recent: dict[str, list[SentRecord]] = {}

    def update(self, sends: Sequence[Send], *, settled_s: float = math.inf) -> None:
        """Searches the batches that were added to `sends` since the last call.

        Batches after `settled_s` are searched again in the next call, because an input command may still report an id that they contain.
        """
        while self._settled_count < len(sends) and sends[self._settled_count].at_s <= settled_s:
            self._search(sends[self._settled_count], into=self._settled)
            self._settled_count += 1
        self._recent = {}
        for send in sends[self._settled_count :]:
            self._search(send, into=self._recent)

    def ids(self) -> Iterator[str]:
        """Yields each id that any of the batches contains."""
        yield from self._settled
        yield from (record_id for record_id in self._recent if record_id not in self._settled)

    def sent(self, record_id: str) -> list[SentRecord]:
        """Returns every attempt to produce a record with the id, in order of time."""
        return [*self._settled.get(record_id, ()), *self._recent.get(record_id, ())]

    def stored(self, record_id: str, logs: Logs) -> list[SentRecord]:
        """Returns the records with the id that a `read_committed` consumer would get."""
        return [record for record in self.sent(record_id) if logs.is_stored(record.send)]

    def appearances(self, logs: Logs) -> Appearances:
        found = {}
        for record_id in self.ids():
            if records := self.stored(record_id, logs):
                found[record_id] = [record.as_appearance() for record in records]
        return found

    def _search(self, send: Send, *, into: dict[str, list[SentRecord]]) -> None:
        if self._topics is not None and send.partition.topic not in self._topics:
            return
        for number, record in enumerate(send.records()):
            header_values = [value for _, value in record.headers]
            counts = self._finder.count(record.value, record.key, *header_values)
            # Headers are left out of the hash, because tracing gives every repeat new ones.
            content = hash((bytes(record.key or b""), bytes(record.value or b"")))
            for rank, (record_id, occurrences) in enumerate(counts.items()):
                into.setdefault(record_id, []).append(SentRecord(send, number, rank, occurrences, content))
