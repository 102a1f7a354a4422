"""Tests for the real disk: the contract of `base.disk`, descriptor eviction, and the fsyncs of `persist`."""

from __future__ import annotations

import contextlib
import errno
import os
import random
import resource
from collections.abc import Iterator
from pathlib import Path

import psutil
import pytest

from raftkafka.base.disk import Disk, FileWrite, Persist
from raftkafka.base.errors import DiskError
from raftkafka.server import disk as disk_module
from raftkafka.server.disk import REPLACING_SUFFIX, PosixDisk
from tests.sync_calls import before_each_sync, path_of


@pytest.fixture
def disk(tmp_path: Path) -> PosixDisk:
    return PosixDisk(str(tmp_path))


def test_file_does_not_count_as_missing_after_an_io_error(disk: PosixDisk, monkeypatch: pytest.MonkeyPatch) -> None:
    disk.replace_file("segment", b"records")
    assert [disk.exists(path) for path in ("segment", "missing", "segment/inside", "x" * 300)] == [True, False, False, False]

    def fail(path: str) -> None:
        raise OSError(errno.EIO, os.strerror(errno.EIO))

    with monkeypatch.context() as patch:
        patch.setattr(os, "lstat", fail)
        with pytest.raises(DiskError):
            disk.exists("segment")


def test_write_is_not_skipped_after_an_io_error_of_its_directory(disk: PosixDisk, monkeypatch: pytest.MonkeyPatch) -> None:
    persist = Persist(0, writes=(FileWrite("log/epochs", b"0", skip_if_directory_missing=True),))
    disk.persist(persist)
    disk.make_dir("log")

    def fail(*_: object) -> None:
        raise OSError(errno.EIO, os.strerror(errno.EIO))

    with monkeypatch.context() as patch:
        for name in ("stat", "lstat", "pwrite"):
            patch.setattr(os, name, fail)
        with pytest.raises(DiskError):
            disk.persist(persist)


@pytest.mark.slow
def test_files_behave_like_bytearrays_when_descriptors_are_few(tmp_path: Path) -> None:
    rng = random.Random(3)
    disk = PosixDisk(str(tmp_path), max_open_files=3)
    files = [disk.open(f"file{number}", create=True) for number in range(8)]
    model = [bytearray() for _ in files]
    for _ in range(600):
        index = rng.randrange(len(files))
        file, expected = files[index], model[index]
        if rng.random() < 0.6:
            buffers = [rng.randbytes(rng.randrange(20)) for _ in range(rng.choice((1, 2, 5, 2000)))]
            file.append([memoryview(buffer) for buffer in buffers])
            expected += b"".join(buffers)
        elif rng.random() < 0.2:
            size_bytes = rng.randint(0, len(expected))
            file.truncate(size_bytes)
            del expected[size_bytes:]
        else:
            position, length = rng.randint(0, len(expected) + 5), rng.randrange(50)
            assert file.read(position, length) == expected[position : position + length]
        assert file.size_bytes == len(expected)
    assert len([file for file in psutil.Process().open_files() if Path(file.path).parent == tmp_path]) == 3


def test_append_finishes_a_short_write(disk: PosixDisk, monkeypatch: pytest.MonkeyPatch) -> None:
    real_pwritev, real_pwrite = os.pwritev, os.pwrite
    monkeypatch.setattr(disk_module.os, "pwritev", lambda fd, buffers, at: real_pwritev(fd, [memoryview(buffers[0])[:3]], at))
    monkeypatch.setattr(disk_module.os, "pwrite", lambda fd, buffer, at: real_pwrite(fd, memoryview(buffer)[:5], at))
    file = disk.open("file", create=True)
    file.append([b"abcdefgh", b"ijklmnopqrstuvwxyz"])
    file.append([b"0123456789"])
    assert file.read(0, 100) == b"abcdefghijklmnopqrstuvwxyz0123456789"


@contextlib.contextmanager
def file_size_limit(size_bytes: int) -> Iterator[None]:
    """Limits the size of files. The kernel then does a short write, as on a nearly full disk."""
    soft, hard = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (size_bytes, hard))
    try:
        yield
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, (soft, hard))


