"""Leaves hanging transactions: it writes transactional batches without adding their partitions to a transaction, and sends no EndTxn.

Leaders accept these batches only with `transaction.partition.verification.enable=false`. No coordinator owns them, so the writer
later aborts each one with WriteTxnMarkers, as an operator does with `kafka-transactions abort`.
"""

from __future__ import annotations

import contextlib
from collections.abc import Sequence

import attrs

from raftkafka.base.errors import ErrorCode
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.messages.write_txn_markers import WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest
from raftkafka.simulation.client import RequestLost
from raftkafka.simulation.workload.metadata_cache import TopicAndPartition
from raftkafka.simulation.workload.recording import Recording
from raftkafka.simulation.workload.settings import WorkloadSettings
from raftkafka.simulation.workload.transactions.ledger import Ledger
from raftkafka.simulation.workload.transactions.transactional_client import TransactionalClient, TransactionFailed
from raftkafka.simulation.world import World


@attrs.define(eq=False, kw_only=True)
class OrphanWriter:
    """Uses a new transactional id for each hanging transaction."""

    world: World
    settings: WorkloadSettings
    recording: Recording
    ledger: Ledger
    topic_partitions: Sequence[TopicAndPartition]
    running: bool = True
    finished: bool = False

    def start(self) -> None:
        self.world.heap.spawn(self._run())

    async def _run(self) -> None:
        client = self.world.add_client()
        while self.running:
            written = self.ledger.begin(f"{client.name} (unverified)")
            topic_partition = client.rng.choice(self.topic_partitions)
            producer = TransactionalClient(
                client,
                f"orphan-{written.number}",
                [topic_partition[0]],
                self.recording.transactions,
                has_own_epoch=False,
                timeout_ms=self.settings.transaction_timeout_ms,
            )
            producer.adds_partitions = False
            await producer.init()
            self.recording.transactions.unverified_producers.add(producer.producer_id)
            written.values[topic_partition] = list(self.recording.next_values(2))
            with contextlib.suppress(TransactionFailed):
                await producer.send(topic_partition, written.values[topic_partition])
            self.recording.note(client.name, f"{written}: left hanging")
            await client.random_pause(self.settings.hanging_transaction_interval_ms)
            await _abort(producer, topic_partition)
            self.recording.note(client.name, f"{written}: aborted by the operator")
        self.finished = True


async def _abort(producer: TransactionalClient, topic_partition: TopicAndPartition) -> None:
    """Sends an ABORT marker until it is written. Its epoch is the next one, so that a delayed batch cannot reopen the transaction."""
    topic = WritableTxnMarkerTopic(name=topic_partition[0], partition_indexes=[topic_partition[1]])
    marker = WritableTxnMarker(producer_id=producer.producer_id, producer_epoch=producer.producer_epoch + 1, topics=[topic])
    client = producer.client
    client.versions[ApiKey.WRITE_TXN_MARKERS] = 1
    while True:
        if (leader := await producer.metadata.find_leader(topic_partition)) is not None:
            with contextlib.suppress(RequestLost):
                response = await client.call(leader.address, ApiKey.WRITE_TXN_MARKERS, WriteTxnMarkersRequest(markers=[marker]))
                if response.markers[0].topics[0].partitions[0].error_code == ErrorCode.NONE:
                    return
        producer.metadata.invalidate(topic_partition)
        await client.retry_pause()
