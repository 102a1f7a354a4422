"""Measures which rows of the search's tables met in a run, and lists the pairs that never met in a series of runs.

Only what happened counts. A fault that was skipped meets nothing, and neither does a hold that took no message.
- Two workloads or conditions meet if a run has both. They meet every fault that the run injects.
- Two faults meet if they are active at the same time.
- A message type meets the faults that are active while such a message is held, and the event that releases it.
"""

from __future__ import annotations

import itertools
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence

import attrs

from raftkafka.base.observed import ObservedEvent
from raftkafka.faults.kinds import KINDS, RELEASE_EVENTS
from raftkafka.faults.message_types import CONTROL_TYPES, MESSAGE_TYPES, RAFT_TYPES
from raftkafka.simulation.faults.held_messages import HELD, RELEASED
from raftkafka.simulation.faults.values import Fault
from raftkafka.simulation.search.exclusions import is_excluded
from raftkafka.simulation.search.ingredients import INGREDIENTS
from raftkafka.simulation.search.swarm import SEARCHED_KINDS

Pair = tuple[str, str]
"""The names of two rows, in alphabetical order."""


def pair_of(one: str, other: str) -> Pair:
    return (one, other) if one <= other else (other, one)


@attrs.frozen(kw_only=True)
class Meetings:
    """What happened in one or more runs: the injected kinds of fault, the types of the sent messages, and the pairs that met."""

    kinds: frozenset[str] = frozenset()
    sent_types: frozenset[str] = frozenset()
    pairs: frozenset[Pair] = frozenset()

    def with_ingredients(self, ingredients: Sequence[str]) -> Meetings:
        """Adds the pairs of a run's workloads and conditions."""
        candidates = (*itertools.combinations(ingredients, 2), *itertools.product(ingredients, self.kinds))
        return attrs.evolve(self, pairs=self.pairs | {pair_of(*candidate) for candidate in candidates})

    def __or__(self, other: Meetings) -> Meetings:
        return Meetings(kinds=self.kinds | other.kinds, sent_types=self.sent_types | other.sent_types, pairs=self.pairs | other.pairs)


class MeetingRecorder:
    """Records the faults and held messages of one run."""

    def __init__(self) -> None:
        self._kinds: set[str] = set()
        self._pairs: set[Pair] = set()
        self._active_kinds: Counter[str] = Counter()
        self._held_types: Counter[str] = Counter()

    def fault_injected(self, fault: Fault) -> None:
        if KINDS[fault.kind].holds_messages:
            return
        self._meet(fault.kind, (*self._active_kinds.elements(), *self._held_types.elements()))
        self._kinds.add(fault.kind)
        self._active_kinds[fault.kind] += 1

    def fault_undone(self, fault: Fault) -> None:
        if not KINDS[fault.kind].holds_messages:
            self._active_kinds[fault.kind] -= 1

    def observed(self, who: str, event: ObservedEvent) -> None:
        """A listener for `Trace.listeners`."""
        if event.kind == HELD:
            self._held_types[event.fields["message"]] += 1
            self._meet(event.fields["message"], self._active_kinds.elements())
        elif event.kind == RELEASED:
            self._held_types[event.fields["message"]] -= event.fields["count"]
            self._meet(event.fields["message"], [event.fields["after"]])

    def meetings(self, sent_types: Iterable[str]) -> Meetings:
        return Meetings(kinds=frozenset(self._kinds), sent_types=frozenset(sent_types), pairs=frozenset(self._pairs))

    def _meet(self, name: str, others: Iterable[str]) -> None:
        self._pairs.update(pair_of(name, other) for other in others)


@attrs.frozen(kw_only=True)
class PairCoverage:
    """The pairs of two tables. `possible` counts those that no exclusion forbids, and `missing` lists those that never met."""

    title: str
    possible: int
    missing: tuple[Pair, ...]


def coverage_of(meetings: Meetings) -> list[PairCoverage]:
    """Returns the coverage of each pair of tables. Of Kafka's many APIs, it considers those that some run has sent."""
    message_types = [each for each in MESSAGE_TYPES if each in meetings.sent_types or each in (*RAFT_TYPES, *CONTROL_TYPES)]
    candidates: dict[str, Iterator[tuple[str, str]]] = {
        "two workloads or conditions": itertools.combinations(INGREDIENTS, 2),
        "a workload or condition and a fault": itertools.product(INGREDIENTS, SEARCHED_KINDS),
        "two faults at the same time": itertools.combinations_with_replacement(SEARCHED_KINDS, 2),
        "a held message and a fault": itertools.product(message_types, SEARCHED_KINDS),
        "a held message and its release event": itertools.product(message_types, RELEASE_EVENTS),
    }
    coverage = []
    for title, pairs in candidates.items():
        possible = [pair for pair in pairs if not is_excluded(*pair)]
        missing = tuple(pair for pair in possible if pair_of(*pair) not in meetings.pairs)
        coverage.append(PairCoverage(title=title, possible=len(possible), missing=missing))
    return coverage
