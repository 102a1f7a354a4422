"""Several log directories on one node (JBOD): placement, directory failures, and directories that return."""

from __future__ import annotations

import pytest

from raftkafka.base.errors import ApiError
from raftkafka.base.ids import LOST_DIRECTORY_ID, DirectoryId, NodeId, PartitionKey, TopicPartition
from raftkafka.base.scheduler import run_to_completion
from raftkafka.simulation.disk import SimDisk
from raftkafka.storage.directories.meta_properties import MetaProperties, write_meta_properties
from raftkafka.storage.log_manager import LogManager
from raftkafka.storage.partition_log import PartitionLog
from tests.storage.log_world import KEY, SMALL, execute_effects, produced
from tests.storage.test_log_manager import OTHER_KEY, persists


class TwoDirectories:
    """A restartable node with the log directories a and b."""

    def __init__(self, disk: SimDisk | None = None) -> None:
        self.disk = disk or SimDisk()
        for number, path in enumerate("ab"):
            meta = MetaProperties(node_id=NodeId(1), directory_id=DirectoryId(bytes([number + 1]) * 16), cluster_id="c")
            write_meta_properties(self.disk, path, meta)
        self.broker_epoch = 0
        self.manager = self.restart()

    def restart(self, *, failing: tuple[str, ...] = (), log_dirs: str = "ab") -> LogManager:
        self.disk.kill()
        self.disk.failing = failing
        self.broker_epoch += 10
        self.manager = LogManager(disk=self.disk, log_dirs=list(log_dirs))
        self.manager.load(0)
        self.manager.broker_epoch = self.broker_epoch
        for _ in range(3):
            for persist in persists(self.manager):
                self.disk.persist(persist)
                self.manager.persisted(persist.token)
            self.manager.tick(1_000, 1_000)
        return self.manager

    def create(self, key: PartitionKey, *, is_new: bool = True) -> PartitionLog:
        return self.manager.create(key, "events", SMALL, 0, is_new=is_new)


def test_log_that_may_be_in_a_failed_directory_is_not_recreated() -> None:
    node = TwoDirectories()
    where = node.create(KEY).directory[0]
    manager = node.restart(failing=(where,))
    with pytest.raises(ApiError, match="may be in a log directory that has failed"):
        node.create(KEY, is_new=False)
    assert manager.placement.assignment(KEY) == LOST_DIRECTORY_ID
    assert node.create(OTHER_KEY).directory[0] != where
    node.restart()
    assert node.create(KEY, is_new=False).directory[0] == where


def test_missing_log_is_recreated_and_reported_when_all_directories_are_online() -> None:
    node = TwoDirectories()
    node.create(KEY, is_new=False)
    node.create(OTHER_KEY)
    placement = node.manager.placement
    assert (placement.is_recreated(KEY), placement.is_recreated(OTHER_KEY)) == (True, False)
    placement.mark_reported(KEY)
    assert not placement.is_recreated(KEY)


@pytest.mark.parametrize(("log_dirs", "is_incomplete"), [("ab", False), ("a", True)], ids=["same directories", "one is removed"])
def test_missing_log_without_an_assigned_directory_may_have_been_in_a_removed_one(log_dirs: str, is_incomplete: bool) -> None:
    """The controller learns the directory of a new log only after the log may have got records."""
    node = TwoDirectories()
    node.manager.verification.reported()
    node.restart(log_dirs=log_dirs)
    node.restart(log_dirs=log_dirs)
    node.create(KEY, is_new=False)
    assert (KEY in node.manager.verification.incomplete) is is_incomplete


@pytest.mark.parametrize("is_same_topic", [True, False])
def test_replaced_disk_does_not_give_the_log_of_a_deleted_topic_to_its_successor(is_same_topic: bool) -> None:
    node = TwoDirectories()
    old = node.create(KEY)
    old.append_as_leader(bytearray(produced(b"old")), leader_epoch=0, wall_ms=1000)
    node.manager.verification.reported()
    node.disk.remove_externally(f"{old.directory}/partition.metadata")
    node.disk.remove_externally(f"{'b' if old.directory[0] == 'a' else 'a'}/log-bounds")
    manager = node.restart()
    run_to_completion(manager.adopting(KEY if is_same_topic else KEY._replace(topic_id=bytes(16)), "events"))
    assert len(manager) == is_same_topic


def test_log_created_while_a_directory_was_offline_supersedes_the_old_one() -> None:
    """The replica was removed from this broker and added again in the meantime, so the returning directory has stale data."""
    node = TwoDirectories()
    old = node.create(KEY)
    old.append_as_leader(bytearray(produced(b"old")), leader_epoch=0, wall_ms=1000)
    where = old.directory[0]
    node.restart(failing=(where,))
    new = node.create(KEY)
    new.append_as_leader(bytearray(produced(b"new", b"er")), leader_epoch=5, wall_ms=1000)
    manager = node.restart()
    again = manager.get(KEY)
    assert again is not None
    assert (again.directory, again.log_end_offset) == (new.directory, 2)
    assert not node.disk.exists(f"{where}/events-0")


