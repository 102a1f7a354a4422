"""The settings of the simulated clients. A profile has `WorkloadSettings`, from which each run draws a random `Style`."""

from __future__ import annotations

import random

import attrs

from raftkafka.storage.batches.compression import Compression

TIMEOUT_MS = 2_000
"""How long a broker may hold a Produce or DeleteRecords request."""
VARIED_TIMEOUTS_MS = (30_000, 200)
"""The first is the default of Kafka's clients, and outlasts any fault. With the second, a client soon moves on to the next leader."""
RESPONSE_GRACE_MS = 1_000
"""How much longer than its request's timeout a client waits for the response."""


@attrs.frozen(kw_only=True)
class WorkloadSettings:
    """The number of clients of each kind, and their behaviour. All times are virtual, and each `*_share` is a fraction between 0 and 1."""

    topics: int = 2
    partitions: int = 2
    """The number of partitions of each topic."""
    replication_factor: int = 3
    min_insync_replicas: int = 2
    crowded_brokers: int = 0
    """If not 0, all replicas are initially placed on this many brokers, starting with broker 1."""

    producers: int = 3
    """The number of producers. Each one writes to every partition."""
    batches_per_second: int = 50
    """The combined rate of all producers, when nothing delays them."""
    burst_interval_ms: int = 0
    """If not 0, the producers write only during the first twentieth of each such interval, so that the cluster becomes idle in between."""
    skew: float = 0.0
    """The load skew: the n-th hottest partition gets a share of the batches proportional to 1 / n ** skew."""
    skew_shift_ms: int = 3_000
    """The interval at which the hot partitions change."""
    max_records_per_batch: int = 5
    max_in_flight: int = 5
    delivery_timeout_ms: int = 12_000
    """A batch that is not acknowledged within this time fails, and an idempotent producer then bumps its epoch."""
    varied_timeouts: bool = False
    """Whether the producers take their request timeouts from `VARIED_TIMEOUTS_MS` in turn, and each of these has a DeleteRecords client.
    Otherwise all wait for 2 s, which ends most requests before a replaced leader learns of its successor.
    """
    acks_one_share: float = 0.08
    """The fraction of runs in which the producers use `acks=1`, so that acknowledged records may be lost."""
    plain_share: float = 0.1
    """The fraction of runs in which the producers use `acks=all` without idempotence."""
    resending_share: float = 0.5
    """The fraction of those runs in which the producers retry every unacknowledged batch, as librdkafka does by default. Only batches with
    an unknown outcome may then be duplicated. In the other runs, the producers do not retry a batch that may have been appended.
    """

    librdkafka_producers: int = 0
    """How many of the producers, if they are idempotent, pipeline and recover as librdkafka does, and read their responses late."""
    late_read_ms: int = 1_500
    """The longest time for which such a producer reads no response."""

    odd_share: float = 0.3
    """The fraction of producers that write valid but unusual batches (`unusual_batches`)."""
    question_interval_ms: int = 0
    """The mean interval between the requests of the ListOffsets client. 0 disables this client."""

    hoarders: int = 0
    """The number of slow consumers, which send many fetches and read the responses late."""

    consumers: int = 2
    """The number of consumers without a group. Each one reads some or all of the partitions."""
    poll_pause_ms: int = 100
    """The mean time that a consumer spends processing the result of a poll."""
    move_share: float = 0.01
    """The probability that a consumer changes its assignment or seeks after a poll."""
    crash_share: float = 0.003
    """The probability that a client crashes, per poll or per batch."""

    group_members: int = 2
    consumer_protocol_share: float = 0.0
    """The fraction of group members that use the KIP-848 protocol."""
    session_timeout_ms: int = 6_000
    heartbeat_ms: int = 500
    leave_share: float = 0.006
    """The probability that a member leaves and rejoins its group after a poll."""
    static_share: float = 0.3
    """The fraction of group members that are static (have a group instance id)."""

    share_members: int = 0
    """The number of share group members."""
    share_start_ms: int = 0
    """The delay before the share group starts and reads from the latest offsets. If 0, it starts at once and reads from the earliest
    offsets.
    """

    dead_client_interval_ms: int = 0
    """The interval between clients that die as group members or with an open transaction. 0 disables them."""

    lag_watchers: int = 0
    """The number of clients that keep fetching the group's committed offsets."""

    admin_interval_ms: int = 1_500
    """The mean interval between the topic operations of the admin client. 0 disables this client."""
    table_writers: int = 0
    """The number of producers that write to a compacted topic. If 0, the topic is not created."""
    table_partitions: int = 2
    table_keys: int = 6
    """The number of keys per producer and partition."""
    table_interval_ms: int = 60
    """The mean interval between the batches of each of these producers."""
    table_restart_share: float = 0.03
    """The probability that such a producer restarts with a new producer id before a batch."""
    table_delete_share: float = 0.2
    """The fraction of writes that are tombstones."""
    table_patience_ms: int = 3_000
    """A read that takes longer than this is not checked, because it may legitimately miss a tombstone. It must be less than the topic's
    `delete.retention.ms`.
    """

    changelog_writers: int = 0
    """The number of transactional ids that write to a compacted changelog topic, which is sized by `table_partitions` and `table_keys`."""

    transactional_writers: int = 0
    """The number of transactional ids that write across all partitions of a separate topic."""
    transformers: bool = False
    """Whether each partition of that topic has a consume-transform-produce loop with its own transactional id."""
    transactions_old_share: float = 0.4
    """The fraction of transactional producers that use transaction protocol version 1, which keeps the epoch across transactions."""
    transactions_careless: bool = False
    """Whether version 1 producers keep their epoch after an EndTxn request got no response. The delayed request may then end the next
    transaction.
    """
    transaction_interval_ms: int = 60
    """The mean interval between the transactions of one producer."""
    transaction_linger_ms: int = 0
    """A transaction stays open for a random time up to this after its last write."""
    transaction_timeout_ms: int = 4_000
    transaction_patience_ms: int = 12_000
    """How long a producer retries a request before it gives up on the transaction."""
    hanging_transaction_interval_ms: int = 0
    """The mean interval between transactions that no coordinator owns (`orphan_writer`). 0 disables them."""
    transaction_abort_share: float = 0.2
    transaction_death_share: float = 0.02
    """The probability, per transaction, that a new process takes over the transactional id. Half of the old processes crash, and the others
    pause and then continue as zombies.
    """

    delete_interval_ms: int = 0
    """The mean interval between DeleteRecords requests. 0 disables them."""
    reassign_interval_ms: int = 0
    """The mean interval between requested reassignments, cancellations, throttles and leader elections. 0 disables them."""
    move_log_interval_ms: int = 0
    """The mean interval between replica moves to another log directory of the same broker. 0 disables them."""
    scale_interval_ms: int = 0
    """The mean interval between additions and removals of hosts. 0 disables them."""
    death_share: float = 0.0
    """The fraction of removed hosts that first fail permanently and lose their disk."""
    limit_interval_ms: int = 0
    """The mean interval between changes to quotas and dynamic broker configs. 0 disables them."""
    config_interval_ms: int = 0
    """The mean interval between changes to the dynamic configs of topics, brokers and groups (`config_admin`). 0 disables them."""
    upgrade_interval_ms: int = 0
    """The mean interval between changes to `transaction.version`. 0 disables them."""
    guest_interval_ms: int = 0
    """The mean interval between the rounds of the ACL client, whose READ ACL is created and deleted in each round. 0
    disables this client.
    """


