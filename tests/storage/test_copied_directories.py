"""A log manager recognizes a copy of its files, on the real file system."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from raftkafka.base.ids import DirectoryId, NodeId
from raftkafka.base.scheduler import run_to_completion
from raftkafka.server.disk import PosixDisk
from raftkafka.storage.checkpoints import CLEAN_SHUTDOWN_FILE, RECOVERY_POINT_FILE
from raftkafka.storage.damage.lost_end import lost_aborts
from raftkafka.storage.damage.markers import marker_of
from raftkafka.storage.directories.meta_properties import MetaProperties, write_meta_properties
from raftkafka.storage.log_manager import LogManager
from raftkafka.storage.producers import AppendOrigin
from raftkafka.storage.record_batch import ControlType
from raftkafka.storage.recovery.running_marker import RUNNING_FILE
from tests.storage.log_world import KEY, SMALL, execute_effects, produced

pytestmark = pytest.mark.slow

CLOCK_TICK_S = 0.02
"""File times advance in steps, which are shorter than this."""


class Node:
    """A log directory, and the log manager of its latest process. Starting another one amounts to a kill."""

    def __init__(self, root: Path) -> None:
        self.root, self.data, self.backup = root, root / "data", root / "backup"
        self.data.mkdir()
        meta = MetaProperties(cluster_id="c", node_id=NodeId(1), directory_id=DirectoryId(b"d" * 16))
        write_meta_properties(PosixDisk(str(root)), "data", meta)
        self.start()
        self.run(17)

    def start(self) -> LogManager:
        self.disk: Any = PosixDisk(str(self.root))
        self.manager = LogManager(disk=self.disk, log_dirs=["data"])
        self.manager.load(0)
        execute_effects(self.manager, self.disk, [])
        return self.manager

    def run(self, broker_epoch: int) -> None:
        self.manager.registered(broker_epoch)
        self.append()

    def append(self) -> None:
        batch = memoryview(bytearray(produced(b"value")))
        self.manager.create(KEY, "events", SMALL, 0).append_as_leader(batch, leader_epoch=0, wall_ms=0, origin=AppendOrigin.CLIENT)

    def stop(self) -> None:
        run_to_completion(self.manager.closing())
        execute_effects(self.manager, self.disk, [])

    def back_up(self) -> None:
        shutil.copytree(self.data, self.backup)
        time.sleep(CLOCK_TICK_S)


def replace_directory(node: Node) -> None:
    shutil.rmtree(node.data)
    shutil.copytree(node.backup, node.data)


def overwrite_in_place(node: Node) -> None:
    shutil.copytree(node.backup, node.data, dirs_exist_ok=True)


def unpack_archive(node: Node) -> None:
    subprocess.run(["tar", "-cf", "backup.tar", "-C", "backup", "."], cwd=node.root, check=True)
    subprocess.run(["tar", "-xf", "backup.tar", "-C", "data"], cwd=node.root, check=True)


def replace_changed_files(node: Node) -> None:
    """Does what `rsync -a` does: it renames a new file over each one that differs."""
    for source in sorted(path for path in node.backup.rglob("*") if path.is_file()):
        target = node.data / source.relative_to(node.backup)
        if not target.exists() or target.read_bytes() != source.read_bytes():
            shutil.copy2(source, node.root / "temporary")
            (node.root / "temporary").replace(target)


Restore = Callable[[Node], None]
each_restore = pytest.mark.parametrize("restore", [replace_directory, overwrite_in_place, unpack_archive, replace_changed_files])


@pytest.fixture
def node(tmp_path: Path) -> Node:
    return Node(tmp_path)


def reboot(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(PosixDisk, "boot_id", "another boot")


@each_restore
@pytest.mark.parametrize("is_stopped_afterwards", [False, True])
def test_copy_of_a_running_node_is_an_unclean_shutdown(node: Node, restore: Restore, is_stopped_afterwards: bool) -> None:
    node.back_up()
    node.append()
    if is_stopped_afterwards:
        node.stop()  # Its clean shutdown marker stays, unless the restore deletes files.
    restore(node)
    for _ in range(2):
        manager = node.start()
        assert (manager.is_copy, manager.previous_broker_epoch) == (True, -1)
    node.run(23)
    manager = node.start()
    assert (manager.is_copy, manager.previous_broker_epoch) == (False, 23)


@each_restore
def test_copy_of_a_stopped_node_lets_the_controller_check_its_broker_epoch(node: Node, restore: Restore) -> None:
    node.stop()
    node.back_up()
    node.start()
    node.run(23)
    node.stop()
    restore(node)
    assert node.start().previous_broker_epoch == 17


@pytest.mark.parametrize(
    ("was_stopped_for_backup", "ending"), [(True, "stop"), (True, "stop and reboot"), (True, "kill"), (False, "stop")], ids=str
)
def test_older_log_bounds_do_not_vouch_for_an_older_log(
    node: Node, was_stopped_for_backup: bool, ending: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    if was_stopped_for_backup:
        node.stop()
    node.back_up()
    node.start()
    node.run(23)
    if ending != "kill":
        node.stop()
    if ending == "stop and reboot":
        reboot(monkeypatch)
    shutil.copytree(node.backup / "events-0", node.data / "events-0", dirs_exist_ok=True)
    shutil.copy(node.backup / "log-bounds", node.data)
    for _ in range(2):
        manager = node.start()
        assert (manager.is_copy, manager.previous_broker_epoch) == (True, -1)


@pytest.mark.parametrize("was_stopped_for_backup", [False, True])
def test_older_log_bounds_are_noticed_after_an_interrupted_scan(node: Node, was_stopped_for_backup: bool) -> None:
    if was_stopped_for_backup:
        node.stop()
    node.back_up()
    node.start()
    node.run(23)
    node.stop()
    (node.data / CLEAN_SHUTDOWN_FILE).write_bytes(b"")  # A start does that before it scans a damaged log.
    shutil.copytree(node.backup / "events-0", node.data / "events-0", dirs_exist_ok=True)
    shutil.copy(node.backup / "log-bounds", node.data)
    assert node.start().is_copy


def test_kill_during_a_shutdown_does_not_make_the_files_a_copy(node: Node) -> None:
    (directory,) = node.manager.placement.directories
    node.manager._running.mark_stopped(directory, node.manager.verification.final_write(directory).data)
    manager = node.start()
    assert (manager.is_copy, manager.previous_broker_epoch) == (False, 17)


@pytest.mark.parametrize("is_copied_first", [False, True], ids=["copied after the start", "copied before it"])
def test_copy_knows_where_a_missing_log_had_ended_after_a_start_without_a_controller(node: Node, is_copied_first: bool) -> None:
    node.stop()
    shutil.rmtree(node.data / "events-0")
    if not is_copied_first:
        node.start()
        node.stop()
    node.back_up()
    replace_directory(node)
    node.start()  # This process is killed.
    assert node.start().create(KEY, "events", SMALL, 0, is_new=False).damage.expected_end_offset == 1


@pytest.mark.parametrize("content", [b"", bytes(200)], ids=["empty", "zeroed"])
def test_corrupt_log_bounds_do_not_make_the_files_a_copy(node: Node, content: bytes) -> None:
    node.stop()
    (node.data / "log-bounds").write_bytes(content)
    assert not node.start().is_copy


def test_clean_shutdown_marker_of_another_process_does_not_vouch_for_a_copy(node: Node) -> None:
    """`cp -a backup/* data/` leaves that marker in place, because its name begins with a dot."""
    node.stop()
    node.back_up()
    node.start()
    node.run(23)
    node.stop()
    (node.backup / CLEAN_SHUTDOWN_FILE).unlink()
    overwrite_in_place(node)
    assert node.start().previous_broker_epoch == -1


def test_copy_is_recognized_after_a_reboot(node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    node.back_up()
    replace_directory(node)
    reboot(monkeypatch)
    assert node.start().is_copy


def test_copy_that_has_lost_data_stays_a_copy(node: Node) -> None:
    node.back_up()
    replace_directory(node)
    shutil.rmtree(node.data / "events-0")
    assert node.start().verification.incomplete
    assert node.start().is_copy


def test_original_is_no_copy_after_kills_a_graceful_shutdown_a_move_or_a_reboot(node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    assert not node.start().is_copy
    assert not node.start().is_copy
    node.run(23)
    node.stop()
    node.data.rename(node.backup)
    node.backup.rename(node.data)
    assert not node.start().is_copy
    node.run(29)
    reboot(monkeypatch)
    assert not node.start().is_copy


@pytest.mark.parametrize(("end", "expected"), [("kill", (True, -1)), ("graceful shutdown", (False, 17)), ("power failure", (False, -1))])
def test_marker_of_release_0_5_0_does_not_prove_that_the_files_are_the_original(node: Node, end: str, expected: object) -> None:
    if end == "graceful shutdown":
        node.stop()
    boot_id = "an earlier boot" if end == "power failure" else node.disk.boot_id
    (node.data / RUNNING_FILE).write_text(json.dumps({"version": 1, "boot": boot_id, "brokerEpoch": 17}))
    manager = node.start()
    assert (manager.is_copy, manager.previous_broker_epoch) == expected


def test_copy_of_a_running_node_rebuilds_its_transaction_indexes(node: Node) -> None:
    """No checksum shows that they are missing, because the files of such a copy are from different moments."""
    log = node.manager.create(KEY, "events", SMALL, 0)
    batch = produced(b"aborted", producer_id=7, producer_epoch=0, base_sequence=0, is_transactional=True)
    log.append_as_leader(bytearray(batch), leader_epoch=0, wall_ms=0)
    log.append_as_leader(marker_of(7, ControlType.ABORT, log.producers), leader_epoch=0, wall_ms=0, origin=AppendOrigin.COORDINATOR)
    log.roll()
    node.append()
    node.stop()
    node.start()
    node.run(18)
    node.back_up()
    (node.backup / RECOVERY_POINT_FILE).write_text(f"0\n1\nevents 0 {log.segments.active.base_offset}\n")
    for path in node.backup.glob("events-0/*index"):
        path.unlink()
    replace_directory(node)
    restored = node.start().create(KEY, "events", SMALL, 0)
    assert [entry.producer_id for entry in restored.segments[0].transaction_index.entries] == [7]


def test_copy_of_a_running_node_keeps_an_abort_whose_marker_is_after_its_end(node: Node) -> None:
    log = node.manager.create(KEY, "events", SMALL, 0)
    batch = produced(b"aborted", producer_id=7, producer_epoch=0, base_sequence=0, is_transactional=True)
    log.append_as_leader(bytearray(batch), leader_epoch=0, wall_ms=0)
    size_bytes = log.size_bytes
    log.append_as_leader(marker_of(7, ControlType.ABORT, log.producers), leader_epoch=0, wall_ms=0, origin=AppendOrigin.COORDINATOR)
    node.back_up()
    os.truncate(next(node.backup.glob("events-0/*.log")), size_bytes)
    replace_directory(node)
    restored = node.start().create(KEY, "events", SMALL, 0)
    assert [entry.producer_id for entry in lost_aborts(restored)] == [7]
    assert restored.damage.expected_end_offset == restored.log_end_offset, "it needs `accept_end`, but reports no lost offsets"
