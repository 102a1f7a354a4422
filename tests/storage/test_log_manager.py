"""The log manager: creation, deletion, checkpoints, flushes, shutdown, and the cost of an idle partition."""

from __future__ import annotations

import random

import attrs
import pytest

from raftkafka.base.disk import DiskFile, Persist
from raftkafka.base.errors import ApiError, CorruptRecord, DiskError
from raftkafka.base.formats import NewerFormat
from raftkafka.base.ids import DirectoryId, NodeId, PartitionKey, TopicId, TopicPartition
from raftkafka.base.scheduler import run_to_completion
from raftkafka.config.topic import LogConfig
from raftkafka.simulation.disk import SimDisk
from raftkafka.storage.checkpoints import checkpoint_line, decode_offsets, encode_checkpoint_lines, encode_partition_metadata
from raftkafka.storage.directories.meta_properties import (
    MetaProperties,
    decode_meta_properties,
    read_meta_properties,
    write_meta_properties,
)
from raftkafka.storage.lifecycle.removal import DELETIONS_PER_TICK, unique_name
from raftkafka.storage.log_manager import LogManager
from raftkafka.storage.removal import Reason
from tests.storage.log_world import KEY, SMALL, LogWorld, execute_effects, produced, replicated

OTHER_KEY = PartitionKey(TopicId(b"another-topic-id"), 0)


def persists(manager: LogManager) -> list[Persist]:
    return [output for output in manager.drain() if isinstance(output, Persist)]


def test_new_partition_is_a_directory_with_its_topic_id_and_nothing_else() -> None:
    world = LogWorld()
    assert world.disk.list_dir("data/events-0") == ["partition.metadata"]
    assert world.disk.read_file("data/events-0/partition.metadata") == b"version: 0\ntopic_id: dGhlLXRvcGljLWlkLTE2Yg"
    world.restart()
    assert world.log.log_end_offset == 0
    world.shut_down_cleanly()
    assert world.disk.list_dir("data/events-0") == ["partition.metadata"]


def test_deleted_log_is_removed_immediately_and_its_files_after_the_delay() -> None:
    world = LogWorld(attrs.evolve(SMALL, file_delete_delay_ms=100))
    world.append(b"a")
    world.manager.delete(KEY, now_ms=1000, reason=Reason.TOPIC_DELETION)
    assert world.manager.get(KEY) is None
    (name,) = [name for name in world.disk.list_dir("data") if name.startswith("events-0")]
    assert name.endswith("-delete")
    world.manager.tick(1099, 0)
    assert world.disk.exists(f"data/{name}")
    assert world.manager.next_deadline_ms() == 1100
    world.manager.tick(1100, 0)
    assert not world.disk.exists(f"data/{name}")


def test_log_that_is_removed_at_the_end_of_a_shutdown_is_not_missed_at_the_next_start() -> None:
    world = LogWorld()
    world.append(b"a")
    world.manager.verification.reported()
    world.shut_down_cleanly()
    world.manager.delete(KEY, now_ms=0, reason=Reason.REASSIGNMENT)
    world.restart()
    assert not world.manager.lost and not world.manager.verification.incomplete


def test_many_deleted_logs_are_removed_a_few_at_a_time() -> None:
    """Deleting a thousand at once would block the node long enough for the others to elect another controller."""
    world = LogWorld(attrs.evolve(SMALL, file_delete_delay_ms=100))
    for partition in range(50):
        key = PartitionKey(TopicId(b"a-topic-of-many!"), partition)
        world.manager.create(key, "many", attrs.evolve(SMALL, file_delete_delay_ms=100), 0)
        world.manager.delete(key, now_ms=0, reason=Reason.TOPIC_DELETION)
    ticks = 0
    while world.manager.next_deadline_ms() <= 100:
        before = len(world.disk.list_dir("data"))
        world.manager.tick(100, 0)
        ticks += 1
        assert before - len(world.disk.list_dir("data")) <= DELETIONS_PER_TICK
    assert ticks > 1
    assert not [name for name in world.disk.list_dir("data") if name.endswith("-delete")]


