"""The event log of a run: one readable line per event, and a digest of all events.

Invariant: the digest depends only on the seed and the code. It is the same in every process, regardless of PYTHONHASHSEED.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable

import xxhash

from raftkafka.base.former_names import FORMER_NAMES
from raftkafka.base.observed import ObservedEvent
from raftkafka.simulation.events import US_PER_SECOND, EventHeap
from raftkafka.simulation.watch import Watcher

KEPT_LINES = 5_000


class Trace:
    """Records events. `line` writes a readable line; `detail` (frames and timers) affects only the digest, unless `detailed` is set."""

    def __init__(self, heap: EventHeap, *, sink: Callable[[str], None] | None = None, detailed: bool = False) -> None:
        self.last_lines: deque[str] = deque(maxlen=KEPT_LINES)
        self.watcher: Watcher | None = None
        self.listeners: list[Callable[[str, ObservedEvent], None]] = []
        """Checkers that are called with the machine name for each event that a node logs. They may raise `Violation`."""
        self._heap = heap
        self._sink = sink
        self._detailed = detailed
        self._hash = xxhash.xxh3_128()

    def line(self, who: str, text: str) -> None:
        """Writes a line about a machine, a client or the world."""
        if self.watcher is not None:
            self.watcher.line(who, text)
        self._write(who, text)

    def observed(self, who: str, what: ObservedEvent) -> None:
        """Writes an event that a node has logged, and passes it to the listeners."""
        if self.watcher is not None:
            self.watcher.observed(who, what)
        self._write(who, str(what), digested=_with_former_names(what))
        for listener in self.listeners:
            listener(who, what)

    def _write(self, who: str, text: str, digested: str | None = None) -> None:
        now_us = self._heap.now_us
        line = f"{now_us // US_PER_SECOND:4d}.{now_us % US_PER_SECOND:06d} {who:<7} {text}"
        self._hash.update((line if digested is None else line.removesuffix(text) + digested).encode())
        self.last_lines.append(line)
        if self._sink is not None:
            self._sink(line)

    def detail(self, who: str, text: str, data: bytes = b"") -> None:
        """Records a high-frequency event and its data."""
        if self._detailed:
            self._write(who, f"{text} {len(data)} bytes {xxhash.xxh3_64_hexdigest(data)}")
        else:
            self._hash.update(b"%d %b %b %b" % (self._heap.now_us, who.encode(), text.encode(), data))

    def digest(self) -> str:
        """Returns the digest of all events so far, as 32 hexadecimal digits."""
        return self._hash.hexdigest()


def _with_former_names(event: ObservedEvent) -> str | None:
    """Returns the event as earlier releases wrote it, or None if it has no renamed word. A new name must not change a run's digest."""
    if event.kind == "rule-broken":
        return f"rule-broken rule={FORMER_NAMES.get(event.fields['rule'], event.fields['rule'])}"
    return str(ObservedEvent(FORMER_NAMES[event.kind], event.fields)) if event.kind in FORMER_NAMES else None
