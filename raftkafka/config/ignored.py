"""The configs of Apache Kafka that are accepted and described, but have no effect here.

The broker configs are grouped by the reason, which a node logs at startup if one of them is set. To implement a config, move it from here
to its class.
"""

from __future__ import annotations

from collections.abc import Mapping

from raftkafka.config.definition import (
    BOOLEAN,
    CLASS,
    CLUSTER_WIDE,
    DOUBLE,
    INT,
    INT_MAX,
    LIST,
    LONG,
    LONG_MAX,
    PASSWORD,
    PER_BROKER,
    SHORT,
    STRING,
    ConfigDef,
)

# fmt: off
IGNORED_BROKER_CONFIGS: Mapping[str, tuple[ConfigDef, ...]] = {
    "the node runs on a single event loop": (
        ConfigDef("background.threads", INT, 10, "[1,...]", mode=CLUSTER_WIDE),
        ConfigDef("group.coordinator.background.threads", INT, 2, "[1,...]"),
        ConfigDef("group.coordinator.threads", INT, 4, "[1,...]"),
        ConfigDef("log.cleaner.threads", INT, 1, "[0,...]", mode=CLUSTER_WIDE),
        ConfigDef("num.io.threads", INT, 8, "[1,...]", mode=CLUSTER_WIDE),
        ConfigDef("num.network.threads", INT, 3, "[1,...]", mode=CLUSTER_WIDE),
        ConfigDef("num.recovery.threads.per.data.dir", INT, 2, "[1,...]", mode=CLUSTER_WIDE),
        ConfigDef("num.replica.alter.log.dirs.threads", INT, None),
        ConfigDef("num.replica.fetchers", INT, 1, "[1,...]", mode=CLUSTER_WIDE),
        ConfigDef("queued.max.requests", INT, 500, "[1,...]"),
    ),
    "TLS uses Python's OpenSSL": (
        ConfigDef("security.providers", STRING, None),
        ConfigDef("ssl.engine.factory.class", CLASS, None, mode=PER_BROKER),
        ConfigDef("ssl.keymanager.algorithm", STRING, "SunX509", mode=PER_BROKER),
        ConfigDef("ssl.provider", STRING, None, mode=PER_BROKER),
        ConfigDef("ssl.secure.random.implementation", STRING, None, mode=PER_BROKER),
        ConfigDef("ssl.trustmanager.algorithm", STRING, "PKIX", mode=PER_BROKER),
    ),
    "a renewed certificate may always change its DN and SANs": (
        ConfigDef("ssl.allow.dn.changes", BOOLEAN, False),
        ConfigDef("ssl.allow.san.changes", BOOLEAN, False),
    ),
    "Kerberos is not supported": (
        ConfigDef("sasl.kerberos.kinit.cmd", STRING, "/usr/bin/kinit", mode=PER_BROKER),
        ConfigDef("sasl.kerberos.min.time.before.relogin", LONG, 60_000, mode=PER_BROKER),
        ConfigDef("sasl.kerberos.principal.to.local.rules", LIST, ("DEFAULT",), mode=PER_BROKER),
        ConfigDef("sasl.kerberos.service.name", STRING, None, mode=PER_BROKER),
        ConfigDef("sasl.kerberos.ticket.renew.jitter", DOUBLE, 0.05, mode=PER_BROKER),
        ConfigDef("sasl.kerberos.ticket.renew.window.factor", DOUBLE, 0.8, mode=PER_BROKER),
    ),
    "a broker authenticates to other nodes only with the username and password of its JAAS configuration": (
        ConfigDef("sasl.client.callback.handler.class", CLASS, None),
        ConfigDef("sasl.login.callback.handler.class", CLASS, None),
        ConfigDef("sasl.login.class", CLASS, None),
        ConfigDef("sasl.login.connect.timeout.ms", INT, None),
        ConfigDef("sasl.login.read.timeout.ms", INT, None),
        ConfigDef("sasl.login.refresh.buffer.seconds", SHORT, 300, mode=PER_BROKER),
        ConfigDef("sasl.login.refresh.min.period.seconds", SHORT, 60, mode=PER_BROKER),
        ConfigDef("sasl.login.refresh.window.factor", DOUBLE, 0.8, mode=PER_BROKER),
        ConfigDef("sasl.login.refresh.window.jitter", DOUBLE, 0.05, mode=PER_BROKER),
        ConfigDef("sasl.login.retry.backoff.max.ms", LONG, 10_000),
        ConfigDef("sasl.login.retry.backoff.ms", LONG, 100),
        ConfigDef("sasl.oauthbearer.assertion.algorithm", STRING, "RS256", "(case insensitive) [ES256, RS256]"),
        ConfigDef("sasl.oauthbearer.assertion.claim.aud", STRING, None),
        ConfigDef("sasl.oauthbearer.assertion.claim.exp.seconds", INT, 300, "[0,...,86400]"),
        ConfigDef("sasl.oauthbearer.assertion.claim.iss", STRING, None),
        ConfigDef("sasl.oauthbearer.assertion.claim.jti.include", BOOLEAN, False),
        ConfigDef("sasl.oauthbearer.assertion.claim.nbf.seconds", INT, 60, "[0,...,3600]"),
        ConfigDef("sasl.oauthbearer.assertion.claim.sub", STRING, None),
        ConfigDef("sasl.oauthbearer.assertion.file", STRING, None),
        ConfigDef("sasl.oauthbearer.assertion.private.key.file", STRING, None),
        ConfigDef("sasl.oauthbearer.assertion.private.key.passphrase", PASSWORD, None),
        ConfigDef("sasl.oauthbearer.assertion.template.file", STRING, None),
        ConfigDef("sasl.oauthbearer.client.credentials.client.id", STRING, None),
        ConfigDef("sasl.oauthbearer.client.credentials.client.secret", PASSWORD, None),
        ConfigDef("sasl.oauthbearer.jwt.retriever.class", CLASS, "org.apache.kafka.common.security.oauthbearer.DefaultJwtRetriever"),
        ConfigDef("sasl.oauthbearer.scope", STRING, None),
        ConfigDef("sasl.oauthbearer.token.endpoint.url", STRING, None),
    ),
    "the scope of a token is not used": (ConfigDef("sasl.oauthbearer.scope.claim.name", STRING, "scope"),),
    "it names a Java class": (
        ConfigDef("alter.config.policy.class.name", CLASS, None),
        ConfigDef("client.quota.callback.class", CLASS, None),
        ConfigDef("create.topic.policy.class.name", CLASS, None),
        ConfigDef("group.share.persister.class.name", STRING, "org.apache.kafka.server.share.persister.DefaultStatePersister", internal=True),
        ConfigDef("principal.builder.class", CLASS, "org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder", mode=PER_BROKER),
        ConfigDef("sasl.oauthbearer.jwt.validator.class", CLASS, "org.apache.kafka.common.security.oauthbearer.DefaultJwtValidator"),
        ConfigDef("sasl.server.callback.handler.class", CLASS, None),
    ),
    "there are no delegation tokens": (
        ConfigDef("delegation.token.expiry.check.interval.ms", LONG, 3_600_000, "[1,...]"),
        ConfigDef("delegation.token.expiry.time.ms", LONG, 86_400_000, "[1,...]"),
        ConfigDef("delegation.token.max.lifetime.ms", LONG, 604_800_000, "[1,...]"),
        ConfigDef("delegation.token.secret.key", PASSWORD, None),
    ),
    "no listener serves clients before the ACLs are loaded": (ConfigDef("early.start.listeners", LIST, None),),
    "there is no tiered storage": (
        ConfigDef("follower.fetch.last.tiered.offset.enable", BOOLEAN, False, mode=CLUSTER_WIDE),
        ConfigDef("log.local.retention.bytes", LONG, -2, "[-2,...]", mode=CLUSTER_WIDE),
        ConfigDef("log.local.retention.ms", LONG, -2, "[-2,...]", mode=CLUSTER_WIDE),
        ConfigDef("remote.fetch.max.wait.ms", INT, 500, "[1,...]", mode=CLUSTER_WIDE),
        ConfigDef("remote.list.offsets.request.timeout.ms", LONG, 30_000, "[1,...]", mode=CLUSTER_WIDE),
        ConfigDef("remote.log.index.file.cache.total.size.bytes", LONG, 1 << 30, "[1,...]", mode=CLUSTER_WIDE),
        ConfigDef("remote.log.index.file.cache.ttl.ms", LONG, 900_000, "[-1,...]", internal=True),
        ConfigDef("remote.log.manager.copier.thread.pool.size", INT, 10, "[1,...]", mode=CLUSTER_WIDE),
        ConfigDef("remote.log.manager.copy.max.bytes.per.second", LONG, LONG_MAX, "[1,...]", mode=CLUSTER_WIDE),
        ConfigDef("remote.log.manager.copy.quota.window.num", INT, 11, "[1,...]"),
        ConfigDef("remote.log.manager.copy.quota.window.size.seconds", INT, 1, "[1,...]"),
        ConfigDef("remote.log.manager.expiration.thread.pool.size", INT, 10, "[1,...]", mode=CLUSTER_WIDE),
        ConfigDef("remote.log.manager.fetch.max.bytes.per.second", LONG, LONG_MAX, "[1,...]", mode=CLUSTER_WIDE),
        ConfigDef("remote.log.manager.fetch.quota.window.num", INT, 11, "[1,...]"),
        ConfigDef("remote.log.manager.fetch.quota.window.size.seconds", INT, 1, "[1,...]"),
        ConfigDef("remote.log.manager.follower.thread.pool.size", INT, 2, "[1,...]", mode=CLUSTER_WIDE),
        ConfigDef("remote.log.manager.task.interval.ms", LONG, 30_000, "[1,...]"),
        ConfigDef("remote.log.manager.task.retry.backoff.max.ms", LONG, 30_000, "[1,...]", internal=True),
        ConfigDef("remote.log.manager.task.retry.backoff.ms", LONG, 500, "[1,...]", internal=True),
        ConfigDef("remote.log.manager.task.retry.jitter", DOUBLE, 0.2, "[0,...,0.5]", internal=True),
        ConfigDef("remote.log.manager.thread.pool.size", INT, 2, "[1,...]"),
        ConfigDef("remote.log.metadata.custom.metadata.max.bytes", INT, 128, "[0,...]"),
        ConfigDef("remote.log.metadata.manager.class.name", STRING, "org.apache.kafka.server.log.remote.metadata.storage.TopicBasedRemoteLogMetadataManager", "non-empty string"),
        ConfigDef("remote.log.metadata.manager.class.path", STRING, None),
        ConfigDef("remote.log.metadata.manager.impl.prefix", STRING, "rlmm.config.", "non-empty string"),
        ConfigDef("remote.log.metadata.manager.listener.name", STRING, None, "non-empty string"),
        ConfigDef("remote.log.reader.max.pending.tasks", INT, 100, "[1,...]"),
        ConfigDef("remote.log.reader.threads", INT, 10, "[1,...]", mode=CLUSTER_WIDE),
        ConfigDef("remote.log.storage.manager.class.name", STRING, None, "non-empty string"),
        ConfigDef("remote.log.storage.manager.class.path", STRING, None),
        ConfigDef("remote.log.storage.manager.impl.prefix", STRING, "rsm.config.", "non-empty string"),
        ConfigDef("remote.log.storage.system.enable", BOOLEAN, False),
    ),
    "there is no two-phase commit": (ConfigDef("transaction.two.phase.commit.enable", BOOLEAN, False),),
    "a request waits for the previous transaction instead of being retried": (
        ConfigDef("add.partitions.to.txn.retry.backoff.max.ms", INT, 100, "[0,...]"),
        ConfigDef("add.partitions.to.txn.retry.backoff.ms", INT, 20, "[1,...]"),
    ),
    "streams groups are not supported": (
        ConfigDef("group.streams.assignment.interval.ms", INT, 1_000, "[0,...]", mode=CLUSTER_WIDE),
        ConfigDef("group.streams.heartbeat.interval.ms", INT, 5_000, "[1,...]"),
        ConfigDef("group.streams.initial.rebalance.delay.ms", INT, 3_000, "[0,...]"),
        ConfigDef("group.streams.max.assignment.interval.ms", INT, 15_000, "[0,...]"),
        ConfigDef("group.streams.max.heartbeat.interval.ms", INT, 15_000, "[1,...]"),
        ConfigDef("group.streams.max.session.timeout.ms", INT, 60_000, "[1,...]"),
        ConfigDef("group.streams.max.size", INT, INT_MAX, "[1,...]"),
        ConfigDef("group.streams.max.standby.replicas", INT, 2, "[0,...]"),
        ConfigDef("group.streams.min.assignment.interval.ms", INT, 0, "[0,...]"),
        ConfigDef("group.streams.min.heartbeat.interval.ms", INT, 5_000, "[1,...]"),
        ConfigDef("group.streams.min.session.timeout.ms", INT, 45_000, "[1,...]"),
        ConfigDef("group.streams.num.standby.replicas", INT, 0, "[0,...]"),
        ConfigDef("group.streams.session.timeout.ms", INT, 45_000, "[1,...]"),
    ),
    "regular expressions are resolved again whenever a topic is created or deleted": (
        ConfigDef("group.consumer.regex.refresh.interval.ms", INT, 600_000, "[10000,...]", internal=True),
    ),
    "share groups always use the simple assignor": (ConfigDef("group.share.assignors", LIST, ("simple",)),),
    "uninitialized share-partitions are retried at the next heartbeat": (
        ConfigDef("group.share.initialize.retry.interval.ms", INT, 30_000, "[1,...]", internal=True),
    ),
    "the share coordinator writes each state in full, without batching, to a compacted topic": (
        ConfigDef("share.coordinator.append.linger.ms", INT, -1, "[-1,...]"),
        ConfigDef("share.coordinator.cached.buffer.max.bytes", INT, 1_048_588, "[524288,...]", mode=CLUSTER_WIDE),
        ConfigDef("share.coordinator.cold.partition.snapshot.interval.ms", INT, 300_000, "[1,...]", internal=True),
        ConfigDef("share.coordinator.load.buffer.size", INT, 5 << 20, "[1,...]"),
        ConfigDef("share.coordinator.snapshot.update.records.per.snapshot", INT, 500, "[0,...,500]"),
        ConfigDef("share.coordinator.state.topic.compression.codec", INT, 0),
        ConfigDef("share.coordinator.state.topic.prune.interval.ms", INT, 300_000, "[1,...]", internal=True),
        ConfigDef("share.coordinator.threads", INT, 1, "[1,...]"),
    ),
    "only stable API versions are supported": (ConfigDef("unstable.api.versions.enable", BOOLEAN, False, internal=True),),
    "there are no metric reporters": (
        ConfigDef("kafka.metrics.polling.interval.secs", INT, 10, "[1,...]"),
        ConfigDef("kafka.metrics.reporters", LIST, ()),
        ConfigDef("metric.reporters", LIST, ("org.apache.kafka.common.metrics.JmxReporter",), mode=CLUSTER_WIDE),
        ConfigDef("metrics.num.samples", INT, 2, "[1,...]"),
        ConfigDef("metrics.recording.level", STRING, "INFO"),
        ConfigDef("metrics.sample.window.ms", LONG, 30_000, "[1,...]"),
        ConfigDef("telemetry.max.bytes", INT, 1 << 20, "[1,...]"),
    ),
    "completed requests are removed at once and need no purging": (
        ConfigDef("delete.records.purgatory.purge.interval.requests", INT, 1),
        ConfigDef("fetch.purgatory.purge.interval.requests", INT, 1_000),
        ConfigDef("producer.purgatory.purge.interval.requests", INT, 1_000),
        ConfigDef("share.fetch.purgatory.purge.interval.requests", INT, 1_000),
    ),
    "the metadata quorum leader pushes entries, and followers do not fetch them": (
        ConfigDef("controller.quorum.election.backoff.max.ms", INT, 1_000, "[0,...]"),
        ConfigDef("controller.quorum.fetch.max.bytes", INT, 1 << 20, "[1,...]"),
        ConfigDef("controller.quorum.fetch.snapshot.max.bytes", INT, 1 << 20, "[1,...]"),
        ConfigDef("metadata.max.idle.interval.ms", INT, 500, "[0,...]"),
    ),
    "metadata entries are batched only while the disk is busy": (ConfigDef("controller.quorum.append.linger.ms", INT, 25, "[0,...]"),),
    "the metadata log is trimmed at every snapshot": (
        ConfigDef("internal.metadata.delete.delay.millis", LONG, 60_000, internal=True),
        ConfigDef("internal.metadata.log.segment.bytes", INT, None, internal=True),
        ConfigDef("internal.metadata.max.batch.size.in.bytes", INT, 8 << 20, internal=True),
        ConfigDef("metadata.log.segment.bytes", INT, 1 << 30, "[8388608,...]"),
        ConfigDef("metadata.log.segment.ms", LONG, 604_800_000),
        ConfigDef("metadata.max.retention.bytes", LONG, 100 << 20),
        ConfigDef("metadata.max.retention.ms", LONG, 604_800_000),
    ),
    "connections between nodes use built-in limits": (
        ConfigDef("controller.socket.timeout.ms", INT, 30_000),
        ConfigDef("replica.socket.receive.buffer.bytes", INT, 65_536),
        ConfigDef("socket.connection.setup.timeout.max.ms", LONG, 30_000),
        ConfigDef("socket.connection.setup.timeout.ms", LONG, 10_000),
    ),
    "replication throttles use windows of a fixed length": (
        ConfigDef("alter.log.dirs.replication.quota.window.num", INT, 11, "[1,...]"),
        ConfigDef("alter.log.dirs.replication.quota.window.size.seconds", INT, 1, "[1,...]"),
        ConfigDef("replication.quota.window.num", INT, 11, "[1,...]"),
        ConfigDef("replication.quota.window.size.seconds", INT, 1, "[1,...]"),
    ),
    "log files are never preallocated": (ConfigDef("log.preallocate", BOOLEAN, False, mode=CLUSTER_WIDE),),
    "the log cleaner works in steps of a fixed size": (
        ConfigDef("log.cleaner.io.buffer.load.factor", DOUBLE, 0.9, mode=CLUSTER_WIDE),
        ConfigDef("log.cleaner.io.buffer.size", INT, 512 << 10, "[0,...]", mode=CLUSTER_WIDE),
    ),
    "an allowed unclean leader election happens immediately": (
        ConfigDef("unclean.leader.election.interval.ms", LONG, 300_000, "[1,...]", internal=True),
    ),
    "only the feature levels of this release are supported": (
        ConfigDef("unstable.feature.versions.enable", BOOLEAN, False, internal=True),
    ),
    "the coordinator's write and load buffering is not configurable": (
        ConfigDef("group.coordinator.append.linger.ms", INT, -1, "[-1,...]"),
        ConfigDef("group.coordinator.cached.buffer.max.bytes", INT, 1_048_588, "[524288,...]", mode=CLUSTER_WIDE),
        ConfigDef("offsets.load.buffer.size", INT, 5 << 20, "[1,...]"),
        ConfigDef("transaction.state.log.load.buffer.size", INT, 5 << 20, "[1,...]"),
    ),
    "offsets are written uncompressed": (ConfigDef("offsets.topic.compression.codec", INT, 0),),
    "it is internal to Apache Kafka": (
        ConfigDef("controller.performance.always.log.threshold.ms", LONG, 2_000, "[0,...]", internal=True),
        ConfigDef("controller.performance.sample.period.ms", LONG, 60_000, "[100,...]", internal=True),
        ConfigDef("log.initial.task.delay.ms", LONG, 30_000, "[0,...]", internal=True),
        ConfigDef("server.max.startup.time.ms", LONG, LONG_MAX, "[0,...]", internal=True),
    ),
}
# fmt: on
_BY_NAME = {config.name: config for configs in IGNORED_BROKER_CONFIGS.values() for config in configs}
_REASONS = {config.name: reason for reason, configs in IGNORED_BROKER_CONFIGS.items() for config in configs}