def test_half_deleted_log_is_removed_at_start() -> None:
    world = LogWorld()
    world.append(b"a")
    world.manager.delete(KEY, now_ms=0, reason=Reason.TOPIC_DELETION)
    world.restart()
    assert [name for name in world.disk.list_dir("data") if name.endswith("-delete")] == []
    assert world.log.log_end_offset == 0


def test_recreated_topic_inherits_nothing() -> None:
    world = LogWorld()
    for _ in range(20):
        world.append(b"a")
    world.log.advance_log_start(9)
    world.manager.checkpoint({KEY: 20})
    world.process_pending()
    world.manager.delete(KEY, now_ms=0, reason=Reason.TOPIC_DELETION)
    log = world.manager.create(OTHER_KEY, "events", SMALL, 0)
    assert (log.log_start_offset, log.log_end_offset, world.manager.checkpointed_high_watermark(OTHER_KEY)) == (0, 0, 0)
    world.manager.tick(0, 0)
    reopened = LogManager(disk=world.disk, log_dirs=["data"])
    reopened.load(0)
    again = reopened.get(OTHER_KEY)
    assert again is not None
    assert (again.log_start_offset, reopened.checkpointed_high_watermark(OTHER_KEY)) == (0, 0)


def test_log_that_replaces_the_only_one_of_its_directory_inherits_no_checkpointed_offset() -> None:
    world = LogWorld()
    world.append(b"a")
    world.manager.checkpoint({KEY: 1})
    world.shut_down_cleanly()
    world.disk.remove_externally("data/events-0")
    manager = LogManager(disk=world.disk, log_dirs=["data"])
    manager.load(0)
    manager.create(KEY, "events", SMALL, 0, is_new=False)
    for name in ("recovery-point-offset-checkpoint", "replication-offset-checkpoint"):
        assert not any(decode_offsets(world.disk.read_file(f"data/{name}")).values())


def test_checkpoints_do_not_pile_up_behind_a_slow_disk() -> None:
    world = LogWorld()
    for _ in range(50):
        world.append(b"a")
    for high_watermark in range(1, 51):
        world.manager.checkpoint({KEY: high_watermark})
    written_count = 0
    while under_way := persists(world.manager):
        for persist in under_way:
            written_count += 1
            world.disk.persist(persist)
            world.manager.persisted(persist.token)
        if world.manager.next_deadline_ms() <= 0:
            world.manager.tick(0, 0)
    assert written_count < 10
    assert world.disk.read_file("data/replication-offset-checkpoint") == b"0\n1\nevents 0 50\n"


def test_synchronous_checkpoint_may_overtake_one_in_flight() -> None:
    """A topic that is recreated immediately must not find the old topic's offsets, even if a checkpoint write is in flight."""
    world = LogWorld()
    for _ in range(20):
        world.append(b"a")
    world.manager.checkpoint({KEY: 20})
    world.process_pending()
    world.append(b"a")
    world.manager.checkpoint({KEY: 21})
    under_way = persists(world.manager)
    assert under_way
    world.manager.delete(KEY, now_ms=0, reason=Reason.TOPIC_DELETION)
    world.manager.create(OTHER_KEY, "events", SMALL, 0)
    later = persists(world.manager)
    for persist in under_way:
        world.disk.persist(persist)
        world.manager.persisted(persist.token)
    for persist in [*later, *persists(world.manager)]:
        world.disk.persist(persist)
        world.manager.persisted(persist.token)
    assert b"events" not in world.disk.read_file("data/replication-offset-checkpoint")
    world.manager.checkpoint({})
    world.process_pending()
    assert world.disk.read_file("data/replication-offset-checkpoint") == b"0\n1\nevents 0 0\n"


