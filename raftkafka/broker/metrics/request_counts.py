"""What a node counts of the requests that it answers: how many there were, how large, how long they took, and what was refused.

A request that goes well costs two additions, one when it comes and one when its answer leaves. Whatever a page says is made of these counts
when somebody asks.

Invariants
- Counts only grow.
- A request took the time from its arrival until the turn is over in which its answer leaves. What it waited for others (data, replicas, the
  controller, earlier answers) is the time until that turn began; the rest is work.
- Times in ms, and sizes, keep their seven highest bits: what is counted is never more than 1.6 % below what was.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from functools import cache
from typing import Any, Protocol

from raftkafka.broker.network.connection import Connection
from raftkafka.protocol.primitives import Kept
from raftkafka.protocol.schema import Array, field_specs

FOLLOWERS_FETCH = -1
"""Stands for the API key of Fetch where a replica has asked."""

KEPT_BITS = 7
ROUNDED = tuple(-1 if bits <= KEPT_BITS else -1 << (bits - KEPT_BITS) for bits in range(64))
"""By the length of a number in bits: what of it is kept."""


Counted = tuple[int, ...]
"""What is counted together: an API key and a few other numbers."""


class HasErrorCode(Protocol):
    """An answer, or a part of one."""

    @property
    def error_code(self) -> int: ...


class PartitionResult(HasErrorCode, Protocol):
    """A result of a partition in a Produce or Fetch response: versions differ in how they name the topic."""

    @property
    def topic(self) -> str | None: ...

    @property
    def topic_id(self) -> bytes | None: ...


class RequestCounts:
    """The counts of one node. `clock_ms` tells the time at the end of a turn; None where nothing takes any (in virtual time)."""

    def __init__(self, clock_ms: Callable[[], int] | None = None) -> None:
        self.received: Counter[Counted] = Counter()
        """By API key, version, and size in bytes."""
        self.received_of_followers: Counter[Counted] = Counter()
        """How many of them were fetches of replicas."""
        self.answered: Counter[Counted] = Counter()
        """By API key (or `FOLLOWERS_FETCH`), and how many ms the request waited and was worked at."""
        self.queued: Counter[Counted] = Counter()
        """Requests that began only when those before them on their connection were done, by API key and ms."""
        self.throttled: Counter[Counted] = Counter()
        """Answers that told a client to wait for a quota, by API key and ms."""
        self.errors: Counter[Counted] = Counter()
        """Error codes in answers, by API key and code."""
        self.answers_with_errors: Counter[int] = Counter()
        """Answers with at least one of them, by API key."""
        self._clock_ms = clock_ms

    def leave(self, connections: Iterable[Connection], now_ms: int) -> None:
        """What these connections have been answered leaves now, at the end of a turn that began at `now_ms`."""
        worked_ms = 0 if self._clock_ms is None else self._clock_ms() - now_ms
        if worked_ms >> KEPT_BITS:
            worked_ms = rounded(worked_ms)
        counts = self.answered
        for connection in connections:
            for slot in connection.answered:
                waited_ms = now_ms - slot.arrived_ms
                if waited_ms >> KEPT_BITS:
                    waited_ms = rounded(waited_ms)
                counts[FOLLOWERS_FETCH if connection.is_follower else slot.api_key, waited_ms, worked_ms] += 1
            connection.answered.clear()

    def refused(self, api_key: int, results: Iterable[HasErrorCode]) -> None:
        """An answer has results with these errors."""
        self.answers_with_errors[api_key] += 1
        for result in results:
            self.errors[api_key, result.error_code] += 1

    def look_for_errors(self, api_key: int, response: object) -> None:
        """Counts what an answer of any other API holds of errors."""
        codes = list(error_codes(response))
        if codes:
            self.answers_with_errors[api_key] += 1
            for code in codes:
                self.errors[api_key, code] += 1


def rounded(number: int) -> int:
    """The number without what is not counted."""
    return max(0, number) & ROUNDED[max(0, number).bit_length()]


@cache
def _places(kind: Any) -> tuple[Sequence[str], Sequence[str]]:
    """Where a message of this class holds error codes, and where lists of what may hold some."""
    specs = field_specs(kind)
    lists = [name for name, spec in specs.items() if isinstance(spec.wire_type, Array) and isinstance(spec.wire_type.element, type)]
    return [name for name in specs if name.endswith("error_code")], lists


def error_codes(message: Any) -> Iterable[int]:
    """All error codes in a message that are not 0."""
    codes, lists = _places(message.__class__)
    for name in codes:
        code = getattr(message, name)
        if code:
            yield int(code)
    for name in lists:
        members = getattr(message, name)
        if members.__class__ is Kept:
            yield from members.once(error_codes, _codes_of_all)
        elif members:
            yield from _codes_of_all(members)


def _codes_of_all(members: Iterable[Any]) -> list[int]:
    return [code for member in members for code in error_codes(member)]
