"""A compacted topic that is written in transactions, like the changelog of a Kafka Streams state store, and restored at the end of a run.

Invariants
- Each key belongs to one transactional id, so its transactions commit in the order in which they began.
- The number of a write determines its key, and whether it is a tombstone.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import partial

from raftkafka.protocol.messages.create_topics import CreatableTopicConfig
from raftkafka.simulation.cluster_queries import log_start_offsets, stable_ends
from raftkafka.simulation.invariants import compaction
from raftkafka.simulation.workload.metadata_cache import TopicAndPartition, partition_name
from raftkafka.simulation.workload.recording import Recording
from raftkafka.simulation.workload.settings import WorkloadSettings
from raftkafka.simulation.workload.transactions.committed_reader import CommittedReader
from raftkafka.simulation.workload.transactions.ledger import Ledger, Outcome
from raftkafka.simulation.workload.transactions.ledger_writer import LedgerWriter
from raftkafka.simulation.world import World

CHANGELOG_TOPIC = "changelog"
TOMBSTONE_EVERY = 7


def key_and_value(owner: str, key_count: int, number: int) -> tuple[bytes, bytes | None]:
    """Returns the record that a transactional id writes for a number."""
    return f"{owner}/{number % key_count}".encode(), None if number % TOMBSTONE_EVERY == 0 else b"%d" % number


def check_table(
    topic_partition: TopicAndPartition,
    table: Mapping[bytes | None, bytes | None],
    ledgers: Mapping[str, Ledger],
    key_count: int,
    *,
    has_expired_records: bool = False,
) -> None:
    """Raises `Violation` unless each key has its last committed value, or a later one whose commit had no response.

    If retention has deleted records, a key may also be missing, but it must not have an older or an aborted value.
    """
    allowed: dict[bytes, list[bytes | None]] = {}
    for owner, ledger in ledgers.items():
        for written in ledger.transactions:
            for key, value in dict(key_and_value(owner, key_count, number) for number in written.values.get(topic_partition, ())).items():
                values = allowed.setdefault(key, [None])
                if written.outcome is Outcome.COMMITTED:
                    values.clear()
                if written.outcome in (Outcome.COMMITTED, Outcome.UNKNOWN):
                    values.append(value)
    for key, values in allowed.items():
        if has_expired_records and key not in table:
            continue
        found = table.get(key)
        compaction.committed_value_of_each_key(
            partition_name(topic_partition), key, repr(found), " or ".join(map(repr, values)), is_right=found in values
        )


class ChangelogClients:
    """The transactional producers of the changelog, and the consumer that restores it."""

    def __init__(self, world: World, settings: WorkloadSettings, recording: Recording) -> None:
        self.topic_partitions: Sequence[TopicAndPartition] = [
            (CHANGELOG_TOPIC, partition) for partition in range(settings.table_partitions)
        ]
        self.configs = [
            CreatableTopicConfig(name="cleanup.policy", value=world.rng("changelog-policy").choice(("compact", "compact,delete"))),
            CreatableTopicConfig(name="min.insync.replicas", value=str(settings.min_insync_replicas)),
        ]
        self._world = world
        self._settings = settings
        self._recording = recording
        self._ledgers = {f"changelog-{number}": Ledger() for number in range(settings.changelog_writers)}
        self.writers: list[LedgerWriter] = []

    def start(self) -> None:
        """Starts the producers. Each one also commits offsets in its transactions, so that the log cleaner finds transactional records in
        `__consumer_offsets`.
        """
        settings, rng = self._settings, self._world.rng("changelog")
        self.writers = [
            LedgerWriter(
                world=self._world,
                settings=settings,
                recording=self._recording,
                ledger=ledger,
                topic_partitions=self.topic_partitions,
                name=name,
                has_own_epoch=rng.random() >= settings.transactions_old_share,
                key_and_value=partial(key_and_value, name, settings.table_keys),
                group=name,
            )
            for name, ledger in self._ledgers.items()
        ]
        for writer in self.writers:
            writer.start()

    async def read_back(self) -> None:
        """Waits until no transaction is open, restores each partition with `read_committed`, and checks it. Raises `Violation`."""
        client = self._world.add_client()
        reader = CommittedReader(client, [CHANGELOG_TOPIC])
        for topic_partition in self.topic_partitions:
            while (end_offset := stable_ends(self._world).get(partition_name(topic_partition))) is None:
                await client.retry_pause()
            log_start_offset = partial(self._log_start_offset, topic_partition)
            table = {record.key: record.value for record in await reader.read_all_records(topic_partition, end_offset, log_start_offset)}
            check_table(topic_partition, table, self._ledgers, self._settings.table_keys, has_expired_records=log_start_offset() > 0)
            self._recording.note(client.name, f"restored {partition_name(topic_partition)} to {end_offset}: {len(table)} keys")

    def _log_start_offset(self, topic_partition: TopicAndPartition) -> int:
        """Returns the partition's log start offset. The invariants of the replicas check that only retention advances it."""
        return log_start_offsets(self._world).get(partition_name(topic_partition), 0)