@attrs.frozen(kw_only=True)
class Style:
    """The delivery guarantees that all producers of one run use."""

    acks: int
    idempotent: bool
    resends: bool = False
    """Whether a non-idempotent producer retries a batch that may have been appended."""

    @property
    def options(self) -> dict[str, object]:
        """These guarantees as options of a history, which tell the checker what to expect."""
        return {
            "acks": "all" if self.acks == -1 else str(self.acks),
            "idempotent": self.idempotent,
            "resends": self.resends,
            "subscribe": False,
            "transactions": False,
        }


def draw_style(rng: random.Random, settings: WorkloadSettings) -> Style:
    """Returns random delivery guarantees for the producers of a run."""
    roll = rng.random()
    if roll < settings.acks_one_share:
        return Style(acks=1, idempotent=False)
    plain_roll = roll - settings.acks_one_share
    return Style(
        acks=-1, idempotent=plain_roll >= settings.plain_share, resends=plain_roll < settings.plain_share * settings.resending_share
    )


@attrs.frozen(kw_only=True)
class ProducerStyle(Style):
    """The config of one producer."""

    like_librdkafka: bool = False
    """Whether it bumps its epoch after a sequence gap and resends all unacknowledged batches; the Java client only retries."""
    max_in_flight: int
    timeout_ms: int = TIMEOUT_MS
    compression: Compression
    padding_bytes: int


def draw_producer_style(rng: random.Random, settings: WorkloadSettings, style: Style) -> ProducerStyle:
    """Returns a random producer config. It favours small batches and no compression, which is enough to find most bugs."""
    return ProducerStyle(
        acks=style.acks,
        idempotent=style.idempotent,
        resends=style.resends,
        max_in_flight=rng.choice((1, settings.max_in_flight, settings.max_in_flight)),
        compression=rng.choice((Compression.NONE, Compression.NONE, Compression.NONE, Compression.LZ4, Compression.ZSTD, Compression.GZIP)),
        padding_bytes=rng.choice((0, 0, 0, 100, 1_500)),
    )
