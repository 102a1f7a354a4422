"""The Apache Kafka broker configs that have no effect here, each with a reason. The node logs the reason at startup if the key is set.

Invariant: every key of Apache Kafka 4.3.1 either has an effect (`EFFECTIVE_KEYS` in `broker_config.py`) or has a reason here, never both. A
test checks this.

Sources: the keys of Apache Kafka 4.3.1 (`metadata.config_table`); docs/reference/differences.md.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from itertools import combinations

from raftkafka.broker.config.properties import PropertyEntry

_NO_THREADS = "the node runs on a single event loop"
_OPENSSL = "TLS uses Python's OpenSSL"
_NO_JAVA = "it names a Java class"
_NO_TIERS = "there is no tiered storage"
_NO_TWO_PHASES = "there is no two-phase commit"
_WAITS = "a request waits for the previous transaction instead of being retried"
_NO_STREAMS_GROUPS = "streams groups are not supported"
_SEES_TOPICS = "regular expressions are resolved again whenever a topic is created or deleted"
_ONE_SHARE_ASSIGNOR = "share groups always use the simple assignor"
_WHOLE_SHARE_STATES = "the share coordinator writes each state in full, without batching, to a compacted topic"
_NO_METRICS = "there are no metric reporters"
_NO_PURGATORY = "completed requests are removed at once and need no purging"
_PUSHES = "the metadata quorum leader pushes entries, and followers do not fetch them"
_TRUNCATED_AT_SNAPSHOTS = "the metadata log is trimmed at every snapshot"

_REASONS: tuple[tuple[str, tuple[str, ...]], ...] = (
    (
        _NO_THREADS,
        (
            "background.threads",
            "group.coordinator.background.threads",
            "group.coordinator.threads",
            "log.cleaner.threads",
            "num.io.threads",
            "num.network.threads",
            "num.recovery.threads.per.data.dir",
            "num.replica.alter.log.dirs.threads",
            "num.replica.fetchers",
            "queued.max.requests",
        ),
    ),
    (
        _OPENSSL,
        (
            "ssl.engine.factory.class",
            "ssl.keymanager.algorithm",
            "ssl.provider",
            "ssl.secure.random.implementation",
            "ssl.trustmanager.algorithm",
            "security.providers",
        ),
    ),
    ("a renewed certificate may always change its DN and SANs", ("ssl.allow.*",)),
    (
        "Kerberos is not supported",
        ("sasl.kerberos.*",),
    ),
    (
        "a broker authenticates to other nodes only with the username and password of its JAAS configuration",
        (
            "sasl.client.callback.handler.class",
            "sasl.login.*",
            "sasl.oauthbearer.assertion.*",
            "sasl.oauthbearer.client.*",
            "sasl.oauthbearer.jwt.retriever.class",
            "sasl.oauthbearer.scope",
            "sasl.oauthbearer.token.*",
        ),
    ),
    ("the scope of a token is not used", ("sasl.oauthbearer.scope.claim.name",)),
    (_NO_JAVA, ("sasl.server.callback.handler.class", "sasl.oauthbearer.jwt.validator.class", "principal.builder.class")),
    ("there are no delegation tokens", ("delegation.token.*",)),
    ("no listener serves clients before the ACLs are loaded", ("early.start.listeners",)),
    (_NO_JAVA, ("alter.config.policy.class.name", "client.quota.callback.class")),
    (_NO_JAVA, ("create.topic.policy.class.name", "group.share.persister.class.name")),
    (_NO_TIERS, ("remote.*", "log.local.retention.bytes", "log.local.retention.ms", "follower.fetch.last.tiered.offset.enable")),
    (_NO_TWO_PHASES, ("transaction.two.phase.commit.enable",)),
    (_WAITS, ("add.partitions.to.txn.retry.backoff.*",)),
    (_NO_STREAMS_GROUPS, ("group.streams.*",)),
    (_SEES_TOPICS, ("group.consumer.regex.refresh.interval.ms",)),
    (_ONE_SHARE_ASSIGNOR, ("group.share.assignors",)),
    ("uninitialized share-partitions are retried at the next heartbeat", ("group.share.initialize.retry.interval.ms",)),
    (
        _WHOLE_SHARE_STATES,
        (
            "share.coordinator.append.linger.ms",
            "share.coordinator.cached.buffer.max.bytes",
            "share.coordinator.cold.partition.snapshot.interval.ms",
            "share.coordinator.load.buffer.size",
            "share.coordinator.snapshot.update.records.per.snapshot",
            "share.coordinator.state.topic.compression.codec",
            "share.coordinator.state.topic.prune.interval.ms",
            "share.coordinator.threads",
        ),
    ),
    ("only stable API versions are supported", ("unstable.api.versions.enable",)),
    (_NO_METRICS, ("metric.reporters", "metrics.*", "kafka.metrics.*", "telemetry.*")),
    (_NO_PURGATORY, ("*.purgatory.purge.interval.requests",)),
    (
        _PUSHES,
        (
            "controller.quorum.fetch.max.bytes",
            "controller.quorum.fetch.snapshot.max.bytes",
            "controller.quorum.election.backoff.max.ms",
            "metadata.max.idle.interval.ms",
        ),
    ),
    ("metadata entries are batched only while the disk is busy", ("controller.quorum.append.linger.ms",)),
    (
        _TRUNCATED_AT_SNAPSHOTS,
        (
            "metadata.log.segment.bytes",
            "metadata.log.segment.ms",
            "metadata.max.retention.bytes",
            "metadata.max.retention.ms",
            "internal.metadata.*",
        ),
    ),
    (
        "connections between nodes use built-in limits",
        ("controller.socket.timeout.ms", "replica.socket.receive.buffer.bytes", "socket.connection.setup.timeout.*"),
    ),
    (
        "replication throttles use windows of a fixed length",
        ("replication.quota.window.*", "alter.log.dirs.replication.quota.window.*"),
    ),
    ("log files are never preallocated", ("log.preallocate",)),
    ("the log cleaner works in steps of a fixed size", ("log.cleaner.io.buffer.*",)),
    ("an allowed unclean leader election happens immediately", ("unclean.leader.election.interval.ms",)),
    ("only the feature levels of this release are supported", ("unstable.feature.versions.enable",)),
    ("the coordinator's write and load buffering is not configurable", ("group.coordinator.append.linger.ms", "offsets.load.buffer.size")),
    ("the coordinator's write and load buffering is not configurable", ("group.coordinator.cached.buffer.max.bytes",)),
    ("the coordinator's write and load buffering is not configurable", ("transaction.state.log.load.buffer.size",)),
    ("offsets are written uncompressed", ("offsets.topic.compression.codec",)),
    ("it is internal to Apache Kafka", ("controller.performance.*", "log.initial.task.delay.ms", "server.max.startup.time.ms")),
    ("producer ids expire during the retention check", ("producer.id.expiration.check.interval.ms",)),
)

_ALTERNATIVES = (
    ("controller.quorum.voters", "controller.quorum.bootstrap.servers"),
    ("log.dirs", "log.dir"),
    ("log.retention.ms", "log.retention.minutes", "log.retention.hours"),
    ("log.roll.ms", "log.roll.hours"),
    ("log.roll.jitter.ms", "log.roll.jitter.hours"),
)
"""Keys for the same setting. As in Apache Kafka, the first one that is set wins, wherever the others are set."""


def ignored_reason(key: str) -> str | None:
    """Returns the reason why a Kafka config has no effect here, or None if no reason is listed."""
    for reason, patterns in _REASONS:
        if any(_matches(pattern, key) for pattern in patterns):
            return reason
    return None


def no_effect_notices(keys: Iterable[str], *, effective: Collection[str]) -> list[str]:
    """Returns one notice per reason. Each lists the keys that are set but ignored for that reason."""
    grouped: dict[str, list[str]] = {}
    for key in sorted(keys):
        if key not in effective:
            grouped.setdefault(ignored_reason(key) or "this broker does not use it", []).append(key)
    return [f"accepted but ignored, because {reason}: {', '.join(names)}" for reason, names in grouped.items()]


def shadowed_notices(entries: Mapping[str, PropertyEntry]) -> list[str]:
    """Returns a notice for each entry that loses to another key for the same setting."""
    return [
        f"{loser.origin}: {loser.key} is ignored, because {winner.key} is set at {winner.origin}."
        for keys in _ALTERNATIVES
        for winner, loser in combinations([entries[key] for key in keys if key in entries and entries[key].value], 2)
    ]


def _matches(pattern: str, key: str) -> bool:
    if pattern.endswith("*"):
        return key.startswith(pattern[:-1])
    if pattern.startswith("*"):
        return key.endswith(pattern[1:])
    return key == pattern
