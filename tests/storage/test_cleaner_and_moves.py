"""Compaction of a log that is moving to another log directory."""

from __future__ import annotations

import pytest

from raftkafka.base.ids import DirectoryId, NodeId, TopicPartition
from raftkafka.storage.directories.meta_properties import MetaProperties, write_meta_properties
from raftkafka.storage.log_manager import LogManager
from tests.storage.compact_world import DELETE_RETENTION_MS, KEY, CompactWorld


def world_with_two_directories() -> CompactWorld:
    world = CompactWorld()
    for path in "ab":
        meta = MetaProperties(node_id=NodeId(1), directory_id=DirectoryId(path.encode() * 16), cluster_id="c")
        write_meta_properties(world.disk, path, meta)
    world.manager = LogManager(disk=world.disk, log_dirs=["a", "b"], settings=world.cleaner_settings, default_config=world.config)
    world.manager.load(world.wall_ms)
    world.process_pending()
    world.log = world.manager.create(KEY, "events", world.config, world.now_ms)
    world.manager.high_watermark_of = lambda key: world.log.log_end_offset
    return world


def test_key_that_is_deleted_during_a_slow_move_stays_deleted(monkeypatch: pytest.MonkeyPatch) -> None:
    """The copy has the old value, so it must also get the tombstone, however long the move takes."""
    monkeypatch.setattr("raftkafka.storage.directories.moves.CHUNK_BYTES", 1)
    world = world_with_two_directories()
    world.append((b"deleted", b"old"))
    world.append((b"kept", b"0"))
    world.manager.moves.limit(1)
    world.manager.move(TopicPartition("events", 0), "b")
    world.pass_time(1)
    world.append((b"deleted", None))
    for value in (b"1", b"2", b"3"):
        world.append((b"kept", value))
        world.clean()
        world.pass_time(2 * DELETE_RETENTION_MS)
    world.manager.moves.limit(1 << 30)
    for _ in range(20):
        world.pass_time(1)
    moved = world.manager.get(KEY)
    assert moved is not None
    assert moved.directory == "b/events-0"
    world.log = moved
    assert world.last_values() == {b"kept": b"3"}
    world.append((b"kept", b"4"))
    world.clean()
    assert [record.value for record in world.records() if record.value] == [b"4"], "compaction resumes after the move"


def test_move_ends_a_round_that_has_begun(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("raftkafka.storage.directories.moves.CHUNK_BYTES", 1)
    world = world_with_two_directories()
    for number in range(20):
        world.append((b"k", b"%d" % number))
    world.log.roll()
    world.pass_time(20)
    assert world.manager.cleaner.cleaning is not None
    world.manager.moves.limit(1)
    world.manager.move(TopicPartition("events", 0), "b")
    world.clean()
    assert len(world.records()) == 20
