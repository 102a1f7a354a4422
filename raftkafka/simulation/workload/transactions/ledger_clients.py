"""The transactional clients of a run (producers, transformers and a `read_committed` consumer), and the final check of their results."""

from __future__ import annotations

from collections.abc import Sequence

from raftkafka.simulation.cluster_queries import stable_ends
from raftkafka.simulation.invariants import transactions
from raftkafka.simulation.workload.metadata_cache import TopicAndPartition, partition_name
from raftkafka.simulation.workload.recording import Recording
from raftkafka.simulation.workload.settings import WorkloadSettings
from raftkafka.simulation.workload.transactions.committed_reader import CommittedReader
from raftkafka.simulation.workload.transactions.ledger import Ledger
from raftkafka.simulation.workload.transactions.ledger_writer import LedgerWriter
from raftkafka.simulation.workload.transactions.orphan_writer import OrphanWriter
from raftkafka.simulation.workload.transactions.transformer import Transformer
from raftkafka.simulation.world import World

LEDGER, TRANSFORMED = "ledger", "transformed"
READ_PAUSE_MS = 100


class LedgerClients:
    """The transactional clients of one run."""

    def __init__(self, world: World, settings: WorkloadSettings, recording: Recording) -> None:
        self.topics = (LEDGER, TRANSFORMED)
        self.topic_partitions: Sequence[TopicAndPartition] = [(LEDGER, partition) for partition in range(settings.partitions)]
        self._world = world
        self._settings = settings
        self._recording = recording
        self._ledger = Ledger()
        self.writers: list[LedgerWriter | OrphanWriter] = []
        self._transformers: list[Transformer] = []
        self._reading = True
        self._seen: dict[tuple[TopicAndPartition, int], int] = {}

    def start(self) -> None:
        """Starts the producers, the transformers and the consumer."""
        settings, rng = self._settings, self._world.rng("ledger")
        self.writers = [
            LedgerWriter(
                world=self._world,
                settings=settings,
                recording=self._recording,
                ledger=self._ledger,
                topic_partitions=self.topic_partitions,
                name=f"writer-{number}",
                has_own_epoch=rng.random() >= settings.transactions_old_share,
            )
            for number in range(settings.transactional_writers)
        ]
        if settings.hanging_transaction_interval_ms:
            self.writers.append(
                OrphanWriter(
                    world=self._world,
                    settings=settings,
                    recording=self._recording,
                    ledger=self._ledger,
                    topic_partitions=self.topic_partitions,
                )
            )
        self._transformers = [
            Transformer(
                world=self._world,
                settings=settings,
                recording=self._recording,
                source=topic_partition,
                target=(TRANSFORMED, topic_partition[1]),
                has_own_epoch=rng.random() >= settings.transactions_old_share,
            )
            for topic_partition in (self.topic_partitions if settings.transformers else ())
        ]
        for writer in self.writers:
            writer.start()
        for transformer in self._transformers:
            transformer.start()
        self._world.heap.spawn(self._consume())

    async def _consume(self) -> None:
        """Consumes committed records during the run, so that `read_back` can check that reads are repeatable."""
        client = self._world.add_client()
        reader = CommittedReader(client, self.topics)
        positions = {(topic, partition): 0 for topic in self.topics for _, partition in self.topic_partitions}
        while self._reading:
            topic_partition = client.rng.choice(list(positions))
            found, positions[topic_partition] = await reader.read(topic_partition, positions[topic_partition])
            for offset, value in found:
                self._seen[topic_partition, offset] = value
            await client.random_pause(READ_PAUSE_MS)

    async def read_back(self) -> None:
        """Waits for open transactions to end, reads all partitions, and checks the result. Call it after the producers have stopped. Raises
        `Violation`.
        """
        client = self._world.add_client()
        reader = CommittedReader(client, self.topics)

        async def ends_of(topic_partitions: Sequence[TopicAndPartition]) -> dict[TopicAndPartition, int]:
            while True:
                ends = stable_ends(self._world)
                if all(partition_name(topic_partition) in ends for topic_partition in topic_partitions):
                    return {topic_partition: ends[partition_name(topic_partition)] for topic_partition in topic_partitions}
                await client.retry_pause()

        ends = await ends_of(self.topic_partitions)
        written = {
            topic_partition: [value for _, value in await reader.read_all(topic_partition, end_offset)]
            for topic_partition, end_offset in ends.items()
        }
        transactions.committed_as_a_whole(list(self._ledger.check(written)))
        for transformer in self._transformers:
            while transformer.position < ends[transformer.source]:
                await client.retry_pause()
        for transformer in self._transformers:
            transformer.running = False
        self._reading = False
        while not all(transformer.finished for transformer in self._transformers):
            await client.retry_pause()
        ends = await ends_of([(topic, partition) for topic in self.topics for _, partition in self.topic_partitions])
        found = {topic_partition: await reader.read_all(topic_partition, end_offset) for topic_partition, end_offset in ends.items()}
        for (topic_partition, offset), value in self._seen.items():
            transactions.reads_are_repeatable(partition_name(topic_partition), offset, value, dict(found[topic_partition]).get(offset))
        for transformer in self._transformers:
            source, target = (
                [value for _, value in found[topic_partition]] for topic_partition in (transformer.source, transformer.target)
            )
            transactions.transformed_once(partition_name(transformer.target), source, target)
        self._recording.note("ledger", f"{self._ledger.committed_count} of {len(self._ledger.transactions)} transactions were committed")
