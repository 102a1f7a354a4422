"""The live state that the console pushes to open pages, by subject (nodes, topics, ...).

Invariant: memory and traffic are bounded. Only the latest state of each subject is kept, so a slow page skips outdated states.
"""

from __future__ import annotations

import json
from collections.abc import Collection

import trio

from raftkafka.console.streams import Emit

KEEP_ALIVE_S = 10.0
"""An idle stream sends an empty event at this interval, so that each end notices when the other has disconnected."""


class LiveState:
    """Holds the latest state of each subject as JSON and streams the changes."""

    def __init__(self) -> None:
        self._texts: dict[str, tuple[int, str]] = {}
        self._version = 0
        self._changed = trio.Event()

    def put(self, subject: str, state: object) -> None:
        """Replaces the state of a subject. Streams are notified only if the state has changed."""
        text = json.dumps(state, separators=(",", ":"), ensure_ascii=False)
        known = self._texts.get(subject)
        if known is not None and known[1] == text:
            return
        self._version += 1
        self._texts[subject] = (self._version, text)
        self._changed.set()
        self._changed = trio.Event()

    def forget(self, *, keep: Collection[str]) -> None:
        """Drops all other subjects, so that a page that opens later does not show outdated state."""
        self._texts = {subject: known for subject, known in self._texts.items() if subject in keep}

    async def stream(self, emit: Emit) -> None:
        """Emits events of the form `{subject: state}`: first every subject, then each subject that changes."""
        sent_version = 0
        while True:
            changed = self._changed
            news = sorted((version, subject, text) for subject, (version, text) in self._texts.items() if version > sent_version)
            for version, subject, text in news:
                sent_version = version
                await emit(f"{{{json.dumps(subject)}:{text}}}")
            if news:
                continue
            with trio.move_on_after(KEEP_ALIVE_S) as waiting:
                await changed.wait()
            if waiting.cancelled_caught:
                await emit("")