@pytest.mark.parametrize("way", ["persist", "replace_file"])
def test_replaced_file_keeps_old_content_when_disk_is_full(disk: PosixDisk, tmp_path: Path, way: str) -> None:
    def write(data: bytes) -> None:
        if way == "persist":
            disk.persist(Persist(1, writes=(FileWrite("snapshot", data),)))
        else:
            disk.replace_file("snapshot", data)

    write(b"old")
    with file_size_limit(4096), pytest.raises(DiskError, match="snapshot"):
        write(b"new" * 4096)
    assert disk.read_file("snapshot") == b"old"
    assert os.listdir(tmp_path) == ["snapshot"], "the temporary file must be deleted"
    write(b"new" * 4096)
    assert disk.read_file("snapshot") == b"new" * 4096


def test_replacement_finishes_short_writes(disk: PosixDisk, monkeypatch: pytest.MonkeyPatch) -> None:
    real_pwrite = os.pwrite
    monkeypatch.setattr(disk_module.os, "pwrite", lambda fd, data, at: real_pwrite(fd, memoryview(data)[:7], at))
    disk.persist(Persist(1, writes=(FileWrite("persisted", b"0123456789" * 10),)))
    disk.replace_file("replaced", b"0123456789" * 10)
    assert disk.read_file("persisted") == disk.read_file("replaced") == b"0123456789" * 10


@pytest.mark.parametrize("buffers", [[b"x" * 8192], [b"x" * 1000, b"y" * 8192]])
def test_bytes_of_failed_append_are_never_read(disk: PosixDisk, tmp_path: Path, buffers: list[bytes]) -> None:
    file = disk.open("log", create=True)
    file.append([b"before"])
    with file_size_limit(4096), pytest.raises(DiskError, match="log"):
        file.append(buffers)
    assert file.read(0, 10_000) == b"before"
    assert (tmp_path / "log").read_bytes() == b"before", "the next process would read the partial append as records"
    file.append([b", after"])
    assert file.read(0, 10_000) == b"before, after"


