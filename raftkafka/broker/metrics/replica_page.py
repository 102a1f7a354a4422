"""The metrics of a broker's replicas: logs, ISRs, traffic and follower lag."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from itertools import islice
from typing import NamedTuple

from raftkafka.base.errors import BatchDefect
from raftkafka.broker.components import Components
from raftkafka.broker.metrics.text import Chunks, Sample, counter, gauge, gauges
from raftkafka.replication.partition import Partition

PARTITIONS_PER_CHUNK = 25
"""Processing this many partitions takes about a millisecond."""

LATE_AFTER_MS = 300_000
"""As in Apache Kafka, a transaction is late when it has been open this much longer than `transaction.max.timeout.ms`."""


class ReplicaRow(NamedTuple):
    """A snapshot of one local replica. As in Kafka, the values that only a leader knows are 0 on a follower."""

    labels: str
    leads: bool
    is_offline: bool
    is_reassigning: bool
    replicas: int
    in_sync: int
    is_under_replicated: bool
    is_under_min_isr: bool
    is_at_min_isr: bool
    unstable: int
    size_bytes: int
    start_offset: int
    end_offset: int
    segments: int
    producers: int
    has_late_transaction: bool
    lag: int
    """The number of records by which this follower's log end offset is below the leader's high watermark."""
    leader_id: int


PARTITION_GAUGES: tuple[tuple[str, str, Callable[[ReplicaRow], int]], ...] = (
    ("cluster_partition_insyncreplicascount", "ISR size; reported by the leader only.", lambda row: row.in_sync),
    ("cluster_partition_replicascount", "Replica count; reported by the leader only.", lambda row: row.replicas),
    ("cluster_partition_underreplicated", "1 if the partition is under-replicated.", lambda row: row.is_under_replicated),
    ("cluster_partition_underminisr", "1 if the ISR is smaller than min.insync.replicas.", lambda row: row.is_under_min_isr),
    ("cluster_partition_atminisr", "1 if the ISR size equals min.insync.replicas.", lambda row: row.is_at_min_isr),
    ("cluster_partition_laststableoffsetlag", "High watermark minus last stable offset.", lambda row: row.unstable),
    ("log_log_size", "Log size in bytes.", lambda row: row.size_bytes),
    ("log_log_logstartoffset", "Log start offset.", lambda row: row.start_offset),
    ("log_log_logendoffset", "Log end offset.", lambda row: row.end_offset),
    ("log_log_numlogsegments", "Number of log segments.", lambda row: row.segments),
)

REPLICA_SUMS: tuple[tuple[str, str, Callable[[ReplicaRow], int]], ...] = (
    ("partitioncount", "Replicas on this broker.", lambda row: 1),
    ("leadercount", "Partitions that this broker leads.", lambda row: row.leads),
    ("underreplicatedpartitions", "Under-replicated partitions that this broker leads.", lambda row: row.is_under_replicated),
    ("underminisrpartitioncount", "Led partitions below min.insync.replicas, which reject acks=all.", lambda row: row.is_under_min_isr),
    ("atminisrpartitioncount", "Led partitions whose ISR size equals min.insync.replicas.", lambda row: row.is_at_min_isr),
    ("reassigningpartitions", "Led partitions that are being reassigned.", lambda row: row.is_reassigning),
    ("offlinereplicacount", "Replicas whose log is offline.", lambda row: row.is_offline),
    ("produceridcount", "Producer ids that the logs track to detect duplicates.", lambda row: row.producers),
    ("partitionswithlatetransactionscount", "Partitions with a transaction that should have ended.", lambda row: row.has_late_transaction),
)

INVALID_BATCH_METRICS = (
    (BatchDefect.CHECKSUM, "invalidmessagecrcrecords", "Batches rejected for an invalid checksum."),
    (BatchDefect.NUMBERS, "invalidoffsetorsequencerecords", "Batches rejected for invalid offsets or sequence numbers."),
    (BatchDefect.MAGIC, "invalidmagicnumberrecords", "Batches rejected for an unsupported record format version."),
    (BatchDefect.NO_KEY, "nokeycompactedtopicrecords", "Records without a key that a compacted topic rejected."),
)


def replica_page(components: Components, now_ms: int) -> Chunks:
    """Yields the replica metrics. Each replica is read once."""
    rows: list[ReplicaRow] = []
    hosted = iter(list(components.replicas.hosted.values()))
    late_before_ms = now_ms + components.group_log.wall_offset_ms - components.services.config.transaction_max_timeout_ms - LATE_AFTER_MS
    while some := [_row(components, partition, late_before_ms) for partition in islice(hosted, PARTITIONS_PER_CHUNK)]:
        rows += some
        yield ""
    for name, text, value in REPLICA_SUMS:
        yield from gauge(f"server_replicamanager_{name}", text, sum(map(value, rows)))
    counts = components.replica_counts
    prefix = "server_replicamanager"
    yield from counter(f"{prefix}_isrshrinks", "ISR shrinks of partitions that this broker leads.", [("", counts.isr_shrinks)])
    yield from counter(f"{prefix}_isrexpands", "ISR expansions of partitions that this broker leads.", [("", counts.isr_expands)])
    rejected_count = components.counts.events.counts["isr-change-rejected"]
    yield from counter(f"{prefix}_failedisrupdates", "ISR changes that the controller rejected.", [("", rejected_count)])
    for name, text, value in PARTITION_GAUGES:
        yield from gauges(name, text, ((row.labels, int(value(row))) for row in rows))
    yield from _fetchers(components, rows, now_ms)
    yield from _traffic(components)


def _row(components: Components, partition: Partition, late_before_ms: int) -> ReplicaRow:
    log, leader = partition.log, partition.leader
    registration = components.services.image.partition(partition.key) if leader is not None else None
    in_sync = len(leader.isr) if leader is not None else 0
    adding = len(registration.adding_replicas) if registration is not None else 0
    replicas = len(leader.followers) + 1 if leader is not None else 0
    oldest_ms = log.producers.oldest_transaction_ms
    return ReplicaRow(
        labels=f'{{topic="{partition.topic}",partition="{partition.key.partition}"}}',
        leads=leader is not None,
        is_offline=log.offline_reason is not None,
        is_reassigning=registration is not None and bool(adding or registration.removing_replicas),
        replicas=replicas,
        in_sync=in_sync,
        is_under_replicated=in_sync < replicas - adding,
        is_under_min_isr=leader is not None and leader.under_min_isr,
        is_at_min_isr=leader is not None and in_sync == leader.min_isr,
        unstable=partition.high_watermark - log.last_stable_offset(partition.high_watermark) if leader is not None else 0,
        size_bytes=log.size_bytes,
        start_offset=log.log_start_offset,
        end_offset=log.log_end_offset,
        segments=len(log.segments),
        producers=len(log.producers),
        has_late_transaction=oldest_ms is not None and oldest_ms < late_before_ms,
        lag=max(0, partition.leader_high_watermark - log.log_end_offset) if leader is None else 0,
        leader_id=partition.leader_id,
    )


def _fetchers(components: Components, rows: list[ReplicaRow], now_ms: int) -> Chunks:
    """Yields the follower metrics, labeled like Apache Kafka's fetcher threads. Here each leader has one fetcher, without
    its own thread.
    """
    fetchers = components.replicas.fetchers()
    prefix = "server_replicafetchermanager"
    label = '{clientId="Replica"}'
    followed = [row for row in rows if not row.leads and row.leader_id >= 0]
    sent = {str(fetcher.leader_id): fetcher.request_count for fetcher in fetchers}
    history = components.counts.growth("fetchers", sent, now_ms)
    lag = max((row.lag for row in followed), default=0)
    yield from gauge(f"{prefix}_maxlag", "Largest lag of a follower replica on this broker, in records.", lag, label)
    rate = min(map(history.per_second, sent), default=0.0)
    yield from gauge(f"{prefix}_minfetchrate", "Lowest fetch rate to any leader, per second.", rate, label)
    stuck = sum(fetcher.stuck_count for fetcher in fetchers)
    yield from gauge(f"{prefix}_failedpartitionscount", "Follower replicas that stopped fetching after an error.", stuck, label)
    yield from gauge(f"{prefix}_deadthreadcount", "Always 0: fetchers have no threads.", 0, label)
    yield from gauges("server_fetcherlagmetrics_consumerlag", "Lag of each follower replica, in records.", _lags(followed))


def _lags(followed: list[ReplicaRow]) -> Iterator[Sample]:
    for row in followed:
        yield f'{{clientId="ReplicaFetcherThread-0-{row.leader_id}",{row.labels[1:]}', row.lag


def _traffic(components: Components) -> Chunks:
    of_all, topics = components.replica_counts.traffic()
    counts = [("", of_all), *((f'{{topic="{name}"}}', of_topic) for name, of_topic in topics.items())]
    prefix = "server_brokertopicmetrics"
    for name, text, field in (
        ("messagesin", "Records from producers.", "records_in"),
        ("bytesin", "Bytes from producers.", "bytes_in"),
        ("bytesout", "Bytes to consumers.", "bytes_out"),
        ("totalproducerequests", "Produce requests, counted per partition.", "produce_requests"),
        ("totalfetchrequests", "Fetches that returned records or an error, counted per partition.", "fetch_requests"),
        ("failedproducerequests", "Failed produce requests, excluding expected errors like leader changes.", "failed_produce_requests"),
        ("failedfetchrequests", "Failed fetches, excluding expected errors like leader changes.", "failed_fetch_requests"),
    ):
        yield from counter(f"{prefix}_{name}", text, [(labels, getattr(each, field)) for labels, each in counts])
    meter = components.replicas.traffic
    for name, text, value in (
        ("bytesrejected", "Bytes of batches that were too large.", meter.rejected_bytes),
        ("replicationbytesin", "Bytes fetched from leaders.", meter.replicated_in_bytes),
        ("replicationbytesout", "Bytes that followers have fetched.", meter.replicated_out_bytes),
        ("reassignmentbytesin", "Bytes fetched from leaders for replicas that are being reassigned here.", meter.moved_in_bytes),
        ("reassignmentbytesout", "Bytes fetched by replicas that a reassignment is adding.", meter.moved_out_bytes),
        *((name, text, meter.rejections[defect]) for defect, name, text in INVALID_BATCH_METRICS),
    ):
        yield from counter(f"{prefix}_{name}", text, [("", value)])
