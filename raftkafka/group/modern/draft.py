"""Collects the changes that one request makes to a group. Each change sees the earlier ones, and all are written together.

Invariant: the real group is unchanged until the records are appended to the log, so a rejected request has no effect.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, Generic, TypeVar

from raftkafka.coordinator.records import CoordinatorRecord, EncodedRecords
from raftkafka.group.modern.changes import EpochChange
from raftkafka.group.modern.group import G

C = TypeVar("C", bound=Any)


class Draft(Generic[G, C]):
    """A copy of a group, and the changes that were applied to the copy."""

    def __init__(self, group: G, *, first: EncodedRecords | None = None) -> None:
        """`first` holds records that must be written before the changes, such as the tombstone of a classic group."""
        self.group = group.copy()
        self.changes: list[C] = []
        self._first = first

    def put(self, *changes: C) -> None:
        """Applies the changes to the copy and remembers them."""
        for change in changes:
            self.group.apply(change)
        self.changes += changes

    def records(self) -> Iterable[CoordinatorRecord]:
        """Returns the records to write, beginning with the new group epoch.

        Many records need several batches, of which a new coordinator may have only the first ones. The epoch then makes it compute a
        target assignment for the members that it finds.
        """
        epoch_first = sorted(self.changes, key=lambda change: not isinstance(change, EpochChange))
        changes = [self.group.record(change) for change in epoch_first]
        return changes if self._first is None else self._first.followed_by(changes)
