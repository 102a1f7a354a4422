"""Every input that the run has sent, with its outcome. An accepted input must reach the output, and any other input may reach it."""

from __future__ import annotations

import math
import threading
import time
from collections.abc import Iterable
from itertools import islice, takewhile

import attrs

from jepsen_like.application.inputs.ids import IdFinder
from jepsen_like.application.inputs.settings import InputRecord

_REORDERING_S = 10.0
"""The times of sending are nearly in order. An id that an input command has read late may be this much younger than a later one."""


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
        self.has_made_ids = False
        """Whether an input command has reported an id that the service made. Such an id may be in the output before its report."""
        self._lock = threading.Lock()
        self._inputs: dict[str, FedInput] = {}
        """The inputs by the ids with which they were sent."""
        self._unmatched: dict[str, FedInput] = {}
        """The inputs that a command reported only by their made ids."""
        self._accepted: dict[str, FedInput] = {}
        """The accepted inputs by the ids to look for."""
        self._newly_accepted: set[str] = set()

    @property
    def sent_count(self) -> int:
        return len(self._inputs)

    @property
    def accepted_count(self) -> int:
        return len(self._accepted)

    def accepted(self, record_id: str) -> FedInput | None:
        """Returns the accepted input that has this id in the output, if there is one."""
        return self._accepted.get(record_id)

    def take_newly_accepted(self) -> set[str]:
        """Returns the ids of the inputs that were accepted since the previous call."""
        with self._lock:
            ids = self._newly_accepted
            self._newly_accepted = set()
        return ids

    def all(self) -> list[FedInput]:
        """Returns the inputs in the order of sending. A deliberate duplicate or a poison record is not among them."""
        return self.since(-math.inf)

    def since(self, sent_s: float) -> list[FedInput]:
        """Returns those of `all` that were sent at or after a time. It reads only the end of the ledger."""

        def is_recent(fed: FedInput) -> bool:
            return fed.sent_s >= sent_s - _REORDERING_S

        with self._lock:
            # Each unmatched input stands for one of the ids that were sent. Nothing tells which one, so the oldest are left out.
            sent = islice(reversed(self._inputs.values()), max(0, len(self._inputs) - len(self._unmatched)))
            latest_first = [*takewhile(is_recent, sent), *takewhile(is_recent, reversed(self._unmatched.values()))]
        return [fed for fed in reversed(latest_first) if fed.sent_s >= sent_s]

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
                self.has_made_ids = True
                self.finder.add(made_id)
            self._inputs[sent_id] = attrs.evolve(fed, id=made_id or sent_id, key=key or fed.key, accepted_s=time.time())
            self._note_accepted(self._inputs[sent_id])

    def accept_unmatched(self, made_id: str, *, key: str | None) -> None:
        """Adds an accepted input of which only the made id is known. The time of its report also serves as its time of sending."""
        now_s = time.time()
        with self._lock:
            self.has_made_ids = True
            self.finder.add(made_id)
            self._unmatched.setdefault(made_id, FedInput(id=made_id, key=key, sent_s=now_s, accepted_s=now_s))
            self._note_accepted(self._unmatched[made_id])

    def withdraw_unmatched(self) -> list[str]:
        """Removes all inputs that `accept_unmatched` has added, and returns their ids."""
        with self._lock:
            made_ids = list(self._unmatched)
            self._unmatched.clear()
            for made_id in made_ids:
                del self._accepted[made_id]
        return made_ids

    def _note_accepted(self, fed: FedInput) -> None:
        self._accepted[fed.id] = fed
        self._newly_accepted.add(fed.id)