def test_log_with_the_same_name_and_another_topic_id_is_set_aside() -> None:
    world = LogWorld()
    world.append(b"a")
    log = world.manager.create(OTHER_KEY, "events", SMALL, 0)
    assert log.log_end_offset == 0
    assert world.manager.get(KEY) is None
    (stray,) = [name for name in world.disk.list_dir("data") if name.endswith("-stray")]
    assert "00000000000000000000.log" in world.disk.list_dir(f"data/{stray}")


def test_startup_deletes_only_directories_renamed_for_deletion() -> None:
    world = LogWorld()
    operators_names = ["before-the-great-delete", "events-7.do-not-delete", "events-7.for-the-future"]
    brokers_names = [unique_name("events-7", "-delete", random.Random(seed)) for seed in range(20)]
    apache_kafkas_name = f"events-7.{'0f' * 16}-delete"
    for name in (*operators_names, *brokers_names, apache_kafkas_name):
        world.disk.make_dir(f"data/{name}")
        world.disk.replace_file(f"data/{name}/partition.metadata", encode_partition_metadata(KEY.topic_id))
    world.restart()
    assert sorted(name for name in world.disk.list_dir("data") if name.endswith(("-delete", "-future"))) == operators_names


def test_shutdown_during_loading_keeps_the_previous_clean_state() -> None:
    """The checkpoints stay unchanged too, because new ones would omit the logs that were not open yet."""
    world = LogWorld()
    for partition in range(1, 4):
        world.manager.create(PartitionKey(KEY.topic_id, partition), "events", SMALL, 0)
    world.append(b"a")
    world.manager.checkpoint({KEY: 1})
    world.process_pending()
    world.shut_down_cleanly(broker_epoch=5)
    world.disk.kill()
    checkpoints = {name: world.disk.read_file(f"data/{name}") for name in world.disk.list_dir("data") if name.endswith("checkpoint")}
    manager = LogManager(disk=world.disk, log_dirs=["data"])
    manager.identify()
    loading = manager.loading()
    while len(manager) < 2:
        next(loading)
    assert not manager.ready
    manager.tick(100_000, 100_000)
    run_to_completion(manager.closing())
    assert len(list(loading)) <= 1  # Loading ends early.
    execute_effects(manager, world.disk, [])
    assert manager.shut_down
    assert checkpoints == {name: world.disk.read_file(f"data/{name}") for name in checkpoints}
    world.restart()
    assert world.manager.previous_broker_epoch == 5
    assert (world.log.log_end_offset, world.manager.checkpointed_high_watermark(KEY)) == (1, 1)


def test_partitions_spread_over_the_log_directories() -> None:
    disk = SimDisk()
    for name in ("d1", "d2"):
        disk.make_dir(name)
    manager = LogManager(disk=disk, log_dirs=["d1", "d2"])
    manager.load(0)
    for partition in range(4):
        manager.create(PartitionKey(KEY.topic_id, partition), "events", SMALL, 0)
    assert [sum(name.startswith("events-") for name in disk.list_dir(path)) for path in ("d1", "d2")] == [2, 2]


def test_checkpoints_use_kafkas_format() -> None:
    world = LogWorld()
    world.append(b"a", b"b")
    world.manager.checkpoint({KEY: 2})
    world.process_pending()
    assert world.disk.read_file("data/replication-offset-checkpoint") == b"0\n1\nevents 0 2\n"
    assert world.disk.read_file("data/recovery-point-offset-checkpoint") == b"0\n1\nevents 0 0\n"
    assert world.disk.read_file("data/log-start-offset-checkpoint") == b"0\n0\n"
    assert decode_offsets(encode_checkpoint_lines([checkpoint_line(TopicPartition("t", 3), 5)])) == {TopicPartition("t", 3): 5}
    for data in (b"", b"0\n2\nt 3 5\n", b"0\n1\nt 3\n", b"7\n0\n"):
        with pytest.raises(CorruptRecord):
            decode_offsets(data)


