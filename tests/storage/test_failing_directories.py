"""One of two log directories fails at each access of a node's life in turn. The node must continue with the other one."""

from __future__ import annotations

import contextlib
import itertools

import attrs
import pytest

from raftkafka.base.errors import ApiError
from raftkafka.base.ids import PartitionKey, TopicId, TopicPartition
from raftkafka.base.scheduler import run_to_completion
from raftkafka.simulation.disk import SimDisk
from raftkafka.storage.log_manager import LogManager
from raftkafka.storage.removal import Reason
from tests.storage.log_world import SMALL, execute_effects, produced
from tests.storage.test_log_directories import TwoDirectories

CONFIG = attrs.evolve(SMALL, cleanup_policy=("compact", "delete"), min_cleanable_dirty_ratio=0.0, file_delete_delay_ms=0)
PARTITIONS = range(3)


class FailingDisk(SimDisk):
    """A disk on which a directory fails after a number of accesses to any directory."""

    def __init__(self) -> None:
        super().__init__()
        self.accesses_left = -1
        self.doomed = ""

    def raise_if_failed(self, path: str) -> None:
        if self.accesses_left == 0:
            self.failing = (self.doomed,)
        self.accesses_left -= 1
        super().raise_if_failed(path)


def key_of(partition: int, *, topic_number: int = 1) -> PartitionKey:
    return PartitionKey(TopicId(bytes([topic_number]) * 16), partition)


def disk_with_unfinished_work() -> FailingDisk:
    """Returns a disk with a superseded log in each directory, an unfinished move, and the logs of a deleted topic."""
    node = TwoDirectories(FailingDisk())
    for partition in PARTITIONS:
        node.create(key_of(partition)).append_as_leader(bytearray(produced(b"old")), leader_epoch=0, wall_ms=1_000)
    for partition, failing in enumerate("ab"):
        node.restart(failing=(failing,))
        node.create(key_of(partition))
    node.manager.move(TopicPartition("events", 2), "a")
    node.disk.kill()
    node.disk.failing = ()
    return node.disk


def run_background_work(manager: LogManager, disk: SimDisk, clock: itertools.count) -> None:
    for now_ms in itertools.islice(clock, 6):
        manager.tick(now_ms, now_ms)
        execute_effects(manager, disk, [])


def live(disk: SimDisk) -> LogManager:
    """Starts a node, lets it create, fill, move and remove logs, and shuts it down."""
    clock = itertools.count(1_000, 100_000)
    manager = LogManager(disk=disk, log_dirs=["a", "b"])
    manager.load(0)
    manager.registered(100)
    run_background_work(manager, disk, clock)
    for partition in PARTITIONS:
        with contextlib.suppress(ApiError):
            log = manager.create(key_of(partition, topic_number=2), "events", CONFIG, next(clock))
            for _ in range(3):
                log.append_as_leader(bytearray(produced(b"new")), leader_epoch=1, wall_ms=1_000)
                log.roll()
            log.truncate_to(2, Reason.DIVERGENCE)
            log.advance_log_start(1)
            manager.move(TopicPartition("events", partition), "b" if log.directory.startswith("a") else "a")
    run_background_work(manager, disk, clock)
    run_background_work(manager, disk, clock)
    manager.delete(key_of(0, topic_number=2), next(clock), Reason.TOPIC_DELETION)
    manager.set_aside(key_of(1, topic_number=2), next(clock), why="a test")
    run_background_work(manager, disk, clock)
    run_to_completion(manager.closing())
    run_background_work(manager, disk, clock)
    return manager


@pytest.mark.long
@pytest.mark.parametrize("doomed", ["a", "b"])
def test_failure_at_any_access_takes_only_its_own_directory_offline(doomed: str) -> None:
    for accesses in itertools.count():
        disk = disk_with_unfinished_work()
        disk.doomed, disk.accesses_left = doomed, accesses
        manager = live(disk)
        offline = {directory.path for directory in manager.placement.directories if directory.offline_reason}
        assert offline <= {doomed}, accesses
        assert manager.failure is None, accesses
        assert manager.shut_down, accesses
        if not disk.failing:
            break
    assert accesses > 100
