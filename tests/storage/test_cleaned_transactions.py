"""Compaction changes the outcome of no transaction."""

from __future__ import annotations

import attrs
import pytest

from raftkafka.base.rules import NO_RULES
from raftkafka.base.scheduler import run_to_completion
from raftkafka.storage import producer_snapshots
from raftkafka.storage.batches.keyed_records import empty_batch
from raftkafka.storage.cleaner.plan import plan_cleaning
from raftkafka.storage.cleaner.round import CleaningRound
from raftkafka.storage.damage.holes import is_placeholder
from raftkafka.storage.record_batch import ControlType, build_end_transaction_marker, read_header, with_header
from raftkafka.storage.removal import Reason
from tests.storage.compact_world import SMALL, CompactWorld


def test_open_transaction_in_a_segment_that_was_empty_replaces_no_committed_value() -> None:
    world = CompactWorld()
    world.append((b"key", b"committed"))
    world.log.roll()
    plan = plan_cleaning(world.log, end_offset=1, wall_ms=world.wall_ms)
    steps = CleaningRound(plan, world.disk, wall_ms=world.wall_ms, map_limit_bytes=1 << 20, disabled_rules=NO_RULES).steps()
    next(steps)
    world.append((b"key", b"undecided"), producer_id=7, base_sequence=0, is_transactional=True)
    world.log.roll()
    for _ in steps:
        pass
    assert [record.value for record in world.records()] == [b"committed", b"undecided"]


def test_scan_does_not_reopen_a_transaction_whose_records_and_marker_are_gone() -> None:
    """The snapshot at the start of the log still shows the transaction as open."""
    world = CompactWorld(attrs.evolve(SMALL, delete_retention_ms=0))
    world.append((b"key", b"value"), producer_id=7, base_sequence=0, is_transactional=True)
    world.log.roll()
    world.end_transaction(ControlType.COMMIT, 7)
    world.log.advance_log_start(1)
    world.log.retention(world.wall_ms, world.log.log_end_offset)
    for _ in range(3):
        world.append((b"other", b"value"))
        world.clean()
    assert not any(header.is_control and header.record_count for header in world.headers())
    world.log.found_damage("a test has requested a scan")
    run_to_completion(world.manager.examining(world.log))
    assert world.log.producers.open_transactions() == []


def test_replay_from_the_oldest_snapshot_does_not_reopen_a_deleted_transaction() -> None:
    world = CompactWorld(attrs.evolve(SMALL, delete_retention_ms=0))
    world.append((b"key", b"value"), producer_id=7, base_sequence=0, is_transactional=True)
    world.log.roll()
    world.end_transaction(ControlType.COMMIT, 7)
    world.append((b"newer", b"value"), producer_id=7, producer_epoch=1, base_sequence=0)
    world.log.advance_log_start(1)
    world.log.retention(world.wall_ms, world.log.log_end_offset)
    for _ in range(3):
        world.append((b"newer", b"value"))
        world.clean()
    assert not any(header.producer_id == 7 and header.record_count for header in world.headers())
    producer_snapshots.delete_after(world.disk, world.log.directory, 1)
    world.log.reload_producers()
    assert world.log.producers.open_transactions() == []


def test_replay_reopens_only_the_transaction_that_still_has_records() -> None:
    """The log has lost a marker, of whose transaction the cleaner had left only an empty batch."""
    world = CompactWorld()
    world.append((b"key", b"replaced"), producer_id=7, base_sequence=0, is_transactional=True)
    open_offset = world.append((b"other", b"kept"), producer_id=8, base_sequence=0, is_transactional=True).base_offset
    marker_offset = world.end_transaction(ControlType.COMMIT, 7).base_offset
    world.end_transaction(ControlType.COMMIT, 8)
    world.append((b"key", b"value"))
    world.clean()
    assert world.headers()[0].record_count == 0
    world.log.truncate_to(marker_offset, Reason.DIVERGENCE)
    assert world.log.producers.open_transactions() == [(8, open_offset)]


def test_segment_from_before_a_compaction_keeps_its_transaction_aborted() -> None:
    world = CompactWorld(attrs.evolve(SMALL, delete_retention_ms=10**9))
    world.append((b"key", b"committed" * 30))
    world.append((b"key", b"aborted"), producer_id=7, base_sequence=0, is_transactional=True)
    world.end_transaction(ControlType.ABORT, 7)
    path = world.log.segments[0].log_path
    backup = world.disk.read_file(path)
    for number in range(2):
        world.append((b"other", b"value" * 80), producer_id=7, producer_epoch=number + 1, base_sequence=0)
        world.clean()
    assert not world.log.segments[0].transaction_index.entries
    run_to_completion(world.manager.closing())
    world.process_pending()
    world.disk.replace_file(path, backup)
    world.restart()
    assert world.committed_values()[b"key"] == b"committed" * 30


@pytest.mark.parametrize("is_from_earlier_release", [False, True])
def test_marker_whose_header_must_stay_becomes_an_ordinary_empty_batch(is_from_earlier_release: bool) -> None:
    """kafka-python and aiokafka cannot pass a control batch without a record."""
    world = CompactWorld(attrs.evolve(SMALL, delete_retention_ms=0))
    if is_from_earlier_release:
        marker = build_end_transaction_marker(
            producer_id=7, producer_epoch=0, control_type=ControlType.COMMIT, coordinator_epoch=0, timestamp=world.wall_ms
        )
        header = read_header(marker)._replace(record_count=0, partition_leader_epoch=0)
        world.log.append_as_follower(with_header(b"", header))
    else:
        world.end_transaction(ControlType.COMMIT, 7)
    world.append((b"key", b"value"), producer_id=7, base_sequence=0)
    for _ in range(3):
        world.append((b"key", b"value"))
        world.clean()
    first = world.headers()[0]
    assert (first.base_offset, first.record_count, first.producer_id) == (0, 0, -1)
    assert not first.is_control and not first.is_transactional


def test_emptied_placeholder_of_a_marker_is_an_ordinary_empty_batch() -> None:
    marker = build_end_transaction_marker(
        producer_id=7, producer_epoch=0, control_type=ControlType.COMMIT, coordinator_epoch=0, timestamp=0
    )
    placeholder = read_header(marker)._replace(base_sequence=-2)
    assert not is_placeholder(read_header(empty_batch(placeholder)))
