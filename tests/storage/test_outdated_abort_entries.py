"""The transaction indexes of a damaged log can have wrong entries, and can lack right ones. Intact batches then decide.

Release 0.6.0 has left both kinds: it stored the aborts that it guessed, and dropped the entry of a transaction without a readable batch.
"""

from __future__ import annotations

from itertools import combinations

import pytest

from raftkafka.storage.index import AbortedTransaction, encode_aborted
from raftkafka.storage.record_batch import HEADER_SIZE, ControlType
from tests.storage.compact_world import CompactWorld
from tests.storage.log_world import LogWorld
from tests.storage.test_holes import ONE_SEGMENT, place_of, read_committed, stop, transact, write_transaction


def test_no_entry_whose_marker_offset_is_intact_changes_an_outcome() -> None:
    outcomes = (ControlType.COMMIT, ControlType.ABORT, ControlType.COMMIT)
    for first_offset, last_offset in combinations(range(10), 2):
        world = LogWorld(ONE_SEGMENT)
        world.append(b"unrelated")
        for sequence, outcome in enumerate(outcomes):
            write_transaction(world, b"%d" % sequence, outcome, sequence=sequence)
        segment = world.log.segments[0]
        wrong_entry = AbortedTransaction(7, first_offset, last_offset, last_offset + 1)
        entries = sorted([*segment.transaction_index.entries, wrong_entry], key=lambda entry: entry.last_offset)
        stop(world, "stopped")
        world.disk.flip_bit(segment.log_path, HEADER_SIZE + 8)
        world.disk.replace_file(segment.transaction_index.path, encode_aborted(entries))
        world.restart()
        assert world.give_up_holes() == [(0, 1)]
        assert read_committed(world) == [b"0", b"2"], wrong_entry


@pytest.mark.parametrize("batch_count", [1, 2])
def test_corrupt_batches_of_any_size_stay_aborted_without_their_entry(batch_count: int) -> None:
    for value_bytes in range(30):
        world = LogWorld(ONE_SEGMENT)
        for sequence in range(batch_count):
            transact(world, bytes(value_bytes), producer_id=7, sequence=sequence)
        world.end_transaction(ControlType.ABORT, producer_id=7)
        entries = world.log.aborted_transactions(0, 1)
        places = [place_of(world, offset) for offset in range(batch_count)]
        stop(world, "stopped")
        for path, position in places:
            world.disk.flip_bit(path, position + HEADER_SIZE + 2)
        world.disk.remove_externally(world.log.segments[0].transaction_index.path)
        world.restart()
        assert world.log.damage.is_damaged
        assert world.log.aborted_transactions(0, 1) == entries, value_bytes


def test_cleaner_removes_no_record_after_the_end_of_an_entry() -> None:
    world = CompactWorld()
    for sequence in range(2):
        world.append((b"key-%d" % sequence, b"committed"), producer_id=7, base_sequence=sequence, is_transactional=True)
        world.end_transaction(ControlType.COMMIT, 7)
    world.log.segments[0].transaction_index.append(AbortedTransaction(7, 0, 1, 2))
    world.clean()
    assert b"key-1" in [record.key for record in world.records()]
