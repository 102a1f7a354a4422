"""Finds ids in the batches that the brokers have recorded. No consumer is needed, so retention and compaction cannot hide a record."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from itertools import takewhile
from typing import NamedTuple

from jepsen_like.application.inputs.ids import IdFinder
from jepsen_like.application.logs import Logs, Outcome, Outcomes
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
    """Finds the records of each id in the batches of some topics, or of all. It is an `OutputReader`, and also locates the inputs."""

    def __init__(self, finder: IdFinder, sends: Iterable[Send], topics: Collection[str] | None = None) -> None:
        self._finder = finder
        self._topics = topics
        self._records: dict[str, list[SentRecord]] = {}
        for send in sends:
            self._search(send)

    def sent(self, record_id: str) -> list[SentRecord]:
        """Returns every attempt to produce a record with the id, in order of time."""
        return list(self._records.get(record_id, ()))

    def stored(self, record_id: str, logs: Logs) -> list[SentRecord]:
        """Returns the records with the id that a `read_committed` consumer would get."""
        return [record for record in self.sent(record_id) if logs.is_stored(record.send)]

    def appearances(self, logs: Logs) -> Appearances:
        found = {}
        for record_id in self._records:
            if records := self.stored(record_id, logs):
                found[record_id] = [record.as_appearance() for record in records]
        return found

    def _search(self, send: Send, *, known_ids: Collection[str] = ()) -> set[str]:
        """Adds the records of a batch for each id that is not known in it yet, and returns those ids."""
        found: set[str] = set()
        if self._topics is not None and send.partition.topic not in self._topics:
            return found
        for number, record in enumerate(send.records()):
            header_values = [value for _, value in record.headers]
            counts = self._finder.count(record.value, record.key, *header_values)
            # Headers are left out of the hash, because tracing gives every repeat new ones.
            content = hash((bytes(record.key or b""), bytes(record.value or b"")))
            for rank, (record_id, occurrences) in enumerate(counts.items()):
                if record_id not in known_ids:
                    found.add(record_id)
                    self._records.setdefault(record_id, []).append(SentRecord(send, number, rank, occurrences, content))
        return found


class TopicFollower(TopicReader):
    """Follows topics during a run, and tells which ids have changed."""

    def __init__(self, finder: IdFinder, topics: Collection[str] | None = None) -> None:
        super().__init__(finder, sends=(), topics=topics)
        self._ids: dict[Send, set[str]] = {}
        """The ids in each batch that is not forgotten."""
        self._undecided: set[Send] = set()
        """The batches that may still be appended, or whose transaction is open."""
        self._stored: set[Send] = set()

    def follow(self, sends: Sequence[Send]) -> None:
        """Searches the batches that were added to `sends` since the last call."""
        latest_first = list(takewhile(lambda send: send not in self._ids, reversed(sends)))
        for send in reversed(latest_first):
            self._ids[send] = self._search(send)
            self._undecided.add(send)

    def search_again(self, *, since_s: float) -> set[str]:
        """Searches the batches since a time for the ids that an input command has reported late, and returns those ids."""
        late_ids = set()
        for send in reversed(list(takewhile(lambda send: send.at_s >= since_s, reversed(self._ids)))):
            found = self._search(send, known_ids=self._ids[send])
            self._ids[send] |= found
            late_ids |= found
        return late_ids

    def decide(self, outcomes: Outcomes, *, has_new_leader: bool) -> set[str]:
        """Notes which batches are stored, and returns the ids for which that has changed. A new leader may lack any batch."""
        changed_ids = set()
        for send in list(self._ids if has_new_leader else self._undecided):
            outcome = outcomes.outcome_of(send)
            if (outcome is Outcome.STORED) != (send in self._stored):
                self._stored ^= {send}
                changed_ids |= self._ids[send]
            may_be_appended = outcome is Outcome.NOT_APPENDED and send.responded_s is None
            if may_be_appended or outcome is Outcome.UNDECIDED:
                self._undecided.add(send)
            else:
                self._undecided.discard(send)
        return changed_ids

    def appearances_of(self, record_id: str) -> list[Appearance]:
        """Returns the records of an id that `decide` has found to be stored."""
        return [record.as_appearance() for record in self._records.get(record_id, ()) if record.send in self._stored]

    def forget_all_but(self, sends: Iterable[Send]) -> None:
        """Forgets the other batches, and the ids that only those contain. A remaining id keeps all its records."""
        self._ids = {send: self._ids[send] for send in sends if send in self._ids}
        self._undecided &= self._ids.keys()
        self._records = {record_id: self._records[record_id] for ids in self._ids.values() for record_id in ids}
        self._stored &= {record.send for records in self._records.values() for record in records} | self._ids.keys()
