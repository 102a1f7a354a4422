"""Offset lookups in one partition: the ListOffsets and OffsetForLeaderEpoch APIs.

After an election, the new leader's high watermark may be lower than the one that the previous leader gave to clients (KIP-207). Until it
reaches the start offset of the leader epoch, lookups of the latest offset, and of timestamps beyond it, return OFFSET_NOT_AVAILABLE.
"""

from __future__ import annotations

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.replication.partition import Leader, Partition
from raftkafka.replication.values import ListedOffset

LATEST = -1
EARLIEST = -2
MAX_TIMESTAMP = -3
EARLIEST_LOCAL = -4
LATEST_TIERED = -5
EARLIEST_PENDING_UPLOAD = -6

READ_COMMITTED = 1


def list_offset(
    partition: Partition, timestamp: int, *, isolation_level: int, from_client: bool, unsafe_ignore_lag: bool = False
) -> ListedOffset:
    """Returns the offset for `timestamp`, which is a time in milliseconds or a special value. Clients see only committed offsets.

    `unsafe_ignore_lag` breaks a safety rule: it responds even if the high watermark may be below the previous leader's.
    """
    leader = partition.require_leader()
    log = partition.log
    end_offset = log.log_end_offset
    if from_client:
        end_offset = partition.high_watermark
        if isolation_level == READ_COMMITTED:
            end_offset = log.last_stable_offset(end_offset)
    lagging = from_client and partition.high_watermark < leader.start_offset and not unsafe_ignore_lag
    match timestamp:
        case _ if timestamp == LATEST:
            if lagging:
                raise _not_available(leader)
            return ListedOffset(offset=end_offset, leader_epoch=leader.epoch)
        case _ if timestamp in (EARLIEST, EARLIEST_LOCAL):
            return ListedOffset(offset=log.log_start_offset, leader_epoch=log.epochs.epoch_at(log.log_start_offset))
        case _ if timestamp in (LATEST_TIERED, EARLIEST_PENDING_UPLOAD):
            return ListedOffset()  # There is no tiered storage.
        case _ if timestamp == MAX_TIMESTAMP:
            found = log.offset_of_max_timestamp()
        case _ if timestamp >= 0:
            found = log.offset_for_timestamp(timestamp)
        case _:
            raise ApiError(ErrorCode.UNSUPPORTED_VERSION, f"unsupported special timestamp {timestamp}")
    if found is not None and found[1] < end_offset:
        return ListedOffset(timestamp=found[0], offset=found[1], leader_epoch=log.epochs.epoch_at(found[1]))
    if lagging:
        raise _not_available(leader)
    return ListedOffset()


def _not_available(leader: Leader) -> ApiError:
    return ApiError(
        ErrorCode.OFFSET_NOT_AVAILABLE,
        f"the high watermark of {leader.partition} has not reached {leader.start_offset}, where leader epoch {leader.epoch} began",
    )


def offset_for_leader_epoch(partition: Partition, epoch: int) -> tuple[int, int]:
    """Returns the largest epoch in the leader's log that is not above `epoch`, and its end offset (KIP-279).

    Returns (-1, -1) if `epoch` is above all known epochs.
    """
    partition.require_leader()
    return partition.log.epochs.end_offset_for(epoch)
