"""Invariants of log compaction. It must keep the latest value of each key, preserve offsets, and clean only committed records."""

from __future__ import annotations

from collections.abc import Sequence

from raftkafka.base.texts import phrase
from raftkafka.simulation.invariants.memory import PartitionMemory, ReplicaView
from raftkafka.simulation.invariants.mirror import Batch
from raftkafka.simulation.invariants.registry import Breach, invariant


@invariant("K1", "last-value-of-each-key")
def last_value_of_each_key(where: str, key: str, found: str, allowed: str, *, is_right: bool) -> Breach | None:
    """A consumer that reads a compacted partition from the start finds the last acknowledged value of each key, and no deleted key.

    This holds on the leader, and eventually on every replica.

    Hazard: a table that is restored from the topic loses a row, or a deleted row reappears.
    Source: Kafka's log compaction ("at least the last known value for each message key").
    """
    return (
        None
        if is_right
        else Breach(phrase("violations.wrong-value-of-key", where=where, key=key, found=found, allowed=allowed), allowed, found)
    )


@invariant("K2", "offsets-keep-their-records")
def offsets_keep_their_records(where: str, offset: int, before: str, found: str, *, is_it: bool) -> Breach | None:
    """After compaction, an offset holds either its original record or no record.

    Hazard: a consumer that resumes from an offset reads records twice or skips records.
    Source: Kafka's log compaction ("offsets never change").
    """
    return (
        None
        if is_it
        else Breach(phrase("violations.record-changed", where=where, offset=offset, found=found, before=before), before, found)
    )


@invariant("K3", "clean-below-high-watermark")
def clean_below_high_watermark(view: ReplicaView, clean_end_offset: int, memory: PartitionMemory) -> Breach | None:
    """The log cleaner compacts only committed records. It removes a record in favour of a newer one only if the newer one is committed.

    Hazard: a record is removed in favour of a newer one that is truncated after an election.
    Source: Kafka's LogCleanerManager (the first uncleanable offset).
    """
    if clean_end_offset <= memory.true_high_watermark or memory.unclean or memory.unclean_epoch >= 0:
        return None
    committed = memory.true_high_watermark
    text = phrase(
        "violations.compacted-uncommitted", name=view.name, who=view.node_id, clean_end_offset=clean_end_offset, committed=committed
    )
    return Breach(text, phrase("violations.committed-up-to", committed=committed), str(view))


@invariant("K4", "cleaning-keeps-batch-offsets")
def cleaning_keeps_batch_offsets(view: ReplicaView, new: Sequence[Batch], memory: PartitionMemory) -> Breach | None:
    """A compacted batch keeps its original base offset, last offset and leader epoch, however many of its records were removed.

    Hazard: the same offset refers to different records on the leader, on a follower and in a produce response.
    Source: KIP-98, KIP-101 (sequence numbers and epochs apply to whole batches).
    """
    for batch in new:
        known, _ = memory.batches.setdefault((batch.base_offset, batch.epoch), (batch, None))
        if known.next_offset != batch.next_offset:
            return Breach(
                phrase("violations.batch-not-as-appended", name=view.name, who=view.node_id, offset=batch.base_offset),
                str(known),
                str(batch),
            )
        committed = memory.committed.get(batch.base_offset)
        if committed is not None and committed.epoch != batch.epoch and batch.base_offset < view.high_watermark:
            return Breach(
                phrase("violations.batch-not-as-committed", name=view.name, who=view.node_id, offset=batch.base_offset),
                str(committed),
                str(batch),
            )
    return None


@invariant("K5", "committed-value-of-each-key")
def committed_value_of_each_key(where: str, key: bytes | None, found: str, expected: str, *, is_right: bool) -> Breach | None:
    """When a `read_committed` consumer has read a compacted log to its end, it has the last committed value of every key, and has received
    no aborted record.

    It is checked on every replica after each round of the cleaner and after each restart, and by a client at the end of the run.

    Hazard: an aborted record replaces a committed one, and a state store or a consumer group is restored without it.
    Source: KIP-98; Kafka's log compaction.
    """
    return (
        None
        if is_right
        else Breach(phrase("violations.wrong-value-read", where=where, key=repr(key), found=found, expected=expected), expected, found)
    )
