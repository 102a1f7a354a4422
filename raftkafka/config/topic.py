"""The topic configs as typed attributes, and the broker configs that supply their defaults."""

from __future__ import annotations

import attrs

from raftkafka.config.definition import (
    BOOLEAN,
    CLUSTER_WIDE,
    DOUBLE,
    INT,
    LIST,
    LONG,
    LONG_MAX,
    STRING,
    ConfigDef,
    broker_default_for,
    declare,
    declared_in,
)

NO_LIMIT = -1
HOUR_MS = 3_600_000
RETENTION_HOURS = 168
ROLL_HOURS = 168
PRODUCER_ID_EXPIRATION_MS = 24 * HOUR_MS


@attrs.frozen(kw_only=True)
class LogConfig:
    """The effective configs of a topic, and so of the log of each of its partitions."""

    cleanup_policy: tuple[str, ...] = declare(
        LIST,
        ("delete",),
        "[compact, delete]",
        inherits=("log.cleanup.policy",),
        doc="Whether old segments are deleted (delete), reduced to the latest record of each key (compact), or both.",
    )
    compression_gzip_level: int = declare(
        INT,
        -1,
        "[1,...,9] or -1",
        inherits=("compression.gzip.level",),
        doc="The compression level that the broker uses when it compresses batches with gzip.",
    )
    compression_lz4_level: int = declare(
        INT,
        9,
        "[1,...,17]",
        inherits=("compression.lz4.level",),
        doc="The compression level that the broker uses when it compresses batches with lz4.",
    )
    compression_type: str = declare(
        STRING,
        "producer",
        "[uncompressed, zstd, lz4, snappy, gzip, producer]",
        inherits=("compression.type",),
        doc="The codec in which batches are stored, where producer keeps the codec that the producer chose.",
    )
    compression_zstd_level: int = declare(
        INT,
        3,
        "[-131072,...,22]",
        inherits=("compression.zstd.level",),
        doc="The compression level that the broker uses when it compresses batches with zstd.",
    )
    delete_retention_ms: int = declare(
        LONG,
        24 * HOUR_MS,
        "[0,...]",
        inherits=("log.cleaner.delete.retention.ms",),
        doc="How long compaction keeps a tombstone, so that consumers have time to see the deletion.",
    )
    file_delete_delay_ms: int = declare(
        LONG,
        60_000,
        "[0,...]",
        inherits=("log.segment.delete.delay.ms",),
        doc="How long the files of a deleted segment stay on disk before the broker removes them.",
    )
    flush_messages: int = declare(
        LONG,
        LONG_MAX,
        "[1,...]",
        inherits=("log.flush.interval.messages",),
        doc="The number of appended records after which the broker fsyncs the log.",
    )
    flush_ms: int = declare(
        LONG,
        LONG_MAX,
        "[0,...]",
        inherits=("log.flush.interval.ms", "log.flush.scheduler.interval.ms"),
        doc="How long appended records may wait before the broker fsyncs the log.",
    )
    index_interval_bytes: int = declare(
        INT,
        4_096,
        "[0,...]",
        inherits=("log.index.interval.bytes",),
        doc="The number of appended bytes after which the broker adds an entry to the offset index.",
    )
    max_compaction_lag_ms: int = declare(
        LONG,
        LONG_MAX,
        "[1,...]",
        inherits=("log.cleaner.max.compaction.lag.ms",),
        doc="The age at which a record that was never compacted triggers compaction, regardless of the dirty ratio.",
    )
    max_message_bytes: int = declare(
        INT,
        1_048_588,
        "[0,...]",
        inherits=("message.max.bytes",),
        doc="The size of the largest record batch that the leader accepts, measured after compression.",
    )
    message_timestamp_after_max_ms: int = declare(
        LONG,
        HOUR_MS,
        "[0,...]",
        inherits=("log.message.timestamp.after.max.ms",),
        doc="How far a record's CreateTime timestamp may be ahead of the broker's clock before the record is rejected.",
    )
    message_timestamp_before_max_ms: int = declare(
        LONG,
        LONG_MAX,
        "[0,...]",
        inherits=("log.message.timestamp.before.max.ms",),
        doc="How far a record's CreateTime timestamp may be behind the broker's clock before the record is rejected.",
    )
    message_timestamp_type: str = declare(
        STRING,
        "CreateTime",
        "[CreateTime, LogAppendTime]",
        inherits=("log.message.timestamp.type",),
        doc="Whether records keep the producer's timestamp (CreateTime) or get the time of the append (LogAppendTime).",
    )
    min_cleanable_dirty_ratio: float = declare(
        DOUBLE,
        0.5,
        "[0,...,1]",
        inherits=("log.cleaner.min.cleanable.ratio",),
        doc="The fraction of a log that must be uncompacted before the log cleaner compacts it.",
    )
    min_compaction_lag_ms: int = declare(
        LONG, 0, "[0,...]", inherits=("log.cleaner.min.compaction.lag.ms",), doc="How old a record must be before compaction may remove it."
    )
    min_insync_replicas: int = declare(
        INT,
        1,
        "[1,...]",
        inherits=("min.insync.replicas",),
        doc="The number of in-sync replicas that a partition needs to accept writes with acks=all and to advance its high watermark.",
    )
    retention_bytes: int = declare(
        LONG,
        NO_LIMIT,
        inherits=("log.retention.bytes",),
        doc="The size of a partition above which its oldest segments are deleted, or -1 for no limit.",
    )
    retention_ms: int = declare(
        LONG,
        RETENTION_HOURS * HOUR_MS,
        "[-1,...]",
        inherits=("log.retention.ms", "log.retention.minutes", "log.retention.hours"),
        doc="How long records are kept before their segment is deleted, or -1 for no limit.",
    )
    segment_bytes: int = declare(
        INT,
        1 << 30,
        "[1048576,...]",
        inherits=("log.segment.bytes",),
        doc="The size at which the broker closes the active segment and starts a new one.",
    )
    segment_index_bytes: int = declare(
        INT,
        10 << 20,
        "[4,...]",
        inherits=("log.index.size.max.bytes",),
        doc="The maximum size of a segment's index, at which the broker starts a new segment.",
    )
    segment_jitter_ms: int = declare(
        LONG,
        0,
        "[0,...]",
        inherits=("log.roll.jitter.ms", "log.roll.jitter.hours"),
        doc="The most that is subtracted from the segment roll time, so that partitions do not all roll at once.",
    )
    segment_ms: int = declare(
        LONG,
        ROLL_HOURS * HOUR_MS,
        "[1,...]",
        inherits=("log.roll.ms", "log.roll.hours"),
        doc="The age at which the broker closes the active segment even if it is not full.",
    )
    unclean_leader_election_enable: bool = declare(
        BOOLEAN,
        False,
        inherits=("unclean.leader.election.enable",),
        doc="Whether an out-of-sync replica may become leader when no other is available, which can lose committed records.",
    )
    producer_id_expiration_ms: int = PRODUCER_ID_EXPIRATION_MS
    """A broker config, which a topic cannot override."""

    # The following attributes are derived from the configs.
    uses_append_time: bool = attrs.field(init=False, default=False)
    compact: bool = attrs.field(init=False, default=False)
    delete: bool = attrs.field(init=False, default=True)
    roll_ms: int = attrs.field(init=False, default=0)
    """The longest time that a segment may span. For compacted logs it is capped at max.compaction.lag.ms, because the active segment is
    never cleaned.
    """

    def __attrs_post_init__(self) -> None:
        object.__setattr__(self, "uses_append_time", self.message_timestamp_type == "LogAppendTime")
        object.__setattr__(self, "compact", "compact" in self.cleanup_policy)
        object.__setattr__(self, "delete", "delete" in self.cleanup_policy)
        roll_ms = min(self.segment_ms, max(self.max_compaction_lag_ms, 0)) if self.compact else self.segment_ms
        object.__setattr__(self, "roll_ms", roll_ms)

    def compression_level(self, name: str) -> int | None:
        """Returns the configured level for a `compression.type` value, or None if the codec has no levels."""
        return {"gzip": self.compression_gzip_level, "lz4": self.compression_lz4_level, "zstd": self.compression_zstd_level}.get(name)


