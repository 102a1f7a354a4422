"""The metrics of log directories, log flushes and the log cleaner."""

from __future__ import annotations

from raftkafka.broker.components import Components
from raftkafka.broker.metrics.text import Chunks, gauge, histogram


def log_page(components: Components, now_ms: int) -> Chunks:
    failed = components.logs.placement.offline_count()
    yield from gauge("log_logmanager_offlinelogdirectorycount", "Log directories that have failed.", failed)
    counts = components.counts
    recent = counts.growth("flushes", counts.flushes, now_ms).counts
    text = "Recent log fsync time in ms."
    yield from histogram("log_logflushstats_logflushrateandtimems", text, {"": recent} if recent else {}, {"": counts.flushes.total()})
    yield from _cleaner(components)


def _cleaner(components: Components) -> Chunks:
    """Yields the statistics of the last log cleaning. As in Apache Kafka, they are 0 before the first one."""
    last = components.counts.events.last_cleaning
    done = last.fields if last is not None else {"bytes_before": 1, "bytes_after": 0, "took_ms": 0, "memory_percent": 0}
    prefix = "log_logcleaner"
    percent = 100 * done["bytes_after"] / max(1, done["bytes_before"])
    yield from gauge(f"{prefix}_cleaner_recopy_percent", "Percentage of bytes that the last log cleaning kept.", round(percent, 1))
    yield from gauge(f"{prefix}_max_clean_time_secs", "Duration of the last log cleaning in seconds.", done["took_ms"] / 1000)
    text = "Percentage of log.cleaner.dedupe.buffer.size that the last log cleaning used."
    yield from gauge(f"{prefix}_max_buffer_utilization_percent", text, done["memory_percent"])
    text = "Logs whose cleaning failed and will be retried."
    yield from gauge("log_logcleanermanager_uncleanable_partitions_count", text, components.logs.cleaner.failing_count)
