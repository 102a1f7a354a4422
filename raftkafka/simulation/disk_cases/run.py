"""Performs the steps of a case, lets the operator recover the cluster, and checks the result.

The checks
- No acknowledged record that is still readable on some replica's disk disappears without the operator's consent.
- No aborted record appears to a `read_committed` consumer, and a committed record stays committed.
- The advised recovery works, and needs no consent while some replica has everything.
- No mark of damage outlives the damage: in the end, every replica can lead and serves everything, also after a restart.
"""

from __future__ import annotations

import contextlib
import random
from collections.abc import Callable, Collection
from typing import assert_never

from raftkafka.simulation.disk_cases.admin import Admin
from raftkafka.simulation.disk_cases.cases import (
    TOPIC,
    TOPICS,
    TRANSACTION_STATE,
    Backup,
    Case,
    Damage,
    EndTransaction,
    MoveLeader,
    Read,
    Shutdown,
    Start,
    Step,
    Stop,
    Undo,
    Wait,
    WaitUntilHealthy,
    Write,
)
from raftkafka.simulation.disk_cases.consumer import Consumer, Reading
from raftkafka.simulation.disk_cases.ledger import Ledger
from raftkafka.simulation.disk_cases.operations import Disks
from raftkafka.simulation.disk_cases.producers import Producer, ProducerFailed, TransactionalProducer
from raftkafka.simulation.disk_cases.recovery import INVARIANT as RECOVERY_WORKS
from raftkafka.simulation.disk_cases.recovery import Operator
from raftkafka.simulation.disk_cases.replicas import Replicas
from raftkafka.simulation.disk_cases.runtime import Runtime, wait_until
from raftkafka.simulation.disk_cases.stored_logs import StoredLog
from raftkafka.simulation.disk_cases.wire import Wire
from raftkafka.simulation.world import Violation

MARK_IS_GONE = "no mark outlives the damage"
GLANCE_MS = 1_000
"""How long a consumer retries while the cluster has not recovered."""
MAX_PRODUCER_STARTS = 12
"""More than the producer epochs of any case."""


