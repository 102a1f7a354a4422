"""A consume-transform-produce loop. It copies each committed value of one partition to another exactly once, and commits the consumed
offsets in the same transaction.

It does not join a group. Its transactional id is derived from its source partition, so a new process first fences its predecessor and then
fetches the committed offset (KIP-98; Kafka Streams' `exactly_once`).
"""

from __future__ import annotations

import contextlib

import attrs

from raftkafka.base.errors import ErrorCode
from raftkafka.base.texts import phrase
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.messages.offset_fetch import OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopics
from raftkafka.simulation.client import RequestLost, SimClient
from raftkafka.simulation.workload.coordinator_link import CoordinatorLink
from raftkafka.simulation.workload.metadata_cache import TopicAndPartition, partition_name
from raftkafka.simulation.workload.recording import Recording
from raftkafka.simulation.workload.settings import WorkloadSettings
from raftkafka.simulation.workload.transactions.committed_reader import CommittedReader
from raftkafka.simulation.workload.transactions.intended import IntendedTransaction
from raftkafka.simulation.workload.transactions.transactional_client import EndUnknown, TransactionalClient, TransactionFailed
from raftkafka.simulation.world import World

GROUP = "transformers"


@attrs.define(eq=False, kw_only=True)
class Transformer:
    """The loop for one source partition. `position` is the highest offset that it is known to have committed."""

    world: World
    settings: WorkloadSettings
    recording: Recording
    source: TopicAndPartition
    target: TopicAndPartition
    has_own_epoch: bool
    running: bool = True
    position: int = 0
    _processes: int = 0
    _made: dict[int, list[IntendedTransaction]] = attrs.field(factory=dict)
    """For each offset, the transactions that tried to commit it."""

    @property
    def finished(self) -> bool:
        return self._processes == 0

    def start(self) -> None:
        """Starts a new process, even if an earlier one is still running."""
        self._processes += 1
        self.world.heap.spawn(self._run_process())

    async def _run_process(self) -> None:
        client = self.world.add_client()
        topics = sorted({self.source[0], self.target[0]})
        producer = TransactionalClient(
            client,
            f"transform-{partition_name(self.source)}",
            topics,
            self.recording.transactions,
            has_own_epoch=self.has_own_epoch,
            timeout_ms=self.settings.transaction_timeout_ms,
            patience_ms=self.settings.transaction_patience_ms,
        )
        reader, group = CommittedReader(client, topics), CoordinatorLink(client, GROUP)
        rng, heap = client.rng, client.heap
        is_replaced = False
        position = await self._begin(producer, group)
        while self.running:
            found, next_position = await reader.read(self.source, position)
            if next_position == position:
                await heap.sleep(1 + rng.randrange(50))
                continue
            values = [value for _, value in found]
            try:
                if values:
                    await producer.send(self.target, values)
                await producer.commit_offsets(group, {self.source: next_position})
                self._made.setdefault(next_position, []).append(producer.transaction)
                if not is_replaced and rng.random() < self.settings.transaction_death_share:
                    is_replaced = True
                    self.start()
                    if rng.random() < 0.5:
                        client.crash()
                        break
                    await heap.sleep(rng.randrange(3_000))
                await producer.end(commits=True)
                position = next_position
                self.position = max(self.position, position)
                self.recording.note(
                    client.name, phrase("events.transformed", source=partition_name(self.source), position=position, count=len(values))
                )
            except (TransactionFailed, EndUnknown) as failure:
                self.recording.note(
                    client.name,
                    phrase(
                        "events.not-transformed",
                        source=partition_name(self.source),
                        position=position,
                        next_position=next_position,
                        failure=failure.args[0],
                    ),
                )
                if is_replaced:
                    break
                await client.retry_pause()
                position = await self._begin(producer, group)
            if producer.needs_new_epoch:
                position = await self._begin(producer, group)
        self._processes -= 1

    async def _begin(self, producer: TransactionalClient, group: CoordinatorLink) -> int:
        """Fences the previous process, and returns the group's committed offset."""
        await producer.init()
        position = await self._committed(producer.client, group)
        self.recording.transactions.on_offset_fetched(self.source, position, self._made.get(position, ()))
        self.position = max(self.position, position)  # the last commit may have succeeded without a response
        return position

    async def _committed(self, client: SimClient, group: CoordinatorLink) -> int:
        topics = [OffsetFetchRequestTopics(name=self.source[0], partition_indexes=[self.source[1]])]
        request = OffsetFetchRequest(groups=[OffsetFetchRequestGroup(group_id=group.group, topics=topics)], require_stable=True)
        while True:
            with contextlib.suppress(RequestLost):
                result = (await group.call(ApiKey.OFFSET_FETCH, request)).groups[0]
                if result.error_code != ErrorCode.NONE:
                    group.forget()
                elif (partition := result.topics[0].partitions[0]).error_code == ErrorCode.NONE:
                    return max(0, int(partition.committed_offset))
            await client.retry_pause()
