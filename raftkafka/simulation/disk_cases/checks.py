"""Compares what the replicas store and serve with what the steps of a case have recorded. `run.py` decides when.

Each check raises `Violation`.
"""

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


def check_reads(cluster: CaseCluster, when: str, *, has_open_transactions: bool) -> None:
    """Checks the disks and both kinds of consumer."""
    cluster.release_forgotten_batches()
    cluster.ledger.require_kept(cluster.replicas.read_as_stored(), when)
    everything, committed = check_served(cluster, when, patience_ms=cluster.runtime.patience_ms)
    # A lost marker can open a transaction just after a gap that compaction has left. No batch then leads to the last stable offset.
    stable_offsets = [batch.base_offset for batch in cluster.leader_log().batches if batch.base_offset < (committed.end_offset or 0)]
    if cluster.case.is_compacted and has_open_transactions and min(committed.stuck, default=0) > max(stable_offsets, default=0):
        committed.stuck.clear()
    for offset, reason in (everything.stuck | committed.stuck).items():
        raise Violation(f"{when}, a consumer is stuck at offset {offset}, where it gets {reason}", invariant=RECOVERY_WORKS)
    cluster.ledger.require_consent(everything.batches, cluster.leader_log(), when)
    _check_stored_high_watermarks(cluster, everything.end_offset or 0, when)
    if cluster.replicas.intact(TOPIC) and TOPIC not in cluster.consents:
        cluster.ledger.require_none_deleted(everything.batches, when)
        if not cluster.case.has_power_failure and cluster.replicas.buried_tail_offset is None:
            cluster.ledger.require_none_replaced(everything.batches, cluster.replicas.uncommitted, when)
    if not has_open_transactions:
        cluster.ledger.require_all_committed(committed.batches, cluster.leader_log(), when)


def check_served(cluster: CaseCluster, when: str, *, patience_ms: int, may_end_early: bool = False) -> tuple[Reading, Reading]:
    """Checks and returns what a `read_uncommitted` and a `read_committed` consumer get, if they seek wherever they are stuck.

    With `may_end_early`, the high watermark need not cover the acknowledged batches.
    """
    everything = cluster.read(reads_committed=False, patience_ms=patience_ms)
    cluster.ledger.require_all(everything.batches, cluster.leader_log(), when, end_offset=everything.end_offset if may_end_early else None)
    committed = cluster.read(reads_committed=True, patience_ms=patience_ms)
    cluster.ledger.require_none_aborted([*committed.batches, *committed.corrupt], when)
    return everything, committed


def check_open_transactions(cluster: CaseCluster) -> None:
    """Checks that no replica keeps a transaction open that has ended, or that has never begun.

    This precedes the first read from the log's start, which would find a corrupt batch and have the wrong state repaired.
    """
    may_be_open = {each.producer_id for each in cluster.ledger.transactions if each.outcome in (Outcome.OPEN, Outcome.UNKNOWN)}

    def mistaken_replicas() -> list[int]:
        return [node_id for node_id in cluster.admin.replicas if cluster.admin.producers_in_transactions(node_id) - may_be_open]

    if not wait_until(cluster.runtime, lambda: not mistaken_replicas() or cluster.admin.problem()):
        text = f"the replicas on the nodes {mistaken_replicas()} are in sync, but have an open transaction that no producer has"
        raise Violation(text, invariant="a transaction keeps its outcome")


def check_start_offsets(cluster: CaseCluster) -> None:
    logs = cluster.replicas.read(TOPIC)
    for node_id in set(cluster.replicas.intact(TOPIC)).intersection(cluster.admin.replicas):
        start_offset, expected = logs[node_id].start_offset, cluster.replicas.after_damage[TOPIC][node_id].start_offset
        # A running cleaner writes a removed segment again. After a consent, a replica that was damaged starts where the leader does.
        is_explained = node_id in cluster.silently_damaged if start_offset < expected else TOPIC in cluster.consents
        is_deleted = max(start_offset, expected) <= cluster.deleted_below
        if start_offset != expected and not (is_explained or is_deleted):
            text = f"the intact replica on node {node_id} started at offset {expected}, and now starts at {start_offset}"
            raise Violation(text, invariant="an intact replica keeps its start")


def _check_stored_high_watermarks(cluster: CaseCluster, high_watermark: int, when: str) -> None:
    """Checks that the checkpoint of every replica soon covers only committed records."""

    def claims_more(node_id: int) -> bool:
        stored = stored_high_watermark(cluster.runtime.files(node_id), TOPIC)
        # A transaction may have timed out since the caller's read.
        return stored > high_watermark and stored > (cluster.read(reads_committed=False, patience_ms=GLANCE_MS).end_offset or 0)

    node_ids = sorted(set(cluster.admin.replicas) - cluster.running_with_damage)
    if not wait_until(cluster.runtime, lambda: not any(map(claims_more, node_ids))):
        text = f"{when}, a replica's checkpoint has a higher high watermark than the leader's, which is {high_watermark}"
        raise Violation(text, invariant="a checkpoint covers only committed records")
