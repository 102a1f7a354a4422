"""The documentation that DescribeConfigs returns: one sentence for each config that has an effect on this broker.

A broker config that only supplies the default of a topic or group config takes its sentence from that config. The DescribeConfigs handler
imports this module only when a client requests documentation.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from raftkafka.metadata.config_defs import GROUP_DEFS, TOPIC_DEFS, ConfigDef, dynamic_broker_def
from raftkafka.metadata.configs import ResourceType


def documentation(resource_type: int, name: str) -> str | None:
    """Returns the sentence for a config of this resource type, or None if the config is unknown or has no effect."""
    match resource_type:
        case ResourceType.TOPIC:
            return TOPIC_DOCS.get(name)
        case ResourceType.GROUP:
            return GROUP_DOCS.get(name)
        case ResourceType.BROKER:
            definition = dynamic_broker_def(name)  # also finds the config behind a listener prefix
            return None if definition is None else BROKER_DOCS.get(definition.name)
        case _:
            return None


TOPIC_DOCS: Mapping[str, str] = {
    "cleanup.policy": "Whether old segments are deleted (delete), reduced to the latest record of each key (compact), or both.",
    "compression.gzip.level": "The compression level that the broker uses when it compresses batches with gzip.",
    "compression.lz4.level": "The compression level that the broker uses when it compresses batches with lz4.",
    "compression.type": "The codec in which batches are stored, where producer keeps the codec that the producer chose.",
    "compression.zstd.level": "The compression level that the broker uses when it compresses batches with zstd.",
    "delete.retention.ms": "How long compaction keeps a tombstone, so that consumers have time to see the deletion.",
    "file.delete.delay.ms": "How long the files of a deleted segment stay on disk before the broker removes them.",
    "flush.messages": "The number of appended records after which the broker fsyncs the log.",
    "flush.ms": "How long appended records may wait before the broker fsyncs the log.",
    "follower.replication.throttled.replicas": (
        "The replicas, as partition:broker pairs or * for all, that are throttled when they fetch as followers."
    ),
    "index.interval.bytes": "The number of appended bytes after which the broker adds an entry to the offset index.",
    "internal.segment.bytes": "A replacement for segment.bytes without its lower limit, intended for tests.",
    "leader.replication.throttled.replicas": (
        "The replicas, as partition:broker pairs or * for all, that are throttled when they serve followers as leaders."
    ),
    "max.compaction.lag.ms": "The age at which a record that was never compacted triggers compaction, regardless of the dirty ratio.",
    "max.message.bytes": "The size of the largest record batch that the leader accepts, measured after compression.",
    "message.timestamp.after.max.ms": (
        "How far a record's CreateTime timestamp may be ahead of the broker's clock before the record is rejected."
    ),
    "message.timestamp.before.max.ms": (
        "How far a record's CreateTime timestamp may be behind the broker's clock before the record is rejected."
    ),
    "message.timestamp.type": "Whether records keep the producer's timestamp (CreateTime) or get the time of the append (LogAppendTime).",
    "min.cleanable.dirty.ratio": "The fraction of a log that must be uncompacted before the log cleaner compacts it.",
    "min.compaction.lag.ms": "How old a record must be before compaction may remove it.",
    "min.insync.replicas": (
        "The number of in-sync replicas that a partition needs to accept writes with acks=all and to advance its high watermark."
    ),
    "retention.bytes": "The size of a partition above which its oldest segments are deleted, or -1 for no limit.",
    "retention.ms": "How long records are kept before their segment is deleted, or -1 for no limit.",
    "segment.bytes": "The size at which the broker closes the active segment and starts a new one.",
    "segment.index.bytes": "The maximum size of a segment's index, at which the broker starts a new segment.",
    "segment.jitter.ms": "The most that is subtracted from the segment roll time, so that partitions do not all roll at once.",
    "segment.ms": "The age at which the broker closes the active segment even if it is not full.",
    "unclean.leader.election.enable": (
        "Whether an out-of-sync replica may become leader when no other is available, which can lose committed records."
    ),
}

GROUP_DOCS: Mapping[str, str] = {
    "consumer.assignment.interval.ms": (
        "The longest time that the coordinator waits between two target assignments of a changing consumer group."
    ),
    "consumer.heartbeat.interval.ms": "The time between the heartbeats of a member while its consumer group is stable.",
    "consumer.session.timeout.ms": "How long a member of a consumer group may send no heartbeat before the coordinator removes it.",
    "share.assignment.interval.ms": "The longest time that the coordinator waits between two target assignments of a changing share group.",
    "share.auto.offset.reset": (
        "Where a share group starts in a partition that it has not read before: earliest, latest, or by_duration:<duration>."
    ),
    "share.delivery.count.limit": "The number of times a record is delivered to a share group before it is archived.",
    "share.heartbeat.interval.ms": "The time between the heartbeats of a member while its share group is stable.",
    "share.isolation.level": (
        "Whether a share group receives all records (read_uncommitted) or none from open and aborted transactions (read_committed)."
    ),
    "share.partition.max.record.locks": "The maximum number of records of one partition that a share group may have in flight.",
    "share.record.lock.duration.ms": (
        "How long a member of a share group may hold a record without acknowledging it before it is delivered again."
    ),
    "share.renew.acknowledge.enable": "Whether members of a share group may renew the acquisition locks of their records.",
    "share.session.timeout.ms": "How long a member of a share group may send no heartbeat before the coordinator removes it.",
}

_BROKER_ONLY_DOCS: Mapping[str, str] = {
    "advertised.listeners": "The addresses that clients and other nodes are told to connect to, if they differ from those in listeners.",
    "authorizer.class.name": "The name of Kafka's StandardAuthorizer class to enforce ACLs, or empty to allow every request.",
    "auto.create.topics.enable": "Whether the broker creates a missing topic when a client requests its metadata.",
    "auto.leader.rebalance.enable": "Whether the controller moves partition leaders automatically to balance the brokers.",
    "broker.heartbeat.interval.ms": "The time between the heartbeats that a broker sends to the active controller.",
    "broker.id": "An older name for node.id.",
    "broker.rack": "The rack of this broker, which is used to spread replicas and to let consumers fetch from a nearby replica.",
    "broker.session.timeout.ms": (
        "The minimum time without heartbeats after which the controller fences a broker, which grows on a slow machine."
    ),
    "client.capture.dir": "The directory in which the broker records its clients' requests, for `raftkafka chaos --run`.",
    "config.providers": "The names of the config providers that replace placeholders such as ${env:NAME} in config values.",
    "connection.failed.authentication.delay.ms": "How long the broker waits before it closes a connection that failed to authenticate.",
    "connections.max.idle.ms": "How long a connection may be idle before the broker closes it.",
    "connections.max.reauth.ms": "How long a SASL session lasts before the client must authenticate again, or 0 for no limit.",
    "controlled.shutdown.enable": "Whether a broker hands its partitions over to other leaders before it shuts down.",
    "controller.listener.names": "The names of the listeners that carry the traffic of the controllers.",
    "controller.listener.tls.optional": (
        "Whether a TLS controller listener also accepts plaintext connections, so that TLS can be enabled without downtime."
    ),
    "controller.quorum.auto.join.enable": "Whether a controller adds itself to the voters of the metadata quorum once it has caught up.",
    "controller.quorum.bootstrap.servers": "The host:port addresses at which a node first looks for the controllers of a dynamic quorum.",
    "controller.quorum.election.timeout.ms": (
        "The minimum time that a voter waits without hearing from the leader before it starts an election."
    ),
    "controller.quorum.fetch.timeout.ms": (
        "How long the leader of the metadata quorum may go without responses from a majority before it resigns."
    ),
    "controller.quorum.request.timeout.ms": "How long a node waits for a connection to another node to be established.",
    "controller.quorum.retry.backoff.ms": "How long a node waits before it connects to a controller again.",
    "controller.quorum.voters": "The voters of a static metadata quorum, as a list of id@host:port.",
    "controller.quota.window.num": "The number of windows over which the controller mutation rate of a client is measured.",
    "controller.quota.window.size.seconds": "The length of each window over which the controller mutation rate of a client is measured.",
    "cordoned.log.dirs": "The log directories that receive no new replicas, or * for all of them.",
    "default.replication.factor": "The replication factor of a topic that is created without one.",
    "delete.topic.enable": "Whether clients may delete topics.",
    "fetch.max.bytes": (
        "The maximum number of bytes of records in one fetch response to a consumer, except that the first batch is always returned."
    ),
    "follower.replication.throttled.rate": "The bytes per second that this broker may fetch for its throttled follower replicas.",
    "group.consumer.assignors": "The server-side assignors that consumer groups may use, of which the first is the default.",
    "group.consumer.max.size": "The maximum number of members in a consumer group.",
    "group.consumer.migration.policy": (
        "The directions in which a group with members may convert between the classic and the consumer protocol."
    ),
    "group.coordinator.rebalance.protocols": "The rebalance protocols that the group coordinator supports.",
    "group.initial.rebalance.delay.ms": (
        "How long the coordinator waits for more members before the first rebalance of an empty classic group."
    ),
    "group.max.session.timeout.ms": "The longest session timeout that a member of a classic group may request.",
    "group.max.size": "The maximum number of members in a classic group.",
    "group.min.session.timeout.ms": "The shortest session timeout that a member of a classic group may request.",
    "group.share.max.share.sessions": "The maximum number of share sessions on this broker.",
    "group.share.max.size": "The maximum number of members in a share group.",
    "http.listener": "The host:port on which the node serves its metrics and status over HTTP, or empty to serve nothing.",
    "http.listener.password": "The password that the HTTP listener requires for the user admin.",
    "initial.broker.registration.timeout.ms": "How long a starting broker tries to register with the controller before it exits.",
    "inter.broker.listener.name": "The name of the listener that brokers use to connect to each other.",
    "leader.imbalance.check.interval.seconds": "How often the controller looks for partitions that are not led by their preferred replica.",
    "leader.imbalance.per.broker.percentage": (
        "The percentage of a broker's preferred partitions that others may lead before leadership moves back."
    ),
    "leader.rebalance.load.cooldown.ms": "How long a partition stays with its new leader after it was moved because of load.",
    "leader.rebalance.load.interval.ms": "How often the controller compares the load of the brokers.",
    "leader.rebalance.load.min.bytes.per.second": "The load that the busiest broker must reach before leaders are moved because of load.",
    "leader.rebalance.load.moves.max": "The maximum number of leaders that are moved because of load in one round.",
    "leader.rebalance.load.tolerance.percentage": "How far a broker's load may exceed the mean before leaders are moved away from it.",
    "leader.rebalance.replica.moves.enable": "Whether the controller may move replicas when moving leaders cannot balance the load.",
    "leader.rebalance.replica.throttle.bytes.per.second": (
        "The rate at which a replica is copied when the controller moves it to balance the load."
    ),
    "leader.rebalance.strategy": (
        "Whether the controller balances leaders by measured traffic (load) or only elects preferred replicas (preferred)."
    ),
    "leader.replication.throttled.rate": "The bytes per second that this broker may send to followers from its throttled leader replicas.",
    "like.kafka": "Whether the node uses Apache Kafka's timeouts and does nothing to make failures milder for clients than Kafka does.",
    "listener.security.protocol.map": "The security protocol of each listener, as a list of name:protocol.",
    "listeners": "The addresses on which the node accepts connections, as a list of name://host:port.",
    "log.cleaner.backoff.ms": "How long the log cleaner waits before it looks again when no log needs compaction.",
    "log.cleaner.dedupe.buffer.size": "The number of bytes of memory that the log cleaner may use for its map of keys to offsets.",
    "log.cleaner.enable": "Whether the log cleaner runs, which compacted topics need.",
    "log.cleaner.io.max.bytes.per.second": "The maximum rate at which the log cleaner reads and writes.",
    "log.dir": "The directory in which partitions are stored if log.dirs is not set.",
    "log.dir.failure.timeout.ms": "How long a broker tries to report a failed log directory to the controller before it shuts down.",
    "log.dirs": "The directories in which partitions are stored.",
    "log.flush.offset.checkpoint.interval.ms": "How often the broker writes the recovery points of its logs to disk.",
    "log.flush.scheduler.interval.ms": "The value that is used for log.flush.interval.ms if that is not set.",
    "log.flush.start.offset.checkpoint.interval.ms": "How often the broker writes the log start offsets to disk.",
    "log.retention.check.interval.ms": "How often the broker looks for segments that retention allows it to delete.",
    "log.retention.hours": "The default retention time in hours, if neither log.retention.ms nor log.retention.minutes is set.",
    "log.retention.minutes": "The default retention time in minutes, if log.retention.ms is not set.",
    "log.roll.hours": "The default segment roll time in hours, if log.roll.ms is not set.",
    "log.roll.jitter.hours": "The default segment roll jitter in hours, if log.roll.jitter.ms is not set.",
    "max.connection.creation.rate": "The maximum number of client connections that the broker accepts per second.",
    "max.connections": "The maximum number of client connections that may be open on the broker.",
    "max.connections.per.ip": "The maximum number of client connections that may be open from one IP address.",
    "max.connections.per.ip.overrides": "The exceptions to max.connections.per.ip, as a list of address:count.",
    "max.incremental.fetch.session.cache.slots": "The maximum number of incremental fetch sessions that the broker keeps.",
    "max.request.partition.size.limit": "The maximum number of partitions in one DescribeTopicPartitions response.",
    "metadata.log.dir": "The directory of the metadata log, which is the first log directory if this is not set.",
    "metadata.log.max.record.bytes.between.snapshots": (
        "The number of bytes appended to the metadata log after which the node writes a snapshot."
    ),
    "metadata.log.max.snapshot.interval.ms": "The time after which the node writes a snapshot if the metadata has changed.",
    "node.id": "The id of this node, which must be unique in the cluster.",
    "num.partitions": "The number of partitions of a topic that is created without a partition count.",
    "offset.metadata.max.bytes": "The maximum size of the metadata that a consumer may commit with an offset.",
    "offsets.commit.timeout.ms": "How long the group coordinator waits for a write to be replicated before it returns an error.",
    "offsets.retention.check.interval.ms": "How often the group coordinator looks for expired offsets.",
    "offsets.retention.minutes": "How long committed offsets are kept after their group has become empty or stopped using the topic.",
    "offsets.topic.num.partitions": "The number of partitions with which __consumer_offsets is created.",
    "offsets.topic.replication.factor": "The replication factor with which __consumer_offsets is created.",
    "offsets.topic.segment.bytes": "The segment size with which __consumer_offsets is created.",
    "process.roles": "Whether this node is a broker, a controller, or both.",
    "producer.id.expiration.ms": "How long a partition keeps the state of an idempotent producer that has stopped writing to it.",
    "queued.max.request.bytes": "The number of bytes of requests that the broker may buffer before it stops reading more.",
    "quota.window.num": "The number of windows over which the usage of client quotas is measured.",
    "quota.window.size.seconds": "The length of each window over which the usage of client quotas is measured.",
    "replica.alter.log.dirs.io.max.bytes.per.second": "The maximum rate at which this broker copies replicas between its log directories.",
    "replica.fetch.backoff.ms": "How long a follower waits before it fetches a partition again after an error.",
    "replica.fetch.max.bytes": "The number of bytes that a follower requests for each partition in one fetch.",
    "replica.fetch.min.bytes": "The number of bytes that a leader tries to collect before it responds to a follower's fetch.",
    "replica.fetch.response.max.bytes": "The number of bytes that a follower requests for all partitions together in one fetch.",
    "replica.fetch.wait.max.ms": "How long a leader may hold a follower's fetch while it waits for records.",
    "replica.high.watermark.checkpoint.interval.ms": "How often the broker writes the high watermarks of its partitions to disk.",
    "replica.lag.time.max.ms": "How long a follower may fail to catch up with the leader before it is removed from the ISR.",
    "replica.selector.class": "The name of Kafka's RackAwareReplicaSelector class to let consumers fetch from a replica in their own rack.",
    "replica.socket.timeout.ms": "How long a follower waits for a fetch response before it reconnects to the leader.",
    "request.timeout.ms": "How long the broker waits for the controller to respond to a forwarded request.",
    "sasl.enabled.mechanisms": "The SASL mechanisms with which clients may authenticate.",
    "sasl.jaas.config": "The JAAS login configuration of a SASL mechanism on a listener, including its credentials.",
    "sasl.mechanism.controller.protocol": "The SASL mechanism with which this node authenticates to controllers.",
    "sasl.mechanism.inter.broker.protocol": "The SASL mechanism with which this broker authenticates to other brokers.",
    "sasl.oauthbearer.clock.skew.seconds": "The clock difference that the broker tolerates when it checks the validity period of a JWT.",
    "sasl.oauthbearer.expected.audience": "The audiences of which a JWT must name at least one.",
    "sasl.oauthbearer.expected.issuer": "The issuer that a JWT must name.",
    "sasl.oauthbearer.jwks.endpoint.refresh.ms": "How often the broker reloads the JWKS.",
    "sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms": "The longest wait before the broker retries a failed request for the JWKS.",
    "sasl.oauthbearer.jwks.endpoint.retry.backoff.ms": "The first wait after a failed request for the JWKS, which then doubles.",
    "sasl.oauthbearer.jwks.endpoint.url": "The URL of the JWKS with which the broker verifies the signatures of JWTs.",
    "sasl.oauthbearer.sub.claim.name": "The claim of a JWT that contains the name of the principal.",
    "sasl.server.max.receive.size": "The size of the largest request that a connection may send before it has authenticated.",
    "security.inter.broker.protocol": "The security protocol between brokers, if inter.broker.listener.name is not set.",
    "share.coordinator.state.topic.min.isr": "The min.insync.replicas with which __share_group_state is created.",
    "share.coordinator.state.topic.num.partitions": "The number of partitions with which __share_group_state is created.",
    "share.coordinator.state.topic.replication.factor": "The replication factor with which __share_group_state is created.",
    "share.coordinator.state.topic.segment.bytes": "The segment size with which __share_group_state is created.",
    "share.coordinator.write.timeout.ms": "How long the share coordinator waits for a write to be replicated before it returns an error.",
    "socket.listen.backlog.size": "The number of connections that may wait to be accepted on each listener.",
    "socket.receive.buffer.bytes": "The size of the receive buffer of each socket, or -1 for the default of the operating system.",
    "socket.request.max.bytes": "The size of the largest request that the broker accepts.",
    "socket.send.buffer.bytes": "The size of the send buffer of each socket, or -1 for the default of the operating system.",
    "ssl.cipher.suites": "The TLS cipher suites that may be negotiated, or empty for the defaults.",
    "ssl.client.auth": "Whether a client certificate is required, requested, or not used (none).",
    "ssl.enabled.protocols": "The TLS versions that may be negotiated.",
    "ssl.endpoint.identification.algorithm": (
        "Whether this node checks the host name in the certificate of a node that it connects to (https) or not (empty)."
    ),
    "ssl.key.password": "The password of the private key.",
    "ssl.keystore.certificate.chain": "The certificate chain of this node as PEM text.",
    "ssl.keystore.key": "The private key of this node as PEM text.",
    "ssl.keystore.location": "The file that contains the private key and the certificate chain of this node.",
    "ssl.keystore.password": "The password of the key store file.",
    "ssl.keystore.type": "The format of the key store.",
    "ssl.principal.mapping.rules": "The rules that turn the distinguished name of a client certificate into a principal name.",
    "ssl.protocol": "The newest TLS version that this node offers to other nodes if ssl.cipher.suites is not set.",
    "ssl.truststore.certificates": "The certificates of the trusted certificate authorities as PEM text.",
    "ssl.truststore.location": "The file that contains the certificates of the trusted certificate authorities.",
    "ssl.truststore.password": "The password of the trust store file.",
    "ssl.truststore.type": "The format of the trust store.",
    "transaction.abort.timed.out.transaction.cleanup.interval.ms": (
        "How often the transaction coordinator looks for timed-out transactions to abort."
    ),
    "transaction.max.timeout.ms": "The longest transaction timeout that a producer may request.",
    "transaction.partition.verification.enable": (
        "Whether a leader verifies that its partition was added to a transaction before it appends the records."
    ),
    "transaction.remove.expired.transaction.cleanup.interval.ms": (
        "How often the transaction coordinator looks for expired transactional ids to remove."
    ),
    "transaction.state.log.min.isr": "The min.insync.replicas with which __transaction_state is created.",
    "transaction.state.log.num.partitions": "The number of partitions with which __transaction_state is created.",
    "transaction.state.log.replication.factor": "The replication factor with which __transaction_state is created.",
    "transaction.state.log.segment.bytes": "The segment size with which __transaction_state is created.",
    "transactional.id.expiration.ms": "How long the transaction coordinator keeps a transactional id that is not used.",
}


def _defaults(kind: str, docs: Mapping[str, str], definitions: Mapping[str, ConfigDef]) -> Iterator[tuple[str, str]]:
    """Yields the sentences of the broker configs that supply defaults. Further synonyms have other units, and sentences of their own."""
    for name, sentence in docs.items():
        for synonym in definitions[name].broker_synonyms[:1]:
            yield synonym, f"The default for the {kind} config {name}: {sentence[0].lower()}{sentence[1:]}"


def _group_bounds() -> Iterator[tuple[str, str]]:
    """Yields the sentences of broker configs such as group.share.max.session.timeout.ms."""
    for name in GROUP_DOCS:
        if GROUP_DEFS[name].broker_synonyms:
            protocol, _, setting = name.partition(".")
            yield f"group.{protocol}.min.{setting}", f"The lowest value that a group may set for {name}."
            yield f"group.{protocol}.max.{setting}", f"The highest value that a group may set for {name}."


BROKER_DOCS: Mapping[str, str] = {
    **dict(_defaults("topic", TOPIC_DOCS, TOPIC_DEFS)),
    **dict(_defaults("group", GROUP_DOCS, GROUP_DEFS)),
    **dict(_group_bounds()),
    **_BROKER_ONLY_DOCS,
}
