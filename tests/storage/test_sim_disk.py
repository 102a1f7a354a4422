"""The simulated disk: which data survives a kill, and which survives a power failure."""

from __future__ import annotations

import random
from collections.abc import Callable

import pytest

from raftkafka.base.disk import Disk, FileWrite, Persist
from raftkafka.base.errors import DiskError
from raftkafka.simulation.disk import SimDisk


def make_disk() -> SimDisk:
    disk = SimDisk()
    disk.make_dir("data/t-0")
    disk.persist(Persist(0, syncs=("data/t-0/any",)))
    return disk


def test_is_a_disk() -> None:
    disk: Disk = SimDisk()
    assert disk.list_dir("nowhere") == []


def test_deleting_a_file_of_a_renamed_directory_does_nothing() -> None:
    disk = make_disk()
    disk.open("data/t-0/log", create=True).close()
    disk.rename("data/t-0", "data/t-0-delete")
    disk.delete("data/t-0/log")
    assert disk.exists("data/t-0-delete/log")


def test_kill_loses_nothing_but_closes_files() -> None:
    disk = make_disk()
    file = disk.open("data/t-0/log", create=True)
    file.append([b"ab", memoryview(b"cd")])
    disk.kill()
    with pytest.raises(DiskError):
        file.read(0, 1)
    assert disk.open("data/t-0/log").read(1, 10) == b"bcd"


@pytest.mark.parametrize("seed", range(30))
def test_crash_keeps_the_synced_prefix(seed: int) -> None:
    disk = make_disk()
    file = disk.open("data/t-0/log", create=True)
    file.append([b"stable"])
    disk.persist(Persist(1, syncs=("data/t-0/log",)))
    file.append([b"unstable"])
    disk.crash(random.Random(seed))
    data = disk.read_file("data/t-0/log")
    assert data.startswith(b"stable")
    assert len(data) <= len(b"stableunstable")
    assert b"stableunstable".startswith(data.rstrip(b"\0"))


@pytest.mark.parametrize("seed", range(30))
def test_unsynced_truncation_may_be_undone(seed: int) -> None:
    disk = make_disk()
    file = disk.open("data/t-0/log", create=True)
    file.append([b"abcdef"])
    disk.persist(Persist(1, syncs=("data/t-0/log",)))
    file.truncate(2)
    file.append([b"X"])
    disk.crash(random.Random(seed))
    assert disk.read_file("data/t-0/log") in (b"abcdef", b"ab", b"abX", b"ab\0")


def after_crashes(change: Callable[[SimDisk], None]) -> set[tuple[tuple[str, bytes], ...]]:
    """Returns the possible contents of the directory `data` after a power failure."""
    found = set()
    for seed in range(200):
        disk = make_disk()
        disk.persist(Persist(1, writes=(FileWrite("data/meta", b"old"),)))
        change(disk)
        disk.crash(random.Random(seed))
        found.add(tuple((name, disk.read_file(f"data/{name}")) for name in disk.list_dir("data") if name != "t-0"))
    return found


def test_a_replaced_file_is_durable() -> None:
    assert after_crashes(lambda disk: disk.replace_file("data/meta", b"new!")) == {(("meta", b"new!"),)}


def test_a_file_that_was_renamed_over_another_one_without_a_sync_may_be_empty() -> None:
    def replace(disk: SimDisk) -> None:
        disk.open("data/new", create=True).append([b"x"])
        disk.rename("data/new", "data/meta")

    empty, whole = (("meta", b""),), (("meta", b"x"),)
    assert (
        {empty, whole}
        <= after_crashes(replace)
        <= {empty, whole, (("meta", b"\0"),), (("meta", b"old"),), (("meta", b"old"), ("new", b""))}
        | {(("meta", b"old"), ("new", data)) for data in (b"x", b"\0")}
    )


def test_changes_of_different_names_survive_in_any_order() -> None:
    def change(disk: SimDisk) -> None:
        for name in ("a", "b", "c"):
            disk.open(f"data/{name}", create=True)
        disk.rename("data/c", "data/d")
        disk.delete("data/a")

    found = {tuple(name for name, _ in files if name != "meta") for files in after_crashes(change)}
    assert found == {
        (),
        ("a",),
        ("b",),
        ("a", "b"),
        ("b", "c"),
        ("b", "d"),
        ("a", "b", "c"),
        ("a", "b", "d"),
    }


def test_sync_makes_only_the_directories_on_its_path_durable() -> None:
    lost = set()
    for seed in range(50):
        disk = make_disk()
        disk.make_dir("data/t-1")
        disk.make_dir("data/t-1/deep")
        disk.make_dir("other")
        disk.open("data/t-1/log", create=True)
        disk.persist(Persist(1, syncs=("data/t-1/log",)))
        disk.open("data/t-1/later", create=True)
        disk.crash(random.Random(seed))
        assert disk.list_dir("data") == ["t-0", "t-1"]
        assert {"deep", "log"} <= set(disk.list_dir("data/t-1"))
        lost.add((disk.exists("other"), disk.exists("data/t-1/later")))
    assert (True, False) in lost


def test_same_seed_leaves_the_same_disk() -> None:
    def run() -> bytes:
        disk = make_disk()
        disk.open("data/t-0/log", create=True).append([bytes(range(200))])
        disk.persist(Persist(1, syncs=("data/t-0/other",)))
        disk.crash(random.Random(7))
        return disk.read_file("data/t-0/log")

    assert run() == run()


def test_full_disk_writes_what_fits_and_keeps_the_file_to_be_replaced() -> None:
    disk = SimDisk(capacity_bytes=8)
    disk.replace_file("small", b"old")
    file = disk.open("f", create=True)
    file.append([b"abc"])
    with pytest.raises(DiskError, match="f: no space left"):
        file.append([b"de", b"fg"])
    assert disk.read_file("f") == b"abcde"
    with pytest.raises(DiskError, match="small: no space left"):
        disk.persist(Persist(1, writes=(FileWrite("small", b"n"),)))
    assert disk.read_file("small") == b"old"