class CaseRun:
    """One run of a case. `story` describes what has happened so far, and `consents` lists the topics that needed an unclean election."""

    def __init__(self, case: Case, runtime: Runtime) -> None:
        self.case = case
        self.story = [f"The case has {case}:"]
        self.ledger = Ledger()
        self.consents: list[str] = []
        self._runtime = runtime
        self._wire = Wire(runtime, case.node_ids)
        self._admin = Admin(self._wire, case)
        self._disks = Disks(runtime.files)
        self._operator = Operator(case, self._wire, self._admin, self._disks, say=self._say)
        self._producer = Producer(self._wire, self.ledger, random.Random(f"{case.seed}/records"))
        self._transactional = [
            TransactionalProducer(self._wire, self.ledger, self._producer, transactional_id=f"producer-{number}", version=version)
            for number, version in enumerate(case.transaction_versions)
        ]
        self._replicas = Replicas(case, runtime)
        self._running_with_damage: set[int] = set()
        """The nodes whose files were changed under their current process, which need not have noticed that."""
        self._has_damaged_running_node = False

    def run(self) -> None:
        """Runs the whole case. Raises `Violation`."""
        self.perform_steps()
        self.consent(self.bring_up())
        self.check()

    def perform_steps(self) -> None:
        """Starts the cluster, and performs the steps up to the operator's recovery."""
        self._runtime.start(self.case.node_ids)
        self._replicas.topic_ids = self._admin.create_topics()
        self._operator.note_identities(self._replicas.topic_ids.values())
        for step in self.case.steps:
            try:
                self._perform(step)
            except ProducerFailed as failure:
                raise Violation(f"before the damage, {failure}", invariant="progress") from None

    def bring_up(self) -> list[str]:
        """Recovers the cluster as far as that needs no consent. Returns the topics that are still without a leader."""
        if (offset := self._replicas.power_loss_offset()) is not None:
            self.ledger.forgive(lambda batch_id: batch_id[0] >= offset)
        self.ledger.forget_aborts(self._replicas.unnoticed_aborts())
        return self._operator.bring_up()

    def consent(self, topics: Collection[str]) -> None:
        """Elects unclean leaders. Only the records that the new leader lacks before its last one may then disappear."""
        for topic in topics:
            if (node_id := self._replicas.complete_replica(topic)) is not None:
                text = f"{topic}-0 has no leader, although the replica on node {node_id} has every record"
                raise Violation(text, invariant=MARK_IS_GONE if Undo() in self.case.steps else RECOVERY_WORKS)
            logs = self._replicas.read(topic)
            leader = self._operator.elect_unclean(topic)
            self.consents.append(topic)
            if topic == TOPIC:
                self._forgive_gaps_in(logs[leader])
        if topics and (leaderless := self._operator.bring_up()):
            raise Violation(f"{leaderless[0]}-0 has no leader, although the operator has consented", invariant=RECOVERY_WORKS)

    def check(self) -> None:
        """Checks what the recovered cluster serves at first, after the producers have continued, and after a restart."""
        self._restart_if_damage_is_unnoticed()
        self.ledger.has_valid_bounds = self._has_valid_bounds()
        if self._may_have_lost(TRANSACTION_STATE):
            self.ledger.forget_open_transactions()
        self._check_reads("after the recovery", has_open_transactions=True)
        self._continue_producers()
        self._check_reads("after the producers have continued")
        self._check_every_replica()

    def read(self, *, reads_committed: bool, patience_ms: int) -> Reading:
        self._wire.find_leader(TOPIC)
        return Consumer(wire=self._wire, reads_committed=reads_committed, fetch_bytes=self.case.fetch_bytes, patience_ms=patience_ms).read()

    # The steps

    def _perform(self, step: Step) -> None:
        self._say(str(step))
        match step:
            case Write():
                for _ in range(step.batch_count):
                    (self._producer if step.producer is None else self._transactional[step.producer]).write()
                self._replicas.note_write()
            case EndTransaction():
                self._transactional[step.producer].end(commits=step.commits)
            case MoveLeader():
                self._admin.move_leader(step.node_id)
            case Backup():
                for node_id in self.case.node_ids:
                    self._disks.back_up(node_id, step.share)
            case Stop():
                self._stop(step)
            case Start():
                self._runtime.start(step.node_ids)
                self._replicas.note_start(step.node_ids)
            case Wait():
                self._runtime.sleep(step.duration_ms)
            case WaitUntilHealthy():
                self._admin.require_health("before the damage")
            case Damage():
                self._change_disks(lambda: self._damage(step))
            case Read():
                self.read(reads_committed=False, patience_ms=GLANCE_MS)
            case Undo():
                self._change_disks(self._undo)
            case _:
                assert_never(step)

    def _stop(self, step: Stop) -> None:
        self._replicas.note_stop(step.node_ids, step.shutdown)
        if step.shutdown is Shutdown.POWER_FAILURE:
            self._change_disks(lambda: self._cut_power(step.node_ids))
        else:
            self._runtime.stop(step.node_ids, step.shutdown)
        self._running_with_damage -= set(step.node_ids)

    def _cut_power(self, node_ids: Collection[int]) -> None:
        self._runtime.stop(list(node_ids), Shutdown.POWER_FAILURE)
        self._replicas.note_power_failure(node_ids)

    def _damage(self, damage: Damage) -> None:
        changes = self._disks.apply(damage)
        self._say(f"    {'; '.join(f'{each.path} {each.detail}'.rstrip() for each in changes) or 'there is no such file'}")
        if changes:
            self._replicas.note_damage(damage.node_id)
            if self._runtime.is_running(damage.node_id):
                self._running_with_damage.add(damage.node_id)
                self._has_damaged_running_node = True

    def _undo(self) -> None:
        self._disks.undo(self._disks.changes)
        self._replicas.note_undo()

    def _change_disks(self, change: Callable[[], None]) -> None:
        """Makes a change to the files, and enters its effect into the ledger."""
        before = {topic: self._replicas.read(topic) for topic in TOPICS}
        change()
        after = {topic: self._replicas.read(topic) for topic in TOPICS}
        self.ledger.damaged(before=before[TOPIC], after=after[TOPIC])
        self._replicas.note_change(before=before, after=after)

    def _forgive_gaps_in(self, elected: StoredLog) -> None:
        """The election must pick the best log, so a batch beyond the end of the elected one stays expected."""
        end_offset = max((batch.end_offset for batch in elected.batches), default=0)
        kept = elected.ids
        self.ledger.forgive(lambda batch_id: batch_id[0] < end_offset and batch_id not in kept)

    def _restart_if_damage_is_unnoticed(self) -> None:
        """Restarts the nodes that were damaged while they ran, if a consumer does not get everything."""
        if self._running_with_damage:
            reading = self.read(reads_committed=False, patience_ms=GLANCE_MS)
            if reading.stuck or self.ledger.missing(reading.batches):
                self._restart_damaged_processes()

    def _restart_damaged_processes(self) -> None:
        for node_id in sorted(self._running_with_damage):
            self._operator.restart(node_id)
            self.consent(self._operator.bring_up())
        self._running_with_damage.clear()

    # After the recovery

    def _continue_producers(self) -> None:
        """A producer may fail once, because the cluster may have lost its state. It must work after it has started anew."""
        failed: set[int] = set()
        for step in self.case.later_steps:
            assert isinstance(step, Write | EndTransaction)
            try:
                self._perform(step)
            except ProducerFailed as failure:
                self._say(f"    {failure}")
                if self._running_with_damage:
                    self._restart_damaged_processes()
                elif step.producer is not None and step.producer not in failed and any(map(self._may_have_lost, TOPICS)):
                    failed.add(step.producer)
                elif step.producer is None or not (self._may_have_lost(TRANSACTION_STATE) and self._regains_epoch(step.producer)):
                    raise Violation(f"a producer cannot continue: {failure}", invariant=RECOVERY_WORKS) from None
            if self._running_with_damage:
                self.ledger.keep_only(self._replicas.read(TOPIC))
        if self._may_have_lost(TRANSACTION_STATE):
            self.ledger.forgive_false_duplicates(self._replicas.read(TOPIC))
        self._end_transactions()
        self._restart_if_damage_is_unnoticed()

    def _regains_epoch(self, producer: int) -> bool:
        """Restarts a producer until it can write. A coordinator that has lost records gives it outdated epochs at first."""
        for _ in range(MAX_PRODUCER_STARTS):
            with contextlib.suppress(ProducerFailed):
                self._perform(Write(batch_count=1, producer=producer))
                return True
        return False

    def _end_transactions(self) -> None:
        """Restarts the producers, which aborts their transactions. A transaction may then hang only if records were lost."""
        try:
            for producer in self._transactional:
                producer.initialize()
        except ProducerFailed as failure:
            raise Violation(f"a producer cannot start: {failure}", invariant=RECOVERY_WORKS) from None
        if wait_until(self._runtime, lambda: not self._admin.open_transactions(), timeout_ms=self._runtime.patience_ms // 4):
            return
        for hanging in self._admin.open_transactions():
            transactions = self.ledger.transactions_at(hanging.current_txn_start_offset)
            if not self._may_have_lost(TRANSACTION_STATE) and not any(each.has_lost_outcome for each in transactions):
                text = f"the transaction at offset {hanging.current_txn_start_offset} hangs, although a replica had proof of its outcome"
                raise Violation(text, invariant="a transaction keeps its outcome")
            self._say(f"abort the hanging transaction at offset {hanging.current_txn_start_offset}")
            self._admin.abort(hanging)
            self.ledger.aborted_by_operator(producer_id=hanging.producer_id, first_offset=hanging.current_txn_start_offset)

    def _check_every_replica(self) -> None:
        """Restarts all nodes, and reads the partition from each replica in turn."""
        self._restart_damaged_processes()
        self._perform(Stop(node_ids=self.case.node_ids, shutdown=Shutdown.GRACEFUL))
        self._perform(Start(node_ids=self.case.node_ids))
        self._admin.require_health("after a restart of the recovered cluster", invariant=MARK_IS_GONE)
        for node_id in self.case.replicas:
            self._say(f"make node {node_id} the leader")
            self._admin.move_leader(node_id, invariant=MARK_IS_GONE)
            self._check_reads(f"when node {node_id} leads after a restart")

    def _check_reads(self, when: str, *, has_open_transactions: bool = False) -> None:
        everything = self.read(reads_committed=False, patience_ms=self._runtime.patience_ms)
        self.ledger.require_all(everything.batches, when)
        committed = self.read(reads_committed=True, patience_ms=self._runtime.patience_ms)
        self.ledger.require_none_aborted(committed.batches, when)
        for offset, reason in (everything.stuck | committed.stuck).items():
            raise Violation(f"{when}, a consumer is stuck at offset {offset}, where it gets {reason}", invariant=RECOVERY_WORKS)
        if not has_open_transactions:
            self.ledger.require_all_committed(committed.batches, when)

    def _has_valid_bounds(self) -> bool:
        """Returns whether the operator has only changed files inside the partition of stopped nodes, and has accepted no loss."""
        steps = self.case.steps
        has_lost_power = any(isinstance(step, Stop) and step.shutdown is Shutdown.POWER_FAILURE for step in steps)
        damages = [step for step in steps if isinstance(step, Damage)]
        is_inside = all(damage.topic == TOPIC and damage.place.is_in_partition for damage in damages)
        return is_inside and not (has_lost_power or self._has_damaged_running_node or self.consents)

    def _may_have_lost(self, topic: str) -> bool:
        return topic in self.consents or self._replicas.may_have_lost_records(topic)

    def _say(self, text: str) -> None:
        self.story.append(f"  {text}")
        self._runtime.note(text)
