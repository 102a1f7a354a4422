"""The log directories list the processes that may have registered last with them, so the controller can recognize outdated ones."""

from __future__ import annotations

import random

import pytest

from raftkafka.base.errors import DiskError
from raftkafka.base.ids import DirectoryId, NodeId
from raftkafka.base.scheduler import run_to_completion
from raftkafka.storage.directories.meta_properties import MetaProperties, write_meta_properties
from raftkafka.storage.log_manager import LogManager
from raftkafka.storage.recovery.incarnations import INCARNATIONS_FILE
from tests.storage.log_world import KEY, execute_effects, produced
from tests.storage.test_log_directories import TwoDirectories
from tests.storage.test_log_manager import persists

FIRST, SECOND, THIRD = (bytes([number]) * 16 for number in (1, 2, 3))


def register(manager: LogManager, incarnation_id: bytes) -> None:
    manager.incarnations.begin_registration(incarnation_id)
    manager.registered(incarnation_id[0])


def shut_down(node: TwoDirectories) -> None:
    run_to_completion(node.manager.closing())
    while not node.manager.shut_down:
        for persist in persists(node.manager):
            node.disk.persist(persist)
            node.manager.persisted(persist.token)


@pytest.fixture
def node() -> TwoDirectories:
    node = TwoDirectories()
    register(node.manager, FIRST)
    return node


@pytest.mark.parametrize("loses_power", [False, True])
def test_process_that_has_tried_to_register_is_listed_with_its_predecessor(node: TwoDirectories, loses_power: bool) -> None:
    node.restart().incarnations.begin_registration(SECOND)
    if loses_power:
        node.disk.crash(random.Random(0))
    assert node.restart().incarnations.earlier_ids == (FIRST, SECOND)


def test_registration_removes_the_earlier_processes(node: TwoDirectories) -> None:
    register(node.restart(), SECOND)
    assert node.restart().incarnations.earlier_ids == (SECOND,)


def test_registration_that_is_applied_during_the_shutdown_leaves_the_previous_one_valid(node: TwoDirectories) -> None:
    manager = node.restart()
    manager.broker_epoch = -1
    manager.incarnations.begin_registration(SECOND)
    run_to_completion(manager.closing())
    manager.registered(SECOND[0])
    execute_effects(manager, node.disk, [])
    manager = node.restart()
    assert (manager.previous_broker_epoch, manager.incarnations.earlier_ids) == (FIRST[0], (FIRST, SECOND))


def test_process_that_has_run_without_a_directory_is_not_listed_even_after_a_later_attempt(node: TwoDirectories) -> None:
    register(node.restart(log_dirs="a"), SECOND)
    node.restart().incarnations.begin_registration(THIRD)
    assert node.restart().incarnations.earlier_ids == ()


def test_process_is_not_listed_alone_before_it_has_registered(node: TwoDirectories) -> None:
    """The controller's registration may be that of an earlier release, which wrote no file."""
    for directory in "ab":
        node.disk.delete(f"{directory}/{INCARNATIONS_FILE}")
    node.restart().incarnations.begin_registration(SECOND)
    assert node.restart().incarnations.earlier_ids == ()


@pytest.mark.parametrize("shuts_down", [False, True])
def test_failed_write_leaves_no_list_until_a_graceful_shutdown(
    node: TwoDirectories, monkeypatch: pytest.MonkeyPatch, shuts_down: bool
) -> None:
    def fail(disk, path, data):
        raise DiskError(path, "No space left on device")

    manager = node.restart()
    with monkeypatch.context() as patch:
        patch.setattr(type(node.disk), "replace_file", fail)
        register(manager, SECOND)
    if shuts_down:
        shut_down(node)
    assert node.restart().incarnations.earlier_ids == ((SECOND,) if shuts_down else ())


def test_shutdown_before_the_registration_keeps_the_predecessor(node: TwoDirectories) -> None:
    node.restart().incarnations.begin_registration(SECOND)
    shut_down(node)
    assert node.restart().incarnations.earlier_ids == (FIRST, SECOND)


def test_directory_that_stays_offline_does_not_count(node: TwoDirectories) -> None:
    register(node.restart(failing=("b",)), SECOND)
    assert node.restart(failing=("b",)).incarnations.earlier_ids == (SECOND,)


def test_new_directory_does_not_count(node: TwoDirectories) -> None:
    meta = MetaProperties(node_id=NodeId(1), directory_id=DirectoryId(b"c" * 16), cluster_id="c")
    write_meta_properties(node.disk, "c", meta)
    assert node.restart(log_dirs="abc").incarnations.earlier_ids == (FIRST,)


def test_used_directory_without_the_file_lists_no_process(node: TwoDirectories) -> None:
    node.disk.delete(f"b/{INCARNATIONS_FILE}")
    assert node.restart().incarnations.earlier_ids == ()


def test_corrupt_file_lists_no_process(node: TwoDirectories) -> None:
    node.disk.replace_file(f"b/{INCARNATIONS_FILE}", b"\xff" * 33)
    assert node.restart().incarnations.earlier_ids == ()


def test_outdated_files_stay_a_copy_if_the_process_exits_while_it_opens_its_logs(node: TwoDirectories) -> None:
    node.create(KEY).append_as_leader(bytearray(produced(b"a")), leader_epoch=0, wall_ms=0)
    shut_down(node)
    node.disk.kill()
    interrupted = LogManager(disk=node.disk, log_dirs=["a", "b"])
    interrupted.identify()
    interrupted.treat_as_copy()
    assert node.restart().get(KEY).damage.is_unconfirmed
