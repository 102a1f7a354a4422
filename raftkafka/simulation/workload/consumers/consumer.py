"""A consumer with manually assigned partitions. It occasionally changes its assignment, seeks, or crashes and restarts.

A seek is recorded in the history as an empty `assign` followed by an `assign` of the partitions, which resets the positions that the
checker expects.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from jepsen_like.history import OpType
from raftkafka.base.texts import phrase
from raftkafka.simulation.client import SimClient
from raftkafka.simulation.workload.consumers.fetcher import EARLIEST, LATEST, Fetcher, Position
from raftkafka.simulation.workload.metadata_cache import MetadataCache, TopicAndPartition, partition_name
from raftkafka.simulation.workload.recording import Recording, partitions_text
from raftkafka.simulation.workload.settings import WorkloadSettings

POLL_TIMEOUT_MS = 1_000


Records = Mapping[str, list[list[int]]]
"""Lists of (offset, value) pairs by partition name."""


async def record_poll(recording: Recording, fetcher: Fetcher, process: int, *, who: str, timeout_ms: int = POLL_TIMEOUT_MS) -> Records:
    """Polls once, records the poll in the history, and returns the records."""
    index = recording.invoke(process, "poll", [["poll"]])
    records = await fetcher.poll(timeout_ms)
    text = ", ".join(f"{key} {found[0][0]}..{found[-1][0]}" for key, found in records.items())
    recording.complete(index, OpType.OK, [["poll", records]], who=who, text=text)
    return records


class Consumer:
    """Polls until `running` is false."""

    def __init__(
        self, *, client: SimClient, recording: Recording, settings: WorkloadSettings, topic_partitions: Sequence[TopicAndPartition]
    ) -> None:
        self.running = True
        self._client = client
        self._recording = recording
        self._settings = settings
        self._topic_partitions = topic_partitions
        self._process = recording.next_process()
        metadata = MetadataCache(client, dict.fromkeys(topic for topic, _ in topic_partitions))
        rng = client.rng
        self._fetcher = Fetcher(
            client=client,
            metadata=metadata,
            recording=recording,
            sends_last_epoch=rng.random() < 0.3,
            uses_sessions=rng.random() < 0.5,
        )

    async def run(self) -> None:
        rng, settings = self._client.rng, self._settings
        self._assign([Position(topic_partition=topic_partition, offset=EARLIEST) for topic_partition in self._topic_partitions])
        while self.running:
            await record_poll(self._recording, self._fetcher, self._process, who=self._client.name)
            roll = rng.random()
            if roll < settings.crash_share:
                self._crash()
            elif roll < settings.crash_share + settings.move_share:
                self._move()
            await self._client.random_pause(settings.poll_pause_ms)
        self._fetcher.assign(())

    def _move(self) -> None:
        """Picks a random set of partitions, and half of the time also seeks in them."""
        rng = self._client.rng
        old = self._fetcher.positions
        topic_partitions = [topic_partition for topic_partition in self._topic_partitions if rng.random() < 0.7] or list(
            self._topic_partitions
        )
        if rng.random() < 0.5:
            self._assign(
                [
                    old.get(topic_partition) or Position(topic_partition=topic_partition, offset=EARLIEST)
                    for topic_partition in topic_partitions
                ]
            )
            return
        self._assign(())
        self._assign([self._moved(old.get(topic_partition), topic_partition) for topic_partition in topic_partitions])

    def _moved(self, old: Position | None, topic_partition: TopicAndPartition) -> Position:
        rng = self._client.rng
        choices = [EARLIEST, LATEST]
        if old is not None and old.consumed > 0:
            choices += [old.consumed, rng.randrange(old.consumed), max(0, old.consumed - 10)]
        return Position(topic_partition=topic_partition, offset=rng.choice(choices))

    def _crash(self) -> None:
        """Simulates a crash and a restart. The new process resumes at the old positions, like an application that stores its
        own offsets.
        """
        name = self._client.name
        self._recording.instant(self._process, "crash", None, who=name, text=phrase("events.process", process=self._process))
        positions = [
            Position(topic_partition=old.topic_partition, offset=old.consumed, epoch=old.epoch)
            if old.consumed >= 0
            else Position(topic_partition=old.topic_partition, offset=EARLIEST)
            for old in self._fetcher.positions.values()
        ]
        self._fetcher.restart()
        self._client.crash()
        self._process = self._recording.next_process()
        self._assign(positions)

    def _assign(self, positions: Sequence[Position]) -> None:
        self._fetcher.assign(positions)
        topic_partitions = [position.topic_partition for position in positions]
        keys = [partition_name(topic_partition) for topic_partition in topic_partitions]
        self._recording.instant(self._process, "assign", keys, who=self._client.name, text=partitions_text(topic_partitions))


class FinalReader:
    """Reads every partition for the final check, from its start to the end offset that it has when `run` is called."""

    def __init__(self, *, client: SimClient, recording: Recording, topic_partitions: Sequence[TopicAndPartition]) -> None:
        self._client = client
        self._recording = recording
        self._topic_partitions = topic_partitions
        self._metadata = MetadataCache(client, dict.fromkeys(topic for topic, _ in topic_partitions))
        self.logs: dict[TopicAndPartition, list[tuple[int, int]]] = {topic_partition: [] for topic_partition in topic_partitions}
        """The (offset, value) pairs that were read from each partition."""

    async def run(self) -> None:
        recording, client = self._recording, self._client
        ends = Fetcher(client=client, metadata=self._metadata, recording=recording)
        ends.assign([Position(topic_partition=topic_partition, offset=LATEST) for topic_partition in self._topic_partitions])
        while any(position.offset < 0 for position in ends.positions.values()):
            await ends.poll(50)
        end_offsets = {position.topic_partition: position.offset for position in ends.positions.values()}
        ends.assign(())
        process = recording.next_process()
        fetcher = Fetcher(client=client, metadata=self._metadata, recording=recording)
        fetcher.assign([Position(topic_partition=topic_partition, offset=EARLIEST) for topic_partition in self._topic_partitions])
        keys = [partition_name(topic_partition) for topic_partition in self._topic_partitions]
        recording.instant(process, "assign", keys, who=client.name, text=partitions_text(self._topic_partitions))
        while fetcher.has_records or any(
            position.offset < end_offsets[position.topic_partition] for position in fetcher.positions.values()
        ):
            self._keep(await record_poll(recording, fetcher, process, who=client.name))
        fetcher.assign(())

    def _keep(self, records: Records) -> None:
        for topic_partition, log in self.logs.items():
            log += [(offset, value) for offset, value in records.get(partition_name(topic_partition), ())]