def test_bytes_of_failed_append_are_hidden_until_truncated(disk: PosixDisk, monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(descriptor: int, size_bytes: int) -> None:
        raise OSError(5, "Input/output error")

    file = disk.open("log", create=True)
    with monkeypatch.context() as patched:
        patched.setattr(disk_module.os, "ftruncate", refuse)
        with file_size_limit(4096), pytest.raises(DiskError):
            file.append([b"x" * 8192])
        assert file.read(0, 10_000) == b""
        with pytest.raises(DiskError):
            file.append([b"short"])
    file.append([b"short"])
    assert file.read(0, 10_000) == b"short"


def test_open_files_follow_a_rename_of_themselves_and_of_their_directory(tmp_path: Path) -> None:
    disk = PosixDisk(str(tmp_path), max_open_files=1)
    disk.make_dir("data/topic-0")
    first, second = disk.open("data/topic-0/a", create=True), disk.open("data/topic-0/b", create=True)
    disk.rename("data/topic-0/a", "data/topic-0/c")
    disk.rename("data/topic-0", "data/topic-0.gone-delete")
    first.append([b"1"])
    second.append([b"2"])
    assert (first.path, second.path) == ("data/topic-0.gone-delete/c", "data/topic-0.gone-delete/b")
    assert disk.read_file("data/topic-0.gone-delete/c") == b"1"
    second.close()
    first.close()


def test_superseded_write_leaves_the_newer_file(disk: PosixDisk) -> None:
    older = FileWrite("checkpoint", b"older")
    older.is_superseded = True
    disk.replace_file("checkpoint", b"newer")
    disk.persist(Persist(0, writes=(older,)))
    assert (disk.list_dir(""), disk.read_file("checkpoint")) == (["checkpoint"], b"newer")


def test_operations_on_missing_paths(disk: PosixDisk) -> None:
    with pytest.raises(DiskError, match="missing"):
        disk.open("missing")
    with pytest.raises(DiskError):
        disk.read_file("missing")
    with pytest.raises(DiskError):
        disk.rename("missing", "other")
    disk.delete("missing")
    assert disk.list_dir("missing") == []
    assert not disk.exists("missing")


@pytest.mark.parametrize("is_replaced", [False, True])
def test_append_fails_if_another_program_has_deleted_the_file(disk: PosixDisk, tmp_path: Path, is_replaced: bool) -> None:
    file = disk.open("log", create=True)
    file.append([b"first"])
    (tmp_path / "log").unlink()
    if is_replaced:
        (tmp_path / "log").write_bytes(b"first")
    with pytest.raises(DiskError, match="deleted"):
        file.append([b"second"])
    file.close()


def test_directories_are_made_listed_and_deleted(disk: PosixDisk) -> None:
    disk.make_dir("a/b/c")
    disk.make_dir("a/b/c")
    disk.replace_file("a/b/z", b"1")
    assert disk.list_dir("a/b") == ["c", "z"]
    disk.delete("a")
    assert not disk.exists("a")


def test_temporary_file_of_replacement_is_not_listed(disk: PosixDisk, tmp_path: Path) -> None:
    disk.replace_file("vote", b"old")
    (tmp_path / f"vote.0{REPLACING_SUFFIX}").write_bytes(b"left by a crash")
    assert disk.list_dir("") == ["vote"]
    disk.persist(Persist(1, writes=(FileWrite("vote", b"new"),)))
    assert disk.read_file("vote") == b"new"


def test_persist_syncs_the_file_and_every_new_directory_entry_above_it_once(disk: PosixDisk, monkeypatch: pytest.MonkeyPatch) -> None:
    synced: list[str] = []
    before_each_sync(monkeypatch, lambda descriptor: synced.append(path_of(descriptor, Path(disk.root))))
    disk.make_dir("a/b")
    disk.open("a/b/log", create=True).append([b"x"])
    disk.persist(Persist(1, syncs=("a/b/log",)))
    assert synced == ["a/b/log", "a/b", "a", "."]
    synced.clear()
    disk.persist(Persist(2, syncs=("a/b/log",)))
    assert synced == ["a/b/log"]
    synced.clear()
    disk.delete("a/b/log")
    disk.persist(Persist(3, syncs=("a/b/log",)))
    assert synced == ["a/b"]


def test_a_failed_sync_is_a_disk_error(disk: PosixDisk, monkeypatch: pytest.MonkeyPatch) -> None:
    disk.open("log", create=True)

    def fail(descriptor: int) -> None:
        raise OSError(5, "Input/output error")

    before_each_sync(monkeypatch, fail)
    with pytest.raises(DiskError, match=r"log: Input/output error"):
        disk.persist(Persist(1, syncs=("log",)))


def test_posix_disk_implements_disk(disk: PosixDisk) -> None:
    port: Disk = disk
    assert not port.exists("nothing")


def test_injected_failure_affects_only_its_directory(disk: PosixDisk) -> None:
    for name in ("bad", "good"):
        disk.make_dir(name)
    bad, good = disk.open("bad/file", create=True), disk.open("good/file", create=True)
    bad.append([b"before"])
    disk.fail(["bad"])
    for refused in (
        lambda: bad.append([b"x"]),
        lambda: bad.read(0, 1),
        lambda: disk.open("bad/file"),
        lambda: disk.exists("bad/file"),
        lambda: disk.list_dir("bad"),
        lambda: disk.replace_file("bad/small", b""),
        lambda: disk.rename("good/file", "bad/file"),
        lambda: disk.persist(Persist(1, syncs=("bad/file",))),
        lambda: disk.space("bad"),
    ):
        with pytest.raises(DiskError, match="injected fault"):
            refused()
    good.append([b"y"])
    total_bytes, usable_bytes = disk.space("good")
    assert total_bytes >= usable_bytes > 0
    disk.fail([])
    assert bad.read(0, 6) == b"before"


def test_deleted_directories_are_not_remembered_as_unsynced(disk: PosixDisk) -> None:
    for number in range(10):
        disk.make_dir(f"data/topic-{number}/nested")
        disk.open(f"data/topic-{number}/nested/log", create=True).close()
        if number % 2:
            disk.rename(f"data/topic-{number}", f"data/topic-{number}-delete")
        disk.delete(f"data/topic-{number}-delete" if number % 2 else f"data/topic-{number}")
    assert disk._unsynced_directories == {disk.root, disk.absolute("data")}


def test_persist_syncs_an_entry_that_was_created_before_its_directory_was_renamed(disk: PosixDisk, monkeypatch: pytest.MonkeyPatch) -> None:
    synced: list[str] = []
    before_each_sync(monkeypatch, lambda descriptor: synced.append(path_of(descriptor, Path(disk.root))))
    disk.make_dir("topic-0-future")
    disk.open("topic-0-future/log", create=True).close()
    disk.rename("topic-0-future", "topic-0")
    disk.persist(Persist(1, syncs=("topic-0/log",)))
    assert synced == ["topic-0/log", "topic-0", "."]