def test_returning_log_of_a_deleted_topic_does_not_replace_the_new_one() -> None:
    node = TwoDirectories()
    old = node.create(KEY)
    where = old.directory[0]
    node.manager.move(TopicPartition("events", 0), "b" if where == "a" else "a")  # The move raises the log's generation.
    node.restart()
    where = next(log.directory[0] for log in node.manager)
    node.restart(failing=(where,))
    new = node.create(OTHER_KEY)
    new.append_as_leader(bytearray(produced(b"new")), leader_epoch=0, wall_ms=1000)
    manager = node.restart()
    assert {log.key: log.log_end_offset for log in manager} == {KEY: 0, OTHER_KEY: 1}


def test_unreadable_source_does_not_fail_the_target_directory() -> None:
    node = TwoDirectories()
    where = node.create(KEY).directory[0]
    node.disk.failing = (where,)
    with pytest.raises(ApiError):
        node.manager.move(TopicPartition("events", 0), "b" if where == "a" else "a")
    assert [each.path for each in node.manager.placement.directories if each.offline_reason is not None] == [where]


def test_directory_without_meta_properties_is_offline() -> None:
    node = TwoDirectories()
    node.create(KEY)
    node.disk.delete("b")
    node.disk.make_dir("b")
    manager = node.restart()
    assert [each.offline_reason is None for each in manager.placement.directories] == [True, False]


def test_directory_from_an_earlier_shutdown_makes_the_node_a_copy() -> None:
    node = TwoDirectories()
    for log_dirs in ("a", "ab"):
        node.manager.registered(node.broker_epoch)
        run_to_completion(node.manager.closing())
        execute_effects(node.manager, node.disk, [])
        assert node.restart(log_dirs=log_dirs).is_copy == (log_dirs == "ab")
    assert node.restart().is_copy


@pytest.mark.parametrize("failing", [(), ("b",)], ids=["both work", "the other one is unreadable"])
@pytest.mark.parametrize("has_older_bounds", [False, True], ids=["without log-bounds", "with an older log-bounds"])
def test_failed_directory_does_not_hide_the_loss_in_another_one(has_older_bounds: bool, failing: tuple[str, ...]) -> None:
    node = TwoDirectories()
    node.manager.registered(node.broker_epoch)
    directory = node.create(KEY).directory
    assert directory.startswith("a/")
    run_to_completion(node.manager.closing())
    execute_effects(node.manager, node.disk, [])
    older_bounds = node.disk.stored_bytes("a/log-bounds")
    node.restart().registered(node.broker_epoch)
    node.create(KEY).append_as_leader(bytearray(produced(b"v")), leader_epoch=0, wall_ms=1000)
    node.disk.shorten_externally(f"{directory}/{0:020}.log", 0)
    if has_older_bounds:
        node.disk.overwrite_externally("a/log-bounds", 0, older_bounds)
        node.disk.shorten_externally("a/log-bounds", len(older_bounds))
    else:
        node.disk.remove_externally("a/log-bounds")
    manager = node.restart(failing=failing)
    assert manager.is_copy or KEY in manager.verification.incomplete


def test_log_from_a_removed_directory_keeps_the_checkpoints_that_were_moved_with_it() -> None:
    node = TwoDirectories()
    node.manager.verification.reported()
    log = node.create(KEY)
    for _ in range(2):
        log.append_as_leader(bytearray(produced(b"v")), leader_epoch=0, wall_ms=1000)
    log.advance_log_start(1)
    run_to_completion(node.manager.closing())
    execute_effects(node.manager, node.disk, [])
    for name in ("events-0", "log-start-offset-checkpoint"):
        node.disk.rename(f"a/{name}", f"b/{name}")
    assert node.restart(log_dirs="b").get(KEY).log_start_offset == 1


def test_clean_shutdown_marks_only_online_directories() -> None:
    node = TwoDirectories()
    node.manager.registered(node.broker_epoch)
    keys = [PartitionKey(KEY.topic_id, partition) for partition in range(4)]
    for key in keys:
        node.create(key).append_as_leader(bytearray(produced(b"v")), leader_epoch=0, wall_ms=1000)
    node.disk.failing = ("b",)
    with pytest.raises(ApiError):
        next(log for log in node.manager if log.directory[0] == "b").append_as_leader(bytearray(produced(b"v")), leader_epoch=0, wall_ms=1)
    run_to_completion(node.manager.closing())
    for _ in range(2):
        for persist in persists(node.manager):
            node.disk.persist(persist)
            node.manager.persisted(persist.token)
    assert node.manager.shut_down
    node.disk.failing = ()
    assert (node.disk.exists("a/.kafka_cleanshutdown"), node.disk.exists("b/.kafka_cleanshutdown")) == (True, False)
    manager = node.restart()
    assert manager.previous_broker_epoch == -1  # Directory b has no clean shutdown marker.
    assert [log.log_end_offset for log in manager] == [1, 1, 1, 1]


def test_log_created_without_its_assigned_directory_supersedes_the_old_one() -> None:
    node = TwoDirectories()
    old = node.create(KEY)
    old.append_as_leader(bytearray(produced(b"old")), leader_epoch=0, wall_ms=1000)
    assigned = node.manager.placement.assignment(KEY)
    manager = node.restart(log_dirs="ab".replace(old.directory[0], ""))
    new = manager.create(KEY, "events", SMALL, 0, directory_id=assigned, is_new=False)
    new.append_as_leader(bytearray(produced(b"new", b"er")), leader_epoch=5, wall_ms=1000)
    again = node.restart().get(KEY)
    assert again is not None
    assert (again.directory, again.log_end_offset) == (new.directory, 2)
