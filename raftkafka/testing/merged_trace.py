"""Merges the traces of several nodes (`GET /film`) into one, for a finished run. The viewer's `live.js` does the same in the browser.

Invariant: the sender reports a message between nodes, and the receiver reports its arrival under the same key. Messages with equal keys are
matched in order.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from raftkafka.base.texts import with_translations
from raftkafka.cluster.faults.active_fault import FaultRecord
from raftkafka.trace.buffer import TraceBuffer
from raftkafka.trace.event_log import TraceLine
from raftkafka.trace.messages import Kind, Message
from raftkafka.trace.phrases import Category


class MergedTrace:
    """The merged trace. It starts at `since_us`, with the state that each replica had at that time."""

    def __init__(self, nodes: Sequence[str], *, since_us: int) -> None:
        self._since_us = since_us
        self._buffer = TraceBuffer(nodes)
        self._replicas: dict[tuple[str, str], list[list[Any]]] = {}
        self._sent: dict[tuple[str, str, int], deque[list[int]]] = {}
        self._early: dict[tuple[str, str, int], deque[int]] = {}
        self._end_us = 0

    def take(self, take: Mapping[str, Any]) -> None:
        """Adds one chunk of a node's trace, which covers about a tenth of a second."""
        node = take["node"]
        self._end_us = max(self._end_us, self._time(take["now"]))
        for at_us, subject, *state in take["replicas"]:
            states = self._replicas.setdefault((subject, node), [])
            if at_us < self._since_us:
                states.clear()  # the last state before the start is the initial state
            states.append([self._time(at_us), *state])
        if take["now"] < self._since_us:
            return
        for *row, translations in take["messages"]:
            row[-1] = with_translations(row[-1], translations)
            self._message(*row)
        for at_us, source, key in take["arrived"]:
            self._arrived((source, node, key), self._time(at_us))
        for at_us, who, what, where, text, translations in take["events"]:
            text = with_translations(text, translations)
            self._buffer.event(TraceLine(at_us=self._time(at_us), who=who, what=Category(what), where=where, text=text))

    def content(self, *, title: str, faults: Iterable[FaultRecord], machines: Iterable[tuple[int, str, str]]) -> dict[str, Any]:
        """Returns the trace in the viewer's format. `machines` holds (time in microseconds, node, new state) entries."""
        for at_us, name, state in machines:
            self._buffer.machine(self._time(at_us), name, state)
        end_us = max(1, self._end_us)
        fault_rows = []
        for fault in faults:
            to_us = None if fault.ended_s is None else int(fault.ended_s * 1e6)
            if to_us is None or to_us > self._since_us:
                span = [self._time(int(fault.began_s * 1e6)), end_us if to_us is None else self._time(to_us)]
                fault_rows.append([*span, [f"n{node_id}" for node_id in fault.nodes], fault.text, fault.text])
        recorded = self._buffer.content(end_us=end_us, faults=fault_rows)
        return {
            **recorded,
            "begin_us": 0,
            "messages": sorted(recorded["messages"]),
            "events": sorted(recorded["events"]),
            "replicas": [{"subject": subject, "who": who, "states": found} for (subject, who), found in sorted(self._replicas.items())],
            "violations": [],
            "title": title,
            "verdict": "recorded",
            "summary": "",
            "command": "",
        }

    def _time(self, at_us: int) -> int:
        return max(0, at_us - self._since_us)

    def _message(
        self, at_us: int, source: str, target: str, key: int, kind: str, is_response: bool, is_idle: bool, name: str, text: str
    ) -> None:
        """Adds a message. One between a client and a node has no key, and is shown as arriving immediately."""
        sent_us = self._time(at_us)
        message = Message(kind=Kind(kind), name=name, is_response=is_response, text=text, idle=is_idle)
        row = self._buffer.message(sent_us, source, target, message)
        if not key:
            row[1] = sent_us
        elif early := self._early.get((source, target, key)):
            row[1] = max(sent_us, early.popleft())
        else:
            self._sent.setdefault((source, target, key), deque()).append(row)

    def _arrived(self, way: tuple[str, str, int], at_us: int) -> None:
        sent = self._sent.get(way)
        if sent:
            row = sent.popleft()
            row[1] = max(row[0], at_us)
        else:
            self._early.setdefault(way, deque()).append(at_us)
