"""Compares what the replicas store and serve with what the steps of a case have recorded. `run.py` decides when."""

from __future__ import annotations

from raftkafka.simulation.disk_cases.cases import (
    TOPIC,
)
from raftkafka.simulation.disk_cases.consumer import Reading
from raftkafka.simulation.disk_cases.ledger import Outcome
from raftkafka.simulation.disk_cases.recovery import INVARIANT as RECOVERY_WORKS
from raftkafka.simulation.disk_cases.runtime import wait_until
from raftkafka.simulation.disk_cases.steps import GLANCE_MS, CaseCluster
from raftkafka.simulation.disk_cases.stored_logs import stored_high_watermark
from raftkafka.simulation.world import Violation


class Checks:
    """The checks of one cluster. Each of them raises `Violation`."""

    def __init__(self, cluster: CaseCluster) -> None:
        self._cluster = cluster
        self._case = cluster.case
        self._ledger = cluster.ledger
        self._runtime = cluster.runtime
        self._admin = cluster.admin
        self._replicas = cluster.replicas

    def check_reads(self, when: str, *, has_open_transactions: bool) -> None:
        """Checks the disks and both kinds of consumer."""
        self._cluster.release_forgotten_batches()
        self._ledger.require_kept(self._replicas.read_as_stored(), when)
        everything, committed = self.check_served(when, patience_ms=self._runtime.patience_ms)
        # A lost marker can open a transaction just after a gap that compaction has left. No batch then leads to the last stable offset.
        stable_offsets = [
            batch.base_offset for batch in self._cluster.leader_log().batches if batch.base_offset < (committed.end_offset or 0)
        ]
        if self._case.is_compacted and has_open_transactions and min(committed.stuck, default=0) > max(stable_offsets, default=0):
            committed.stuck.clear()
        for offset, reason in (everything.stuck | committed.stuck).items():
            raise Violation(f"{when}, a consumer is stuck at offset {offset}, where it gets {reason}", invariant=RECOVERY_WORKS)
        self._ledger.require_consent(everything.batches, self._cluster.leader_log(), when)
        self._check_stored_high_watermarks(everything.end_offset or 0, when)
        if self._replicas.intact(TOPIC) and TOPIC not in self._cluster.consents:
            self._ledger.require_none_deleted(everything.batches, when)
            if not self._case.has_power_failure and self._replicas.buried_tail_offset is None:
                self._ledger.require_none_replaced(everything.batches, self._replicas.uncommitted, when)
        if not has_open_transactions:
            self._ledger.require_all_committed(committed.batches, self._cluster.leader_log(), when)

    def check_served(self, when: str, *, patience_ms: int, may_end_early: bool = False) -> tuple[Reading, Reading]:
        """Checks and returns what a `read_uncommitted` and a `read_committed` consumer get, if they seek wherever they are stuck.

        With `may_end_early`, the high watermark need not cover the acknowledged batches.
        """
        everything = self._cluster.read(reads_committed=False, patience_ms=patience_ms)
        self._ledger.require_all(
            everything.batches, self._cluster.leader_log(), when, end_offset=everything.end_offset if may_end_early else None
        )
        committed = self._cluster.read(reads_committed=True, patience_ms=patience_ms)
        self._ledger.require_none_aborted([*committed.batches, *committed.corrupt], when)
        return everything, committed

    def check_open_transactions(self) -> None:
        """Checks that no replica keeps a transaction open that has ended, or that has never begun.

        This precedes the first read from the log's start, which would find a corrupt batch and have the wrong state repaired.
        """
        may_be_open = {each.producer_id for each in self._ledger.transactions if each.outcome in (Outcome.OPEN, Outcome.UNKNOWN)}

        def mistaken_replicas() -> list[int]:
            return [node_id for node_id in self._admin.replicas if self._admin.producers_in_transactions(node_id) - may_be_open]

        if not wait_until(self._runtime, lambda: not mistaken_replicas() or self._admin.problem()):
            text = f"the replicas on the nodes {mistaken_replicas()} are in sync, but have an open transaction that no producer has"
            raise Violation(text, invariant="a transaction keeps its outcome")

    def check_start_offsets(self) -> None:
        logs = self._replicas.read(TOPIC)
        for node_id in set(self._replicas.intact(TOPIC)).intersection(self._admin.replicas):
            start_offset, expected = logs[node_id].start_offset, self._replicas.after_damage[TOPIC][node_id].start_offset
            # A running cleaner writes a removed segment again. After a consent, a replica that was damaged starts where the leader does.
            is_explained = node_id in self._cluster.silently_damaged if start_offset < expected else TOPIC in self._cluster.consents
            is_deleted = max(start_offset, expected) <= self._cluster.deleted_below
            if start_offset != expected and not (is_explained or is_deleted):
                text = f"the intact replica on node {node_id} started at offset {expected}, and now starts at {start_offset}"
                raise Violation(text, invariant="an intact replica keeps its start")

    def _check_stored_high_watermarks(self, high_watermark: int, when: str) -> None:
        """Checks that the checkpoint of every replica soon covers only committed records."""

        def claims_more(node_id: int) -> bool:
            stored = stored_high_watermark(self._runtime.files(node_id), TOPIC)
            # A transaction may have timed out since the caller's read.
            return stored > high_watermark and stored > (self._cluster.read(reads_committed=False, patience_ms=GLANCE_MS).end_offset or 0)

        node_ids = sorted(set(self._admin.replicas) - self._cluster.running_with_damage)
        if not wait_until(self._runtime, lambda: not any(map(claims_more, node_ids))):
            text = f"{when}, a replica's checkpoint has a higher high watermark than the leader's, which is {high_watermark}"
            raise Violation(text, invariant="a checkpoint covers only committed records")
