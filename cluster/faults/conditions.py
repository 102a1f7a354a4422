"""The state that faults hold in force. Each active fault has its own `Conditions`, and the nodes get the combination of all of them."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, TypeVar

import attrs

K = TypeVar("K")

Link = tuple[int, int]
"""A directed link: the ids of the sending and the receiving node."""

CLIENTS = -1
"""Stands for all clients at one end of a link."""


@attrs.frozen(kw_only=True)
class ResponseRule:
    """The fields of a `server.fault_injection.FaultRule`, and the nodes that apply it."""

    nodes: frozenset[int]
    fields: Mapping[str, Any]


@attrs.frozen(kw_only=True)
class Conditions:
    """The integer keys of the mappings are node ids, except that `rules` is keyed by the number of the fault."""

    down: frozenset[int] = frozenset()
    """The nodes that are kept down. The fault itself kills or stops them, and the injector starts them when no fault keeps them down."""
    paused: frozenset[int] = frozenset()
    cuts: frozenset[Link] = frozenset()
    delays_ms: Mapping[Link, int] = attrs.field(factory=dict)
    resets: Mapping[Link, int] = attrs.field(factory=dict)
    """The sender resets its connections to the receiver whenever this number changes."""
    append_delays_ms: Mapping[int, int] = attrs.field(factory=dict)
    fsync_delays_ms: Mapping[int, int] = attrs.field(factory=dict)
    free_bytes: Mapping[int, int] = attrs.field(factory=dict)
    clock_offsets_ms: Mapping[int, int] = attrs.field(factory=dict)
    rules: Mapping[int, ResponseRule] = attrs.field(factory=dict)
    moved_listeners: Mapping[int, Mapping[str, str]] = attrs.field(factory=dict)
    """The configs that give a node other ports whenever the injector starts it. No file has them, so any other start undoes the fault."""

    @property
    def hinders_recovery(self) -> bool:
        """Whether some node may be unable to serve or to rejoin an ISR while these conditions last."""
        return bool(self.down or self.paused or self.cuts or self.free_bytes or self.moved_listeners)

    @property
    def absent(self) -> frozenset[int]:
        """The nodes that may not respond at their usual address."""
        return self.down | self.paused | set(self.moved_listeners)

    @property
    def silent(self) -> frozenset[int]:
        """The nodes that do not respond to clients at their usual address."""
        return self.absent | {sender for sender, receiver in self.cuts if receiver == CLIENTS}


def combined(parts: Sequence[Conditions]) -> Conditions:
    """Returns the conditions of overlapping faults. The latest delay of a link applies, and clock offsets add up."""
    return Conditions(
        down=frozenset[int]().union(*(each.down for each in parts)),
        paused=frozenset[int]().union(*(each.paused for each in parts)),
        cuts=frozenset[Link]().union(*(each.cuts for each in parts)),
        delays_ms=_merged((each.delays_ms for each in parts), lambda _, later: later),
        resets=_merged((each.resets for each in parts), max),
        append_delays_ms=_merged((each.append_delays_ms for each in parts), max),
        fsync_delays_ms=_merged((each.fsync_delays_ms for each in parts), max),
        free_bytes=_merged((each.free_bytes for each in parts), min),
        clock_offsets_ms=_merged((each.clock_offsets_ms for each in parts), lambda one, other: one + other),
        rules={number: rule for each in parts for number, rule in each.rules.items()},
        moved_listeners={node_id: configs for each in parts for node_id, configs in each.moved_listeners.items()},
    )


def _merged(mappings: Iterable[Mapping[K, int]], merge: Callable[[int, int], int]) -> dict[K, int]:
    merged: dict[K, int] = {}
    for mapping in mappings:
        for key, value in mapping.items():
            merged[key] = merge(merged[key], value) if key in merged else value
    return merged
