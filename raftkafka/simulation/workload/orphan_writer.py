"""Leaves hanging transactions: it writes transactional batches without adding their partitions to a transaction, and never ends them.

Leaders accept these batches only with `transaction.partition.verification.enable=false`. No coordinator owns them, so the run can read the
partitions to their ends only if the leaders abort them.
"""

from __future__ import annotations

import contextlib
from collections.abc import Sequence

import attrs

from raftkafka.simulation.workload.ledger import Ledger
from raftkafka.simulation.workload.metadata_cache import TopicAndPartition
from raftkafka.simulation.workload.recording import Recording
from raftkafka.simulation.workload.settings import WorkloadSettings
from raftkafka.simulation.workload.transactional_client import TransactionalClient, TransactionFailed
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
            await client.heap.sleep(1 + client.rng.randrange(2 * self.settings.hanging_transaction_interval_ms))
        self.finished = True
