"""Invariants of producer state in the committed log: T1, T2, T3 and T5 of docs/internals/invariants.md."""

from __future__ import annotations

from typing import NamedTuple

from raftkafka.base.texts import phrase
from raftkafka.simulation.invariants.registry import Breach, invariant
from raftkafka.storage.record_batch import MAX_SEQUENCE, BatchHeader


class LastWrite(NamedTuple):
    """The last batch or transaction marker written to a partition for one producer."""

    epoch: int
    last_sequence: int
    """It is -1 if the producer has written no batch in this epoch."""
    last_offset: int
    coordinator_epoch: int

    def __str__(self) -> str:
        return phrase("violations.sequence-at-offset", epoch=self.epoch, sequence=self.last_sequence, offset=self.last_offset)


@invariant("T1", "sequences-follow")
def sequences_follow(where: str, before: LastWrite, header: BatchHeader) -> Breach | None:
    """The batches of an idempotent producer are committed exactly once, in sequence order.

    Hazard: a batch that is retried after a lost response is duplicated or reordered.
    Source: KIP-98.
    """
    expected = (before.last_sequence + 1) & MAX_SEQUENCE if header.producer_epoch == before.epoch else 0
    if header.base_sequence == expected:
        return None
    text = phrase(
        "violations.wrong-sequence",
        where=where,
        producer_id=header.producer_id,
        sequence=header.base_sequence,
        offset=header.base_offset,
        expected=expected,
    )
    return Breach(text, str(before), phrase("violations.sequence", epoch=header.producer_epoch, sequence=header.base_sequence))


@invariant("T2", "producer-epoch-monotonic")
def producer_epoch_monotonic(where: str, before: LastWrite, header: BatchHeader) -> Breach | None:
    """After a producer's epoch has increased, no batch or marker with an older epoch of that producer is committed.

    Hazard: a zombie producer keeps writing alongside its replacement.
    Source: KIP-98, KIP-360.
    """
    if header.producer_epoch >= before.epoch:
        return None
    text = phrase(
        "violations.fenced-producer-wrote",
        where=where,
        producer_id=header.producer_id,
        epoch=header.producer_epoch,
        offset=header.base_offset,
    )
    return Breach(text, str(before), phrase("violations.epoch", epoch=header.producer_epoch))


@invariant("T3", "new-producers-begin-at-zero")
def new_producers_begin_at_zero(where: str, header: BatchHeader) -> Breach | None:
    """If a producer gets a new epoch for each transaction, its first batch in a partition has sequence number 0.

    A producer that keeps its epoch may have had its state expired, and may continue with any sequence number.

    Hazard: an earlier batch is lost, and the transaction commits without it.
    Source: KIP-890.
    """
    if header.base_sequence == 0:
        return None
    text = phrase(
        "violations.wrong-first-sequence",
        where=where,
        producer_id=header.producer_id,
        offset=header.base_offset,
        sequence=header.base_sequence,
    )
    return Breach(text, "no earlier batch", phrase("violations.sequence", epoch=header.producer_epoch, sequence=header.base_sequence))


@invariant("T5", "coordinator-epoch-monotonic")
def coordinator_epoch_monotonic(where: str, before: LastWrite, header: BatchHeader, coordinator_epoch: int) -> Breach | None:
    """A transaction marker never has a lower coordinator epoch than the previous marker of the same producer in that partition.

    Hazard: a delayed marker from a deposed coordinator ends a transaction that the new coordinator started.
    Source: KIP-98.
    """
    if coordinator_epoch >= before.coordinator_epoch:
        return None
    text = phrase("violations.stale-marker", where=where, producer_id=header.producer_id, offset=header.base_offset)
    return Breach(
        text,
        phrase("violations.coordinator-epoch", epoch=before.coordinator_epoch),
        phrase("violations.coordinator-epoch", epoch=coordinator_epoch),
    )