def test_rolled_segment_is_flushed_and_advances_the_recovery_point() -> None:
    world = LogWorld()
    while len(world.log.segments) == 1:
        world.append(b"a" * 50)
    world.append(b"after the roll")
    base = world.log.segments[1].base_offset
    assert world.manager.next_deadline_ms() <= 0
    world.manager.checkpoint({})
    world.process_pending()
    world.manager.tick(5, 0)
    (persist,) = persists(world.manager)
    assert "data/events-0/00000000000000000000.log" in persist.syncs
    assert world.log.recovery_point == 0
    world.manager.persisted(persist.token)
    assert world.log.recovery_point == base


def test_flush_in_flight_does_not_cover_records_rewritten_after_a_truncation() -> None:
    world = LogWorld()
    for index in range(10):
        world.append(b"%d" % index)
    plan = world.log.plan_flush(10)
    world.log.truncate_to(4, Reason.DIVERGENCE)
    for index in range(10):
        world.append(b"other %d" % index, epoch=1)
    world.log.flushed(plan.end_offset)
    assert world.log.recovery_point <= 4


def test_flush_messages_and_flush_ms_are_honoured() -> None:
    world = LogWorld(LogConfig(flush_messages=3))
    world.manager.tick(0, 0)
    world.process_pending()
    world.append(b"a", b"b")
    world.manager.tick(1000, 1000)
    assert persists(world.manager) == []
    world.append(b"c")
    world.manager.tick(1000, 1000)
    (persist,) = persists(world.manager)
    world.manager.persisted(persist.token)
    assert world.log.recovery_point == 3

    world = LogWorld(LogConfig(flush_ms=50))
    world.manager.tick(0, 0)
    world.process_pending()
    world.append(b"a")
    assert world.manager.next_deadline_ms() == 0
    world.manager.tick(1000, 1000)
    world.manager.tick(1049, 1049)
    assert persists(world.manager) == []
    assert world.manager.next_deadline_ms() == 1050
    world.manager.tick(1050, 1050)
    assert len(persists(world.manager)) == 1


def test_failed_flush_takes_the_log_offline() -> None:
    world = LogWorld(LogConfig(flush_messages=1))
    world.manager.tick(0, 0)
    world.process_pending()
    world.append(b"a")
    world.manager.tick(1000, 1000)
    (persist,) = persists(world.manager)
    world.manager.persist_failed(persist.token, DiskError("x", "i/o error"))
    assert world.log.offline_reason is not None


def test_retention_runs_by_itself_below_the_high_watermark() -> None:
    world = LogWorld(attrs.evolve(SMALL, retention_ms=100))
    for index in range(40):
        world.append(b"%d" % index)
    base = world.log.segments[2].base_offset
    world.manager.checkpoint({KEY: base})
    world.process_pending()
    world.manager.tick(0, 1_000_000)
    assert world.log.log_start_offset == base


def test_retention_waits_for_the_topics_own_configuration() -> None:
    """Otherwise each startup would apply the broker default to a topic that has a longer retention or is compacted, and
    delete its records.
    """
    world = LogWorld(attrs.evolve(SMALL, retention_ms=100))
    for index in range(40):
        world.append(b"%d" % index)
    world.manager.checkpoint({KEY: 40})
    world.process_pending()
    world.shut_down_cleanly()
    world.config = SMALL  # the topic keeps everything
    world.disk.kill()
    manager = LogManager(disk=world.disk, log_dirs=["data"], default_config=attrs.evolve(SMALL, retention_ms=100))
    manager.load(1_000_000)
    manager.tick(0, 1_000_000)
    log = manager.get(KEY)
    assert log is not None
    assert log.log_start_offset == 0
    manager.create(KEY, "events", SMALL, 0)
    manager.tick(manager.next_deadline_ms(), 1_000_000)
    assert log.log_start_offset == 0
    manager.create(KEY, "events", attrs.evolve(SMALL, retention_ms=100), 0)
    manager.tick(300_000, 1_000_000)
    assert log.log_start_offset > 0


