"""Every input that the run has sent, with its outcome. An accepted input must reach the output, and any other input may reach it."""

from __future__ import annotations

import threading
import time
from collections.abc import Iterable
from itertools import islice, takewhile

import attrs

from jepsen_like.application.inputs.ids import IdFinder
from jepsen_like.application.inputs.settings import InputRecord


@attrs.frozen(kw_only=True)
class FedInput:
    """One input, and what is known about it."""

    id: str
    """The id to look for in the output. It is the one that the service made, if an input command reported one."""
    key: str | None = None
    """None if the record has no key, or if an input command did not report it."""
    value: str | None = None
    """None for an input command."""
    sent_s: float = 0.0
    """The Unix time at which the run produced the record, or at which the input command read the id."""
    accepted_s: float | None = None
    """None while the outcome is unknown."""


class Ledger:
    """The inputs of a run. Any thread may call its methods.

    `finder` knows the id of every input. It also keeps an id that was given to an input command after a made id has replaced it.
    """

    def __init__(self) -> None:
        self.finder = IdFinder()
        self._lock = threading.Lock()
        self._inputs: dict[str, FedInput] = {}
        """The inputs by the ids with which they were sent."""
        self._unmatched: dict[str, FedInput] = {}
        """The inputs that a command reported only by their made ids."""

    def all(self) -> list[FedInput]:
        """Returns the inputs in the order of sending. A deliberate duplicate or a poison record is not among them."""
        with self._lock:
            sent = list(self._inputs.values())
            unmatched = list(self._unmatched.values())
        # Each unmatched input stands for one of the ids that were sent. Nothing tells which one, so the oldest are left out.
        return unmatched + sent[len(unmatched) :]

    def since(self, sent_s: float) -> list[FedInput]:
        """Returns those of `all` that were sent after a time. It reads only the end of the ledger."""

        def is_recent(fed: FedInput) -> bool:
            return fed.sent_s > sent_s

        with self._lock:
            unreplaced_count = max(0, len(self._inputs) - len(self._unmatched))
            sent = takewhile(is_recent, islice(reversed(self._inputs.values()), unreplaced_count))
            unmatched = takewhile(is_recent, reversed(self._unmatched.values()))
            return [*sent, *unmatched][::-1]

    def has_sent(self, sent_id: str) -> bool:
        with self._lock:
            return sent_id in self._inputs

    def is_accepted(self, sent_id: str) -> bool:
        with self._lock:
            return self._inputs[sent_id].accepted_s is not None

    def add(self, record: InputRecord) -> None:
        """Adds an input that is about to be sent."""
        with self._lock:
            self.finder.add(record.id)
            self._inputs[record.id] = FedInput(id=record.id, key=record.key, value=record.value, sent_s=time.time())

    def postpone(self, sent_ids: Iterable[str]) -> None:
        """Moves the time of sending to now, for ids that an input command has not read yet. A duplicate does not change its input."""
        now_s = time.time()
        with self._lock:
            for sent_id in sent_ids:
                fed = self._inputs[sent_id]
                if fed.accepted_s is None:
                    self._inputs[sent_id] = attrs.evolve(fed, sent_s=now_s)

    def accept(self, sent_id: str, *, made_id: str | None = None, key: str | None = None) -> None:
        """Marks an input as accepted. Only the first call for an id counts, and a call for an id that is not an input does nothing."""
        with self._lock:
            fed = self._inputs.get(sent_id)
            if fed is None or fed.accepted_s is not None:
                return
            if made_id is not None:
                self.finder.add(made_id)
            self._inputs[sent_id] = attrs.evolve(fed, id=made_id or sent_id, key=key or fed.key, accepted_s=time.time())

    def accept_unmatched(self, made_id: str, *, key: str | None) -> None:
        """Adds an accepted input of which only the made id is known. The time of its report also serves as its time of sending."""
        now_s = time.time()
        with self._lock:
            self.finder.add(made_id)
            self._unmatched.setdefault(made_id, FedInput(id=made_id, key=key, sent_s=now_s, accepted_s=now_s))

    def withdraw_unmatched(self) -> list[str]:
        """Removes all inputs that `accept_unmatched` has added, and returns their ids."""
        with self._lock:
            made_ids = list(self._unmatched)
            self._unmatched.clear()
        return made_ids
