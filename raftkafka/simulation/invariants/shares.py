"""Invariants of share groups: S1 to S4 and T11d of docs/internals/invariants.md."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from raftkafka.base.texts import phrase
from raftkafka.coordinator.share_states import ShareKey
from raftkafka.share.state_records import ShareState
from raftkafka.simulation.events import US_PER_MS
from raftkafka.simulation.invariants.registry import Breach, invariant
from raftkafka.simulation.workload.metadata_cache import partition_name
from raftkafka.simulation.workload.share.deliveries import NO_LEADERSHIP, AcquiredRecords


@invariant("S1", "one-holder-of-a-record")
def one_holder_of_a_record(offset: int, before: AcquiredRecords, acquired: AcquiredRecords, leadership: int, now_us: int) -> Breach | None:
    """A broker does not deliver a record again while a member still holds the lock on that record.

    A lock lasts until it expires, the leader changes, the member acknowledges the record, or the member's connection closes. `leadership`
    is the current leader epoch of the broker that redelivered the record.

    Hazard: two consumers process the same record at the same time.
    Source: KIP-932 (acquisition locks).
    """
    same_leader = acquired.node_id == before.node_id and before.leadership == acquired.leadership == leadership != NO_LEADERSHIP
    if not same_leader or not before.is_surely_locked(now_us):
        return None
    text = phrase(
        "violations.delivered-while-locked",
        topic_partition=partition_name(acquired.topic_partition),
        offset=offset,
        who=acquired.who,
        other=before.who,
    )
    left_ms = (before.locked_until_us - now_us) // US_PER_MS
    return Breach(text, f"{before.who} holds the lock for {left_ms} more ms", f"{acquired.who} got delivery {acquired.delivery_count}")


@invariant("S2", "done-is-done")
def no_redelivery_after_ack(offset: int, done_us: int, acquired: AcquiredRecords) -> Breach | None:
    """Once a broker has confirmed that a record was accepted or rejected, that record is never delivered again.

    Hazard: a record is processed twice although its acknowledgement was confirmed.
    Source: KIP-932 (the share coordinator's durable state).
    """
    if acquired.requested_us <= done_us:
        return None
    text = phrase(
        "violations.delivered-after-acceptance", topic_partition=partition_name(acquired.topic_partition), offset=offset, who=acquired.who
    )
    return Breach(text, f"acknowledged at {done_us} us", f"fetched at {acquired.requested_us} us, delivery {acquired.delivery_count}")


@invariant("S3", "everything-is-read")
def everything_is_read(unread: Sequence[str]) -> Breach | None:
    """The members of a share group eventually accept or reject every record.

    Hazard: a record is never processed.
    Source: KIP-932 (at-least-once delivery).
    """
    if not unread:
        return None
    return Breach(phrase("violations.records-never-settled"), "the partitions were read to their ends", ", ".join(unread))


@invariant("S4", "every-delivery-counts")
def every_delivery_counts(offset: int, before: AcquiredRecords, acquired: AcquiredRecords, leadership: int) -> Breach | None:
    """If a broker delivers a record several times within one leader epoch, each delivery has a different delivery count.

    `before` is the earlier delivery with the same count. The check cannot require consecutive counts, because responses may be lost or
    reordered. It does not apply once the connection of `before` has closed, because the broker may have restarted. A new leader may reuse a
    count, because in-flight deliveries are not persisted. `leadership` is the current leader epoch of the broker that redelivered the
    record.

    Hazard: a poison message is redelivered forever.
    Source: KIP-932 (group.share.delivery.count.limit).
    """
    same_leader = acquired.node_id == before.node_id and before.leadership == acquired.leadership == leadership != NO_LEADERSHIP
    if not same_leader or not before.is_connected:
        return None
    text = phrase(
        "violations.same-delivery-count",
        topic_partition=partition_name(acquired.topic_partition),
        offset=offset,
        count=acquired.delivery_count,
    )
    return Breach(
        text, f"to {before.who}, fetched at {before.requested_us} us", f"to {acquired.who}, fetched at {acquired.requested_us} us"
    )


@invariant("T11d", "share-state-matches-log")
def share_state_matches_log(
    partition: int, node_id: int, live: Mapping[ShareKey, ShareState], replayed: Mapping[ShareKey, ShareState]
) -> Breach | None:
    """Once all its writes are committed, a share coordinator's state equals the result of replaying its log.

    Hazard: a failover changes which records count as acknowledged.
    Source: redpanda#31483.
    """
    for key in dict.fromkeys((*live, *replayed)):
        if live.get(key) != replayed.get(key):
            text = phrase("violations.share-state-differs", node_id=node_id, key=key, partition=partition)
            return Breach(text, f"log: {replayed.get(key)}"[:400], f"live: {live.get(key)}"[:400])
    return None
