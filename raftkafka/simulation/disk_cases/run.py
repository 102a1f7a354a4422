"""Performs the steps of a case, lets the operator recover the cluster, and checks the result.

The checks
- No broker destroys an acknowledged record that the damage has left readable on some disk, and an intact replica keeps its start.
- If some replica is intact, the cluster recovers without the operator's consent, and serves everything from the leader's start on.
  Otherwise it serves what the leader can read, before and after the consent. A leader that starts later may need the consent too.
- No acknowledged record vanishes without the consent, even if it is destroyed, provided that a node can notice the loss.
- No aborted, deleted or invented record appears, and a committed record stays committed.
- No replica keeps a high watermark on disk that would commit the records which reuse lost offsets.
- No mark of damage outlives the damage: in the end, every replica can lead and passes these checks, also after a restart.
"""

from __future__ import annotations

import contextlib
import random
from collections.abc import Callable, Collection
from typing import assert_never

import attrs

from raftkafka.simulation.disk_cases.admin import Admin
from raftkafka.simulation.disk_cases.cases import (
    TOPIC,
    TOPICS,
    TRANSACTION_STATE,
    Action,
    Backup,
    Case,
    Damage,
    DeleteRecords,
    EndTransaction,
    MoveLeader,
    MoveLogs,
    Operation,
    Place,
    Reassign,
    RestoreStrayLog,
    Shutdown,
    Start,
    Step,
    Stop,
    Undo,
    Wait,
    Write,
    WriteUncommitted,
)
from raftkafka.simulation.disk_cases.consumer import Consumer, Reading
from raftkafka.simulation.disk_cases.ledger import Ledger, Outcome, readable_ids
from raftkafka.simulation.disk_cases.operations import Disks
from raftkafka.simulation.disk_cases.producers import Producer, ProducerFailed, TransactionalProducer
from raftkafka.simulation.disk_cases.recovery import INVARIANT as RECOVERY_WORKS
from raftkafka.simulation.disk_cases.recovery import Operator
from raftkafka.simulation.disk_cases.replicas import Replicas
from raftkafka.simulation.disk_cases.runtime import Runtime, wait_until
from raftkafka.simulation.disk_cases.stored_logs import BatchId, StoredLog, has_future_log, stored_high_watermark
from raftkafka.simulation.disk_cases.wire import Wire, partitions_in
from raftkafka.simulation.world import Violation

MARK_IS_GONE = "no mark outlives the damage"
GLANCE_MS = 1_000
"""How long a consumer retries while the cluster has not recovered."""
MAX_PRODUCER_STARTS = 12
"""More than the producer epochs of any case."""
MAX_CONSENTS = 9
"""Each topic may need one for its end, one for its holes and one for corruption that a later read finds, and one topic needs them twice."""
THROTTLE_BYTES_PER_SECOND = 2_000
RETENTION_WAIT_MS = 1_500
LOG_START_CHECKPOINT_WAIT_MS = 300
SPARE_BYTES = 400
"""The free space of a nearly full disk. It is less than half a segment."""
CORRUPTIONS = (Operation.FLIP_BIT, Operation.FLIP_HEADER_BIT, Operation.FLIP_UNCHECKED_BIT, Operation.ZERO_HEADER, Operation.ZERO_BLOCK)


