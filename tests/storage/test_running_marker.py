"""The running marker distinguishes a killed process, which loses no data, from a power failure or other data loss."""

from __future__ import annotations

import json
import random
from collections.abc import Callable

import pytest

from raftkafka.base.disk import Persist
from raftkafka.base.errors import DiskError
from raftkafka.base.rules import NO_RULES, Rule, Rules
from raftkafka.base.scheduler import run_to_completion
from raftkafka.config.broker import BrokerSettings
from raftkafka.simulation.disk import SimDisk
from raftkafka.storage.bounds_file import BOUNDS_FILE, read_bounds
from raftkafka.storage.log_manager import LogManager
from raftkafka.storage.recovery.running_marker import RUNNING_FILE
from tests.storage.log_world import DIRECTORY, LogWorld

MARKER = f"data/{RUNNING_FILE}"


def running(*, epoch: int = 17) -> LogWorld:
    """Returns a broker that has registered with this epoch and written some records."""
    world = LogWorld()
    world.manager.registered(epoch)
    for index in range(20):
        world.append(b"value-%d" % index)
    return world


def truncate_tail(world: LogWorld, size_bytes: int) -> None:
    file = world.disk.open(world.log.segments[-1].log_path)
    file.truncate(file.size_bytes - size_bytes)


def append_to_tail(world: LogWorld, data: bytes) -> None:
    world.disk.open(world.log.segments[-1].log_path).append([data])


def test_killed_process_has_lost_nothing() -> None:
    world = running()
    world.restart()
    assert world.manager.previous_broker_epoch == 17
    assert world.log.log_end_offset == 20
    world.restart()
    assert world.manager.previous_broker_epoch == 17, "the process in between was killed before it had an epoch"
    world.manager.registered(23)
    world.restart()
    assert world.manager.previous_broker_epoch == 23


@pytest.mark.parametrize("seed", range(5))
def test_power_failure_is_an_unclean_shutdown(seed: int) -> None:
    world = running()
    world.power_failure(seed)
    assert world.manager.previous_broker_epoch == -1


def test_clean_shutdown_survives_a_power_failure() -> None:
    world = running()
    world.shut_down_cleanly(17)
    world.power_failure(1)
    assert world.manager.previous_broker_epoch == 17


def test_write_that_the_kill_interrupted_is_no_loss() -> None:
    world = running()
    whole = world.log.read(19, max_bytes=1).records[0]
    append_to_tail(world, bytes(whole)[:-1])
    world.restart()
    assert (world.manager.previous_broker_epoch, world.log.log_end_offset) == (17, 20)
    append_to_tail(world, bytes(whole)[:5])
    world.restart()
    assert (world.manager.previous_broker_epoch, world.log.log_end_offset) == (17, 20)


@pytest.mark.parametrize("garbage", [bytes(200), random.Random(1).randbytes(200)], ids=["zeros", "random"])
def test_garbage_after_the_recorded_end_is_no_loss(garbage: bytes) -> None:
    world = running()
    append_to_tail(world, garbage)
    world.restart()
    assert (world.manager.previous_broker_epoch, world.log.log_end_offset) == (17, 20)


DAMAGES: dict[str, Callable[[LogWorld], None]] = {
    "half of the last batch": lambda world: truncate_tail(world, 40),
    "garbage instead of the last batch": lambda world: (truncate_tail(world, 70), append_to_tail(world, random.Random(1).randbytes(200)))[
        1
    ],
}


@pytest.mark.parametrize("damage", DAMAGES)
def test_data_loss_is_remembered_across_two_restarts(damage: str) -> None:
    world = running()
    DAMAGES[damage](world)
    world.restart()
    assert world.log.key in world.manager.verification.incomplete
    world.restart()
    assert world.log.key in world.manager.verification.incomplete, "the data that the previous process truncated is still missing"


def test_failed_sync_is_a_loss() -> None:
    """The kernel may have dropped the pages that it could not write, so the next process would not see them."""
    world = running()
    run_to_completion(world.manager.closing())
    for output in world.manager.drain():
        if isinstance(output, Persist):
            world.manager.persist_failed(output.token, DiskError(DIRECTORY, "input/output error"))
    world.restart()
    assert world.manager.previous_broker_epoch == -1


