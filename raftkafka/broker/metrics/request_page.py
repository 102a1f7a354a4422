"""The request metrics: counts, latencies, errors and waiting requests.

As in Apache Kafka, fetches appear three times: as FetchConsumer, as FetchFollower, and together as Fetch.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterator, Mapping

from raftkafka.base.errors import ErrorCode
from raftkafka.broker.components import Components
from raftkafka.broker.metrics.request_counts import FOLLOWERS_FETCH, Counted
from raftkafka.broker.metrics.text import Chunks, Sample, counter, gauge, gauges, histogram
from raftkafka.protocol.api_keys import FETCH_KEY
from raftkafka.protocol.registry import APIS

PREFIX = "network_requestmetrics"

Values = dict[int, Counter[int]]
"""The number of occurrences of each value, by API key."""


def request_page(components: Components) -> Chunks:
    """Yields the metrics for waiting requests and for connections."""
    yield from _waiting(components)
    yield from _connections(components)


def names_of(api_key: int) -> tuple[str, ...]:
    """Returns the values of the `request` label under which an API is counted."""
    if api_key == FOLLOWERS_FETCH:
        return ("Fetch", "FetchFollower")
    return ("Fetch", "FetchConsumer") if api_key == FETCH_KEY else (APIS[api_key].name,)


def _received(components: Components) -> Iterator[Sample]:
    counts: Counter[tuple[int, int]] = Counter()
    for (api_key, version, _), count in _split(components).items():
        counts[api_key, version] += count
    samples: Counter[str] = Counter()
    for (api_key, version), count in counts.items():
        for name in names_of(api_key):
            samples[f'{{request="{name}",version="{version}"}}'] += count
        if api_key == FETCH_KEY:
            samples[f'{{request="FetchFollower",version="{version}"}}'] += 0
    yield from sorted(samples.items())


def _split(components: Components) -> Counter[Counted]:
    """Returns the counts of received requests, with follower fetches under their own key."""
    requests = components.services.requests
    counts = Counter(requests.received)
    for (api_key, version, size_bytes), count in requests.received_from_followers.items():
        counts[api_key, version, size_bytes] -= count
        counts[FOLLOWERS_FETCH, version, size_bytes] += count
    return counts


def _errors(components: Components) -> Iterator[Sample]:
    requests = components.services.requests
    samples: Counter[str] = Counter()
    for (api_key, _, _), count in requests.completed.items():
        for name in names_of(api_key):
            samples[f'{{request="{name}",error="NONE"}}'] += count
    for api_key, count in requests.responses_with_errors.items():
        for name in names_of(api_key):
            samples[f'{{request="{name}",error="NONE"}}'] -= count
    for (api_key, code), count in requests.errors.items():
        for name in names_of(api_key):
            samples[f'{{request="{name}",error="{ErrorCode(code).name}"}}'] += count
    return ((labels, max(0, count)) for labels, count in sorted(samples.items()))


def request_times_page(components: Components, now_ms: int, wanted: Collection[str] = ()) -> Chunks:
    """Yields the counts, errors, latencies and sizes of requests. If `wanted` is not empty, only those metrics are computed."""

    def is_wanted(name: str) -> bool:
        return not wanted or any(f"kafka_{PREFIX}_{name}{ending}" in wanted for ending in ("", "_total", "_count"))

    if is_wanted("requests"):
        yield from counter(f"{PREFIX}_requests", "Requests, by API and version.", _received(components))
    if is_wanted("errors"):
        yield from counter(f"{PREFIX}_errors", "Error codes in responses; NONE counts responses without errors.", _errors(components))
    requests = components.services.requests

    def recent_growth(name: str, counts: Mapping[Counted, int]) -> Mapping[Counted, int]:
        return components.counts.growth(name, counts, now_ms).counts

    completed, totals = recent_growth("completed", requests.completed), _totals(requests.completed)
    yield ""
    for name, text, value in (
        ("totaltimems", "Recent time in ms from a request to its response.", lambda waited_ms, worked_ms: waited_ms + worked_ms),
        ("localtimems", "Recent request processing time in ms.", lambda _, worked_ms: worked_ms),
        ("remotetimems", "Recent time in ms spent waiting for data, replicas or the controller.", lambda waited_ms, _: waited_ms),
        ("responsequeuetimems", "Always 0: a response is written to its socket as soon as it is built.", lambda *_: 0),
        ("responsesendtimems", "Always 0: timing ends when the response is handed to its socket.", lambda *_: 0),
    ):
        if is_wanted(name):
            yield from _histogram(name, text, _by_api(completed, value), totals)
    for name, text, counts in (
        ("requestqueuetimems", "Recent time in ms that a request was queued behind earlier requests.", requests.queued),
        ("throttletimems", "Recent quota throttle time in ms.", requests.throttled),
    ):
        if is_wanted(name):
            yield from _histogram(name, text, _with_zeros(recent_growth(name, counts), completed), totals)
    if is_wanted("requestbytes"):
        received = _split(components)
        yield ""
        sizes = _by_api(recent_growth("received", received), lambda _, size_bytes: size_bytes)
        yield from _histogram("requestbytes", "Recent request size in bytes.", sizes, _totals(received))


def _by_api(counts: Mapping[Counted, int], value: Callable[[int, int], int]) -> Values:
    values: Values = defaultdict(Counter)
    for (api_key, first, second), count in counts.items():
        values[api_key][value(first, second)] += count
    return values


def _totals(counts: Mapping[Counted, int]) -> Mapping[int, int]:
    """Returns the total count for each API key."""
    totals: Counter[int] = Counter()
    for (api_key, _, _), count in counts.items():
        totals[api_key] += count
    return totals


def _with_zeros(counts: Mapping[Counted, int], completed: Mapping[Counted, int]) -> Values:
    """Returns the wait times of all requests. Only actual waits are recorded, so the remaining requests are added with a time of 0."""
    values: Values = defaultdict(Counter, {api_key: Counter({0: count}) for api_key, count in _totals(completed).items()})
    for (api_key, time_ms), count in counts.items():
        of_api = values[api_key]
        of_api[0] = max(0, of_api[0] - count)
        of_api[time_ms] += count
    return values


def _histogram(name: str, text: str, recent: Values, ever: Mapping[int, int]) -> Chunks:
    by_name: dict[str, Counter[int]] = {}
    for api_key, counts in sorted(recent.items()):
        for request in names_of(api_key):
            by_name.setdefault(f'request="{request}"', Counter()).update(counts)
    totals: Counter[str] = Counter()
    for api_key, count in sorted(ever.items()):
        for request in names_of(api_key):
            totals[f'request="{request}"'] += count
    return histogram(f"{PREFIX}_{name}", text, by_name, totals)


def _waiting(components: Components) -> Chunks:
    waiting = components.replicas.waiting_requests()
    prefix = "server_delayedoperationpurgatory"
    labels = {name: f'{{delayedOperation="{name}"}}' for name in waiting}
    text = "Requests that wait for data or replicas."
    yield from gauges(f"{prefix}_numdelayedoperations", text, [(labels[name], count) for name, (count, _) in waiting.items()])
    text = "Partitions that waiting requests watch, counted once per request."
    yield from gauges(f"{prefix}_purgatorysize", text, [(labels[name], count) for name, (_, count) in waiting.items()])
    text = "Requests that are queued behind earlier requests on their connection."
    yield from gauge("network_requestchannel_requestqueuesize", text, components.router.order.waiting_count)
    sessions, prefix = components.replicas.fetch_sessions, "server_fetchsessioncache"
    yield from gauge(f"{prefix}_numincrementalfetchsessions", "Fetch sessions.", len(sessions))
    yield from gauge(f"{prefix}_numincrementalfetchpartitionscached", "Partitions in fetch sessions.", sessions.partition_count)
    yield from counter(f"{prefix}_incrementalfetchsessionevictions", "Evicted fetch sessions.", [("", sessions.evicted_count)])


def _connections(components: Components) -> Chunks:
    counts, prefix = components.counts, "server_socket_server_metrics"
    labels = {listener: f'{{listener="{listener}",networkProcessor="0"}}' for listener in counts.opened_connections}
    is_open = [(labels[listener], counts.open_connections[listener]) for listener in labels]
    yield from gauges(f"{prefix}_connection_count", "Open connections, by listener.", is_open)
    opened = [(labels[listener], count) for listener, count in counts.opened_connections.items()]
    yield from counter(f"{prefix}_connection_creation", "Connections that were opened.", opened)
