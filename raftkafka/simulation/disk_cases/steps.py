"""Performs the steps of a case on a cluster, and records what they have written, deleted and damaged."""

from __future__ import annotations

import random
from collections.abc import Callable, Collection
from typing import assert_never

import attrs

from raftkafka.simulation.disk_cases.admin import Admin
from raftkafka.simulation.disk_cases.cases import (
    TOPIC,
    TOPICS,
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
from raftkafka.simulation.disk_cases.ledger import Ledger, readable_ids
from raftkafka.simulation.disk_cases.operations import Disks
from raftkafka.simulation.disk_cases.producers import Producer, TransactionalProducer
from raftkafka.simulation.disk_cases.recovery import Operator
from raftkafka.simulation.disk_cases.replicas import Replicas
from raftkafka.simulation.disk_cases.runtime import Runtime, wait_until
from raftkafka.simulation.disk_cases.stored_logs import BatchId, StoredLog, has_future_log, stored_high_watermark
from raftkafka.simulation.disk_cases.wire import Wire
from raftkafka.simulation.world import Violation

GLANCE_MS = 1_000
"""How long a consumer retries while the cluster has not recovered."""
THROTTLE_BYTES_PER_SECOND = 2_000
RETENTION_WAIT_MS = 1_500
LOG_START_CHECKPOINT_WAIT_MS = 300
SPARE_BYTES = 400
"""The free space of a nearly full disk. It is less than half a segment."""
CORRUPTIONS = (Operation.FLIP_BIT, Operation.FLIP_HEADER_BIT, Operation.FLIP_UNCHECKED_BIT, Operation.ZERO_HEADER, Operation.ZERO_BLOCK)


class CaseCluster:
    """The cluster of one case, with its clients and its operator."""

    def __init__(self, case: Case, runtime: Runtime) -> None:
        self.case = case
        self.story = [f"The case has {case}:"]
        """A description of what has happened so far."""
        self.ledger = Ledger(is_compacted=case.is_compacted, witnesses=case.witnesses)
        self.consents: list[str] = []
        """The topics that have needed an unclean election."""
        self.runtime = runtime
        self.wire = Wire(runtime, case.node_ids)
        self.admin = Admin(self.wire, case)
        self._disks = Disks(runtime.files)
        self.operator = Operator(case, self.wire, self.admin, self._disks, say=self.say)
        self._producer = Producer(self.wire, self.ledger, random.Random(f"{case.seed}/records"), is_compacted=case.is_compacted)
        self.transactional = [
            TransactionalProducer(self.wire, self.ledger, self._producer, transactional_id=f"producer-{number}", version=version)
            for number, version in enumerate(case.transaction_versions)
        ]
        self.replicas = Replicas(case, runtime, self.admin.topic_ids)
        self.running_with_damage: set[int] = set()
        """The nodes whose files were changed under their current process, which need not have noticed that."""
        self.silently_damaged: set[int] = set()
        """The nodes with damage that a start does not find, or that were running."""
        self.given_up: dict[str, set[BatchId]] = {topic: set() for topic in TOPICS}
        """The batches that a leader lacked at a consent. A follower keeps those before its own hole, and later damage needs new consent."""
        self._expired_below: dict[int, int] = {}
        """The log start offset at which retention has left each replica."""
        self.deleted_below = 0
        """The highest offset of a DeleteRecords request."""
        self.may_expire_again = False
        """Whether damage or a deletion has taken a replica's file `restored-segments`. It then follows a leader's earlier deletion."""
        self._assigned: Collection[int] = case.node_ids
        """The replicas before the damage. A node that was down when a reassignment removed it has only a stray log."""

    def start(self) -> None:
        """Starts the nodes, and creates the topics."""
        self.runtime.start(self.case.node_ids)
        for topic in TOPICS:
            self.admin.create(topic, self.case.replicas)
        self.admin.require_health("at the first start")
        self.operator.note_identities()

    def read(self, *, reads_committed: bool, patience_ms: int) -> Reading:
        self.wire.find_leader(TOPIC)
        return Consumer(wire=self.wire, reads_committed=reads_committed, fetch_bytes=self.case.fetch_bytes, patience_ms=patience_ms).read()

    def has_leader(self) -> bool:
        return self.wire.find_leader(TOPIC) is not None

    def leader_log(self) -> StoredLog:
        """Returns the leader's log, which starts where it must be complete. Restored segments need not reach its former start."""
        leader = self.wire.find_leader(TOPIC) or 0
        log = self.replicas.read(TOPIC).get(leader, StoredLog())
        return attrs.evolve(log, start_offset=max(log.start_offset, self._expired_below.get(leader, 0)))

    def may_have_lost(self, topic: str) -> bool:
        return topic in self.consents or self.replicas.may_have_lost_records(topic)

    def say(self, text: str) -> None:
        self.story.append(f"  {text}")
        self.runtime.note(text)

    def perform(self, step: Step) -> None:
        self.say(str(step))
        match step:
            case Write():
                for _ in range(step.batch_count):
                    if step.producer is None:
                        self._producer.write(deletes_key=step.deletes_keys)
                    else:
                        self.transactional[step.producer].write()
                self.replicas.note_write()
            case WriteUncommitted():
                if step.isolates:
                    self.runtime.isolate(step.node_id)
                self.replicas.uncommitted.update(self._producer.write_uncommitted() for _ in range(step.batch_count))
            case EndTransaction():
                self.transactional[step.producer].end(commits=step.commits)
            case DeleteRecords():
                self._delete_records(step.share)
            case MoveLeader():
                self.admin.move_leader(step.node_id)
                self.admin.require_health(f"after node {step.node_id} became the leader")
            case Backup():
                for node_id in self.case.node_ids:
                    self._disks.back_up(node_id, step.share)
            case Stop():
                self._stop(step)
            case Start():
                self.runtime.start(step.node_ids)
                self.replicas.note_start(step.node_ids)
            case Wait():
                self.runtime.sleep(step.duration_ms)
                if self._is_reassigned() and not self._disks.changes:
                    self._assigned = self.admin.assigned_replicas() or self._assigned
            case Damage():
                self._change_disks(lambda: self._damage(step))
            case Undo():
                self._change_disks(lambda: self._undo(step.node_ids))
            case Reassign():
                self.admin.reassign(step.node_ids)
            case MoveLogs():
                self.admin.move_logs(step.directory)
            case RestoreStrayLog():
                self._restore_stray_log(step)
            case Action():
                self._act(step)
            case _:
                assert_never(step)

    def release_unavoidable_losses(self) -> None:
        """Accepts what a power failure loses, and what a reassignment deletes before any broker can know of the damage."""
        if (offset := self.replicas.power_loss_offset()) is not None:
            self.ledger.release(lambda batch_id: batch_id[0] >= offset)
        self.ledger.forget_aborts(self.replicas.unnoticed_aborts())
        if self._is_reassigned():
            before = self.replicas.after_damage[TOPIC]
            trusted = set(self.admin.replicas)
            if all(before[node_id].start_offset for node_id in trusted):  # The former leader keeps the older records as a stray log.
                trusted.update(self._assigned)
            is_unnoticed = self.silently_damaged & trusted
            self.replicas.keep_only({*self.admin.replicas, *(() if is_unnoticed else self._assigned)})
            self.ledger.damaged(before=before, after=self.replicas.after_damage[TOPIC])
        self.release_forgotten_batches()

    def release_forgotten_batches(self) -> None:
        """Stops checking the batches that no broker can tell from ordinary ones."""
        if self._is_reassigned():  # A removed replica does not know that the operator has given up records which only it has.
            remaining = {node_id: self.replicas.after_damage[TOPIC][node_id] for node_id in self.admin.replicas}
            self.ledger.kept -= (self.given_up[TOPIC] | self.ledger.given_up) - readable_ids(remaining)
        if (offset := self.replicas.buried_tail_offset) is not None:
            self.ledger.release(lambda batch_id: batch_id[0] >= offset)
        if self.may_expire_again:
            self.ledger.release(lambda batch_id: batch_id[0] < max(self._expired_below.values(), default=0))

    def _delete_records(self, share: float) -> None:
        offsets = sorted(base_offset for base_offset, _ in self.leader_log().ids & self.ledger.expected)
        if not offsets:
            return
        end_offset = offsets[int(share * len(offsets))]
        self.say(f"    below offset {end_offset}")
        self.deleted_below = max(self.deleted_below, end_offset)
        self.ledger.deleted(end_offset)
        self.may_expire_again |= any(log.is_restored and log.start_offset < end_offset for log in self.replicas.read(TOPIC).values())
        is_healthy = len(self.wire.running()) == self.case.node_count and not self.admin.problem()
        if self.admin.delete_records(end_offset) and is_healthy:
            self.runtime.sleep(LOG_START_CHECKPOINT_WAIT_MS)
            self.replicas.note_deletion(end_offset)

    def _restore_stray_log(self, step: RestoreStrayLog) -> None:
        self.replicas.note_restoration()
        self._change_disks(lambda: self.operator.adopt_stray_log(step.node_id))
        if step.damages:  # The restored log is the only replica, and a single replica never waits.
            self.ledger.forget_witnesses()
        for damage in step.damages:
            self.perform(damage)
        self.runtime.start([step.node_id])
        self.admin.reassign(self.admin.replicas)

    def _act(self, action: Action) -> None:
        match action:
            case Action.WAIT_UNTIL_HEALTHY:
                self.admin.require_health("before the damage")
            case Action.BRING_UP:
                self.operator.bring_up()
                self.replicas.note_start(self.case.node_ids)
                self.admin.require_health("after the replacement")
            case Action.READ:
                self.read(reads_committed=False, patience_ms=GLANCE_MS)
                if self.has_leader() and self.ledger.give_up_unnoticed_end(self.replicas.without_new_batches(self.leader_log())):
                    self.replicas.note_unnoticed_loss()
            case Action.COMMIT_TAIL:
                self._commit_tail()
            case Action.THROTTLE:
                self.admin.configure("follower.replication.throttled.rate", THROTTLE_BYTES_PER_SECOND)
                self.admin.configure("follower.replication.throttled.replicas", "*", topic=TOPIC)
                if self.case.moves_logs:
                    self.admin.configure("replica.alter.log.dirs.io.max.bytes.per.second", THROTTLE_BYTES_PER_SECOND)
            case Action.WAIT_FOR_MOVES:
                if not wait_until(self.runtime, lambda: not any(has_future_log(self.runtime.files(each)) for each in self.case.node_ids)):
                    raise Violation("a log does not finish its move to another directory", invariant="progress")
            case Action.EXPIRE:
                self._change_disks(self._expire)
            case Action.FILL_DISKS:
                for node_id in self.case.node_ids:
                    self.runtime.limit_space(node_id, SPARE_BYTES + self.replicas.lacking_bytes(node_id))
            case Action.ELECT_STALE_REPLICA:
                self._elect_stale_replica()
            case Action.RECOVER | Action.CONTINUE:
                raise ValueError(f"only a `CaseRun` can {action}")
            case _:
                assert_never(action)

    def _commit_tail(self) -> None:
        """Counts each batch with acks=1 that a consumer receives as acknowledged, because it is below the high watermark."""
        reading = self.read(reads_committed=False, patience_ms=GLANCE_MS)
        for batch in reading.batches:
            if batch.id in self.replicas.uncommitted:
                self.replicas.uncommitted.remove(batch.id)
                self.ledger.acknowledged(batch.id)

    def _elect_stale_replica(self) -> None:
        """Makes the only running replica the leader, and gives up all records that it lacks."""
        (node_id,) = set(self.admin.replicas).intersection(self.wire.running())
        self._change_disks(lambda: None)  # The ledger learns where the markers are.
        for topic in TOPICS:
            self.operator.elect_stale_replica(node_id, topic)
            self.consents.append(topic)
            logs = self.replicas.read(topic)
            self.given_up[topic] |= readable_ids(logs) - logs[node_id].ids
        logs = self.replicas.read(TOPIC)
        self.ledger.continue_from(logs[node_id])
        for other in self.admin.replicas:  # After a kill, the records above the stored high watermark look like an ordinary divergence.
            high_watermark = stored_high_watermark(self.runtime.files(other), TOPIC)
            self.ledger.kept -= {batch_id for batch_id in logs[other].ids - logs[node_id].ids if batch_id[0] >= high_watermark}
        self.ledger.forget_open_transactions()

    def _expire(self) -> None:
        for retention_bytes in (2 * self.case.segment_bytes, -1):
            self.admin.configure("retention.bytes", retention_bytes, topic=TOPIC)
            self.runtime.sleep(RETENTION_WAIT_MS)
        self._expired_below = {node_id: log.start_offset for node_id, log in self.replicas.read(TOPIC).items()}

    def _stop(self, step: Stop) -> None:
        self.replicas.note_stop(step.node_ids, step.shutdown)
        if step.shutdown is Shutdown.POWER_FAILURE:
            self._change_disks(lambda: self._cut_power(step.node_ids))
        else:
            self.runtime.stop(step.node_ids, step.shutdown)
        self.running_with_damage -= set(step.node_ids)

    def _cut_power(self, node_ids: Collection[int]) -> None:
        self.runtime.stop(list(node_ids), Shutdown.POWER_FAILURE)
        self.replicas.note_power_failure(node_ids)

    def _damage(self, damage: Damage) -> None:
        changes = self._disks.apply(damage)
        self.say(f"    {'; '.join(f'{each.path} {each.detail}'.rstrip() for each in changes) or 'there is no such file'}")
        if changes:
            self.replicas.note_damage(damage.node_id)
            if damage.topic == TOPIC and damage.place is Place.TRANSACTION_INDEX:
                self.replicas.note_index_damage(damage.node_id)
            if self.runtime.is_running(damage.node_id):
                self.running_with_damage.add(damage.node_id)
            if self.runtime.is_running(damage.node_id) or damage.operation in CORRUPTIONS:
                self.silently_damaged.add(damage.node_id)

    def _undo(self, node_ids: Collection[int]) -> None:
        self._disks.undo([change for change in self._disks.changes if change.node_id in node_ids])
        self.replicas.note_undo()

    def _change_disks(self, change: Callable[[], None]) -> None:
        """Makes a change to the files, and enters its effect into the ledger."""
        before = {topic: self.replicas.read(topic) for topic in TOPICS}
        change()
        after = {topic: self.replicas.read(topic) for topic in TOPICS}
        self.ledger.damaged(before=before[TOPIC], after=after[TOPIC])
        self.replicas.note_change(before=before, after=after)
        for node_id, log in after[TOPIC].items():
            has_expired_batches = any(batch.base_offset < self._expired_below.get(node_id, 0) for batch in log.batches)
            self.may_expire_again |= has_expired_batches and before[TOPIC][node_id].is_restored and not log.is_restored
        self.release_forgotten_batches()

    def _is_reassigned(self) -> bool:
        return any(isinstance(step, Reassign) for step in self.case.steps)
