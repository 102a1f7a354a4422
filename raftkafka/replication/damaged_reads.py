"""Decides what a reader gets at a hole of a damaged log (`storage/damage/`).

While an intact replica may be available, a reader at or before a hole gets the retriable KAFKA_STORAGE_ERROR, and then reads from that
replica. Otherwise a consumer gets what Apache Kafka serves from the same files:

| the batches of the hole | what a consumer gets |
| --- | --- |
| are missing | It skips them. |
| have wrong checksums | It gets them, and decides itself what to do. |
| cannot be parsed | It gets CORRUPT_MESSAGE, and can seek past the hole. |

A follower gets CORRUPT_MESSAGE together with empty batches that cover the hole. The field for aborted transactions lists the open
ones too. The follower's log then has the same hole.
"""

from __future__ import annotations

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import NodeId
from raftkafka.protocol.fetch_codec import FetchPartitionResult
from raftkafka.replication.partition import Partition
from raftkafka.replication.replicas import Replicas
from raftkafka.storage.damage.holes import Hole
from raftkafka.storage.damage.markers import uncommitted_transactions
from raftkafka.storage.partition_log import LogRead, PartitionLog

RETURN_GRACE_MS = 5_000
"""How long a damaged replica expects an intact replica that is down. When a whole cluster starts, its nodes do not return together."""


def unaccepted_hole_at(partition: Partition, offset: int) -> Hole | None:
    """Returns the hole in which `PartitionLog.read` would fail, or None."""
    damage = partition.log.damage
    hole = damage.hole_at(offset)
    return None if hole is None or damage.is_accepted(hole) else hole


def require_no_wait(replicas: Replicas, partition: Partition, offset: int) -> None:
    """Raises KAFKA_STORAGE_ERROR if a hole ends after `offset`, and an intact replica may be available.

    The hole may have the marker that aborts an earlier record, or the record that a lookup by timestamp should find.
    """
    hole = next((hole for hole in partition.log.damage.unaccepted_holes if offset < hole.end_offset), None)
    if hole is not None and not serves_holes(replicas, partition):
        raise ApiError(ErrorCode.KAFKA_STORAGE_ERROR, f"{partition} cannot read the offsets {hole}")


def read_for_consumer(
    replicas: Replicas, partition: Partition, offset: int, *, end_offset: int, max_bytes: int, at_least_one_batch: bool = True
) -> LogRead:
    """Like `PartitionLog.read`, but also reads in a hole if no intact replica is available."""
    log = partition.log
    if offset < end_offset:
        require_no_wait(replicas, partition, offset)
    hole = unaccepted_hole_at(partition, offset)
    if hole is None or offset >= end_offset:
        return log.read(offset, max_bytes=max_bytes, end_offset=end_offset, at_least_one_batch=at_least_one_batch)
    if hole.is_missing or (hole.batches and offset >= hole.batches[-1].next_offset):
        return log.read_empty(hole, offset, end_offset=end_offset)
    position = hole.position
    for header in hole.batches:
        if offset < header.next_offset <= end_offset:
            return log.read_unchecked(header, position)
        position += header.size_bytes
    raise ApiError(ErrorCode.CORRUPT_MESSAGE, f"the batches of {partition} at the offsets {hole} are corrupt")


def read_for_coordinator(replicas: Replicas, partition: Partition, offset: int, *, max_bytes: int) -> LogRead:
    """Like `PartitionLog.read`, but the only replica of a partition reads what a consumer gets.

    Any other replica, even a damaged one, may have the records of a hole. So the coordinator waits for a repair or for the operator's
    consent, because it cannot undo what it does without them, such as the abort of a committed transaction.
    """
    log = partition.log
    registration = replicas.image.partition(partition.key)
    if log.damage.is_damaged and registration is not None and len(registration.replicas) == 1:
        return read_for_consumer(replicas, partition, offset, end_offset=log.log_end_offset, max_bytes=max_bytes)
    return log.read(offset, max_bytes=max_bytes, verify_all=True)


def describe_hole(replicas: Replicas, partition: Partition, offset: int, follower_id: int, result: FetchPartitionResult) -> bool:
    """Describes the hole at `offset` to a follower. Returns false if there is none, or if the follower must wait."""
    hole = unaccepted_hole_at(partition, offset)
    if hole is None or partition.log.damage.needs_examination or not _is_marked_in_isr(replicas, partition):
        return False
    if hole.end_offset > partition.high_watermark and _expects_successor(replicas, partition, follower_id):
        return False
    log = partition.log
    read = log.read_empty(hole, follower_read_offset(log, offset), end_offset=hole.end_offset)
    result.aborted_transactions = uncommitted_transactions(log.aborted_transactions(hole.start_offset, hole.end_offset), log.producers)
    result.error_code = int(ErrorCode.CORRUPT_MESSAGE)
    result.records = read.records
    result.records_size = read.size_bytes
    return True


def follower_read_offset(log: PartitionLog, offset: int) -> int:
    """Returns where a follower's read begins. A follower that ends inside a hole needs all of that hole's markers."""
    hole = log.damage.hole_at(offset)
    return offset if hole is None else max(hole.start_offset, log.log_start_offset)


def serves_holes(replicas: Replicas, partition: Partition) -> bool:
    """Returns whether a damaged replica has no intact one to wait for. A live one either joins the ISR, or copies the hole."""
    if not _is_marked_in_isr(replicas, partition):
        return False
    intact = _intact_replicas(replicas, partition)
    if any(replicas.is_eligible_for_isr(node_id, -1, partition.key) for node_id in intact):
        return False
    return not intact or replicas.throttle.now_ms >= partition.epoch_began_ms + RETURN_GRACE_MS


def _expects_successor(replicas: Replicas, partition: Partition, follower_id: int) -> bool:
    """Returns whether an intact member of the ELR runs, so that the controller can elect it (`controller/damage_control.py`).

    A follower that has just returned may fetch before the controller has unfenced it.
    """
    registration = replicas.image.partition(partition.key)
    successors = [] if registration is None else registration.intact_elr
    return any(node_id == follower_id or replicas.is_eligible_for_isr(node_id, -1, partition.key) for node_id in successors)


def _is_marked_in_isr(replicas: Replicas, partition: Partition) -> bool:
    """Returns whether the controller knows of the damage, and has found no intact replica in the ISR."""
    registration = replicas.image.partition(partition.key)
    return registration is not None and replicas.node_id in registration.damaged and replicas.node_id in registration.isr


def _intact_replicas(replicas: Replicas, partition: Partition) -> list[NodeId]:
    """Returns the replicas on registered brokers that are not marked as damaged."""
    registration = replicas.image.partition(partition.key)
    if registration is None:
        return []
    return [node_id for node_id in registration.replicas if node_id not in registration.damaged and node_id in replicas.brokers]
