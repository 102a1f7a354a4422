"""The metrics of share groups: fetches, acknowledgements, in-flight records and share state writes."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping

from raftkafka.base.ids import TopicId
from raftkafka.broker.components import Components
from raftkafka.broker.metrics.group_page import load_times
from raftkafka.broker.metrics.replica_counts import EXPECTED_FETCH_ERRORS
from raftkafka.broker.metrics.text import Chunks, Sample, average_and_maximum, counter, escaped, gauge, gauges, histogram
from raftkafka.metadata.topics import TopicImage
from raftkafka.share.counts import ShareCounts
from raftkafka.share.led_partition import LedPartition

ACK_TYPES = ((1, "Accept"), (2, "Release"), (3, "Reject"), (4, "Renew"))
"""The acknowledgement types, with their names in Kafka's metrics."""


def share_page(components: Components, now_ms: int) -> Chunks:
    """Yields the share group metrics. They are zero on a broker that has not served a share group yet."""
    leader, coordinator = components.services.share.in_use
    counts = ShareCounts() if leader is None else leader.counts
    topics = components.services.image.topics.by_id
    for name, text, of in (
        ("sharefetchrequests", "Share fetches that returned records or an error, counted per partition", counts.fetches),
        ("shareacknowledgementrequests", "Share acknowledgement requests, counted per partition", counts.acknowledgements),
    ):
        failed = {key: count for key, count in of.items() if key[1] and key[1] not in EXPECTED_FETCH_ERRORS}
        yield from counter(f"server_brokertopicmetrics_total{name}", f"{text}.", _by_topic(of, topics))
        yield from counter(f"server_brokertopicmetrics_failed{name}", f"{text}: failures only.", _by_topic(failed, topics))
    by_ack_type = ((f'{{ackType="{name}"}}', counts.records[kind]) for kind, name in ACK_TYPES)
    yield from counter("server_sharegroupmetrics_recordacknowledgements", "Acknowledged records, by acknowledgement type.", by_ack_type)
    loaded = counts.load_times_ms
    text = "Time in ms to load the state of a share-partition on its leader."
    yield from histogram("server_sharegroupmetrics_partitionloadtimems", text, {"": loaded}, {"": loaded.total()})
    led = [] if leader is None else [each for each in leader.led_partitions() if each.is_ready]
    labels = list(_labels(led, components))
    for name, text, value in LED_GAUGES:
        yield from gauges(f"server_sharepartitionmetrics_{name}", text, zip(labels, map(value, led), strict=True))
    expired = zip(labels, (each.expired_records for each in led), strict=True)
    yield from counter("server_sharepartitionmetrics_acquisitionlocktimeout", "Records whose acquisition lock timed out.", expired)
    prefix, sessions = "server_sharesessioncache", None if leader is None else leader.sessions
    yield from gauge(f"{prefix}_sharesessionscount", "Open share sessions.", 0 if sessions is None else len(sessions))
    partitions = 0 if sessions is None else sessions.partition_count
    yield from gauge(f"{prefix}_sharepartitionscount", "Partitions in share sessions.", partitions)
    yield from counter(f"{prefix}_sharesessionevictions", "Share sessions closed with their connection.", [("", counts.closed_sessions)])
    yield from _coordinator(components, {} if coordinator is None else coordinator.write_times_ms, now_ms)
    yield from load_times("server_share_coordinator_metrics", {} if coordinator is None else coordinator.load_times_ms)


LED_GAUGES: tuple[tuple[str, str, Callable[[LedPartition], int]], ...] = (
    (
        "inflightmessagecount",
        "In-flight records, from the share-partition's start offset to its end offset.",
        lambda led: led.records.end_offset - led.records.start_offset,
    ),
    ("inflightbatchcount", "Ranges of in-flight records with the same state.", lambda led: led.records.run_count),
)


def _by_topic(counts: Mapping[tuple[TopicId, int], int], topics: Mapping[TopicId, TopicImage]) -> list[Sample]:
    """Returns one sample for the total, and one for each topic that still exists."""
    by_name: Counter[str] = Counter()
    for (topic_id, _), count in counts.items():
        if topic_id in topics:
            by_name[topics[topic_id].name] += count
    return [("", sum(counts.values())), *((f'{{topic="{name}"}}', count) for name, count in by_name.items())]


def _labels(led: Iterable[LedPartition], components: Components) -> Iterator[str]:
    for each in led:
        key = each.key.partition
        partition = components.replicas.partition(key)
        topic = "" if partition is None else partition.topic
        yield f'{{group="{escaped(each.key.group_id)}",topic="{topic}",partition="{key.partition}"}}'


def _coordinator(components: Components, times_ms: Mapping[int, int], now_ms: int) -> Chunks:
    """Yields the rate and the latency of the share coordinator's writes."""
    prefix = "server_share_coordinator_metrics"
    history = components.counts.growth("share states", times_ms, now_ms)
    count = sum(history.counts.values())
    rate = 1000 * count / history.span_ms if history.span_ms else 0.0
    yield from gauge(f"{prefix}_write_rate", "Share state writes per second, recently.", rate)
    yield from counter(f"{prefix}_write", "Share state writes.", [("", sum(times_ms.values()))])
    yield from average_and_maximum(f"{prefix}_write_latency", "Recent commit latency of share state writes in ms", history.counts)