def test_failed_disk_operation_is_no_power_failure() -> None:
    """After a power failure, a log without a row in `log-bounds` is not reported, and may lead without a comparison."""
    world = running()
    world.log.failed(DiskError(DIRECTORY, "input/output error"))
    world.disk.kill()
    world.disk.overwrite_externally(f"data/{BOUNDS_FILE}", 0, bytes(512))
    world.restart()
    assert world.manager.previous_broker_epoch == -1
    assert world.log.key in world.manager.verification.incomplete


def test_marker_that_cannot_be_replaced_does_not_keep_the_earlier_broker_epoch(monkeypatch: pytest.MonkeyPatch) -> None:
    """The process may have run with a backup of the metadata. The current metadata would accept that epoch."""

    def fail(disk, path, *, create=False):
        raise DiskError(path, "No space left on device")

    world = running()
    world.restart()
    with monkeypatch.context() as patch:
        patch.setattr(SimDisk, "open", fail)
        world.manager.registered(18)
    world.restart()
    assert world.manager.previous_broker_epoch == -1


def two_directories() -> SimDisk:
    disk = SimDisk()
    for name in ("a", "b"):
        disk.make_dir(name)
    return disk


def epoch_after_restart(disk: SimDisk, disabled_rules: Rules = NO_RULES) -> int:
    disk.kill()
    manager = LogManager(disk=disk, log_dirs=["a", "b"], settings=BrokerSettings(disabled_rules=disabled_rules))
    manager.load(0)
    return manager.previous_broker_epoch


def test_every_log_directory_must_have_the_same_marker() -> None:
    disk = two_directories()
    manager = LogManager(disk=disk, log_dirs=["a", "b"])
    manager.load(0)
    manager.registered(17)
    assert epoch_after_restart(disk) == 17
    stored = json.loads(disk.read_file(f"b/{RUNNING_FILE}"))
    for changed in ({"brokerEpoch": 16}, {"boot": "another"}, {"version": 2}):
        disk.replace_file(f"b/{RUNNING_FILE}", json.dumps({**stored, **changed}).encode())
        assert epoch_after_restart(disk) == -1
    disk.delete(f"b/{RUNNING_FILE}")
    assert epoch_after_restart(disk) == -1


def test_new_mount_of_the_file_system_is_an_unclean_shutdown(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(SimDisk, "mount_id", lambda _disk, _path: "mounted")
    world = running()
    monkeypatch.setattr(SimDisk, "mount_id", lambda _disk, _path: "mounted again")
    assert not read_bounds(world.disk, f"data/{BOUNDS_FILE}").is_from_this_boot
    for _ in range(2):  # The second process must not take the marker that the first has renewed for a proof.
        world.restart()
        assert world.manager.previous_broker_epoch == -1
    world.manager.registered(23)
    world.restart()
    assert world.manager.previous_broker_epoch == 23


def test_boot_id_alone_from_an_earlier_release_matches(monkeypatch: pytest.MonkeyPatch) -> None:
    world = running()
    monkeypatch.setattr(SimDisk, "mount_id", lambda _disk, _path: "mounted")
    world.restart()
    assert world.manager.previous_broker_epoch == 17


def test_unknown_boot_id_never_matches(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(SimDisk, "boot_id", "")
    world = running()
    world.restart()
    assert world.manager.previous_broker_epoch == -1


def test_without_the_safety_rule_a_power_failure_looks_like_a_kill() -> None:
    disk = two_directories()
    manager = LogManager(disk=disk, log_dirs=["a", "b"])
    manager.load(0)
    manager.registered(17)
    disk.persist(Persist(0, syncs=(f"a/{RUNNING_FILE}", f"b/{RUNNING_FILE}")))
    disk.crash(random.Random(1))
    assert epoch_after_restart(disk, frozenset([Rule.DETECT_REBOOTS])) == 17
