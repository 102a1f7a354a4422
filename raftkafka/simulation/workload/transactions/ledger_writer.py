"""A producer that writes transactions of a few batches across several partitions. Like a real application, it sometimes aborts, times out,
crashes, or is replaced while it is only paused.

Invariant: a replaced (zombie) producer continues until it gets an error. Its further writes must never become visible to `read_committed`
consumers.
"""

from __future__ import annotations

from collections.abc import Sequence

import attrs

from raftkafka.base.texts import joined, named, phrase
from raftkafka.simulation.workload.coordinator_link import CoordinatorLink
from raftkafka.simulation.workload.metadata_cache import TopicAndPartition
from raftkafka.simulation.workload.recording import Recording
from raftkafka.simulation.workload.settings import WorkloadSettings
from raftkafka.simulation.workload.transactions.ledger import Ledger, LedgerTransaction, Outcome
from raftkafka.simulation.workload.transactions.transactional_client import (
    EndUnknown,
    KeyAndValue,
    TransactionalClient,
    TransactionFailed,
    without_key,
)
from raftkafka.simulation.world import World


@attrs.define(eq=False, kw_only=True)
class LedgerWriter:
    """One transactional id and the successive processes that use it. `finished` is true when all of them have exited."""

    world: World
    settings: WorkloadSettings
    recording: Recording
    ledger: Ledger
    topic_partitions: Sequence[TopicAndPartition]
    name: str
    has_own_epoch: bool
    key_and_value: KeyAndValue = without_key
    group: str | None = None
    """The group for which each transaction also commits an offset."""
    running: bool = True
    _processes: int = 0

    @property
    def finished(self) -> bool:
        return self._processes == 0

    def start(self) -> None:
        """Starts a new process, even if an earlier one is still running."""
        self._processes += 1
        self.world.heap.spawn(self._run_process())

    async def _run_process(self) -> None:
        client = self.world.add_client()
        producer = TransactionalClient(
            client,
            self.name,
            sorted({topic for topic, _ in self.topic_partitions}),
            self.recording.transactions,
            has_own_epoch=self.has_own_epoch,
            is_careless=self.settings.transactions_careless,
            timeout_ms=self.settings.transaction_timeout_ms,
            patience_ms=self.settings.transaction_patience_ms,
        )
        rng, heap = client.rng, client.heap
        group = None if self.group is None else CoordinatorLink(client, self.group)
        await producer.init()
        is_replaced = False
        while self.running:
            written = self.ledger.begin(f"{client.name} ({self.name} {producer.producer_id}/{producer.producer_epoch})")
            try:
                for _ in range(rng.randint(1, 4)):
                    topic_partition = rng.choice(self.topic_partitions)
                    values = self.recording.next_values(rng.randint(1, 3))
                    written.values.setdefault(topic_partition, []).extend(values)
                    await producer.send(topic_partition, values, self.key_and_value)
                    if rng.random() < 0.02:  # stall for longer than the transaction timeout
                        await heap.sleep(self.settings.transaction_timeout_ms + rng.randrange(2_000))
                if group is not None:
                    await producer.commit_offsets(group, dict.fromkeys(written.values, written.number))
                if self.settings.transaction_linger_ms:
                    await heap.sleep(rng.randrange(self.settings.transaction_linger_ms))
                if not is_replaced and rng.random() < self.settings.transaction_death_share:
                    is_replaced = True
                    self.start()
                    if rng.random() < 0.5:
                        self._note(client.name, written, phrase("events.process-crashes"))
                        client.crash()
                        break
                    self._note(client.name, written, phrase("events.process-replaced"))
                    await heap.sleep(rng.randrange(3_000))
                await self._end(producer, written, commits=rng.random() >= self.settings.transaction_abort_share)
            except TransactionFailed as failure:
                written.outcome = Outcome.ABORTED
                self._note(client.name, written, phrase("events.transaction-failed", reason=failure.args[0]))
                if not await self._recover(producer, is_fenced=failure.is_fenced, is_replaced=is_replaced):
                    break
            except EndUnknown as unknown:
                self._note(client.name, written, joined(": ", [_outcome_text(written.outcome), unknown.args[0]]))
                if is_replaced:
                    break
                await producer.init()
            if producer.needs_new_epoch:
                await producer.init()
            await client.random_pause(self.settings.transaction_interval_ms)
        self._processes -= 1

    async def _end(self, producer: TransactionalClient, written: LedgerTransaction, *, commits: bool) -> None:
        written.outcome = Outcome.UNKNOWN if commits else Outcome.ABORTED  # this stays if the response is lost
        await producer.end(commits=commits)
        written.outcome = Outcome.COMMITTED if commits else Outcome.ABORTED
        self._note(producer.client.name, written, _outcome_text(written.outcome))
        if commits:
            for topic_partition in written.values:
                self.recording.acknowledged(topic_partition, begun_us=producer.client.heap.now_us)

    async def _recover(self, producer: TransactionalClient, *, is_fenced: bool, is_replaced: bool) -> bool:
        """Aborts a failed transaction, and returns whether the process may continue."""
        if is_replaced:
            return False  # its successor has fenced it, or soon will
        if not is_fenced:
            try:
                await producer.end(commits=False)
            except (TransactionFailed, EndUnknown):
                is_fenced = True
        if is_fenced or producer.needs_new_epoch:
            await producer.init()
        return True

    def _note(self, who: str, written: LedgerTransaction, text: str) -> None:
        self.recording.note(who, joined(": ", [written, text]))


def _outcome_text(outcome: Outcome) -> str:
    return named(f"events.named.{outcome.value}", outcome.value)
