"""Runs a case: its steps, the recovery by the operator, and the checks after each phase.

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

from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.messages.describe_transactions import DescribeTransactionsRequest
from raftkafka.simulation.disk_cases.cases import (
    TOPIC,
    TOPICS,
    TRANSACTION_STATE,
    Action,
    Case,
    EndTransaction,
    Shutdown,
    Start,
    Step,
    Stop,
    Write,
)
from raftkafka.simulation.disk_cases.checks import check_open_transactions, check_reads, check_served, check_start_offsets
from raftkafka.simulation.disk_cases.ledger import readable_ids
from raftkafka.simulation.disk_cases.producers import ProducerFailed
from raftkafka.simulation.disk_cases.recovery import INVARIANT as RECOVERY_WORKS
from raftkafka.simulation.disk_cases.runtime import Runtime, wait_until
from raftkafka.simulation.disk_cases.steps import GLANCE_MS, CaseCluster
from raftkafka.simulation.disk_cases.wire import RETRIABLE, partitions_in
from raftkafka.simulation.world import Violation

MARK_IS_GONE = "no mark outlives the damage"
MAX_PRODUCER_STARTS = 12
"""More than the producer epochs of any case."""
MAX_CONSENTS = 9
"""Each topic may need one for its end, one for its holes and one for corruption that a later read finds, and one topic needs them twice."""


class CaseRun:
    """One run of a case."""

    def __init__(self, case: Case, runtime: Runtime) -> None:
        self.cluster = CaseCluster(case, runtime)
        self._case = self.cluster.case
        self._ledger = self.cluster.ledger
        self._runtime = self.cluster.runtime
        self._admin = self.cluster.admin
        self._replicas = self.cluster.replicas

    def run(self) -> None:
        """Runs the whole case. Raises `Violation`."""
        self.perform_steps()
        self.check()

    def perform_steps(self) -> None:
        """Starts the cluster, and performs the steps up to the operator's recovery."""
        self.cluster.start()
        for step in self._case.steps:
            try:
                self._perform_any(step)
            except ProducerFailed as failure:
                raise Violation(f"before the damage, {failure}", invariant="progress") from None
        self.cluster.release_unavoidable_losses()

    def bring_up(self) -> list[str]:
        """Recovers the cluster as far as that needs no consent. Returns the topics that wait for it."""
        return self.cluster.operator.bring_up()

    def recover(self) -> None:
        """Recovers the cluster, and accepts a loss where no replica is intact."""
        while topics := self.bring_up():
            if len(self.cluster.consents) >= MAX_CONSENTS:
                raise Violation(f"{topics[0]}-0 still waits for the operator, who has consented", invariant=RECOVERY_WORKS)
            if not self._restart_leader_with_unopened_files():
                self._consent(topics[0])

    def check(self) -> None:
        """Checks what the recovered cluster serves at first, after the producers have continued, and after a restart."""
        self._recover_and_check()
        for node_id in self._case.node_ids:
            self._runtime.limit_space(node_id, None)
        self._continue_producers()
        self._check_reads("after the producers have continued")
        self._check_every_replica()

    def _recover_and_check(self) -> None:
        self.recover()
        if not any(map(self.cluster.may_have_lost, TOPICS)):
            check_open_transactions(self.cluster)
        self._restart_if_damage_is_unnoticed()
        if self.cluster.may_have_lost(TRANSACTION_STATE):
            self._ledger.forget_open_transactions()
        self._check_reads("after the recovery", has_open_transactions=True)

    def _consent(self, topic: str) -> None:
        """Checks that the cluster needs the consent and that a leader serves what it can, and then runs an unclean election."""
        logs, after_damage = self._replicas.read(topic), self._replicas.after_damage[topic]
        leader = self.cluster.wire.find_leader(topic)
        leader_start_offset = -1 if leader is None else logs[leader].start_offset
        if leader in self.cluster.running_with_damage:  # It may still serve the files that were removed.
            leader_start_offset = self.cluster.wire.log_start_offset(topic)
        starts_later = any(log.batches and log.start_offset < leader_start_offset for log in logs.values())
        lacked_by_leader = set() if leader is None else readable_ids(logs) - logs[leader].ids
        leader_may_lack_records = starts_later or not lacked_by_leader.isdisjoint(self.cluster.given_up[topic])
        intact = [each for each in self._replicas.intact(topic) if leader is not None or self._replicas.proves_its_history(each, topic)]
        if intact and not leader_may_lack_records:
            text = f"{topic}-0 waits for an unclean election, although the replica on node {intact[0]} was intact"
            raise Violation(text, invariant=RECOVERY_WORKS)
        if topic == TOPIC and leader is not None:
            self._ledger.accept_loss(logs[leader], after_damage=after_damage[leader])
            self._check_served_before_consent(leader, leader_may_lack_records=leader_may_lack_records)
        if topic == TRANSACTION_STATE and leader is not None and readable_ids(logs) - logs[leader].ids and not leader_may_lack_records:
            self._check_coordinator_waits()
        leader = self.cluster.operator.elect_unclean(topic)
        self.cluster.consents.append(topic)
        self.cluster.given_up[topic] |= lacked_by_leader
        if topic == TOPIC:  # The election must pick the best log, so a batch beyond the end of the elected one stays expected.
            end_offset = max((batch.end_offset for batch in logs[leader].batches), default=0)
            self._ledger.accept_loss(logs[leader], after_damage=after_damage[leader], end_offset=end_offset)
        else:
            self._ledger.forget_open_transactions()

    def _check_served_before_consent(self, leader: int, *, leader_may_lack_records: bool) -> None:
        def has_min_isr() -> bool:
            return len(partitions_in(self.cluster.wire.metadata(leader))[TOPIC].isr_nodes) >= self._case.min_isr

        # A follower that waits for the consent is not in sync. The high watermark may then stay below acknowledged records.
        may_end_early = leader_may_lack_records and not has_min_isr()
        if not may_end_early:
            wait_until(self._runtime, has_min_isr)  # The followers may still be copying the leader's log.
        check_served(self.cluster, "before the consent", patience_ms=GLANCE_MS, may_end_early=may_end_early)

    def _check_coordinator_waits(self) -> None:
        """Checks that the coordinator does not work without records that another replica has. It could not undo its markers."""
        request = DescribeTransactionsRequest(transactional_ids=["any"])
        response = self.cluster.wire.send_to_leader(TRANSACTION_STATE, ApiKey.DESCRIBE_TRANSACTIONS, request)
        if response is not None and response.transaction_states[0].error_code not in RETRIABLE:
            raise Violation("the coordinator has skipped a hole without consent", invariant="a transaction keeps its outcome")

    def _restart_leader_with_unopened_files(self) -> bool:
        """Restarts a leader that still reads a replaced file, and so lacks batches that its files have. Returns whether it did."""
        leader = self.cluster.wire.find_leader(TOPIC)
        if leader is None or leader not in self.cluster.running_with_damage:
            return False
        log = self.cluster.leader_log()
        if log.ids.isdisjoint(self._ledger.missing(self.cluster.read(reads_committed=False, patience_ms=GLANCE_MS).batches, log)):
            return False
        self.cluster.running_with_damage.remove(leader)
        self.cluster.operator.restart(leader)
        return True

    def _restart_if_damage_is_unnoticed(self) -> None:
        """Restarts the nodes that were damaged while they ran, if a consumer does not get everything.

        A read can make the leader notice its damage, and so give way to another node that has not noticed its own.
        """
        for _ in range(len(self.cluster.running_with_damage)):
            reading = self.cluster.read(reads_committed=False, patience_ms=GLANCE_MS)
            if reading.stuck or self._ledger.missing(reading.batches, self.cluster.leader_log()):
                self._restart_damaged_processes()
                return

    def _restart_damaged_processes(self) -> None:
        for node_id in sorted(self.cluster.running_with_damage):
            self.cluster.operator.restart(node_id)
            self.recover()
        self.cluster.running_with_damage.clear()

    def _continue_producers(self) -> None:
        """A producer may fail once, because the cluster may have lost its state. It must work after it has started anew."""
        failed: set[int] = set()
        for step in self._case.later_steps:
            assert isinstance(step, Write | EndTransaction)
            try:
                self.cluster.perform(step)
            except ProducerFailed as failure:
                self.cluster.say(f"    {failure}")
                self._forget_writes_to_removed_files()
                # A replica that is repaired, or that starts its log anew, does not get the deleted batches of a producer back.
                may_have_lost_state = self.cluster.deleted_below > 0 or any(map(self.cluster.may_have_lost, TOPICS))
                if self.cluster.running_with_damage:
                    self._restart_damaged_processes()
                elif step.producer is not None and step.producer not in failed and may_have_lost_state:
                    failed.add(step.producer)
                elif step.producer is None or not (self.cluster.may_have_lost(TRANSACTION_STATE) and self._regains_epoch(step.producer)):
                    raise Violation(f"a producer cannot continue: {failure}", invariant=RECOVERY_WORKS) from None
            self._forget_writes_to_removed_files()
        if self.cluster.may_have_lost(TRANSACTION_STATE):
            self._ledger.forgive_false_duplicates(self._replicas.read(TOPIC))
        self._end_transactions()
        self._restart_if_damage_is_unnoticed()

    def _forget_writes_to_removed_files(self) -> None:
        if self.cluster.running_with_damage:
            self._ledger.keep_only(self._replicas.read(TOPIC))

    def _regains_epoch(self, producer: int) -> bool:
        """Restarts a producer until it can write. A coordinator that has lost records gives it outdated epochs at first."""
        for _ in range(MAX_PRODUCER_STARTS):
            with contextlib.suppress(ProducerFailed):
                self.cluster.perform(Write(batch_count=1, producer=producer))
                return True
        return False

    def _end_transactions(self) -> None:
        """Restarts the producers, which aborts their transactions."""
        try:
            for producer in self.cluster.transactional:
                producer.initialize()
        except ProducerFailed as failure:
            raise Violation(f"a producer cannot start: {failure}", invariant=RECOVERY_WORKS) from None
        self._abort_hanging_transactions()

    def _abort_hanging_transactions(self) -> None:
        """Aborts the transactions that stay open on the leader. That may happen only if records were lost or are corrupt."""
        self.cluster.wire.find_leader(TOPIC)
        if wait_until(self._runtime, lambda: not self._admin.open_transactions(), timeout_ms=self._runtime.patience_ms // 4):
            return
        for hanging in self._admin.open_transactions():
            transactions = self._ledger.transactions_at(hanging.current_txn_start_offset)
            has_corrupt_producer_id = all(each.producer_id != hanging.producer_id for each in self._ledger.transactions)
            has_lost_outcome = any(each.has_lost_outcome for each in transactions)
            is_from_hole = has_corrupt_producer_id and self.cluster.may_have_lost(TOPIC)
            if not (is_from_hole or has_lost_outcome or self.cluster.may_have_lost(TRANSACTION_STATE)):
                text = f"the transaction at offset {hanging.current_txn_start_offset} hangs, although a replica had proof of its outcome"
                raise Violation(text, invariant="a transaction keeps its outcome")
            self.cluster.say(f"abort the hanging transaction at offset {hanging.current_txn_start_offset}")
            self._admin.abort(hanging)
            self._ledger.aborted_by_operator(producer_id=hanging.producer_id, first_offset=hanging.current_txn_start_offset)

    def _check_every_replica(self) -> None:
        """Restarts all nodes, and reads the partition from each replica in turn."""
        self._restart_damaged_processes()
        self.cluster.perform(Stop(node_ids=self._case.node_ids, shutdown=Shutdown.GRACEFUL))
        self.cluster.perform(Start(node_ids=self._case.node_ids))
        self.recover()
        for node_id in self._admin.replicas:
            self.cluster.say(f"make node {node_id} the leader")
            self._admin.move_leader(node_id, invariant=MARK_IS_GONE)
            self._abort_hanging_transactions()
            self._check_reads(f"when node {node_id} leads after a restart")
        if not (self._case.has_power_failure or self.cluster.may_expire_again):
            check_start_offsets(self.cluster)

    def _check_reads(self, when: str, *, has_open_transactions: bool = False) -> None:
        """Lets the leaders find their corrupt batches, recovers from those too, and checks the disks and both kinds of consumer."""
        self.recover()
        for _ in self._case.node_ids:
            reading = self.cluster.read(reads_committed=False, patience_ms=GLANCE_MS)
            if not reading.stuck and not self._admin.problem():
                break
            self.recover()
        check_reads(self.cluster, when, has_open_transactions=has_open_transactions)

    def _perform_any(self, step: Step) -> None:
        if step is Action.RECOVER:
            self.cluster.say(str(step))
            self._recover_and_check()
            self._restart_damaged_processes()
            self._replicas.note_recovery()
        elif step is Action.CONTINUE:
            self.cluster.say(str(step))
            self._continue_producers()
        else:
            self.cluster.perform(step)