LOG_CONFIGS = declared_in(LogConfig)
OTHER_TOPIC_CONFIGS = (
    ConfigDef(
        "follower.replication.throttled.replicas",
        LIST,
        (),
        "[partitionId]:[brokerId],[partitionId]:[brokerId],...",
        doc="The replicas, as partition:broker pairs or * for all, that are throttled when they fetch as followers.",
    ),
    ConfigDef(
        "internal.segment.bytes",
        INT,
        None,
        internal=True,
        doc="A replacement for segment.bytes without its lower limit, intended for tests.",
    ),
    ConfigDef(
        "leader.replication.throttled.replicas",
        LIST,
        (),
        "[partitionId]:[brokerId],[partitionId]:[brokerId],...",
        doc="The replicas, as partition:broker pairs or * for all, that are throttled when they serve followers as leaders.",
    ),
)
"""The topic configs that are not attributes of `LogConfig`."""


def _broker_default(config: ConfigDef) -> ConfigDef:
    default = broker_default_for("topic", config, config.inherits[0], CLUSTER_WIDE)
    if len(config.inherits) > 1:  # As in Apache Kafka, the last of several fallbacks has the default, and the first has no limits.
        return attrs.evolve(default, default=None, allowed="")
    return default


TOPIC_DEFAULTS = (
    *(_broker_default(config) for config in LOG_CONFIGS.values() if config.inherits),
    ConfigDef(
        "log.flush.scheduler.interval.ms",
        LONG,
        LogConfig().flush_ms,
        doc="The value that is used for log.flush.interval.ms if that is not set.",
    ),
    ConfigDef(
        "log.retention.hours",
        INT,
        RETENTION_HOURS,
        doc="The default retention time in hours, if neither log.retention.ms nor log.retention.minutes is set.",
    ),
    ConfigDef("log.retention.minutes", INT, None, doc="The default retention time in minutes, if log.retention.ms is not set."),
    ConfigDef("log.roll.hours", INT, ROLL_HOURS, "[1,...]", doc="The default segment roll time in hours, if log.roll.ms is not set."),
    ConfigDef(
        "log.roll.jitter.hours",
        INT,
        LogConfig().segment_jitter_ms // HOUR_MS,
        "[0,...]",
        doc="The default segment roll jitter in hours, if log.roll.jitter.ms is not set.",
    ),
    ConfigDef(
        "producer.id.expiration.ms",
        INT,
        PRODUCER_ID_EXPIRATION_MS,
        "[1,...]",
        mode=CLUSTER_WIDE,
        doc="How long a partition keeps the state of an idempotent producer that has stopped writing to it.",
    ),
)
"""The broker configs that supply the defaults of topics."""
