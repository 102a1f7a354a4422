"""A producer that writes values and tombstones for its own keys to a compacted topic, one batch at a time, with `acks=all`."""

from __future__ import annotations

from collections.abc import Sequence

from jepsen_like.history import OpType
from raftkafka.base.texts import phrase
from raftkafka.simulation.client import SimClient
from raftkafka.simulation.workload.compaction.table import TABLE_TOPIC, Table
from raftkafka.simulation.workload.metadata_cache import MetadataCache, TopicAndPartition, partition_name
from raftkafka.simulation.workload.producers.batch import Batch
from raftkafka.simulation.workload.producers.partition_queue import Identity, PartitionQueue
from raftkafka.simulation.workload.producers.producer import outcome_of
from raftkafka.simulation.workload.recording import Recording
from raftkafka.simulation.workload.settings import ProducerStyle, WorkloadSettings
from raftkafka.storage.batches.compression import Compression
from raftkafka.trace.phrases import error_text


class TableWriter:
    """Produces until `running` is false. `finished` becomes true when its last batch has completed."""

    def __init__(
        self,
        *,
        client: SimClient,
        recording: Recording,
        settings: WorkloadSettings,
        table: Table,
        topic_partitions: Sequence[TopicAndPartition],
        name: str,
    ) -> None:
        self.running = True
        self.finished = False
        self._client = client
        self._recording = recording
        self._settings = settings
        self._table = table
        self._keys = {
            topic_partition: [f"{name}-{partition_name(topic_partition)}-{index}" for index in range(settings.table_keys)]
            for topic_partition in topic_partitions
        }
        self._metadata = MetadataCache(client, [TABLE_TOPIC])
        self._identity = Identity()
        self._broken = True
        style = ProducerStyle(
            acks=-1,
            idempotent=True,
            max_in_flight=1,
            compression=client.rng.choice((Compression.NONE, Compression.NONE, Compression.LZ4, Compression.ZSTD)),
            padding_bytes=client.rng.choice((1, 30, 200)),
        )
        self._queues = {
            topic_partition: PartitionQueue(
                topic_partition=topic_partition,
                client=client,
                metadata=self._metadata,
                recording=recording,
                identity=self._identity,
                style=style,
                delivery_timeout_ms=settings.delivery_timeout_ms,
                on_broken=self._reset,
                payload=table.payload,
            )
            for topic_partition in topic_partitions
        }

    async def run(self) -> None:
        heap, rng = self._client.heap, self._client.rng
        for queue in self._queues.values():
            queue.held = True
            heap.spawn(queue.run())
        while self.running:
            if rng.random() < self._settings.table_restart_share:
                self._reset()
            if self._broken:
                await self._get_id()
            await self._write_batch()
            await self._client.random_pause(self._settings.table_interval_ms)
        for queue in self._queues.values():
            queue.close()
        self.finished = True

    async def _write_batch(self) -> None:
        rng, heap = self._client.rng, self._client.heap
        topic_partition = rng.choice(list(self._keys))
        keys = rng.choices(self._keys[topic_partition], k=rng.randint(1, self._settings.max_records_per_batch))
        writes = [
            self._table.begin(topic_partition, key, deletes=rng.random() < self._settings.table_delete_share, now_us=heap.now_us)
            for key in keys
        ]
        batch = Batch(values=[write.number for write in writes], begun_us=heap.now_us)
        self._queues[topic_partition].add(batch)
        delivery = await batch.done
        outcome = outcome_of(delivery)
        for index, write in enumerate(writes):
            write.outcome, write.ended_us = outcome, heap.now_us
            write.offset = delivery.base_offset + index if delivery.base_offset >= 0 else -1
        where = f"{partition_name(topic_partition)} {writes[0].number}..{writes[-1].number} at {delivery.base_offset}"
        line = phrase("events.put", where=where, outcome=phrase(f"events.outcome.{outcome.value}"))
        if delivery.error:
            line = phrase("events.with-error", operation=line, error=error_text(delivery.error))
        self._recording.note(self._client.name, line)
        if outcome is OpType.OK:
            self._recording.acknowledged(topic_partition, begun_us=batch.begun_us)

    def _reset(self) -> None:
        """Fails the batches in flight, and makes the producer obtain a new id before its next batch."""
        self._broken = True
        for queue in self._queues.values():
            queue.held = True
            queue.restart("the producer restarted")

    async def _get_id(self) -> None:
        await self._identity.request_id(self._client)
        self._broken = False
        for queue in self._queues.values():
            queue.held = False
            queue.wake()
