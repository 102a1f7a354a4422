"""Writes a producer snapshot at the end of a hole, if a replay of the log would find the wrong open transactions there.

Only a later snapshot shows that a transaction has ended in a hole. A truncation or a lost end of the log can delete that snapshot. The
transaction would then be open again, and the producer's next marker would decide it a second time.
"""

from __future__ import annotations

from collections.abc import Generator

from raftkafka.base.disk import Disk
from raftkafka.storage import producer_snapshots
from raftkafka.storage.damage.markers import uncommitted_transactions
from raftkafka.storage.partition_log import PartitionLog
from raftkafka.storage.producers import ProducerStates
from raftkafka.storage.recovery.producer_replay import replaying_producers


def writing_hole_snapshots(disk: Disk, log: PartitionLog) -> Generator[int, None, None]:
    """Writes the snapshots in steps, from the log's present state. Raises `CorruptRecord` or `DiskError`."""
    replayed = ProducerStates()
    replayed_offset = -1
    for hole in log.damage.holes:
        stored = ProducerStates()
        first_offset = log.segments[0].base_offset
        stored_offset = producer_snapshots.load_newest(disk, log.directory, stored, first_offset, hole.end_offset)
        if stored_offset > replayed_offset:
            replayed, replayed_offset = stored, stored_offset
        if replayed_offset == hole.end_offset:
            continue
        yield from replaying_producers(log.segments, replayed, replayed_offset, end_offset=hole.end_offset)
        replayed_offset = hole.end_offset
        if _correct_open_transactions(replayed, log, hole.end_offset):
            producer_snapshots.write(disk, log.directory, replayed, hole.end_offset)


def _correct_open_transactions(replayed: ProducerStates, log: PartitionLog, offset: int) -> bool:
    """Leaves only the transactions open at an offset that the log has not committed. Returns whether that has changed anything.

    A transaction with a later commit marker ends too, because its first batches may belong to one that was committed in the hole.
    """
    uncommitted = uncommitted_transactions(log.aborted_transactions(offset, offset), log.producers)
    still_open = {first_offset: producer_id for producer_id, first_offset in uncommitted if first_offset < offset}
    if still_open == {first_offset: producer_id for producer_id, first_offset in replayed.open_transactions()}:
        return False
    replayed.forget_open_transactions()
    for first_offset, producer_id in sorted(still_open.items()):
        replayed.begin_transaction(producer_id, first_offset)
    return True
