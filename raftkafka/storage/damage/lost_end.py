"""Continues a log that has lost its last records, once it leads or a leader has responded to its fetch.

Until then, the transaction index keeps the entries of the abort markers that were among those records.
"""

from __future__ import annotations

from collections.abc import Sequence

from raftkafka.base.errors import ApiError, DiskError, ErrorCode
from raftkafka.storage.bounds_file import LogBounds
from raftkafka.storage.damage.markers import marker_of
from raftkafka.storage.index import AbortedTransaction
from raftkafka.storage.partition_log import PartitionLog
from raftkafka.storage.producers import AppendOrigin
from raftkafka.storage.record_batch import ControlType


def lost_aborts(log: PartitionLog) -> list[AbortedTransaction]:
    """Returns the aborted transactions that have records in the log, but whose markers were after its end."""
    entries = log.segments.active.transaction_index.entries
    return [entry for entry in entries if entry.first_offset < log.log_end_offset <= entry.last_offset]


def accept_end(log: PartitionLog, *, leader_epoch: int | None) -> None:
    """Forgets the lost records. Raises `ApiError`.

    A leader appends the lost abort markers again, because the producer's next commit would otherwise commit the aborted records.
    `leader_epoch` is None if another replica leads, from which this log gets the markers.
    """
    index = log.segments.active.transaction_index
    try:
        if leader_epoch is not None and (aborts := lost_aborts(log)):
            kept = [entry for entry in index.entries if entry.last_offset < log.log_end_offset]
            former_count = len(index.entries)
            _append_markers(log, aborts, leader_epoch)
            index.replace(kept + index.entries[former_count:])
        else:
            index.truncate_to(log.log_end_offset)
    except DiskError as error:
        log.failed(error)
        raise ApiError(ErrorCode.KAFKA_STORAGE_ERROR, str(error)) from error
    log.damage.expect_end(LogBounds())
    log.bounds_row.write(log.bounds)


def _append_markers(log: PartitionLog, aborts: Sequence[AbortedTransaction], leader_epoch: int) -> None:
    """Appends the markers of these transactions. Their former entries and the former end stay on record, in case an append fails."""
    wall_ms = log.segments.active.max_timestamp
    for aborted in aborts:
        marker = marker_of(aborted.producer_id, ControlType.ABORT, log.producers)
        try:
            log.append_as_leader(marker, leader_epoch=leader_epoch, wall_ms=wall_ms, origin=AppendOrigin.COORDINATOR)
        finally:
            log.bounds_row.write(log.bounds)