def test_meta_properties() -> None:
    disk = SimDisk()
    assert read_meta_properties(disk, "data") is None
    meta = MetaProperties(node_id=NodeId(3), directory_id=DirectoryId(b"0123456789abcdef"), cluster_id="qvnL5Z4iQYyCqvVqDlHAmA")
    write_meta_properties(disk, "data", meta)
    assert read_meta_properties(disk, "data") == meta
    theirs = (
        b"#\n#Tue Nov 24 06:46:49 UTC 2026\nnode.id=3\nversion=1\ndirectory.id=MDEyMzQ1Njc4OWFiY2RlZg\ncluster.id=qvnL5Z4iQYyCqvVqDlHAmA\n"
    )
    assert decode_meta_properties(theirs) == meta
    for data in (
        b"",
        b"node.id=x\nversion=1\ndirectory.id=MDEyMzQ1Njc4OWFiY2RlZg\ncluster.id=q\n",
        theirs.replace(b"version=1", b"version=one"),
    ):
        with pytest.raises(CorruptRecord):
            decode_meta_properties(data)
    with pytest.raises(NewerFormat):
        decode_meta_properties(theirs.replace(b"version=1", b"version=2"))


def test_clean_shutdown_flushes_the_data_and_then_the_marker() -> None:
    world = LogWorld()
    world.append(b"a")
    run_to_completion(world.manager.closing())
    (data,) = persists(world.manager)
    assert "data/events-0/00000000000000000000.log" in data.syncs
    world.manager.persisted(data.token)
    assert not world.manager.shut_down
    (marker,) = persists(world.manager)
    assert [write.path for write in marker.writes][-1] == "data/.kafka_cleanshutdown"
    world.manager.persisted(marker.token)
    assert world.manager.shut_down


def test_offline_log_prevents_the_clean_shutdown_marker() -> None:
    world = LogWorld()
    world.append(b"a")
    world.log.offline_reason = "damaged"
    world.shut_down_cleanly()
    assert not world.disk.exists("data/.kafka_cleanshutdown")


def test_clean_shutdown_makes_everything_durable() -> None:
    world = LogWorld()
    world.log.append_as_leader(bytearray(produced(b"a")), leader_epoch=0, wall_ms=1000)
    world.shut_down_cleanly()
    world.power_failure(seed=5)
    assert world.values() == [b"a"]
    assert world.manager.previous_broker_epoch == 5


def test_nothing_is_appended_after_a_clean_shutdown_begins() -> None:
    world = LogWorld()
    world.append(b"a")
    world.manager.registered(5)
    run_to_completion(world.manager.closing())
    with pytest.raises(ApiError, match="KAFKA_STORAGE_ERROR"):
        world.append(b"after the last flush")
    with pytest.raises(ApiError, match="KAFKA_STORAGE_ERROR"):
        world.log.append_as_follower(replicated(1, 0, b"after the last flush"))
    world.process_pending()
    world.power_failure(seed=1)
    assert world.values() == [b"a"]
    assert world.manager.previous_broker_epoch == 5


def test_no_log_is_created_after_a_clean_shutdown_begins() -> None:
    """The marker would vouch for records that nothing has made durable."""
    world = LogWorld()
    run_to_completion(world.manager.closing())
    with pytest.raises(ApiError, match="stopping"):
        world.manager.create(OTHER_KEY, "other", SMALL, 0)
    assert not world.disk.exists("data/other-0")


