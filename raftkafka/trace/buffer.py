"""Stores a trace in the viewer's format: messages with their send and arrival times, events, and every state of every replica.

Times are in microseconds. Hosts, kinds and texts are stored as indexes into tables, because most of them repeat.

Invariant: the same sequence of calls produces byte-identical content.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Any

from raftkafka.base.texts import LANGUAGES, translate, translations_of
from raftkafka.trace.event_log import TraceLine
from raftkafka.trace.facts import Fact
from raftkafka.trace.messages import Kind, Message
from raftkafka.trace.replica_states import ReplicaChange

NEVER = -1
"""The arrival time of a message that was lost or is still in flight."""

KINDS = tuple(kind.value for kind in Kind)

RESPONSE, IDLE = 1, 2
"""The flag bits of a message row."""

TRANSLATED_FIELDS = ("title", "summary", "violations", "rules", "timeouts")


class StringTable:
    """A table of distinct strings, which rows refer to by index."""

    def __init__(self) -> None:
        self.table: list[str] = []
        self._indexes: dict[str, int] = {}

    def index(self, text: str) -> int:
        """Returns the index of a string, and adds the string if it is new."""
        found = self._indexes.get(text)
        if found is None:
            found = self._indexes[text] = len(self.table)
            self.table.append(text)
        return found


class TraceBuffer:
    """The rows of a trace and the tables that they refer to. `nodes` are the hosts that always have a row in the timeline."""

    def __init__(self, nodes: Sequence[str]) -> None:
        self._node_count = len(nodes)
        self._lanes = StringTable()
        self._texts = StringTable()
        self._subjects = StringTable()
        self._messages: list[list[int]] = []
        self._events: list[list[int]] = []
        self._replicas: dict[tuple[str, str], list[list[Any]]] = {}
        self._machines: dict[str, list[list[Any]]] = {}
        self._facts: list[Fact] = []
        self._arrived: list[list[int]] = []
        self._returned: Counter[str | tuple[str, str]] = Counter()
        """How many rows of each table, and how many states of each replica, `more` has returned."""
        self._returned_until_us = 0
        for name in nodes:
            self._lanes.index(name)

    def message(self, at_us: int, source: str, target: str, message: Message) -> list[int]:
        """Records a sent message. Returns its row, which the caller passes to `arrived` when the message is delivered."""
        row = [
            at_us,
            NEVER,
            self._lanes.index(source),
            self._lanes.index(target),
            KINDS.index(message.kind.value),
            (RESPONSE if message.is_response else 0) + (IDLE if message.idle else 0),
            self._texts.index(message.name),
            self._texts.index(message.text),
        ]
        self._messages.append(row)
        return row

    def arrived(self, row: list[int], at_us: int) -> None:
        row[1] = at_us
        if row[0] <= self._returned_until_us:
            self._arrived.append(row)

    def event(self, line: TraceLine) -> None:
        self._events.append(
            [
                line.at_us,
                self._lanes.index(line.who),
                self._texts.index(line.what.value),
                self._subjects.index(line.where),
                self._texts.index(line.text),
            ]
        )

    def replica(self, at_us: int, change: ReplicaChange) -> None:
        """Records the new state of a replica."""
        self._replicas.setdefault((change.subject, change.who), []).append([at_us, *change.after.as_row()])

    def machine(self, at_us: int, name: str, state: str) -> None:
        """Records that a host is now `up`, `paused` or `down`."""
        self._machines.setdefault(name, []).append([at_us, state])

    def fact(self, fact: Fact) -> None:
        self._facts.append(fact)

    def more(self) -> dict[str, Any]:
        """Returns the data added since the previous call, so that a viewer can show the trace while it is recorded.

        `arrivals` lists the index and arrival time of each message that an earlier call returned and that has arrived since.
        """
        messages = self._returned["messages"]
        late = [[self._index_of(row, messages), row[1]] for row in self._arrived if row[0] <= self._returned_until_us]
        self._arrived.clear()
        found = {
            "lanes": self._take_new("lanes", self._lanes.table),
            "texts": self._take_new("texts", self._texts.table),
            "subjects": self._take_new("subjects", self._subjects.table),
            "messages": self._take_new("messages", self._messages),
            "arrivals": [each for each in late if each[0] < messages],
            "events": self._take_new("events", self._events),
            "facts": self._take_new("facts", self._facts),
            "machines": self._machines,
            "replicas": [
                {"subject": subject, "who": who, "states": states}
                for (subject, who), rows in self._replicas.items()
                if (states := self._take_new((subject, who), rows))
            ],
        }
        self._returned_until_us = self._messages[-1][0] if self._messages else 0
        return found

    def _take_new(self, key: str | tuple[str, str], rows: list[Any]) -> list[Any]:
        new_rows = rows[self._returned[key] :]
        self._returned[key] = len(rows)
        return new_rows

    def _index_of(self, row: list[int], end: int) -> int:
        """Returns the index of a row among the first `end` messages, which are sorted by send time."""
        index = bisect_left(self._messages, row[0], hi=end, key=lambda each: each[0])
        while index < end and self._messages[index] is not row:
            index += 1
        return index

    def content(self, *, end_us: int, faults: Sequence[Sequence[Any]]) -> dict[str, Any]:
        """Returns the whole trace as JSON-serializable data. A fault is [from, to, hosts, kind, text]."""
        return {
            "end_us": end_us,
            "lanes": self._lanes.table,
            "nodes": self._node_count,
            "kinds": KINDS,
            "texts": self._texts.table,
            "subjects": self._subjects.table,
            "messages": self._messages,
            "events": self._events,
            "facts": self._facts,
            "faults": faults,
            "machines": self._machines,
            "replicas": [{"subject": subject, "who": who, "states": states} for (subject, who), states in sorted(self._replicas.items())],
        }


def in_all_languages(content: Mapping[str, Any]) -> dict[str, Any]:
    """Adds `translations` to a trace or a part of one, because JSON keeps only the English of a `Phrase`.

    For each language, it repeats the fields that the viewer shows. Its `texts` are null where a text has no translation.
    """

    def fields_in(language: str) -> dict[str, Any]:
        texts = [translations_of(text).get(language) for text in content.get("texts", ())]
        return {"texts": texts, **{name: _translated(content[name], language) for name in TRANSLATED_FIELDS if name in content}}

    return dict(content) if "translations" in content else {**content, "translations": {each: fields_in(each) for each in LANGUAGES[1:]}}


def _translated(value: Any, language: str) -> Any:
    if isinstance(value, str):
        return translate(value, language)
    return [{name: translate(text, language) for name, text in item.items()} for item in value]
