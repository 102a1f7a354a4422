"""A simulated producer, with one queue per partition and several concurrent send loops.

Each send loop is a process in the history, and has one batch outstanding at a time. Several batches are in flight for a partition when
several loops write to it.

A producer that is `like_librdkafka` recovers from a sequence gap in any partition by draining all partitions, bumping its epoch locally,
and resending every unacknowledged batch with new sequence numbers. A leader cannot recognize these as duplicates, so the cluster must not
provoke this while it holds a batch for which the producer has no acknowledgement.

Sources: KIP-98 (producer ids), KIP-360 (a producer that loses a batch bumps its epoch), docs/chaos/checker.md (result classes).
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

import attrs

from jepsen_like.history import OpType
from raftkafka.base.texts import phrase
from raftkafka.simulation.client import SimClient
from raftkafka.simulation.events import US_PER_MS
from raftkafka.simulation.workload.metadata_cache import MetadataCache, TopicAndPartition, partition_name
from raftkafka.simulation.workload.producers.batch import Batch, Delivery, build_payload
from raftkafka.simulation.workload.producers.partition_queue import Identity, PartitionQueue
from raftkafka.simulation.workload.producers.skew import Skew
from raftkafka.simulation.workload.recording import Recording
from raftkafka.simulation.workload.settings import ProducerStyle, WorkloadSettings

BURST_SHARE = 0.05
LAST_EPOCH = 2**15 - 1


@attrs.define(eq=False, kw_only=True)
class Producer:
    """Produces until `running` is false. `finished` becomes true when all pending batches have then completed."""

    _client: SimClient
    _recording: Recording
    _settings: WorkloadSettings
    _style: ProducerStyle
    _topic_partitions: Sequence[TopicAndPartition]
    _send_loops: int
    _interval_ms: int
    _skew: Skew | None = None
    _payload: Callable[..., bytes] = build_payload
    running: bool = True
    _identity: Identity = attrs.field(factory=Identity)
    _renewing: bool = False
    _draining: bool = False
    _finished_loops: int = 0
    _metadata: MetadataCache = attrs.field(init=False)
    _queues: dict[TopicAndPartition, PartitionQueue] = attrs.field(init=False)

    def __attrs_post_init__(self) -> None:
        self._metadata = MetadataCache(self._client, dict.fromkeys(topic for topic, _ in self._topic_partitions))
        self._queues = {topic_partition: self._make_queue(topic_partition) for topic_partition in self._topic_partitions}

    @property
    def finished(self) -> bool:
        return self._finished_loops == self._send_loops

    def start(self) -> None:
        """Obtains a producer id if one is needed, and starts the queues and the send loops."""
        heap = self._client.heap
        self._hold(True)
        self._renew(new_id=True)
        for queue in self._queues.values():
            heap.spawn(queue.run())
        for _ in range(self._send_loops):
            heap.spawn(self._write())
        if self._style.like_librdkafka:
            heap.spawn(self._read_late())

    async def _read_late(self) -> None:
        """Leaves responses unread half of the time, so that new batches are sent before the errors of earlier ones are known."""
        client, longest_ms = self._client, self._settings.late_read_ms
        while self.running:
            await client.heap.sleep(client.rng.randint(1, longest_ms))
            client.stop_reading()
            await client.heap.sleep(client.rng.randint(1, longest_ms))
            client.resume_reading()

    # Writing

    async def _write(self) -> None:
        """Runs one send loop."""
        rng, heap = self._client.rng, self._client.heap
        process = self._recording.next_process()
        await heap.sleep(rng.randrange(self._interval_ms))
        while self.running:
            if rng.random() < self._settings.crash_share:
                self._crash(process)
                process = self._recording.next_process()
            if not await self._write_batch(process):
                process = self._recording.next_process()
            await self._client.random_pause(self._interval_ms)
            if self._settings.burst_interval_ms:
                await self._wait_for_burst(self._settings.burst_interval_ms)
        self._finished_loops += 1
        if self.finished:
            for queue in self._queues.values():
                queue.close()

    async def _wait_for_burst(self, interval_ms: int) -> None:
        elapsed_ms = self._client.heap.now_us // US_PER_MS % interval_ms
        if elapsed_ms >= interval_ms * BURST_SHARE:
            await self._client.heap.sleep(interval_ms - elapsed_ms)

    async def _write_batch(self, process: int) -> bool:
        """Sends a batch and waits for the result. Returns False if the outcome is unknown, in which case the loop needs a new process
        number.
        """
        rng, recording = self._client.rng, self._recording
        topic_partition = rng.choice(self._topic_partitions) if self._skew is None else self._skew.choose(rng)
        values = recording.next_values(rng.randint(1, self._settings.max_records_per_batch))
        key = partition_name(topic_partition)
        batch = Batch(values=values, begun_us=self._client.heap.now_us)
        index = recording.invoke(process, "send", [["send", key, value] for value in values])
        self._queues[topic_partition].add(batch)
        delivery = await batch.done
        outcome = outcome_of(delivery)
        base = delivery.base_offset
        offsets: Sequence[int | None] = range(base, base + len(values)) if base >= 0 else [None] * len(values)
        result: list[list[object]] = [["send", key, [offset, value]] for offset, value in zip(offsets, values, strict=True)]
        if not self._style.idempotent:
            result += [["resent", key, value] for value in values] * batch.possible_duplicates
        text = f"{key} {values[0]}..{values[-1]} at {base if base >= 0 else '?'}"
        recording.complete(index, outcome, result, who=self._client.name, text=text, error=delivery.error)
        if outcome is OpType.OK:
            recording.acknowledged(topic_partition, begun_us=batch.begun_us)
        return outcome is not OpType.INFO

    # Identity

    def _make_queue(self, topic_partition: TopicAndPartition) -> PartitionQueue:
        return PartitionQueue(
            topic_partition=topic_partition,
            client=self._client,
            metadata=self._metadata,
            recording=self._recording,
            identity=self._identity,
            style=self._style,
            delivery_timeout_ms=self._settings.delivery_timeout_ms,
            on_broken=lambda: self._restart("the producer bumped its epoch", new_id=False),
            on_gap=self._drain,
            on_response=self._bump_epoch_if_drained,
            payload=self._payload,
        )

    def _drain(self) -> None:
        self._draining = True
        self._hold(True)

    def _bump_epoch_if_drained(self) -> None:
        if self._draining and all(queue.is_drained for queue in self._queues.values()):
            self._recording.note(self._client.name, "bumps its epoch and resends all unacknowledged batches")
            self._draining = False
            for queue in self._queues.values():
                queue.renumber()
            self._renew(new_id=False)

    def _crash(self, process: int) -> None:
        """Simulates a crash and a restart. Batches in flight fail, and the producer obtains a new id."""
        self._recording.instant(process, "crash", None, who=self._client.name, text=phrase("events.process", process=process))
        self._client.crash()
        self._restart(phrase("events.producer-crashed"), new_id=True)

    def _restart(self, error: str, *, new_id: bool) -> None:
        """Fails the batches in flight and starts a new incarnation, with a locally bumped epoch or with a new producer id."""
        self._draining = False
        self._hold(True)
        for queue in self._queues.values():
            queue.restart(error)
        self._renew(new_id=new_id)

    def _renew(self, *, new_id: bool) -> None:
        """Bumps the epoch or requests a new producer id, and then resumes the queues."""
        identity = self._identity
        identity.stream = self._recording.next_stream()
        if self._renewing:
            return
        if not self._style.idempotent:
            self._hold(False)
        elif not new_id and identity.producer_epoch < LAST_EPOCH:
            identity.producer_epoch += 1
            self._hold(False)
        else:
            self._renewing = True
            self._client.heap.spawn(self._get_id())

    async def _get_id(self) -> None:
        await self._identity.request_id(self._client)
        self._renewing = False
        self._hold(False)

    def _hold(self, held: bool) -> None:
        for queue in self._queues.values():
            queue.held = held
            queue.wake()


def outcome_of(delivery: Delivery) -> OpType:
    """Returns the history's result class for a delivery: ok, fail or info."""
    if delivery.error is None:
        return OpType.OK
    return OpType.FAIL if delivery.definite else OpType.INFO
