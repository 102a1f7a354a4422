"""What the clients of a run do, as values: a profile has `WorkloadSettings`, and from them and chance each run gets its `Style`."""

from __future__ import annotations

import random

import attrs

from raftkafka.storage.compression import Compression


@attrs.frozen(kw_only=True)
class WorkloadSettings:
    """How many clients of each kind, what they write and read, and how. Times are virtual."""

    topics: int = 2
    partitions: int = 2
    """Of each topic."""
    replication_factor: int = 3
    min_insync_replicas: int = 2
    crowded_brokers: int = 0
    """On so many of the first brokers all replicas are placed at the beginning; 0: on all."""

    producers: int = 3
    """Each writes to every partition."""
    batches_per_second: int = 50
    """Of all producers together, when nothing is in their way."""
    skew: float = 0.0
    """How unevenly the partitions are written: the n-th hottest gets a share like 1 / n ** skew."""
    skew_shift_ms: int = 3_000
    """How long the same ones are hot."""
    max_records_per_batch: int = 5
    max_in_flight: int = 5
    delivery_timeout_ms: int = 12_000
    """A batch that is not acknowledged in this time is given up, and its producer begins anew."""
    acks_one_share: float = 0.08
    """In how many runs the producers want the leader's acknowledgement alone, so that acknowledged records may be lost."""
    plain_share: float = 0.1
    """In how many runs the producers are not idempotent."""
    resending_share: float = 0.5
    """In how many of these they retry whatever was not acknowledged, as librdkafka does when nothing is configured: what had no answer may
    then be there twice, and nothing else. In the others they do not retry what may have been appended."""

    librdkafka_producers: int = 0
    """How many of the producers, if they are idempotent, pipeline and recover as librdkafka does, and read their responses late."""
    late_read_ms: int = 1_500
    """The longest time for which such a producer reads no response."""

    odd_share: float = 0.3
    """How many producers write batches that are odd and legal (`odd_batch`)."""
    question_interval_ms: int = 0
    """Mean pause of a client that asks for offsets in every way there is; 0: there is none."""

    hoarders: int = 0
    """Clients that ask for more than they read."""

    consumers: int = 2
    """Without a group: each follows every partition, or some of them."""
    poll_pause_ms: int = 100
    """Mean time that a consumer works on what it has polled."""
    move_share: float = 0.01
    """How many polls a consumer goes before it takes other partitions or another position."""
    crash_share: float = 0.003
    """How many polls or batches a client goes before its process crashes."""

    group_members: int = 2
    consumer_protocol_share: float = 0.0
    """How many members speak the new protocol (KIP-848)."""
    session_timeout_ms: int = 6_000
    heartbeat_ms: int = 500
    leave_share: float = 0.006
    """How many polls a member goes before it leaves the group and joins again."""
    static_share: float = 0.3
    """How many members have a group instance id."""

    share_members: int = 0
    """Members of a share group."""
    share_start_ms: int = 0
    """When they come, to read what is written from then on; 0: they are there at once, and read everything."""

    dead_client_interval_ms: int = 0
    """The pause between clients that die as group members or with an open transaction; 0: there are none."""

    lag_watchers: int = 0
    """Clients that keep asking what the group has committed."""

    admin_interval_ms: int = 1_500
    """Mean pause between the administrator's operations; 0: there is none."""
    table_writers: int = 0
    """Clients that write keys of a compacted topic of their own; 0: there is none."""
    table_partitions: int = 2
    table_keys: int = 6
    """Of each writer in each partition."""
    table_interval_ms: int = 60
    """Mean pause of a writer between two batches."""
    table_restart_share: float = 0.03
    """How many batches a writer goes before it begins anew, as another producer."""
    table_delete_share: float = 0.2
    """How many writes are deletions."""
    table_patience_ms: int = 3_000
    """A reader that takes longer may rightly miss a deletion; less than the topic's delete.retention.ms."""

    changelog_writers: int = 0
    """Transactional ids that write keys of a compacted topic, with `table_partitions` and `table_keys`; 0: there is none."""

    transactional_writers: int = 0
    """Transactional ids that write over all partitions of a topic of their own; 0: there is none."""
    transformers: bool = False
    """Whether what they have committed is consumed, transformed and produced, each partition by one transactional id."""
    transactions_old_share: float = 0.4
    """How many of them are of the generation whose epoch stays the same from transaction to transaction."""
    transactions_careless: bool = False
    """Whether those of the old generation go on after an end that nobody answered: it may then end the next transaction."""
    transaction_interval_ms: int = 60
    """Mean pause between two transactions of a writer."""
    transaction_linger_ms: int = 0
    """A transaction stays open for a random time up to this after its last write."""
    transaction_timeout_ms: int = 4_000
    transaction_patience_ms: int = 12_000
    """How long a client sends a request again before it gives the transaction up."""
    hanging_transaction_interval_ms: int = 0
    """Mean pause between transactions that no coordinator owns (`orphan_writer`); 0: there are none."""
    transaction_abort_share: float = 0.2
    transaction_death_share: float = 0.02
    """How many transactions a process goes before another one takes its place; half of them only sleep, and wake up."""

    delete_interval_ms: int = 0
    """Mean pause between deletions of records; 0: nothing is deleted on request."""
    reassign_interval_ms: int = 0
    """Mean pause between reassignments, cancels and elections on request; 0: there are none."""
    move_log_interval_ms: int = 0
    """Mean pause between moves of logs to other directories of their brokers; 0: there are none."""
    scale_interval_ms: int = 0
    """Mean pause between changes of the machines that the cluster has; 0: there are none."""
    death_share: float = 0.0
    """How many of the machines that are taken away have died, with their disk."""
    limit_interval_ms: int = 0
    """Mean pause between changes of quotas and of brokers' settings; 0: there are none."""
    upgrade_interval_ms: int = 0
    """Mean pause between changes of `transaction.version`; 0: there are none."""
    guest_interval_ms: int = 0
    """Mean pause between visits of a client whose right to read is given and taken away; 0: there is none."""


