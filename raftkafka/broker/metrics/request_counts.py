"""Counts a node's requests by size, latency and error code.

A successful request costs two increments: one when it arrives and one when its response is sent. The metrics are computed from these counts
at a scrape.

Invariants
- Counts only grow.
- A request's total time runs from its arrival to the end of the event loop turn that sends its response. The time before that turn counts
  as waiting (for data, replicas, the controller or earlier responses). The rest counts as processing.
- Times in ms and sizes are rounded down to their seven highest bits, so a counted value is at most 1.6 % too low.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from functools import cache
from typing import Any

from raftkafka.broker.network.connection import Connection
from raftkafka.protocol.fetch_response_codec import FetchPartitionResult
from raftkafka.protocol.primitives import CachedArray
from raftkafka.protocol.produce_codec import ProducePartitionResult
from raftkafka.protocol.schema import Array, field_specs
from raftkafka.replication.values import FetchReply

FOLLOWERS_FETCH = -1
"""A pseudo API key for the Fetch requests of followers."""

KEPT_BITS = 7
ROUNDED = tuple(-1 if chunks <= KEPT_BITS else -1 << (chunks - KEPT_BITS) for chunks in range(64))
"""The mask that rounds a number down, indexed by the number's bit length."""


Counted = tuple[int, ...]
"""The key of a counter: an API key followed by a few other numbers."""


PartitionResult = ProducePartitionResult | FetchPartitionResult
"""The result of one partition in a Produce or Fetch response. It has a topic name or a topic id, depending on the version."""


class RequestCounts:
    """The request counters of one node. `clock_ms` returns the time at the end of a turn (one round of handling events). It is None in the
    simulator, where turns take no time.
    """

    def __init__(self, clock_ms: Callable[[], int] | None = None) -> None:
        self.received: Counter[Counted] = Counter()
        """The received requests, by API key, version and size in bytes."""
        self.received_from_followers: Counter[Counted] = Counter()
        """The subset of `received` that are follower fetches."""
        self.completed: Counter[Counted] = Counter()
        """The completed requests, by API key (or `FOLLOWERS_FETCH`), waiting time and processing time in ms."""
        self.queued: Counter[Counted] = Counter()
        """The requests that were queued before they started, by API key and queue time in ms."""
        self.throttled: Counter[Counted] = Counter()
        """The responses with a throttle time, by API key and throttle time in ms."""
        self.errors: Counter[Counted] = Counter()
        """The error codes in responses, by API key and code."""
        self.responses_with_errors: Counter[int] = Counter()
        """The responses with at least one error code, by API key."""
        self._clock_ms = clock_ms

    def count_responses(self, connections: Iterable[Connection], now_ms: int) -> None:
        """Counts the responses that these connections send at the end of the turn that began at `now_ms`."""
        worked_ms = 0 if self._clock_ms is None else self._clock_ms() - now_ms
        if worked_ms >> KEPT_BITS:
            worked_ms = rounded(worked_ms)
        counts = self.completed
        for connection in connections:
            for slot in connection.completed:
                waited_ms = now_ms - slot.arrived_ms
                if waited_ms >> KEPT_BITS:
                    waited_ms = rounded(waited_ms)
                counts[FOLLOWERS_FETCH if connection.is_follower else slot.api_key, waited_ms, worked_ms] += 1
            connection.completed.clear()

    def refused(self, api_key: int, results: Iterable[PartitionResult | FetchReply]) -> None:
        """Counts a Produce or Fetch response with these failed results."""
        self.responses_with_errors[api_key] += 1
        for result in results:
            self.errors[api_key, result.error_code] += 1

    def count_errors(self, api_key: int, response: object) -> None:
        """Counts the error codes in a response of any other API."""
        codes = list(error_codes(response))
        if codes:
            self.responses_with_errors[api_key] += 1
            for code in codes:
                self.errors[api_key, code] += 1


def rounded(number: int) -> int:
    """Rounds a number down to its `KEPT_BITS` highest bits."""
    return max(0, number) & ROUNDED[max(0, number).bit_length()]


@cache
def _places(kind: Any) -> tuple[Sequence[str], Sequence[str]]:
    """Returns the error code fields of a message class, and its list fields whose elements may contain error codes."""
    specs = field_specs(kind)
    lists = [name for name, spec in specs.items() if isinstance(spec.wire_type, Array) and isinstance(spec.wire_type.element, type)]
    return [name for name in specs if name.endswith("error_code")], lists


def error_codes(message: Any) -> Iterable[int]:
    """Yields all nonzero error codes in a message."""
    codes, lists = _places(message.__class__)
    for name in codes:
        code = getattr(message, name)
        if code:
            yield int(code)
    for name in lists:
        members = getattr(message, name)
        if members.__class__ is CachedArray:
            yield from members.once(error_codes, _codes_of_all)
        elif members:
            yield from _codes_of_all(members)


def _codes_of_all(members: Iterable[Any]) -> list[int]:
    return [code for member in members for code in error_codes(member)]
