"""Invariants of transactions: T4 to T9 of docs/internals/invariants.md.

A transaction is "decided" when its prepare record is committed in `__transaction_state`. T6, T8 and T9 are checked at the end of a run,
when all records have been read back. Their supporting invariants are checked continuously.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from raftkafka.base.ids import TopicPartition
from raftkafka.base.texts import joined, phrase
from raftkafka.simulation.invariants.registry import Breach, invariant
from raftkafka.simulation.workload.transactions.intended import IntendedTransaction
from raftkafka.storage.record_batch import BatchHeader
from raftkafka.transaction.state import TransactionStates
from raftkafka.transaction.values import Transaction


class Marker(NamedTuple):
    """A COMMIT or ABORT marker, which ends a transaction in one partition."""

    producer_id: int
    producer_epoch: int
    commits: bool

    def __str__(self) -> str:
        return phrase(
            "violations.of-producer",
            what="COMMIT" if self.commits else "ABORT",
            producer_id=self.producer_id,
            producer_epoch=self.producer_epoch,
        )


@invariant("T4", "decided-before-markers")
def decided_before_markers(where: str, offset: int, marker: Marker, decision: Marker | None) -> Breach | None:
    """A COMMIT marker is written only after the coordinator's decision to commit is replicated in `__transaction_state`.

    Hazard: the coordinator fails and its successor aborts the transaction, which leaves it partly committed.
    Source: KIP-98 (the transaction log is written first).
    """
    if not marker.commits or marker == decision:
        return None
    text = phrase("violations.marker-without-decision", where=where, offset=offset)
    return Breach(text, phrase("violations.no-decision") if decision is None else f"last decision: {decision}", str(marker))


@invariant("T4a", "acknowledged-commit-is-decided")
def acknowledged_commit_is_decided(intended: IntendedTransaction) -> Breach | None:
    """A producer's commit succeeds only after the coordinator's decision to commit is replicated in `__transaction_state`.

    Hazard: the coordinator fails, and a transaction that was reported as committed is aborted.
    Source: KIP-98.
    """
    if intended.is_committed:
        return None
    return Breach(phrase("violations.commit-without-decision", intended=intended), "no decision in the log", "reported as committed")


@invariant("T6", "committed-as-a-whole")
def committed_as_a_whole(wrong: Sequence[str]) -> Breach | None:
    """A `read_committed` consumer receives each record of a committed transaction exactly once, and no record of any other transaction.

    Hazard: only half of a money transfer is applied, or an aborted transfer is paid.
    Source: KIP-98; Jepsen's "torn transactions".
    """
    return Breach(joined("; ", wrong[:3]), phrase("violations.wrong-transactions", count=len(wrong)), wrong[0]) if wrong else None


@invariant("T6a", "one-outcome")
def one_outcome(where: str, offset: int, marker: Marker, decision: Marker | None) -> Breach | None:
    """No partition aborts a transaction that the coordinator has decided to commit.

    Hazard: only half of a money transfer is applied.
    Source: KIP-98.
    """
    if marker.commits or decision is None or not decision.commits or decision.producer_epoch != marker.producer_epoch:
        return None
    return Breach(phrase("violations.commit-aborted", where=where, offset=offset), str(decision), str(marker))


@invariant("T6b", "known-to-its-coordinator")
def known_to_its_coordinator(
    place: TopicPartition, header: BatchHeader, transaction: Transaction | None, *, has_marker: bool = False
) -> Breach | None:
    """A leader appends a batch of a transaction only while the coordinator lists the partition as a part of that transaction.

    A decided transaction stays open in a partition until its marker is written there. By then, fencing or the epoch bump of KIP-890 may
    have increased the epoch by one.

    Hazard: a hanging transaction blocks `read_committed` consumers forever, or the batch is committed with the next transaction.
    Source: KIP-890.
    """
    if transaction is not None and place in transaction.partitions:
        epochs_later = transaction.producer_epoch - header.producer_epoch
        is_decided = transaction.status.is_prepared
        if not (is_decided and has_marker) and (epochs_later == 0 or (epochs_later == 1 and is_decided)):
            return None
    where = f"{place.topic}-{place.partition}"
    who = f"producer {header.producer_id}/{header.producer_epoch}"
    known = "unknown producer" if transaction is None else f"{transaction.status.display_name}, epoch {transaction.producer_epoch}"
    return Breach(phrase("violations.unknown-transaction", where=where, offset=header.base_offset), known, who)


@invariant("T6c", "marker-ends-its-own-transaction")
def marker_ends_its_own_transaction(where: str, offset: int, marker: Marker, transaction: Transaction) -> Breach | None:
    """A marker ends a transaction only after the coordinator has decided whether to commit or abort that transaction, and the marker agrees
    with that decision.

    Hazard: a late copy of an earlier marker ends the next transaction, so committed records disappear or aborted ones become visible.
    Source: KIP-98; KIP-890 (a late marker).
    """
    if transaction.status.is_prepared and transaction.status.commits == marker.commits:
        return None
    text = phrase("violations.marker-ends-other-transaction", where=where, offset=offset)
    return Breach(text, f"{transaction.status.display_name}, epoch {transaction.producer_epoch}", str(marker))


@invariant("T7", "late-ends-end-nothing")
def commit_was_requested(transactional_id: str, intended: IntendedTransaction) -> Breach | None:
    """A transaction is committed only if its producer asked to commit it. A delayed EndTxn request for an earlier transaction never commits
    it.

    Hazard: the next transaction is committed prematurely, and its remaining records are lost or form a separate transaction.
    Source: KIP-890; Jepsen's analysis of Bufstream.
    """
    if intended.is_commit_requested:
        return None
    text = phrase("violations.unrequested-commit", intended=intended, transactional_id=transactional_id)
    return Breach(text, "no commit request", "committed")


@invariant("T8", "committed-reads-repeat")
def reads_are_repeatable(where: str, offset: int, first: int, then: int | None) -> Breach | None:
    """If one `read_committed` consumer has received a record, every such consumer that reads the partition later receives it too.

    Hazard: a consumer acts on a record whose transaction is later aborted.
    Source: KIP-98 (the last stable offset).
    """
    if first == then:
        return None
    return Breach(
        phrase("violations.committed-read-disappeared", where=where, first=first, offset=offset),
        phrase("violations.first", first=first),
        phrase("violations.then", then=then),
    )


@invariant("T8a", "held-at-open-transactions")
def held_at_open_transactions(where: str, offset: int, stable_end_offset: int) -> Breach | None:
    """A `read_committed` consumer receives no records at or beyond the last stable offset.

    After a restart or a truncation, a broker may load a producer snapshot from above the high watermark. It then passes the transactions
    whose markers are not replicated yet. Their outcomes cannot change (T4, T6c).

    Hazard: a consumer acts on a record whose transaction is later aborted.
    Source: KIP-98 (the last stable offset).
    """
    if offset < stable_end_offset:
        return None
    text = phrase("violations.unstable-read", where=where, offset=offset, stable_end_offset=stable_end_offset)
    return Breach(text, f"last stable offset {stable_end_offset}", f"received {offset}")


@invariant("T9", "transformed-once")
def transformed_once(where: str, source: Sequence[int], target: Sequence[int]) -> Breach | None:
    """An application that consumes records and produces its results in transactions writes the result of each input record exactly once, in
    order.

    Hazard: after a crash, a record is processed twice or not at all.
    Source: KIP-447 (offsets are committed with their transaction).
    """
    if list(source) == list(target):
        return None
    twice = sorted({value for value in target if list(target).count(value) > 1})
    lost = [value for value in source if value not in target]
    return Breach(
        phrase("violations.not-exactly-once", where=where, twice=twice[:5], lost=lost[:5]),
        phrase("violations.records", count=len(source)),
        f"{len(target)}",
    )


@invariant("T9a", "offsets-count-with-their-transaction")
def offsets_count_with_their_transaction(where: str, position: int, made_by: Sequence[IntendedTransaction]) -> Breach | None:
    """If an offset was committed as a part of a transaction, OffsetFetch returns it only after that transaction has committed.

    Hazard: the transaction aborts, and the next consumer skips records that were never processed.
    Source: KIP-98, KIP-447.
    """
    if any(intended.is_committed for intended in made_by):
        return None
    text = phrase("violations.aborted-offset-fetched", where=where, position=position)
    return Breach(text, f"{len(made_by)} transactions wrote this offset", phrase("violations.returned", offset=position))


@invariant("T11c", "transaction-state-matches-log")
def transaction_state_matches_log(partition: int, node_id: int, live: TransactionStates, replayed: TransactionStates) -> Breach | None:
    """Once all its writes are committed, a transaction coordinator's state equals the result of replaying its log.

    Hazard: a failover changes the outcome of a transaction.
    Source: redpanda#6018 (a coordinator that forgets an open transaction).
    """
    for transactional_id in dict.fromkeys((*live.transactions, *replayed.transactions)):
        in_memory = live.transactions.get(transactional_id)
        others = replayed.transactions.get(transactional_id)
        if in_memory != others:
            text = phrase("violations.transaction-state-differs", node_id=node_id, transactional_id=transactional_id, partition=partition)
            return Breach(text, f"log: {others}", f"live: {in_memory}")
    return None
