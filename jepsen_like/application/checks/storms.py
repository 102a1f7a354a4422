"""Finds retry storms: seconds in which a client retries, reconnects or looks for a leader without backing off."""

from __future__ import annotations

import statistics
from collections import Counter
from collections.abc import Iterator, Sequence

from jepsen_like.application import kinds
from jepsen_like.application.findings import Incident, fault_during
from jepsen_like.application.observations import Connection, Observations, Request, error_name, grouped
from raftkafka.protocol.api_keys import ApiKey

MAX_RETRIES_PER_SECOND = 50
"""The limit for one request on one connection. The usual backoff of 100 ms allows 10."""
MAX_PER_SECOND = 100
"""The limit for the connections and the metadata requests of a client id."""
TIMES_THE_USUAL_RATE = 5


def check_storms(seen: Observations) -> Iterator[Incident]:
    """Yields one incident for each client and second."""
    for client, requests in grouped(seen.requests, lambda each: each.client).items():
        storms: dict[int, tuple[Request, str]] = {}
        for burst in grouped(_retries(requests), lambda each: (each.connection, each.partitions, int(each.at_s))).values():
            if len(burst) > MAX_RETRIES_PER_SECOND:
                text = f"{len(burst)} {ApiKey(burst[0].api_key).name} requests in a row failed with {error_name(burst[0].error)}"
                storms.setdefault(int(burst[0].at_s), (burst[0], text))
        lookups = [each for each in requests if each.api_key in (ApiKey.METADATA, ApiKey.FIND_COORDINATOR)]
        opened = [each[0] for each in grouped(requests, lambda each: each.connection).values()]
        for events, what in ((lookups, "sent {} requests for metadata or a coordinator"), (opened, "opened {} connections")):
            for burst in _bursts(seen, events, requests):
                storms.setdefault(int(burst[0].at_s), (burst[0], "it " + what.format(len(burst))))
        for _, (first, text) in sorted(storms.items()):
            yield Incident(
                kind=kinds.RETRY_STORM,
                client=client,
                fault=fault_during(seen.faults, first.at_s, first.at_s + 1),
                example=f"Within one second from {seen.when(first.at_s)}, {text}.",
            )


def _retries(requests: Sequence[Request]) -> Iterator[Request]:
    """Yields the failed requests that were sent after the previous one had failed. Pipelined requests that fail together are no retries."""
    failed_s: dict[tuple[Connection, int], float] = {}
    for each in requests:
        key = (each.connection, each.api_key)
        if not each.error or each.responded_s is None:
            failed_s.pop(key, None)
            continue
        if key in failed_s and failed_s[key] <= each.at_s:
            yield each
        failed_s[key] = each.responded_s


def _bursts(seen: Observations, events: Sequence[Request], requests: Sequence[Request]) -> Iterator[list[Request]]:
    """Yields the seconds during a fault with far more of these events than usual. Many processes may start at once under one client id."""
    seconds = grouped(events, lambda each: int(each.at_s))
    counts = Counter({second: len(each) for second, each in seconds.items()})
    usual = statistics.median(counts[second] for second in range(int(requests[0].at_s), int(requests[-1].at_s) + 1))
    limit = max(MAX_PER_SECOND, TIMES_THE_USUAL_RATE * usual, counts[int(requests[0].at_s)] + counts[int(requests[0].at_s) + 1])
    return (each for each in seconds.values() if len(each) > limit and fault_during(seen.faults, each[0].at_s, each[-1].at_s))