def ignored_reason(name: str) -> str | None:
    """Returns the reason why a broker config has no effect here, or None if it has an effect or is unknown."""
    return _REASONS.get(name)


def _inheriting(name: str, broker_name: str) -> ConfigDef:
    parent = _BY_NAME[broker_name]
    return ConfigDef(name, parent.type, parent.default, parent.allowed, inherits=(broker_name,))


IGNORED_TOPIC_CONFIGS = (
    _inheriting("local.retention.bytes", "log.local.retention.bytes"),
    _inheriting("local.retention.ms", "log.local.retention.ms"),
    _inheriting("preallocate", "log.preallocate"),
    ConfigDef("remote.log.copy.disable", BOOLEAN, False),
    ConfigDef("remote.log.delete.on.disable", BOOLEAN, False),
    ConfigDef("remote.storage.enable", BOOLEAN, False),
)
IGNORED_GROUP_CONFIGS = (
    _inheriting("streams.assignment.interval.ms", "group.streams.assignment.interval.ms"),
    _inheriting("streams.heartbeat.interval.ms", "group.streams.heartbeat.interval.ms"),
    _inheriting("streams.initial.rebalance.delay.ms", "group.streams.initial.rebalance.delay.ms"),
    _inheriting("streams.num.standby.replicas", "group.streams.num.standby.replicas"),
    _inheriting("streams.session.timeout.ms", "group.streams.session.timeout.ms"),
)
CLIENT_METRICS_CONFIGS = (
    ConfigDef("interval.ms", INT, 300_000),
    ConfigDef("match", LIST, ()),
    ConfigDef("metrics", LIST, ()),
)
