"""What every reader of an output returns: the records or lines in which each id appears."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple, Protocol

from jepsen_like.application.logs import Logs
from jepsen_like.application.observations import Partition


class Position(NamedTuple):
    """Where an id is within a partition, or within what a command printed. Positions compare in the order of the output."""

    record: int
    """The offset of the record, or the number of the line."""
    rank: int
    """How many other ids come before this one in the record."""


class Appearance(NamedTuple):
    """One record or line of an output that contains an id."""

    output: str
    """The name of the output."""
    partition: Partition | None
    """None for the line of a command."""
    position: Position
    occurrences: int
    """How often the record contains the id, for example twice if the id is both in its key and in its value."""
    content: int
    """A hash of the record. It tells a repeat of one record from a second record for the same input."""
    at_s: float
    """When the application sent the record, or when the run first saw the id in a command's output."""


Appearances = Mapping[str, Sequence[Appearance]]
"""The appearances of each id that has any."""


class OutputReader(Protocol):
    """A reader of one kind of output."""

    def appearances(self, logs: Logs) -> Appearances:
        """Returns what the output holds now. `logs` tells which of the application's batches the brokers have kept."""


class Excerpt(NamedTuple):
    """An `OutputReader` for some of the ids of an output that was read earlier."""

    whole: Appearances
    ids: Sequence[str]

    def appearances(self, logs: Logs) -> Appearances:
        return {record_id: self.whole[record_id] for record_id in self.ids if record_id in self.whole}


def appearances_in(readers: Iterable[OutputReader], logs: Logs) -> Appearances:
    """Returns the appearances in all outputs together."""
    combined: dict[str, list[Appearance]] = {}
    for reader in readers:
        for record_id, appearances in reader.appearances(logs).items():
            combined.setdefault(record_id, []).extend(appearances)
    return combined