def test_log_that_is_deleted_before_its_turn_to_close_leaves_the_shutdown_clean() -> None:
    world = LogWorld()
    world.append(b"a")
    other = world.manager.create(OTHER_KEY, "other", SMALL, 0)
    other.append_as_follower(replicated(0, 0, b"b"))
    world.manager.registered(5)
    closing = world.manager.closing()
    next(closing)
    world.manager.delete(OTHER_KEY, now_ms=0, reason=Reason.TOPIC_DELETION)
    run_to_completion(closing)
    world.process_pending()
    world.restart()
    assert world.manager.previous_broker_epoch == 5


def test_failed_flush_prevents_the_clean_shutdown_marker() -> None:
    world = LogWorld()
    world.append(b"a")
    run_to_completion(world.manager.closing())
    (data,) = persists(world.manager)
    world.manager.persist_failed(data.token, DiskError("data/events-0", "I/O error"))
    assert world.manager.shut_down
    assert persists(world.manager) == []


def test_log_that_fails_to_close_prevents_the_marker_but_not_other_flushes(monkeypatch: pytest.MonkeyPatch) -> None:
    world = LogWorld()
    world.append(b"a")
    other = world.manager.create(OTHER_KEY, "other", SMALL, 0)
    other.append_as_leader(bytearray(produced(b"b")), leader_epoch=0, wall_ms=1000)
    fail_writes(world, monkeypatch, "data/events-0/")
    run_to_completion(world.manager.closing())
    (data,) = persists(world.manager)
    assert "data/other-0/00000000000000000000.log" in data.syncs
    world.manager.persisted(data.token)
    assert world.manager.shut_down
    assert persists(world.manager) == []


def test_a_checkpoint_file_that_could_not_be_written_is_written_the_next_time(monkeypatch: pytest.MonkeyPatch) -> None:
    world = LogWorld()
    world.append(b"a")
    with monkeypatch.context() as patch:
        fail_writes(world, patch, "data/replication-offset-checkpoint")
        world.manager.checkpoint({KEY: 1})
        world.process_pending()
    world.manager.checkpoint({KEY: 1})
    world.process_pending()
    assert decode_offsets(world.disk.read_file("data/replication-offset-checkpoint")) == {TopicPartition("events", 0): 1}


def test_a_directory_whose_topic_is_unknown_is_set_aside_and_not_written_to() -> None:
    world = LogWorld()
    world.append(b"of an unknown topic")
    world.disk.delete("data/events-0/partition.metadata")
    world.restart()
    world.append(b"a")
    world.restart()
    assert world.values() == [b"a"]
    (stray,) = [name for name in world.disk.list_dir("data") if name.endswith("-stray")]
    assert "00000000000000000000.log" in world.disk.list_dir(f"data/{stray}")


@pytest.mark.parametrize("has_records", [True, False])
def test_log_with_empty_partition_metadata_is_set_aside_only_if_it_has_records(has_records: bool) -> None:
    world = LogWorld()
    if has_records:
        world.append(b"a")
    world.disk.replace_file("data/events-0/partition.metadata", b"")
    world.restart()
    assert world.log.log_end_offset == 0
    assert len([name for name in world.disk.list_dir("data") if name.endswith("-stray")]) == has_records


def test_flush_includes_the_partition_metadata_file() -> None:
    world = LogWorld()
    world.append(b"a")
    assert "data/events-0/partition.metadata" in world.log.plan_flush(1).syncs


def fail_writes(world: LogWorld, monkeypatch: pytest.MonkeyPatch, prefix: str) -> None:
    """Makes writes of small files under this path fail."""
    replace_file, open_file = world.disk.replace_file, world.disk.open

    def failing(path: str, data: bytes) -> None:
        if path.startswith(prefix):
            raise DiskError(path, "I/O error")
        replace_file(path, data)

    def failing_open(path: str, *, create: bool = False) -> DiskFile:
        if create and path.startswith(prefix):
            raise DiskError(path, "I/O error")
        return open_file(path, create=create)

    monkeypatch.setattr(world.disk, "replace_file", failing)
    monkeypatch.setattr(world.disk, "open", failing_open)
