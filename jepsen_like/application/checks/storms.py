"""Finds retry storms: seconds in which a client retries, reconnects or looks for a leader without backing off."""

from __future__ import annotations

import statistics
from collections.abc import Iterator, Sequence

import attrs

from jepsen_like.application import kinds, thresholds
from jepsen_like.application.checks.stalls.blocks import Blocks
from jepsen_like.application.findings import Incident, fault_during
from jepsen_like.application.observations import Connection, Observations, Request, error_name, grouped
from raftkafka.protocol.api_keys import ApiKey


@attrs.frozen(kw_only=True)
class _Storm:
    """Too many requests of one kind within the second in which `at_s` lies. `text` is a clause that describes them."""

    at_s: float
    text: str


def check_storms(seen: Observations) -> Iterator[Incident]:
    """Yields one incident for each client and second with a storm."""
    blocks = Blocks(seen)
    for client, requests in grouped(seen.requests, lambda request: request.client).items():
        storms = [*_retry_storms(requests), *_lookup_storms(seen, requests, blocks), *_connection_storms(seen, requests)]
        by_second = grouped(storms, lambda storm: int(storm.at_s))
        for second in sorted(by_second):
            storm = by_second[second][0]
            yield Incident(
                kind=kinds.RETRY_STORM,
                client=client,
                fault=fault_during(seen.faults, storm.at_s, storm.at_s + 1),
                at_s=storm.at_s,
                example=f"Within one second from {seen.when(storm.at_s)}, {storm.text}.",
            )


def _retry_storms(requests: Sequence[Request]) -> Iterator[_Storm]:
    """Yields the seconds in which a client repeated a failed request too often on one connection."""
    bursts = grouped(_failed_retries(requests), lambda request: (request.connection, request.partitions, int(request.at_s)))
    for burst in bursts.values():
        if len(burst) > thresholds.MAX_RETRIES_PER_SECOND:
            first = burst[0]
            text = f"{len(burst)} {ApiKey(first.api_key).name} requests in a row failed with {error_name(first.error)}"
            yield _Storm(at_s=first.at_s, text=text)


def _lookup_storms(seen: Observations, requests: Sequence[Request], blocks: Blocks) -> Iterator[_Storm]:
    """Leaves out the time in which the run blocked the client, because each of those errors tells it to look for another broker."""
    lookups = [request for request in requests if request.api_key in (ApiKey.METADATA, ApiKey.FIND_COORDINATOR)]
    for burst in _bursts_during_faults(seen, lookups, all_requests=requests):
        connection = burst[0].connection
        if not blocks.blocked_s(burst[0].at_s, burst[-1].at_s, instance=connection.instance, node_id=connection.broker.node_id):
            yield _Storm(at_s=burst[0].at_s, text=f"it sent {len(burst)} requests for metadata or a coordinator")


def _connection_storms(seen: Observations, requests: Sequence[Request]) -> Iterator[_Storm]:
    by_connection = grouped(requests, lambda request: request.connection)
    first_requests = [own_requests[0] for own_requests in by_connection.values()]
    for burst in _bursts_during_faults(seen, first_requests, all_requests=requests):
        yield _Storm(at_s=burst[0].at_s, text=f"it opened {len(burst)} connections")


def _failed_retries(requests: Sequence[Request]) -> Iterator[Request]:
    """Yields the failed requests that were sent after the previous one had failed. Pipelined requests that fail together are no retries."""
    last_failure_s: dict[tuple[Connection, int], float] = {}
    for request in requests:
        stream = (request.connection, request.api_key)
        if not request.error or request.responded_s is None:
            last_failure_s.pop(stream, None)
            continue
        if stream in last_failure_s and last_failure_s[stream] <= request.at_s:
            yield request
        last_failure_s[stream] = request.responded_s


def _bursts_during_faults(seen: Observations, requests: Sequence[Request], *, all_requests: Sequence[Request]) -> Iterator[list[Request]]:
    """Yields the requests of each second during a fault in which a client sent far more of them than usual."""
    by_second = grouped(requests, lambda request: int(request.at_s))
    bursts = [burst for burst in by_second.values() if len(burst) > thresholds.MAX_LOOKUPS_PER_SECOND]
    if not bursts:  # The usual count takes every second of the run into account, so its cost grows with the run.
        return
    first_second = int(all_requests[0].at_s)
    last_second = int(all_requests[-1].at_s)
    usual_count = statistics.median(len(by_second[second]) for second in range(first_second, last_second + 1))
    # Many processes may start at once under one client id, and they may all reconnect at once too.
    count_at_start = len(by_second[first_second]) + len(by_second[first_second + 1])
    limit = max(thresholds.STORM_FACTOR * usual_count, count_at_start)
    for burst in bursts:
        if len(burst) > limit and fault_during(seen.faults, burst[0].at_s, burst[-1].at_s):
            yield burst