class CaseRun:
    """One run of a case. `story` describes what has happened so far, and `consents` lists the topics that needed an unclean election."""

    def __init__(self, case: Case, runtime: Runtime) -> None:
        self.case = case
        self.story = [f"The case has {case}:"]
        self.ledger = Ledger(is_compacted=case.is_compacted, witnesses=case.witnesses)
        self.consents: list[str] = []
        self._runtime = runtime
        self._wire = Wire(runtime, case.node_ids)
        self._admin = Admin(self._wire, case)
        self._disks = Disks(runtime.files)
        self._operator = Operator(case, self._wire, self._admin, self._disks, say=self._say)
        self._producer = Producer(self._wire, self.ledger, random.Random(f"{case.seed}/records"), is_compacted=case.is_compacted)
        self._transactional = [
            TransactionalProducer(self._wire, self.ledger, self._producer, transactional_id=f"producer-{number}", version=version)
            for number, version in enumerate(case.transaction_versions)
        ]
        self._replicas = Replicas(case, runtime, self._admin.topic_ids)
        self._running_with_damage: set[int] = set()
        """The nodes whose files were changed under their current process, which need not have noticed that."""
        self._silently_damaged: set[int] = set()
        """The nodes with damage that a start does not find, or that were running."""
        self._given_up: dict[str, set[BatchId]] = {topic: set() for topic in TOPICS}
        """The batches that a leader lacked at a consent. A follower keeps those before its own hole, and later damage needs new consent."""
        self._expired_below: dict[int, int] = {}
        """The log start offset at which retention has left each replica."""
        self._deleted_below = 0
        """The highest offset of a DeleteRecords request."""
        self._may_expire_again = False
        """Whether a replica has lost its file `restored-segments`. It then looks like a follower that has missed the deletion."""
        self._assigned: Collection[int] = case.node_ids
        """The replicas before the damage. A node that was down when a reassignment removed it has only a stray log."""

    def run(self) -> None:
        """Runs the whole case. Raises `Violation`."""
        self.perform_steps()
        self.check()

    def perform_steps(self) -> None:
        """Starts the cluster, and performs the steps up to the operator's recovery."""
        self._runtime.start(self.case.node_ids)
        for topic in TOPICS:
            self._admin.create(topic, self.case.replicas)
        self._admin.require_health("at the first start")
        self._operator.note_identities()
        for step in self.case.steps:
            try:
                self._perform(step)
            except ProducerFailed as failure:
                raise Violation(f"before the damage, {failure}", invariant="progress") from None
        self._release_unavoidable_losses()

    def bring_up(self) -> list[str]:
        """Recovers the cluster as far as that needs no consent. Returns the topics that wait for it."""
        return self._operator.bring_up()

    def recover(self) -> None:
        """Recovers the cluster, and accepts a loss where no replica is intact."""
        while topics := self.bring_up():
            if len(self.consents) >= MAX_CONSENTS:
                raise Violation(f"{topics[0]}-0 still waits for the operator, who has consented", invariant=RECOVERY_WORKS)
            if not self._restart_leader_with_unopened_files():
                self._consent(topics[0])

    def check(self) -> None:
        """Checks what the recovered cluster serves at first, after the producers have continued, and after a restart."""
        self._recover_and_check()
        for node_id in self.case.node_ids:
            self._runtime.limit_space(node_id, None)
        self._continue_producers()
        self._check_reads("after the producers have continued")
        self._check_every_replica()

    def read(self, *, reads_committed: bool, patience_ms: int) -> Reading:
        self._wire.find_leader(TOPIC)
        return Consumer(wire=self._wire, reads_committed=reads_committed, fetch_bytes=self.case.fetch_bytes, patience_ms=patience_ms).read()

    def has_leader(self) -> bool:
        return self._wire.find_leader(TOPIC) is not None

    # The steps

    def _perform(self, step: Step) -> None:
        self._say(str(step))
        match step:
            case Write():
                for _ in range(step.batch_count):
                    if step.producer is None:
                        self._producer.write(deletes_key=step.deletes_keys)
                    else:
                        self._transactional[step.producer].write()
                self._replicas.note_write()
            case WriteUncommitted():
                self._runtime.isolate(step.node_id)
                self._replicas.uncommitted.update(self._producer.write_uncommitted() for _ in range(step.batch_count))
            case EndTransaction():
                self._transactional[step.producer].end(commits=step.commits)
            case DeleteRecords():
                self._delete_records(step.share)
            case MoveLeader():
                self._admin.move_leader(step.node_id)
                self._admin.require_health(f"after node {step.node_id} became the leader")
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
                if self._is_reassigned() and not self._disks.changes:
                    self._assigned = self._admin.assigned_replicas() or self._assigned
            case Damage():
                self._change_disks(lambda: self._damage(step))
            case Undo():
                self._change_disks(lambda: self._undo(step.node_ids))
            case Reassign():
                self._admin.reassign(step.node_ids)
            case MoveLogs():
                self._admin.move_logs(step.directory)
            case RestoreStrayLog():
                self._restore_stray_log(step)
            case Action():
                self._act(step)
            case _:
                assert_never(step)

    def _delete_records(self, share: float) -> None:
        offsets = sorted(base_offset for base_offset, _ in self._leader_log().ids & self.ledger.expected)
        if not offsets:
            return
        end_offset = offsets[int(share * len(offsets))]
        self._say(f"    below offset {end_offset}")
        self._deleted_below = max(self._deleted_below, end_offset)
        self.ledger.deleted(end_offset)
        is_healthy = len(self._wire.running()) == self.case.node_count and not self._admin.problem()
        if self._admin.delete_records(end_offset) and is_healthy:
            self._runtime.sleep(LOG_START_CHECKPOINT_WAIT_MS)
            self._replicas.note_deletion(end_offset)

    def _restore_stray_log(self, step: RestoreStrayLog) -> None:
        self._replicas.note_restoration()
        self._change_disks(lambda: self._operator.adopt_stray_log(step.node_id))
        if step.damages:  # The restored log is the only replica, and a single replica never waits.
            self.ledger.forget_witnesses()
        for damage in step.damages:
            self._perform(damage)
        self._runtime.start([step.node_id])
        self._admin.reassign(self._admin.replicas)

    def _act(self, action: Action) -> None:
        match action:
            case Action.WAIT_UNTIL_HEALTHY:
                self._admin.require_health("before the damage")
            case Action.READ:
                self.read(reads_committed=False, patience_ms=GLANCE_MS)
                if self.has_leader() and self.ledger.give_up_unnoticed_end(self._leader_log()):
                    self._replicas.note_unnoticed_loss()
            case Action.COMMIT_TAIL:
                self._commit_tail()
            case Action.THROTTLE:
                self._admin.configure("follower.replication.throttled.rate", THROTTLE_BYTES_PER_SECOND)
                self._admin.configure("follower.replication.throttled.replicas", "*", topic=TOPIC)
                if self.case.moves_logs:
                    self._admin.configure("replica.alter.log.dirs.io.max.bytes.per.second", THROTTLE_BYTES_PER_SECOND)
            case Action.WAIT_FOR_MOVES:
                if not wait_until(self._runtime, lambda: not any(has_future_log(self._runtime.files(each)) for each in self.case.node_ids)):
                    raise Violation("a log does not finish its move to another directory", invariant="progress")
            case Action.EXPIRE:
                self._change_disks(self._expire)
            case Action.FILL_DISKS:
                for node_id in self.case.node_ids:
                    self._runtime.limit_space(node_id, SPARE_BYTES + self._replicas.lacking_bytes(node_id))
            case Action.RECOVER:
                self._recover_and_check()
                self._restart_damaged_processes()
                self._replicas.note_recovery()
            case Action.CONTINUE:
                self._continue_producers()
            case _:
                assert_never(action)

    def _commit_tail(self) -> None:
        """Counts each batch with acks=1 that a consumer receives as acknowledged, because it is below the high watermark."""
        reading = self.read(reads_committed=False, patience_ms=GLANCE_MS)
        for batch in reading.batches:
            if batch.id in self._replicas.uncommitted:
                self._replicas.uncommitted.remove(batch.id)
                self.ledger.acknowledged(batch.id)

    def _expire(self) -> None:
        for retention_bytes in (2 * self.case.segment_bytes, -1):
            self._admin.configure("retention.bytes", retention_bytes, topic=TOPIC)
            self._runtime.sleep(RETENTION_WAIT_MS)
        self._expired_below = {node_id: log.start_offset for node_id, log in self._replicas.read(TOPIC).items()}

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
            if damage.topic == TOPIC and damage.place is Place.TRANSACTION_INDEX:
                self._replicas.note_index_damage(damage.node_id)
            if self._runtime.is_running(damage.node_id):
                self._running_with_damage.add(damage.node_id)
            if self._runtime.is_running(damage.node_id) or damage.operation in CORRUPTIONS:
                self._silently_damaged.add(damage.node_id)

    def _undo(self, node_ids: Collection[int]) -> None:
        self._disks.undo([change for change in self._disks.changes if change.node_id in node_ids])
        self._replicas.note_undo()

    def _change_disks(self, change: Callable[[], None]) -> None:
        """Makes a change to the files, and enters its effect into the ledger."""
        before = {topic: self._replicas.read(topic) for topic in TOPICS}
        change()
        after = {topic: self._replicas.read(topic) for topic in TOPICS}
        self.ledger.damaged(before=before[TOPIC], after=after[TOPIC])
        self._replicas.note_change(before=before, after=after)
        for node_id, log in after[TOPIC].items():
            has_expired_batches = any(batch.base_offset < self._expired_below.get(node_id, 0) for batch in log.batches)
            self._may_expire_again |= has_expired_batches and before[TOPIC][node_id].is_restored and not log.is_restored
        self._release_forgotten_batches()

    # The recovery

    def _recover_and_check(self) -> None:
        self.recover()
        if not any(map(self._may_have_lost, TOPICS)):
            self._check_open_transactions()
        self._restart_if_damage_is_unnoticed()
        if self._may_have_lost(TRANSACTION_STATE):
            self.ledger.forget_open_transactions()
        self._check_reads("after the recovery", has_open_transactions=True)

    def _check_open_transactions(self) -> None:
        """Checks that no replica keeps a transaction open that has ended, or that has never begun.

        This precedes the first read from the log's start, which would find a corrupt batch and have the wrong state repaired.
        """
        may_be_open = {each.producer_id for each in self.ledger.transactions if each.outcome in (Outcome.OPEN, Outcome.UNKNOWN)}

        def mistaken_replicas() -> list[int]:
            return [node_id for node_id in self._admin.replicas if self._admin.producers_in_transactions(node_id) - may_be_open]

        if not wait_until(self._runtime, lambda: not mistaken_replicas() or self._admin.problem()):
            text = f"the replicas on the nodes {mistaken_replicas()} are in sync, but have an open transaction that no producer has"
            raise Violation(text, invariant="a transaction keeps its outcome")

    def _release_unavoidable_losses(self) -> None:
        """Accepts what a power failure loses, and what a reassignment deletes before any broker can know of the damage."""
        if (offset := self._replicas.power_loss_offset()) is not None:
            self.ledger.release(lambda batch_id: batch_id[0] >= offset)
        self.ledger.forget_aborts(self._replicas.unnoticed_aborts())
        if self._is_reassigned():
            before = self._replicas.after_damage[TOPIC]
            trusted = set(self._admin.replicas)
            if all(before[node_id].start_offset for node_id in trusted):  # The former leader keeps the older records as a stray log.
                trusted.update(self._assigned)
            is_unnoticed = self._silently_damaged & trusted
            self._replicas.keep_only({*self._admin.replicas, *(() if is_unnoticed else self._assigned)})
            self.ledger.damaged(before=before, after=self._replicas.after_damage[TOPIC])
        self._release_forgotten_batches()

    def _release_forgotten_batches(self) -> None:
        """Stops checking the batches that no broker can tell from ordinary ones."""
        if self._is_reassigned():  # A removed replica does not know that the operator has given up records which only it has.
            remaining = {node_id: self._replicas.after_damage[TOPIC][node_id] for node_id in self._admin.replicas}
            self.ledger.kept -= self._given_up[TOPIC] - readable_ids(remaining)
        if (offset := self._replicas.buried_tail_offset) is not None:
            self.ledger.release(lambda batch_id: batch_id[0] >= offset)
        if self._may_expire_again:
            self.ledger.release(lambda batch_id: batch_id[0] < max(self._expired_below.values(), default=0))

    def _consent(self, topic: str) -> None:
        """Checks that the cluster needs the consent and that a leader serves what it can, and then runs an unclean election."""
        logs, after_damage = self._replicas.read(topic), self._replicas.after_damage[topic]
        leader = self._wire.find_leader(topic)
        starts_later = leader is not None and any(log.batches and log.start_offset < logs[leader].start_offset for log in logs.values())
        lacked_by_leader = set() if leader is None else readable_ids(logs) - logs[leader].ids
        leader_may_lack_records = starts_later or not lacked_by_leader.isdisjoint(self._given_up[topic])
        intact = [each for each in self._replicas.intact(topic) if leader is not None or self._replicas.proves_its_history(each, topic)]
        if intact and not leader_may_lack_records:
            text = f"{topic}-0 waits for an unclean election, although the replica on node {intact[0]} was intact"
            raise Violation(text, invariant=RECOVERY_WORKS)
        if topic == TOPIC and leader is not None:
            self.ledger.accept_loss(logs[leader], after_damage=after_damage[leader])
            # A follower that waits for the consent is not in sync. The high watermark may then stay below acknowledged records.
            is_below_min_isr = len(partitions_in(self._wire.metadata(leader))[topic].isr_nodes) < self.case.min_isr
            self._check_served("before the consent", patience_ms=GLANCE_MS, may_end_early=leader_may_lack_records and is_below_min_isr)
        leader = self._operator.elect_unclean(topic)
        self.consents.append(topic)
        self._given_up[topic] |= lacked_by_leader
        if topic == TOPIC:  # The election must pick the best log, so a batch beyond the end of the elected one stays expected.
            end_offset = max((batch.end_offset for batch in logs[leader].batches), default=0)
            self.ledger.accept_loss(logs[leader], after_damage=after_damage[leader], end_offset=end_offset)
        else:
            self.ledger.forget_open_transactions()

    def _restart_leader_with_unopened_files(self) -> bool:
        """Restarts a leader that still reads a replaced file, and so lacks batches that its files have. Returns whether it did."""
        leader = self._wire.find_leader(TOPIC)
        if leader is None or leader not in self._running_with_damage:
            return False
        log = self._leader_log()
        if log.ids.isdisjoint(self.ledger.missing(self.read(reads_committed=False, patience_ms=GLANCE_MS).batches, log)):
            return False
        self._running_with_damage.remove(leader)
        self._operator.restart(leader)
        return True

    def _restart_if_damage_is_unnoticed(self) -> None:
        """Restarts the nodes that were damaged while they ran, if a consumer does not get everything.

        A read can make the leader notice its damage, and so give way to another node that has not noticed its own.
        """
        for _ in range(len(self._running_with_damage)):
            reading = self.read(reads_committed=False, patience_ms=GLANCE_MS)
            if reading.stuck or self.ledger.missing(reading.batches, self._leader_log()):
                self._restart_damaged_processes()
                return

    def _restart_damaged_processes(self) -> None:
        for node_id in sorted(self._running_with_damage):
            self._operator.restart(node_id)
            self.recover()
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
                has_deleted_hole = self._deleted_below > 0 and bool(self._silently_damaged)  # No repair replaces such a hole.
                may_have_lost_state = has_deleted_hole or any(map(self._may_have_lost, TOPICS))
                if self._running_with_damage:
                    self._restart_damaged_processes()
                elif step.producer is not None and step.producer not in failed and may_have_lost_state:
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
        """Restarts the producers, which aborts their transactions."""
        try:
            for producer in self._transactional:
                producer.initialize()
        except ProducerFailed as failure:
            raise Violation(f"a producer cannot start: {failure}", invariant=RECOVERY_WORKS) from None
        self._abort_hanging_transactions()

    def _abort_hanging_transactions(self) -> None:
        """Aborts the transactions that stay open on the leader. That may happen only if records were lost or are corrupt."""
        self._wire.find_leader(TOPIC)
        if wait_until(self._runtime, lambda: not self._admin.open_transactions(), timeout_ms=self._runtime.patience_ms // 4):
            return
        for hanging in self._admin.open_transactions():
            transactions = self.ledger.transactions_at(hanging.current_txn_start_offset)
            has_corrupt_producer_id = all(each.producer_id != hanging.producer_id for each in self.ledger.transactions)
            has_lost_outcome = any(each.has_lost_outcome for each in transactions)
            is_from_hole = has_corrupt_producer_id and self._may_have_lost(TOPIC)
            if not (is_from_hole or has_lost_outcome or self._may_have_lost(TRANSACTION_STATE)):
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
        self.recover()
        for node_id in self._admin.replicas:
            self._say(f"make node {node_id} the leader")
            self._admin.move_leader(node_id, invariant=MARK_IS_GONE)
            self._abort_hanging_transactions()
            self._check_reads(f"when node {node_id} leads after a restart")
        if not (self.case.has_power_failure or self._may_expire_again):
            self._check_start_offsets()

    def _check_start_offsets(self) -> None:
        logs = self._replicas.read(TOPIC)
        for node_id in set(self._replicas.intact(TOPIC)).intersection(self._admin.replicas):
            start_offset, expected = logs[node_id].start_offset, self._replicas.after_damage[TOPIC][node_id].start_offset
            # A running cleaner writes a removed segment again. After a consent, a replica that was damaged starts where the leader does.
            is_explained = node_id in self._silently_damaged if start_offset < expected else TOPIC in self.consents
            is_deleted = max(start_offset, expected) <= self._deleted_below
            if start_offset != expected and not (is_explained or is_deleted):
                text = f"the intact replica on node {node_id} started at offset {expected}, and now starts at {start_offset}"
                raise Violation(text, invariant="an intact replica keeps its start")

    def _check_reads(self, when: str, *, has_open_transactions: bool = False) -> None:
        """Lets the leaders find their corrupt batches, recovers from those too, and checks the disks and both kinds of consumer."""
        self.recover()
        for _ in self.case.node_ids:
            reading = self.read(reads_committed=False, patience_ms=GLANCE_MS)
            if not reading.stuck and not self._admin.problem():
                break
            self.recover()
        self._release_forgotten_batches()
        self.ledger.require_kept(self._replicas.read_as_stored(), when)
        everything, committed = self._check_served(when, patience_ms=self._runtime.patience_ms)
        # A lost marker can open a transaction just after a gap that compaction has left. No batch then leads to the last stable offset.
        stable_offsets = [batch.base_offset for batch in self._leader_log().batches if batch.base_offset < (committed.end_offset or 0)]
        if self.case.is_compacted and has_open_transactions and min(committed.stuck, default=0) > max(stable_offsets, default=0):
            committed.stuck.clear()
        for offset, reason in (everything.stuck | committed.stuck).items():
            raise Violation(f"{when}, a consumer is stuck at offset {offset}, where it gets {reason}", invariant=RECOVERY_WORKS)
        self.ledger.require_consent(everything.batches, self._leader_log(), when)
        self._check_stored_high_watermarks(everything.end_offset or 0, when)
        if self._replicas.intact(TOPIC) and TOPIC not in self.consents:
            self.ledger.require_none_deleted(everything.batches, when)
        if not has_open_transactions:
            self.ledger.require_all_committed(committed.batches, self._leader_log(), when)

    def _check_stored_high_watermarks(self, high_watermark: int, when: str) -> None:
        """Checks that the checkpoint of every replica soon covers only committed records."""

        def claims_more(node_id: int) -> bool:
            stored = stored_high_watermark(self._runtime.files(node_id), TOPIC)
            # A transaction may have timed out since the caller's read.
            return stored > high_watermark and stored > (self.read(reads_committed=False, patience_ms=GLANCE_MS).end_offset or 0)

        node_ids = sorted(set(self._admin.replicas) - self._running_with_damage)
        if not wait_until(self._runtime, lambda: not any(map(claims_more, node_ids))):
            text = f"{when}, a replica's checkpoint has a higher high watermark than the leader's, which is {high_watermark}"
            raise Violation(text, invariant="a checkpoint covers only committed records")

    def _check_served(self, when: str, *, patience_ms: int, may_end_early: bool = False) -> tuple[Reading, Reading]:
        """Checks and returns what a `read_uncommitted` and a `read_committed` consumer get, if they seek wherever they are stuck.

        With `may_end_early`, the high watermark need not cover the acknowledged batches.
        """
        everything = self.read(reads_committed=False, patience_ms=patience_ms)
        self.ledger.require_all(everything.batches, self._leader_log(), when, end_offset=everything.end_offset if may_end_early else None)
        committed = self.read(reads_committed=True, patience_ms=patience_ms)
        self.ledger.require_none_aborted([*committed.batches, *committed.corrupt], when)
        return everything, committed

    def _leader_log(self) -> StoredLog:
        """Returns the leader's log, which starts where it must be complete. Restored segments need not reach its former start."""
        leader = self._wire.find_leader(TOPIC) or 0
        log = self._replicas.read(TOPIC).get(leader, StoredLog())
        return attrs.evolve(log, start_offset=max(log.start_offset, self._expired_below.get(leader, 0)))

    def _is_reassigned(self) -> bool:
        return any(isinstance(step, Reassign) for step in self.case.steps)

    def _may_have_lost(self, topic: str) -> bool:
        return topic in self.consents or self._replicas.may_have_lost_records(topic)

    def _say(self, text: str) -> None:
        self.story.append(f"  {text}")
        self._runtime.note(text)