@attrs.frozen(kw_only=True)
class Style:
    """How the producers of one run work."""

    acks: int
    idempotent: bool
    resends: bool = False
    """Without being idempotent: whether what may have been appended is sent again."""

    @property
    def options(self) -> dict[str, object]:
        """What a history says of it."""
        return {
            "acks": "all" if self.acks == -1 else str(self.acks),
            "idempotent": self.idempotent,
            "resends": self.resends,
            "subscribe": False,
            "transactions": False,
        }


def draw_style(rng: random.Random, settings: WorkloadSettings) -> Style:
    """Which guarantees the producers of a run ask for."""
    roll = rng.random()
    if roll < settings.acks_one_share:
        return Style(acks=1, idempotent=False)
    plain_roll = roll - settings.acks_one_share
    return Style(
        acks=-1, idempotent=plain_roll >= settings.plain_share, resends=plain_roll < settings.plain_share * settings.resending_share
    )


@attrs.frozen(kw_only=True)
class ProducerStyle:
    """How one producer works."""

    acks: int
    idempotent: bool
    resends: bool = False
    like_librdkafka: bool = False
    """Whether it bumps its epoch after a sequence gap and resends all unacknowledged batches; the Java client only retries."""
    max_in_flight: int
    compression: Compression
    padding_bytes: int


def draw_producer_style(rng: random.Random, settings: WorkloadSettings, style: Style) -> ProducerStyle:
    """Most batches are small and plain, as most of what is worth finding does not need more."""
    return ProducerStyle(
        acks=style.acks,
        idempotent=style.idempotent,
        resends=style.resends,
        max_in_flight=rng.choice((1, settings.max_in_flight, settings.max_in_flight)),
        compression=rng.choice((Compression.NONE, Compression.NONE, Compression.NONE, Compression.LZ4, Compression.ZSTD, Compression.GZIP)),
        padding_bytes=rng.choice((0, 0, 0, 100, 1_500)),
    )
