"""What the members of a share group were given in a run, and what they have said of it; whoever checks the run hears of it."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Protocol

import attrs

from raftkafka.simulation.network import Side
from raftkafka.simulation.workload.known_cluster import Slot, key_of

NO_LEADERSHIP = -1


@attrs.define(eq=False, kw_only=True)
class GivenRecords:
    """Records that a member got with one answer, as (offset, value). `asked_us` is when it had asked for them."""

    who: str
    slot: Slot
    records: Sequence[tuple[int, int]]
    delivery_count: int
    node_id: int
    leadership: int
    """The epoch in which the broker led the partition when it was asked; `NO_LEADERSHIP` when it did not."""
    asked_us: int
    locked_until_us: int
    side: Side
    """The member's end of the connection: what was given on it is free when the broker sees it close."""
    is_held: bool = True
    """Whether the member has said nothing that could free them."""

    @property
    def is_connected(self) -> bool:
        """Whether the member has still the connection to the broker on which it got them."""
        return self.side.open and self.side.peer.open

    def is_surely_locked(self, now_us: int) -> bool:
        """Whether the broker that gave them, if it still leads, can have no reason to give them to anybody else."""
        return self.is_held and now_us < self.locked_until_us and self.is_connected


class ShareListener(Protocol):
    """Who checks what members are told; its methods may raise `Violation`."""

    def leadership(self, slot: Slot, node_id: int) -> int:
        """The epoch in which a broker leads a partition now, or `NO_LEADERSHIP`."""

    def given(self, given: GivenRecords, now_us: int) -> None:
        """A member got records."""

    def done_with(self, slot: Slot, offsets: Sequence[int], now_us: int) -> None:
        """A broker has confirmed that they are accepted, or rejected."""

    def is_done_up_to(self, slot: Slot, offset: int) -> bool:
        """Whether the durable state of the group says so."""


class ShareBook:
    """Of one group and one run. `listener` is none where the nodes are not ours.

    A group that does not read everything reads all from the first record that any member was given.
    """

    def __init__(self, *, reads_everything: bool = True) -> None:
        self._reads_everything = reads_everything
        self.listener: ShareListener | None = None
        self.fastest_clock = 1.0
        """How fast the clock of a broker may run: its locks end sooner by that."""
        self._done: dict[Slot, dict[int, None]] = {}
        self._read_up_to: dict[Slot, int] = {}
        self._first_given: dict[Slot, int] = {}

    def leadership(self, slot: Slot, node_id: int) -> int:
        return NO_LEADERSHIP if self.listener is None else self.listener.leadership(slot, node_id)

    def given(self, given: GivenRecords, now_us: int) -> None:
        """A member got records."""
        first_offset = given.records[0][0]
        if first_offset < self._first_given.get(given.slot, first_offset + 1):
            self._first_given[given.slot] = first_offset
            self._read_up_to.pop(given.slot, None)
        if self.listener is not None:
            self.listener.given(given, now_us)

    def done_with(self, slot: Slot, offsets: Sequence[int], now_us: int, *, is_certain: bool) -> None:
        """A member has accepted or rejected them. Uncertain: nobody has answered, and they may be given to others or not."""
        self._done.setdefault(slot, {}).update(dict.fromkeys(offsets))
        if is_certain and self.listener is not None:
            self.listener.done_with(slot, offsets, now_us)

    def unread(self, logs: Mapping[Slot, Sequence[tuple[int, int]]], log_starts: Mapping[str, int]) -> list[str]:
        """The first record of each partition that no member is done with, by what the members say and by what is durable. What
        retention has taken since the logs were read is owed to nobody."""
        found = []
        for slot, log in logs.items():
            first_offset = 0 if self._reads_everything else self._first_given.get(slot)
            if first_offset is None:
                continue
            first_offset = max(first_offset, log_starts.get(key_of(slot), 0))
            done, position = self._done.get(slot, {}), self._read_up_to.get(slot, 0)
            while position < len(log) and log[position][0] < first_offset:
                position += 1
            while position < len(log) and log[position][0] in done:
                position += 1
            self._read_up_to[slot] = position
            if position < len(log):
                found.append(f"{key_of(slot)} from offset {log[position][0]}")
            elif log and self.listener is not None and not self.listener.is_done_up_to(slot, log[-1][0] + 1):
                found.append(f"{key_of(slot)}, as its durable state has it")
        return found
